//! Enforces site policy on a rendered configuration: forbidden directives, required directives, and a minimum TLS
//! version for listeners.
#![forbid(unsafe_code)]

mod rules;
mod tls;

use common::Findings;
use haptic_plugin_sdk::{
    HaproxyConfig, PluginError, RenderedOutput, RenderedOutputValidator, Report, haproxy::TlsVersion,
};

use crate::rules::{Config, Rules};

/// The policy validator.
pub struct Policy {
    rules: Rules,
    min_tls_version: Option<TlsVersion>,
}

impl RenderedOutputValidator for Policy {
    type Config = Config;

    fn new(config: Config) -> Result<Self, String> {
        Ok(Self {
            min_tls_version: config.min_tls_version,
            rules: Rules::new(config)?,
        })
    }

    fn validate(&self, request: &RenderedOutput) -> Result<Report, PluginError> {
        let file = &request.config;
        let config = HaproxyConfig::of(request);
        let mut findings = Findings::default();

        self.rules.check(&config, file, &mut findings)?;
        if let Some(minimum) = self.min_tls_version {
            tls::check(&config, file, minimum, &mut findings)?;
        }
        Ok(findings.finish(|| file.whole()))
    }
}

haptic_plugin_sdk::export! { rendered_output: Policy }

#[cfg(test)]
mod tests {
    use haptic_plugin_sdk::testing;

    use super::*;

    #[test]
    fn cases() {
        testing::check_rendered_output_cases::<Policy>(concat!(env!("CARGO_MANIFEST_DIR"), "/cases"));
    }

    #[test]
    fn rejects_options_that_can_never_match() {
        let config = serde_json::json!({ "forbidden": [{ "directive": "ssl verfy none", "reason": "no" }] });
        let result = testing::validate_rendered_output::<Policy>(config, &testing::rendered_output(""));
        assert!(matches!(result, Err(testing::TestError::Config(message)) if message.contains("`verfy`")));
    }

    #[test]
    fn rejects_empty_directive() {
        let config = serde_json::json!({ "forbidden": [{ "directive": " ", "reason": "no" }] });
        let result = testing::validate_rendered_output::<Policy>(config, &testing::rendered_output(""));
        assert!(matches!(result, Err(testing::TestError::Config(message)) if message.contains("forbidden")));
    }
}
