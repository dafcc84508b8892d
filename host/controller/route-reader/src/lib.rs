//! The filters with which `haptic explain` and the status page read the route maps of the bundled libraries.
#![forbid(unsafe_code)]

mod decision;
mod effects;
mod environment;
mod frontend;
mod ignored;
mod list;
mod patterns;
mod render;
mod request;
mod route_list;
mod tables;
#[cfg(test)]
mod tests;
mod translation;
mod words;

use haptic_plugin_sdk::{Filter, NoConfig, TemplateFilters};

/// The filters. They have no configuration.
pub struct Explain;

impl TemplateFilters for Explain {
    type Config = NoConfig;

    const FILTERS: &'static [Filter<Self>] = translation::filters! {
        "haptic_explain_request" => translating(request::trace): "Finds the routes of a host and path.",
        "haptic_explain_effects" => translating(effects::list): "Lists all that a route does to a request.",
        "haptic_explain_ignored" => direct(ignored::reason): "Returns why an object has no effect.",
        "haptic_explain_sources" => translating(list::rows::sources): "Names the maps that have routes.",
        "haptic_explain_routes" => translating(list::rows::routes): "Lists the routes in entries of those maps.",
        "haptic_explain_list_sources" => translating(route_list::sources): "Names the inputs of the route list.",
        "haptic_explain_list" => translating(route_list::routes): "Writes the lines of the route list.",
        "haptic_explain_skipped" => translating(list::skipped::hosts): "Lists the hosts that objects name.",
    };

    fn new(_: NoConfig) -> Result<Self, String> {
        Ok(Self)
    }
}

haptic_plugin_sdk::export! { template_filters: Explain }
