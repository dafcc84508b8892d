//! Rejects requests from outdated clients.
//!
//! Plugins do not need unsafe code.
#![forbid(unsafe_code)]

use haptic_plugin_sdk::{Decision, Edits, HeaderEdit, PluginError, Request, RequestHandler, Response};
use schemars::JsonSchema;
use serde::Deserialize;

/// The request handler of one policy.
pub struct Handler {
    header: String,
    min_version: u32,
}

/// The operator's `config`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Config {
    /// The header with the client's version. Defaults to `x-client-version`.
    header: Option<String>,
}

/// A policy's `settings`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Settings {
    /// The oldest version that may continue. Defaults to 1.
    min_version: Option<u32>,
}

impl RequestHandler for Handler {
    type Config = Config;
    type Settings = Settings;

    fn new(config: Config, settings: Settings) -> Result<Self, String> {
        let header = config
            .header
            .as_deref()
            .unwrap_or("x-client-version")
            .to_ascii_lowercase();
        Ok(Self {
            header,
            min_version: settings.min_version.unwrap_or(1),
        })
    }

    fn handle(&mut self, request: &Request) -> Result<Decision, PluginError> {
        let Self { header, min_version } = self;
        let Some(version) = request
            .header(header)
            .and_then(parse_version)
            .filter(|version| version >= min_version)
        else {
            let response = Response::new(400).with_header("content-type", "text/plain");
            return Ok(response
                .with_body(format!("{header} must be at least {min_version}\n"))
                .into());
        };
        Ok(Decision::Continue(Edits {
            request: vec![HeaderEdit::set("x-verified-version", version.to_string())],
            response: vec![HeaderEdit::set("x-min-version", min_version.to_string())],
        }))
    }
}

/// Parses a number of 1 to 9 digits, without a sign.
fn parse_version(text: &str) -> Option<u32> {
    text.parse().ok().filter(|_| text.len() <= 9 && !text.starts_with('+'))
}

haptic_plugin_sdk::export! { request: Handler }
haptic_plugin_sdk::schemas! { config: Config, settings: Settings }

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases() {
        haptic_plugin_sdk::testing::check_request_cases::<Handler>(concat!(env!("CARGO_MANIFEST_DIR"), "/cases"));
    }
}
