//! A template filter that translates ingress-nginx configuration snippets into data.
#![forbid(unsafe_code)]

mod directives;
mod headers;
mod model;
#[cfg(test)]
mod properties;
mod regex;
mod rules;
mod syntax;
mod translate;
mod variables;

use haptic_plugin_sdk::{Arguments, Filter, FilterError, NoConfig, TemplateFilters};
use serde_json::Value;

use crate::translate::BlockKind;

/// The nginx filter. It has no configuration.
pub struct Nginx;

impl TemplateFilters for Nginx {
    type Config = NoConfig;

    const FILTERS: &'static [Filter<Self>] = &[Filter::new(
        "nginx_snippet",
        "Translates an ingress-nginx snippet into rules, and lists the directives that it cannot translate. `context` \
         is `location` (the default), `server` or `auth`. `variables` names the variables that other snippets define.",
        nginx_snippet,
    )];

    fn new(_: NoConfig) -> Result<Self, String> {
        Ok(Self)
    }
}

haptic_plugin_sdk::export! { template_filters: Nginx }
haptic_plugin_sdk::schemas! { config: NoConfig }

fn nginx_snippet(_: &Nginx, value: Value, arguments: Arguments) -> Result<Value, FilterError> {
    let [context, variables] = arguments.bind(["context", "variables"])?;
    let text = value
        .as_str()
        .ok_or_else(|| FilterError::refused("the snippet must be a string"))?;
    let scope = match context.as_ref().map(Value::as_str) {
        None | Some(Some("location")) => BlockKind::IngressPath,
        Some(Some("server")) => BlockKind::Server,
        Some(Some("auth")) => BlockKind::Auth,
        _ => return Err(FilterError::refused("`context` must be `location`, `server` or `auth`")),
    };
    let variables: Vec<String> = variables
        .map_or_else(|| Ok(Vec::new()), serde_json::from_value)
        .map_err(|_| FilterError::refused("`variables` must be a list of variable names"))?;
    serde_json::to_value(translate::snippet(text, scope, &variables))
        .map_err(|error| FilterError::Failed(format!("cannot encode the result: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases() {
        haptic_plugin_sdk::testing::check_filter_cases::<Nginx>(concat!(env!("CARGO_MANIFEST_DIR"), "/cases"));
    }
}
