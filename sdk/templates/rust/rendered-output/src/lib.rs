//! Rejects forbidden directives in `haproxy.cfg`.
//!
//! Plugins do not need unsafe code.
#![forbid(unsafe_code)]

use haptic_plugin_sdk::{Lines, PluginError, RenderedOutput, RenderedOutputValidator, Report};
use serde::Deserialize;

/// Limits the report to a readable size.
const MAX_FINDINGS: usize = 20;

/// The validator.
pub struct Validator {
    config: Config,
}

/// The plugin's `config`.
#[derive(Debug, Deserialize)]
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
        let file = &request.config;
        let mut report = Report::default();
        let mut lines = Lines::of(file);
        while report.errors().len() < MAX_FINDINGS
            && let Some(line) = lines.next_line()
        {
            let is_space = |byte: &u8| matches!(byte, b' ' | b'\t' | b'\r');
            let start = line
                .text
                .iter()
                .position(|byte| !is_space(byte))
                .unwrap_or(line.text.len());
            let word = line.text[start..].split(is_space).next().unwrap_or_default();
            if let Some(word) = self
                .config
                .forbidden
                .iter()
                .find(|forbidden| forbidden.as_bytes() == word)
            {
                report.error(
                    line.at(start).of(file),
                    format!("`{word}` must not be used here; remove the line"),
                );
            }
        }
        Ok(report)
    }
}

haptic_plugin_sdk::export! { rendered_output: Validator }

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
