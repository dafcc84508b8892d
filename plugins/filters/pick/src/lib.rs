//! Template filters for nested data: JSON Pointer, JSONPath and JSON Merge Patch.
#![forbid(unsafe_code)]

mod filters;
mod query;

use std::cell::RefCell;

use haptic_plugin_sdk::{Filter, NoConfig, TemplateFilters};

/// The JSON filters. They have no configuration.
pub struct Pick {
    queries: RefCell<query::QueryCache>,
}

impl TemplateFilters for Pick {
    type Config = NoConfig;

    const FILTERS: &'static [Filter<Self>] = &[
        Filter::new(
            "json_pointer",
            "Returns the value at the JSON Pointer `pointer` (RFC 6901), e.g. `/spec/rules/0/host`. If there is no \
             such value, returns `default` or none.",
            filters::json_pointer,
        ),
        Filter::new(
            "pick",
            "Returns a list of all values that the JSONPath `query` (RFC 9535) selects, e.g. `$.rules[?@.port > \
             1024].host`. `match` and `search` are not supported.",
            filters::pick,
        ),
        Filter::new(
            "pick_one",
            "Returns the single value that the JSONPath `query` selects. If it selects nothing, returns `default` \
             or none. Fails if it selects several values.",
            filters::pick_one,
        ),
        Filter::new(
            "json_merge_patch",
            "Applies the JSON Merge Patch `patch` (RFC 7396): maps are merged, none removes a key, and any other \
             value replaces the old one.",
            filters::json_merge_patch,
        ),
    ];

    fn new(_: NoConfig) -> Result<Self, String> {
        Ok(Self {
            queries: RefCell::default(),
        })
    }
}

haptic_plugin_sdk::export! { template_filters: Pick }
haptic_plugin_sdk::schemas! { config: NoConfig }

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases() {
        haptic_plugin_sdk::testing::check_filter_cases::<Pick>(concat!(env!("CARGO_MANIFEST_DIR"), "/cases"));
    }
}
