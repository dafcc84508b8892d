//! Template filters for IP addresses and networks.
#![forbid(unsafe_code)]

mod networks;

use haptic_plugin_sdk::{Filter, NoConfig, TemplateFilters};

/// The network filters. They have no configuration.
pub struct Network;

impl TemplateFilters for Network {
    type Config = NoConfig;

    const FILTERS: &'static [Filter<Self>] = &[
        Filter::new(
            "cidr_contains",
            "Returns whether a network, or any network in a list, fully contains `address`, which may be an address \
             or a network.",
            networks::cidr_contains,
        ),
        Filter::new(
            "cidr_collapse",
            "Merges a list of addresses and networks into the fewest networks that cover exactly the same \
             addresses, sorted with IPv4 first.",
            networks::cidr_collapse,
        ),
        Filter::new(
            "cidr_normalize",
            "Converts an address or network to a network with its host bits cleared: `10.1.2.3/8` becomes \
             `10.0.0.0/8`.",
            networks::cidr_normalize,
        ),
        Filter::new(
            "ip_version",
            "Returns the IP version, 4 or 6, of an address or network.",
            networks::ip_version,
        ),
    ];

    fn new(_: NoConfig) -> Result<Self, String> {
        Ok(Self)
    }
}

haptic_plugin_sdk::export! { template_filters: Network }
haptic_plugin_sdk::schemas! { config: NoConfig }

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases() {
        haptic_plugin_sdk::testing::check_filter_cases::<Network>(concat!(env!("CARGO_MANIFEST_DIR"), "/cases"));
    }
}
