//! The filters with which `haptic explain` and the status page trace a request through the maps of the bundled libraries.
#![forbid(unsafe_code)]

mod ignored;
mod paths;
mod patterns;
mod render;
mod request;
mod tables;
#[cfg(test)]
mod tests;
mod words;

use haptic_plugin_sdk::{Filter, NoConfig, TemplateFilters};

/// The filters. They have no configuration.
pub struct Explain;

impl TemplateFilters for Explain {
    type Config = NoConfig;

    const FILTERS: &'static [Filter<Self>] = translation::filters! {
        "haptic_explain_request" => translating(request::trace): "Finds the routes of a host and path.",
        "haptic_explain_ignored" => direct(ignored::reason): "Returns why an object has no effect.",
    };

    fn new(_: NoConfig) -> Result<Self, String> {
        Ok(Self)
    }
}

haptic_plugin_sdk::export! { template_filters: Explain }
