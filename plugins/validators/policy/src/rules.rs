//! Forbidden and required directives.

use common::Findings;
use haptic_plugin_sdk::{
    File, HaproxyConfig, PluginError, Position,
    haproxy::{Directive, LineOption, Options, Section, SectionKind, TlsVersion, Unknown, Words},
};
use schemars::JsonSchema;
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
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct Config {
    /// Directives that must not appear in the configuration.
    forbidden: Vec<DirectiveRule>,
    /// Directives that must appear at least once.
    required: Vec<DirectiveRule>,
    /// The minimum TLS version that a `bind … ssl` line may allow, e.g. `TLSv1.2`.
    pub(crate) min_tls_version: Option<TlsVersion>,
}

#[derive(Debug, Deserialize, JsonSchema)]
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

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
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
            inspection.find_required(section)?;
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
        let keyword = directive.keyword();
        if !keyword.contains(&b'$') && !self.forbidden.iter().any(|rule| rule.words[0].as_bytes() == keyword) {
            return;
        }

        let words = directive.words();
        for rule in self.forbidden.iter().filter(|rule| rule.applies_to(section)) {
            let position = words.position(0, self.file);
            if words.starts_with(&rule.words) {
                self.findings.error(position, rule.forbidden());
            } else if let Some(unknown) = words.unknown().filter(|_| rule.may_match_words(&words)) {
                self.findings.error(position, rule.undecided(&unknown));
            }
        }
    }

    fn check_options(&mut self, section: Section<'_>) -> Result<(), PluginError> {
        let is_relevant = |rule: &&Rule| rule.options.is_some() && rule.applies_to(section.kind());
        if !self.forbidden.iter().any(|rule| is_relevant(&rule)) {
            return Ok(());
        }

        // The variants of one line get one finding.
        for variants in lines_with_options(section)?.chunk_by(|first, second| first.line == second.line) {
            for rule in self.forbidden.iter().filter(is_relevant) {
                let position = variants[0].position.clone();
                if variants.iter().any(|variant| rule.matches_options(&variant.options)) {
                    self.findings.error(position, rule.forbidden());
                } else if let Some(unknown) = variants.iter().find_map(|variant| rule.possible_match(variant)) {
                    self.findings.error(position, rule.undecided(unknown));
                }
            }
        }
        Ok(())
    }

    /// Removes the missing rules that a section satisfies, whichever branches HAProxy takes.
    fn find_required(&mut self, section: Section<'_>) -> Result<(), PluginError> {
        if section.is_conditional() || section.unknown().is_some() {
            return Ok(());
        }

        for rule in std::mem::take(&mut self.missing) {
            if !rule.applies_to(section.kind()) || !rule.is_certain_in(section)? {
                self.missing.push(rule);
            }
        }
        Ok(())
    }
}

/// A variant of a server or bind.
struct LineWithOptions {
    line: u32,
    position: Position,
    options: Options,
    unknown: Vec<Unknown>,
}

fn lines_with_options(section: Section<'_>) -> Result<Vec<LineWithOptions>, PluginError> {
    let binds = section.binds()?.into_iter().map(|bind| LineWithOptions {
        line: bind.line,
        position: bind.position(),
        unknown: bind.unknown(),
        options: bind.options,
    });
    let servers = section.servers()?.into_iter().map(|server| LineWithOptions {
        line: server.line,
        position: server.position(),
        unknown: server.unknown(),
        options: server.options,
    });
    Ok(binds.chain(servers).collect())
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
        wanted.iter().all(|wanted| has_option(actual, wanted))
    }

    /// Returns an unknown value with which a server or bind would match.
    fn possible_match<'a>(&self, actual: &'a LineWithOptions) -> Option<&'a Unknown> {
        let mut found = None;
        for wanted in self.options.as_ref()?.iter() {
            if !has_option(&actual.options, wanted) {
                found = Some(actual.unknown.iter().find(|unknown| unknown.affects(&wanted.name))?);
            }
        }
        found
    }

    /// Returns whether a line would match with some values of its variables.
    fn may_match_words(&self, words: &Words) -> bool {
        let mut wanted = self.words.iter().enumerate();
        wanted.all(|(index, word)| words.is_unknown(index) || words.get(index) == Some(word.as_bytes()))
    }

    /// Returns whether each variant of a section has a line of its own that matches.
    fn is_certain_in(&self, section: Section<'_>) -> Result<bool, PluginError> {
        let mut matching = Vec::new();
        for directive in section.directives() {
            if directive.keyword() == self.words[0].as_bytes() && directive.words().starts_with(&self.words) {
                matching.push(directive.line());
            }
        }
        if self.options.is_some() {
            for variants in lines_with_options(section)?.chunk_by(|first, second| first.line == second.line) {
                if variants.iter().all(|variant| self.matches_options(&variant.options)) {
                    matching.push(variants[0].line);
                }
            }
        }
        if matching.is_empty() || matching.contains(&section.line()) {
            return Ok(!matching.is_empty());
        }

        let variants = section.effective()?;
        Ok(variants
            .iter()
            .all(|variant| variant.lines().any(|line| matching.contains(&line.line))))
    }

    fn forbidden(&self) -> String {
        format!("`{}` is forbidden: {}", self.words.join(" "), self.reason)
    }

    fn undecided(&self, unknown: &Unknown) -> String {
        format!("{}; that cannot be checked, because {unknown}", self.forbidden())
    }
}

fn has_option(actual: &Options, wanted: &LineOption) -> bool {
    let mut named = actual.iter().filter(|option| option.name == wanted.name);
    named.any(|option| wanted.value.is_empty() || option.value == wanted.value)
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
