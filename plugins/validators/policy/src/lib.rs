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
haptic_plugin_sdk::schemas! { config: Config }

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

    fn error_lines(config: serde_json::Value, text: &str) -> Vec<u32> {
        let report = testing::validate_rendered_output::<Policy>(config, &testing::rendered_output(text));
        let errors = report.iter().flat_map(Report::errors);
        errors.map(|error| error.line).collect()
    }

    #[test]
    fn a_required_directive_must_be_in_every_branch() {
        let config = || serde_json::json!({ "required": [{ "directive": "http-request auth", "reason": "no" }] });
        let branch = "frontend a\n.if defined(A)\n http-request auth\n";
        assert_eq!(error_lines(config(), &format!("{branch}.endif")), [0]);
        assert_eq!(
            error_lines(config(), &format!("{branch}.else\n http-request auth\n.endif")),
            [0; 0]
        );
    }

    #[test]
    fn an_unknown_value_does_not_pass() {
        let forbidden =
            ["ssl verify none", "stats enable"].map(|words| serde_json::json!({ "directive": words, "reason": "no" }));
        let config = serde_json::json!({ "forbidden": forbidden, "minTlsVersion": "TLSv1.2" });
        let text = r#"listen a
            bind :1 ssl crt "${FILE}"
            bind :2 ssl ssl-min-ver "${VERSION}"
            server one 192.0.2.1:1 ssl verify "${MODE}"
            stats uri "${URI}"
            stats "${WORD}""#;
        let mut lines = error_lines(config, text);
        lines.sort_unstable();
        assert_eq!(lines, [3, 4, 6]);
    }

    #[test]
    fn rejects_empty_directive() {
        let config = serde_json::json!({ "forbidden": [{ "directive": " ", "reason": "no" }] });
        let result = testing::validate_rendered_output::<Policy>(config, &testing::rendered_output(""));
        assert!(matches!(result, Err(testing::TestError::Config(message)) if message.contains("forbidden")));
    }
}
