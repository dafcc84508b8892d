//! Forbidden and required directives.

use common::{Findings, Words};
use haptic_plugin_sdk::File;
use serde::Deserialize;

use crate::{section::Section, tls::TlsVersion};

/// The plugin's configuration. Every rule is disabled by default.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct Config {
    /// Directives that must not appear in the configuration.
    forbidden: Vec<DirectiveRule>,
    /// Directives that must appear at least once.
    required: Vec<DirectiveRule>,
    /// The minimum TLS version that a `bind … ssl` line may allow, e.g. `TLSv1.2`.
    pub(crate) min_tls_version: Option<TlsVersion>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct DirectiveRule {
    /// The leading words of the line, e.g. `stats socket` or `option httplog`.
    directive: String,
    /// The explanation to include in the finding.
    reason: String,
    /// The section types that the rule applies to. Defaults to all.
    #[serde(default)]
    sections: Vec<SectionName>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum SectionName {
    Global,
    Defaults,
    Frontend,
    Backend,
    Listen,
}

pub(crate) struct Rules {
    forbidden: Vec<Rule>,
    required: Vec<Rule>,
}

struct Rule {
    words: Vec<String>,
    reason: String,
    sections: Vec<Section>,
}

/// The required directives that have not been seen yet.
pub(crate) struct MissingDirectives<'a> {
    missing: Vec<&'a Rule>,
}

// === impl Rules ===

impl Rules {
    pub(crate) fn new(config: Config) -> Result<Self, String> {
        let rules = |field: &str, rules: Vec<DirectiveRule>| {
            rules
                .into_iter()
                .map(|rule| Rule::new(field, rule))
                .collect::<Result<Vec<_>, _>>()
        };
        Ok(Self {
            forbidden: rules("forbidden", config.forbidden)?,
            required: rules("required", config.required)?,
        })
    }

    /// Returns whether any rule could match a line that starts with `word`. Called for every line.
    pub(crate) fn may_match(&self, word: &[u8]) -> bool {
        self.forbidden
            .iter()
            .chain(&self.required)
            .any(|rule| rule.words[0].as_bytes() == word)
    }

    pub(crate) fn forbid(&self, file: &File, section: Section, words: &Words, report: &mut Findings) {
        for rule in self.forbidden.iter().filter(|rule| rule.matches(section, words)) {
            let message = format!("`{}` is forbidden: {}", rule.words.join(" "), rule.reason);
            report.error(words.position(0, file), message);
        }
    }

    pub(crate) fn required(&self) -> MissingDirectives<'_> {
        MissingDirectives {
            missing: self.required.iter().collect(),
        }
    }
}

// === impl Rule ===

impl Rule {
    fn new(field: &str, rule: DirectiveRule) -> Result<Self, String> {
        let words: Vec<String> = rule.directive.split_whitespace().map(str::to_owned).collect();
        if words.is_empty() {
            return Err(format!(
                "`{field}[].directive` must be the first words of a line, e.g. `option httplog`"
            ));
        }
        let sections = rule.sections.into_iter().map(Section::from).collect();
        Ok(Self {
            words,
            reason: rule.reason,
            sections,
        })
    }

    fn matches(&self, section: Section, words: &Words) -> bool {
        (self.sections.is_empty() || self.sections.contains(&section)) && words.starts_with(&self.words)
    }
}

// === impl MissingDirectives ===

impl MissingDirectives<'_> {
    pub(crate) fn observe(&mut self, section: Section, words: &Words) {
        self.missing.retain(|rule| !rule.matches(section, words));
    }

    pub(crate) fn finish(self, file: &File, report: &mut Findings) {
        for rule in self.missing {
            let message = format!("`{}` is required but missing: {}", rule.words.join(" "), rule.reason);
            report.error(file.whole(), message);
        }
    }
}

// === impl Section ===

impl From<SectionName> for Section {
    fn from(name: SectionName) -> Self {
        match name {
            SectionName::Global => Self::Global,
            SectionName::Defaults => Self::Defaults,
            SectionName::Frontend => Self::Frontend,
            SectionName::Backend => Self::Backend,
            SectionName::Listen => Self::Listen,
        }
    }
}
