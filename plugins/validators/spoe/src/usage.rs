//! Checks the file against `haproxy.cfg`, if that is one of the data files.

use std::collections::{HashMap, HashSet};

use common::Findings;
use haptic_plugin_sdk::{
    File, Lines,
    haproxy::{FirstWord, Words, first_word},
};

use crate::{
    Rules,
    model::{Name, Scope, has_variable},
    parse::suggestion,
};

/// The path of the HAProxy configuration among the rendered files.
const CONFIG: &str = "haproxy.cfg";

/// A `filter spoe` line that loads the file.
struct Filter {
    engine: Option<String>,
    line: u32,
}

/// The SPOE filters and the backends in `haproxy.cfg`.
#[derive(Default)]
pub(crate) struct SpoeUsage {
    filters: Vec<Filter>,
    /// The engines that the filters name.
    engines: HashSet<Option<String>>,
    /// Whether the engine of a filter comes from an environment variable.
    has_variable_engine: bool,
    /// Each backend with its mode, if one is set.
    backends: HashMap<String, Option<String>>,
    /// Whether the name of a backend comes from an environment variable.
    has_variable_backend: bool,
}

/// The modes set by `defaults` sections.
#[derive(Default)]
struct Defaults {
    /// The mode of each named section.
    named: HashMap<String, Option<String>>,
    /// The mode of the most recent section, which applies to proxies without `from`.
    last: Option<String>,
}

/// The section of `haproxy.cfg` that contains the current line.
enum Section {
    /// A `defaults` section and its name, which may be empty.
    Defaults(String),
    Backend(String),
    Other,
}

/// Checks the scopes against `haproxy.cfg`, and the backends against the list in the plugin's configuration.
pub(crate) fn check(file: &File, rules: &Rules, scopes: &[Scope], listed: &[String], report: &mut Findings) {
    let usage = rules.usage.as_ref();
    for scope in scopes {
        if let Some(name) = scope.agent.as_ref().and_then(|agent| agent.backend.as_ref()) {
            report.within(rules.part(scope.engine()), |report| {
                backend(file, usage, name, listed, report);
            });
        }
    }
    if let Some(usage) = usage {
        usage.engines(file, scopes, report);
    }
}

fn backend(file: &File, usage: Option<&SpoeUsage>, backend: &Name, listed: &[String], report: &mut Findings) {
    let name = &backend.text;
    let position = backend.location.in_file(file);
    let known = match (usage, listed) {
        _ if has_variable(name) => return,
        (_, [_, ..]) => listed.contains(name),
        (Some(usage), []) => usage.has_variable_backend || usage.backends.contains_key(name),
        (None, []) => return,
    };
    if !known {
        let suggestion = match usage {
            _ if report.is_full() => String::new(),
            Some(usage) if listed.is_empty() => suggestion(report, name, usage.sorted_backends()),
            _ => suggestion(report, name, listed.iter().map(String::as_str)),
        };
        report.error(
            position,
            format!("unknown backend `{name}`; declare it in {CONFIG}, or use another one{suggestion}"),
        );
    } else if let Some(Some(mode)) = usage.and_then(|usage| usage.backends.get(name))
        && mode == "http"
    {
        let advice = "SPOE agents do not support it; set `mode tcp` (`mode spop` in HAProxy 3.1 and later)";
        report.error(position, format!("backend `{name}` has `mode {mode}`, but {advice}"));
    }
}

// === impl SpoeUsage ===

impl SpoeUsage {
    /// Scans `haproxy.cfg` for the file at `path`. Returns `None` if it is not a data file.
    pub(crate) fn find(data_files: &[File], path: &str) -> Option<Self> {
        data_files
            .iter()
            .find(|data| data.path() == CONFIG)
            .map(|config| Self::from_config(config, path))
    }

    /// Returns whether no filter loads the file.
    pub(crate) fn is_unused(&self) -> bool {
        self.filters.is_empty()
    }

    /// Returns whether a filter may load the scope of `engine`.
    pub(crate) fn loads(&self, engine: Option<&str>) -> bool {
        self.engines.contains(&engine.map(str::to_owned)) || (engine.is_some() && self.has_variable_engine)
    }

