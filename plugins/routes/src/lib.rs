//! The filters with which the bundled libraries translate annotations, Ingresses and Gateway API into the route model.
//!
//! The templates do every lookup and pass the results in, so that the filters stay pure.
#![forbid(unsafe_code)]

mod annotations;
mod entries;
mod finding;
mod gateway;
mod ingress;
mod options;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use haptic_plugin_sdk::{Arguments, Filter, FilterError, NoConfig, TemplateFilters};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

/// The route filters. They have no configuration.
pub struct Routes;

macro_rules! filters {
    ($($name:literal => $function:path: $doc:literal,)*) => {
        &[$(Filter::new($name, $doc, |_, value, arguments| apply($function, value, arguments))),*]
    };
}

impl TemplateFilters for Routes {
    type Config = NoConfig;

    const FILTERS: &'static [Filter<Self>] = filters! {
        "haptic_route_entries" => entries::of_route: "Validates a route, and returns its map entries.",
        "haptic_read_annotations" => annotations::read: "Parses annotations by their tables, and returns options.",
        "haptic_ingress_paths" => ingress::paths::list: "Returns the match of each path of an Ingress.",
        "haptic_ingress_target" => ingress::target::of_path: "Returns the filters and the policy of one path.",
        "haptic_ingress_redirects" => ingress::redirects::list: "Returns the routes that redirect hosts and their roots.",
        "haptic_access_policy" => ingress::access::policy: "Returns the policy for the options that control access.",
        "haptic_backend_settings" => ingress::backend::settings: "Returns the algorithm and the keywords of a backend.",
        "haptic_read_url" => ingress::url::read: "Parses the URL of an authentication service or a mirror.",
        "haptic_read_passwords" => ingress::passwords::read: "Parses the users of a Secret, and limits their cost.",
        "haptic_gateway_references" => gateway::rule::references: "Returns the backends that a rule refers to.",
        "haptic_gateway_rule" => gateway::rule::translate: "Returns the matches, targets and problems of a rule.",
        "haptic_gateway_ports" => gateway::ports::allocate: "Assigns a pod port to each port of a Gateway.",
    };

    fn new(_: NoConfig) -> Result<Self, String> {
        Ok(Self)
    }
}

haptic_plugin_sdk::export! { template_filters: Routes }

/// Calls a function whose whole input is the filter's value.
fn apply<I: DeserializeOwned, O: Serialize>(
    function: fn(I) -> Result<O, String>,
    value: Value,
    arguments: Arguments,
) -> Result<Value, FilterError> {
    arguments.bind([])?;
    let output = parse(&value).and_then(function).map_err(FilterError::Refused)?;
    serde_json::to_value(output).map_err(|error| FilterError::Failed(format!("cannot encode the result: {error}")))
}

fn parse<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    T::deserialize(value).map_err(|error| error.to_string())
}

/// Removes the fields that are null, which in a Kubernetes object means that they are not set.
fn without_nulls(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(without_nulls).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .filter(|(_, field)| !field.is_null())
            .map(|(name, it)| (name, without_nulls(it)))
            .collect(),
        scalar => scalar,
    }
}

/// Returns the first of each text, ignoring case.
fn distinct(mut texts: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    texts.retain(|text| seen.insert(text.to_ascii_lowercase()));
    texts
}

fn non_empty<T>(items: Vec<T>) -> Option<Vec<T>> {
    Some(items).filter(|items| !items.is_empty())
}

fn pair(first: &str, second: &str) -> [String; 2] {
    [first.to_owned(), second.to_owned()]
}
