//! The private addresses that a tenant's URLs and ExternalNames may reach.
//!
//! An address is checked here. A name is checked by HAProxy when it has been resolved, in `_denied-destinations`.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::{
    isolation::{ALLOWED_NAMES, ALLOWED_NETWORKS, Isolation, record_missing},
    translation::{Finding, Reason, Result, Translation, settings::EXTERNAL_NAMES},
};

pub(crate) const PRIVATE_NETWORKS: [&str; 7] = [
    "10.0.0.0/8",
    "100.64.0.0/10",
    "127.0.0.0/8",
    "172.16.0.0/12",
    "192.168.0.0/16",
    "::1",
    "fc00::/7",
];

/// Returns the finding for a tenant's destination if that is a private address outside the allowed networks.
pub(crate) fn check(translation: &mut Translation, subject: &str, host: &str) -> Result<Option<Finding>> {
    if Isolation::read(translation)? == Isolation::Off {
        return Ok(None);
    }

    let Ok(address) = host.parse::<IpAddr>() else {
        record_name(translation, host)?;
        return Ok(None);
    };
    let address = address.to_canonical();
    let settings = EXTERNAL_NAMES.get(translation)?;
    if !includes(&PRIVATE_NETWORKS, address) || includes(&settings.allowed_networks, address) {
        return Ok(None);
    }

    record_missing(translation, ALLOWED_NETWORKS, "", &address.to_string());
    let message = format!("{subject} leads to the private address {address}");
    let hint = "name a Service, or have the operator add the network to external_names.allowed_networks";
    Ok(Some(Finding::warning(Reason::ReferenceNotPermitted, message, hint)))
}

/// Records a name that may resolve to a private address. Once the operator has listed any names, or none, the others
/// count as public.
fn record_name(translation: &mut Translation, name: &str) -> Result<()> {
    if EXTERNAL_NAMES.get(translation)?.allowed_names.is_none()
        && route_model::text::is_lower_word(name, 1..=253, "._-")
    {
        record_missing(translation, ALLOWED_NAMES, "", name);
    }
    Ok(())
}

fn includes(networks: &[impl AsRef<str>], address: IpAddr) -> bool {
    networks
        .iter()
        .map(AsRef::as_ref)
        .any(|text| match text.parse::<IpNet>() {
            Ok(network) => network.contains(&address),
            Err(_) => text.parse() == Ok(address),
        })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::translation::testing::record;

    #[test]
    fn a_private_address_needs_a_listed_network() {
        let world = json!({
            "private-networks ": ["10.0.0.0/8", "::1"],
            "setting external_names allowed_networks": ["10.1.0.0/16", "10.2.0.1"],
        });
        for (host, is_denied) in [
            ("10.244.0.7", true),
            ("::ffff:10.244.0.7", true),
            ("::1", true),
            ("10.1.2.3", false),
            ("10.2.0.1", false),
            ("192.0.2.1", false),
            ("sso.example", false),
        ] {
            let checked = record(&world, |translation| super::check(translation, "the URL", host));
            assert_eq!(!checked.value.is_null(), is_denied, "{host}");
        }
    }
}