    /// Scans `config`. Filters may refer to `path` with any directory prefix.
    fn from_config(config: &File, path: &str) -> Self {
        let mut usage = Self::default();
        let mut defaults = Defaults::default();
        let mut section = Section::Other;
        let mut open_conditions = 0_u32;
        let mut words = Words::default();
        let mut lines = Lines::of(config);
        while let Some(line) = lines.next_line() {
            match first_word(line.text) {
                FirstWord::Nothing => continue,
                FirstWord::Plain(word) if !is_relevant(word) => continue,
                FirstWord::Plain(_) | FirstWord::Quoted => words.split(line.number, line.text),
            }
            match words.get(0) {
                Some(b"backend" | b"listen") => {
                    let name = words.text(1);
                    usage.has_variable_backend |= has_variable(&name);
                    usage.backends.insert(name.clone(), defaults.inherited(&words));
                    section = Section::Backend(name);
                }
                Some(b"defaults") => section = Section::Defaults(defaults.begin(&words)),
                Some(b"frontend" | b"global") => section = Section::Other,
                Some(b".if") => open_conditions += 1,
                Some(b".endif") => open_conditions = open_conditions.saturating_sub(1),
                Some(b"mode") => {
                    // The mode is unknown if it depends on a condition.
                    let mode = (open_conditions == 0).then(|| words.text(1));
                    match &section {
                        Section::Defaults(name) => defaults.set(name, mode),
                        Section::Backend(name) => drop(usage.backends.insert(name.clone(), mode)),
                        Section::Other => {}
                    }
                }
                Some(b"filter") => usage.filters.extend(Filter::parse(&words, path)),
                _ => {}
            }
        }
        usage.engines = usage.filters.iter().map(|filter| filter.engine.clone()).collect();
        usage.has_variable_engine = usage.engines.iter().flatten().any(|engine| has_variable(engine));
        usage
    }

    fn sorted_backends(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.backends.keys().map(String::as_str).collect();
        names.sort_unstable();
        names
    }

    /// Matches filters to engines. HAProxy skips all scopes except the filter's, so a mismatch appears only as a
    /// missing agent.
    fn engines(&self, file: &File, scopes: &[Scope], report: &mut Findings) {
        if self.is_unused() {
            let path = file.path();
            report.warn(
                file.whole(),
                format!("no `filter spoe` in {CONFIG} loads this file; add `filter spoe engine NAME config {path}`"),
            );
            return;
        }
        let names: Vec<&str> = scopes
            .iter()
            .filter_map(|scope| scope.name.as_ref())
            .map(|n| n.text.as_str())
            .collect();
        let known: HashSet<&str> = names.iter().copied().collect();
        for Filter { engine, line } in &self.filters {
            match engine {
                Some(engine) if !known.contains(engine.as_str()) && !has_variable(engine) => {
                    let suggestion = suggestion(report, engine, names.iter().copied());
                    report.error(
                        file.whole(),
                        format!(
                            "line {line} of {CONFIG} loads engine `{engine}`, which this file does not declare; put \
                             its sections under a `[{engine}]` line{suggestion}"
                        ),
                    );
                }
                None if !names.is_empty() && scopes[0].agent.is_none() => report.error(
                    file.whole(),
                    format!(
                        "line {line} of {CONFIG} loads this file without `engine`, so everything under `[{0}]` is \
                         skipped; add `engine {0}` to that line",
                        names[0]
                    ),
                ),
                _ => {}
            }
        }
        // A filter that lacks its engine has been reported already.
        let lacks_engine = self.loads(None) && scopes[0].agent.is_none();
        let unused = |name: &&Name| !lacks_engine && !self.loads(Some(&name.text));
        for name in scopes.iter().filter_map(|scope| scope.name.as_ref()).filter(unused) {
            let text = &name.text;
            report.warn(
                name.location.in_file(file),
                format!(
                    "no `filter spoe` in {CONFIG} loads the engine `{text}`; add one with `engine {text}`, or remove it"
                ),
            );
        }
    }
}

// === impl Defaults ===

impl Defaults {
    /// Returns the mode inherited by the proxy that `words` declare.
    fn inherited(&self, words: &Words) -> Option<String> {
        match words.get(2) {
            Some(b"from") => self.named.get(&words.text(3)).cloned().flatten(),
            _ => self.last.clone(),
        }
    }

    /// Opens a `defaults [NAME] [from OTHER]` section and returns its name. The section inherits only from `OTHER`.
    fn begin(&mut self, words: &Words) -> String {
        let from = (1..=2).find(|at| words.get(*at) == Some(b"from"));
        let name = if from == Some(1) { String::new() } else { words.text(1) };
        self.last = from.and_then(|at| self.named.get(&words.text(at + 1)).cloned().flatten());
        self.named.insert(name.clone(), self.last.clone());
        name
    }

    fn set(&mut self, name: &str, mode: Option<String>) {
        self.named.insert(name.to_owned(), mode.clone());
        self.last = mode;
    }
}

// === impl Filter ===

impl Filter {
    fn parse(words: &Words, path: &str) -> Option<Self> {
        if words.get(1) != Some(b"spoe") {
            return None;
        }
        let value = |keyword: &str| {
            let at = (2..words.len())
                .step_by(2)
                .find(|at| words.get(*at) == Some(keyword.as_bytes()))?;
            Some(words.text(at + 1))
        };
        let config = value("config")?;
        let before = config.strip_suffix(path)?;
        (before.is_empty() || before.ends_with('/')).then(|| Self {
            engine: value("engine"),
            line: words.line(),
        })
    }
}

/// Returns whether a line that starts with `word` is relevant to this module.
fn is_relevant(word: &[u8]) -> bool {
    matches!(
        word,
        b".endif" | b".if" | b"backend" | b"defaults" | b"filter" | b"frontend" | b"global" | b"listen" | b"mode"
    )
}
