//! Forbidden and required directives.

use common::Findings;
use haptic_plugin_sdk::{
    File, HaproxyConfig, PluginError, Position,
    haproxy::{Directive, Options, Section, SectionKind, TlsVersion, Words},
};
use serde::Deserialize;

/// Options of servers and binds that also start a line. A rule that starts with one of them is about such lines.
const ALSO_DIRECTIVES: [&str; 19] = [
    "backlog",
    "cookie",
    "disabled",
    "enabled",
    "gid",
    "group",
    "guid",
    "healthcheck",
    "id",
    "maxconn",
    "mode",
    "nice",
    "resolvers",
    "shards",
    "source",
    "stick",
    "transparent",
    "uid",
    "user",
];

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
    /// The leading words of the line, e.g. `stats socket` or `option httplog`, or options of a server or bind.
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
    /// The words as options, if the rule is about servers and binds.
    options: Option<Options>,
    reason: String,
    sections: Vec<SectionKind>,
}

/// The state of the rules while a file is read.
struct Inspection<'a> {
    file: &'a File,
    forbidden: &'a [Rule],
    /// The required directives that have not been seen yet.
    missing: Vec<&'a Rule>,
    findings: &'a mut Findings,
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

    pub(crate) fn check(
        &self,
        config: &HaproxyConfig<'_>,
        file: &File,
        findings: &mut Findings,
    ) -> Result<(), PluginError> {
        let mut inspection = Inspection {
            file,
            forbidden: &self.forbidden,
            missing: self.required.iter().collect(),
            findings,
        };

        for directive in config.preamble() {
            inspection.check_directive(SectionKind::Other, &directive);
        }
        for section in config.sections() {
            if inspection.rules().next().is_none() {
                break;
            }
            for directive in section.directives() {
                inspection.check_directive(section.kind(), &directive);
            }
            inspection.check_options(section)?;
        }

        for rule in inspection.missing {
            let message = format!("`{}` is required but missing: {}", rule.words.join(" "), rule.reason);
            inspection.findings.error(file.whole(), message);
        }
        Ok(())
    }
}

// === impl Inspection ===

impl Inspection<'_> {
    fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.forbidden.iter().chain(self.missing.iter().copied())
    }

    fn check_directive(&mut self, section: SectionKind, directive: &Directive<'_>) {
        // Most lines are irrelevant, so check the first word before splitting the line.
        if !self.rules().any(|rule| rule.words[0].as_bytes() == directive.keyword()) {
            return;
        }

        let words = directive.words();
        self.record(words.position(0, self.file), |rule| {
            rule.applies_to(section) && words.starts_with(&rule.words)
        });
    }

    fn check_options(&mut self, section: Section<'_>) -> Result<(), PluginError> {
        let kind = section.kind();
        if !self.rules().any(|rule| rule.options.is_some() && rule.applies_to(kind)) {
            return Ok(());
        }

        // The variants of one line get one finding.
        for variants in section.binds()?.chunk_by(|first, second| first.line == second.line) {
            self.record(variants[0].position(), |rule| {
                rule.applies_to(kind) && variants.iter().any(|bind| rule.matches_options(&bind.options))
            });
        }
        for variants in section.servers()?.chunk_by(|first, second| first.line == second.line) {
            self.record(variants[0].position(), |rule| {
                rule.applies_to(kind) && variants.iter().any(|server| rule.matches_options(&server.options))
            });
        }
        Ok(())
    }

    /// Records the rules that match a line.
    fn record(&mut self, position: Position, matches: impl Fn(&Rule) -> bool) {
        for rule in self.forbidden.iter().filter(|rule| matches(rule)) {
            let message = format!("`{}` is forbidden: {}", rule.words.join(" "), rule.reason);
            self.findings.error(position.clone(), message);
        }
        self.missing.retain(|rule| !matches(rule));
    }
}

// === impl Rule ===

impl Rule {
    fn new(field: &str, rule: DirectiveRule) -> Result<Self, String> {
        let words: Vec<String> = rule.directive.split_whitespace().map(str::to_owned).collect();
        let Some(first) = words.first() else {
            return Err(format!(
                "`{field}[].directive` must be the first words of a line, e.g. `option httplog`"
            ));
        };

        let mut options = None;
        if Options::is_known(first) && !ALSO_DIRECTIVES.contains(&first.as_str()) {
            options = Some(parse_options(field, &rule.directive)?);
        }
        Ok(Self {
            words,
            options,
            reason: rule.reason,
            sections: rule.sections.into_iter().map(SectionKind::from).collect(),
        })
    }

    fn applies_to(&self, section: SectionKind) -> bool {
        self.sections.is_empty() || self.sections.contains(&section)
    }

    /// Returns whether `actual` has all options of the rule. One without its argument matches any argument.
    fn matches_options(&self, actual: &Options) -> bool {
        let Some(wanted) = &self.options else { return false };
        wanted.iter().all(|wanted| {
            let mut named = actual.iter().filter(|option| option.name == wanted.name);
            named.any(|option| wanted.value.is_empty() || option.value == wanted.value)
        })
    }
}

fn parse_options(field: &str, directive: &str) -> Result<Options, String> {
    let mut words = Words::default();
    words.split(0, directive.as_bytes());
    let options = Options::from_words(&words, 0);

    if let Some(unknown) = options.iter().find(|option| !Options::is_known(&option.name)) {
        return Err(format!(
            "`{field}[].directive` `{directive}` can never match, because `{}` is no option of a server or bind; \
             correct or remove that word",
            unknown.name
        ));
    }
    Ok(options)
}

// === impl SectionKind ===

impl From<SectionName> for SectionKind {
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
