//! Enforces site policy on a rendered configuration: forbidden directives, required directives, and a minimum TLS
//! version for listeners.
#![forbid(unsafe_code)]

mod certificates;
mod rules;
mod section;
mod tls;

use common::{Findings, FirstWord, Words, first};
use haptic_plugin_sdk::{Lines, PluginError, RenderedOutput, RenderedOutputValidator, Report};

use crate::{
    rules::{Config, Rules},
    section::Section,
    tls::TlsRule,
};

/// The policy validator.
pub struct Policy {
    rules: Rules,
    tls: Option<TlsRule>,
}

impl RenderedOutputValidator for Policy {
    type Config = Config;

    fn new(config: Config) -> Result<Self, String> {
        let tls = config.min_tls_version.map(TlsRule::new);
        Ok(Self {
            rules: Rules::new(config)?,
            tls,
        })
    }

    fn validate(&self, request: &RenderedOutput) -> Result<Report, PluginError> {
        let file = &request.config;
        let mut findings = Findings::default();
        let mut required = self.rules.required();
        let mut tls = self.tls.map(|rule| rule.check(file));
        let mut section = Section::None;
        let mut words = Words::default();
        let mut lines = Lines::of(file);
        while let Some(line) = lines.next_line() {
            // Most lines are irrelevant, so check the first word before splitting the line.
            match first(line.text) {
                FirstWord::Nothing => continue,
                FirstWord::Plain(word) => {
                    section = Section::starting_with(word).unwrap_or(section);
                    let relevant = self.rules.may_match(word) || (tls.is_some() && tls::may_match(word));
                    if !relevant {
                        continue;
                    }
                    words.split(line.number, line.text);
                }
                FirstWord::Quoted => {
                    words.split(line.number, line.text);
                    section = words.get(0).and_then(Section::starting_with).unwrap_or(section);
                }
            }
            self.rules.forbid(file, section, &words, &mut findings);
            required.observe(section, &words);
            if let Some(tls) = &mut tls {
                tls.observe(section, &words, &mut findings);
            }
        }
        required.finish(file, &mut findings);
        if let Some(tls) = tls {
            tls.finish(&request.files, &mut findings);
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
    fn rejects_empty_directive() {
        let config = serde_json::json!({ "forbidden": [{ "directive": " ", "reason": "no" }] });
        let result = testing::validate_rendered_output::<Policy>(config, &testing::rendered_output(""));
        assert!(matches!(result, Err(testing::TestError::Config(message)) if message.contains("forbidden")));
    }
}
