//! Rejects forbidden directives in `haproxy.cfg`.
//!
//! Plugins do not need unsafe code.
#![forbid(unsafe_code)]

use std::collections::BTreeMap;

use haptic_plugin_sdk::{HaproxyConfig, PluginError, RenderedOutput, RenderedOutputValidator, Report};
use schemars::JsonSchema;
use serde::Deserialize;

/// Limits the report to a readable size.
const MAX_FINDINGS: usize = 20;

/// The validator.
pub struct Validator {
    config: Config,
}

/// The plugin's `config`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct Config {
    /// The keywords that must not start a line. Defaults to `debug`.
    forbidden: Vec<String>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            forbidden: vec!["debug".to_owned()],
        }
    }
}

impl RenderedOutputValidator for Validator {
    type Config = Config;

    fn new(config: Config) -> Result<Self, String> {
        if config.forbidden.iter().any(String::is_empty) {
            return Err("`forbidden` must contain only non-empty strings".to_owned());
        }
        Ok(Self { config })
    }

    fn validate(&self, request: &RenderedOutput) -> Result<Report, PluginError> {
        let config = HaproxyConfig::of(request);
        // A line can be in several sections through `defaults`, and in several variants through `.if`.
        let mut errors = BTreeMap::new();
        for section in config.sections() {
            // What the view cannot know must not pass.
            if let Some(unknown) = section.unknown() {
                let message = format!("this section cannot be checked, because {unknown}");
                errors.insert(section.line(), (section.position(), message));
            }

            for variant in section.effective()? {
                for line in variant
                    .lines()
                    .filter(|line| self.config.forbidden.contains(&line.words[0]))
                {
                    let message = format!("`{}` must not be used here; remove the line", line.words[0]);
                    errors.insert(line.line, (section.position_at(line.line, line.column), message));
                }
            }
        }

        let mut report = Report::default();
        for (position, message) in errors.into_values().take(MAX_FINDINGS) {
            report.error(position, message);
        }
        Ok(report)
    }
}

haptic_plugin_sdk::export! { rendered_output: Validator }
haptic_plugin_sdk::schemas! { config: Config }

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases() {
        haptic_plugin_sdk::testing::check_rendered_output_cases::<Validator>(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/cases"
        ));
    }
}
