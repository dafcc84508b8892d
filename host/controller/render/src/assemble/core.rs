//! Parses the main template's output into HAProxy sections and their lines. These are called the core sections.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use haptic_model::{Finding, FindingCode, host_names, syntax};

use crate::{
    RenderError,
    compile::Compiled,
    locate,
    server::NameConflict,
    session::SessionOutput,
    sink::{BACKEND_MARK, MARK, POD_MARK, RENAMED_POD_MARK, SERVER_MARKS},
};

#[derive(Default)]
pub(super) struct CoreSections {
    /// The first section has the lines before any header.
    pub(super) sections: Vec<Section>,
    /// The index of the last `defaults` section.
    pub(super) last_defaults: Option<usize>,
    /// For each backend name, the index of the last `defaults` section before the place where `backend()` printed its
    /// marker.
    pub(super) preceding_defaults: HashMap<Arc<str>, usize>,
    /// The number of open `.if` blocks.
    conditions: usize,
}

#[derive(Default)]
pub(super) struct Section {
    pub(super) keyword: String,
    pub(super) name: String,
    /// The index of the `defaults` section that this one inherits from.
    pub(super) parent: Option<usize>,
    /// Whether the header has `from`.
    pub(super) names_parent: bool,
    /// The lines, starting with the header.
    pub(super) lines: Vec<Line>,
}

#[derive(Clone)]
pub(super) struct Line {
    /// The text without indentation.
    pub(super) text: String,
    pub(super) unit: Option<usize>,
    pub(super) kind: LineKind,
    /// Whether the line is in an `.if` block.
    pub(super) is_conditional: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LineKind {
    Text,
    /// The result of `server()`.
    Server(NameConflict),
}

// === impl CoreSections ===

impl CoreSections {
    pub(super) fn parse(compiled: &Compiled, outcome: &SessionOutput) -> Result<Self, RenderError> {
        let mut core = Self {
            sections: vec![Section::default()],
            ..Self::default()
        };
        // MARK index MARK text MARK MARK
        for piece in outcome.core.split(MARK).collect::<Vec<_>>().chunks(4) {
            core.append(piece[0], None);
            if let [_, index, text, ..] = piece {
                core.append(text, index.parse().ok());
            }
        }
        core.check_binds(compiled, outcome)?;
        Ok(core)
    }

    pub(super) fn find_defaults(&self, name: &str) -> Option<usize> {
        self.sections
            .iter()
            .rposition(|section| section.keyword == "defaults" && section.name == name)
    }

    /// Returns the lines that a section inherits from `defaults` sections, followed by its own. Headers are excluded.
    pub(super) fn effective_lines(&self, section: Option<usize>) -> impl Iterator<Item = &Line> {
        let chain: Vec<_> = std::iter::successors(section, |index| self.sections[*index].parent).collect();
        chain
            .into_iter()
            .rev()
            .flat_map(|index| self.sections[index].lines.iter().skip(1))
    }

    /// Returns the mode of a section.
    pub(super) fn mode(&self, section: usize) -> String {
        let line = self
            .effective_lines(Some(section))
            .filter(|line| line.keyword() == "mode")
            .last();
        line.and_then(Line::argument).unwrap_or_else(|| "tcp".to_owned())
    }

    fn append(&mut self, text: &str, unit: Option<usize>) {
        for marked in text.split_inclusive('\n') {
            if let Some(defaults) = self.last_defaults {
                let names = marked.split(BACKEND_MARK).skip(1).step_by(2);
                self.preceding_defaults
                    .extend(names.map(|name| (name.into(), defaults)));
            }
            let line: String = marked.trim_end_matches('\n').split(BACKEND_MARK).step_by(2).collect();
            let mut parts = line.split(SERVER_MARKS);
            let start = parts.next().unwrap_or_default();
            let is_blank_line = marked.ends_with('\n') && line.trim().is_empty();
            if is_blank_line || !start.trim().is_empty() {
                self.push(start, unit, LineKind::Text);
            }
            // A `server()` call inside an HAProxy comment has no effect.
            if !start.trim_start().starts_with('#') {
                let marks = line.chars().filter(|character| SERVER_MARKS.contains(character));
                for (mark, server) in marks.zip(parts) {
                    let on_conflict = match mark {
                        POD_MARK => NameConflict::Merge,
                        RENAMED_POD_MARK => NameConflict::Rename,
                        _ => NameConflict::Fail,
                    };
                    self.push(server, unit, LineKind::Server(on_conflict));
                }
            }
        }
    }

    fn push(&mut self, text: &str, unit: Option<usize>, kind: LineKind) {
        let keyword = syntax::keyword(text);
        match keyword {
            ".if" => self.conditions += 1,
            ".endif" => self.conditions = self.conditions.saturating_sub(1),
            _ if syntax::is_section(keyword) => self.open_section(keyword, text),
            _ => {}
        }
        let section = self.sections.last_mut().expect("the first section always exists");
        // Collapse blank lines even if `server()` lines separate them, so that the remaining text does not depend on
        // the number of servers.
        let previous = || section.lines.iter().rfind(|line| line.kind == LineKind::Text);
        if text.trim().is_empty() && previous().is_none_or(|line| line.text.is_empty()) {
            return;
        }
        let text = with_host_variable(&section.keyword, text.trim_start());
        section.lines.push(Line {
            text,
            unit,
            kind,
            is_conditional: self.conditions > 0,
        });
    }

    fn open_section(&mut self, keyword: &str, header: &str) {
        let words = syntax::words(header);
        let (name, from) = match syntax::texts(&words)[..] {
            ["defaults", "from", from] => ("", Some(from)),
            [_, name, "from", from] => (name, Some(from)),
            [_, name, ..] => (name, None),
            _ => ("", None),
        };
        let parent = match from {
            Some(from) => self.find_defaults(from),
            None => self
                .last_defaults
                .filter(|_| matches!(keyword, "frontend" | "backend" | "listen")),
        };
        if keyword == "defaults" {
            self.last_defaults = Some(self.sections.len());
        }
        let keyword = keyword.to_owned();
        let name = name.to_owned();
        self.sections.push(Section {
            keyword,
            name,
            parent,
            names_parent: from.is_some(),
            lines: Vec::new(),
        });
    }

    /// Rejects `bind` lines that are neither constant nor written by `bind()`. A watched object could otherwise choose
    /// an address that is not checked for port conflicts.
    fn check_binds(&self, compiled: &Compiled, outcome: &SessionOutput) -> Result<(), RenderError> {
        let binds = outcome
            .records
            .binds
            .iter()
            .chain(outcome.units.iter().flat_map(|unit| unit.binds.iter()));
        let declared: HashSet<&str> = binds
            .filter(|bind| !bind.is_constant)
            .flat_map(|bind| bind.text.lines().map(str::trim))
            .collect();
        let mut findings = Vec::new();
        for line in self
            .sections
            .iter()
            .flat_map(|section| &section.lines)
            .filter(|line| line.keyword() == "bind")
        {
            let text = line.text.trim();
            if declared.contains(text) || (line.unit.is_none() && compiled.constant_binds.contains(text)) {
                continue;
            }
            let finding = Finding::error(
                FindingCode::ConfigInvalid,
                format!("`{text}` must be written with bind(…)"),
            )
            .hint("write a computed address, and any in a unit, as {{ bind(frontend, port, address=…) }}");
            findings.push(match locate::locate(compiled, text) {
                Some((template, line)) => finding.at(template, line, 0),
                None => finding,
            });
        }
        if findings.is_empty() {
            Ok(())
        } else {
            Err(RenderError { findings })
        }
    }
}

/// Replaces the host name in a destination, such as a log server, with a reference to the variable that holds its
/// address.
fn with_host_variable(section: &str, line: &str) -> String {
    let replaced = || {
        let index = host_names::destination(section, syntax::keyword(line))?;
        let span = syntax::words(line).get(index)?.span.clone();
        // The agent prefers IPv4, so an address such as `ipv6@NAME` stays as it is.
        let address = Some(&line[span.clone()]).filter(|address| !address.contains("6@"))?;
        let host = host_names::find(address)?;
        let before = &line[..span.start + host.start];
        let after = &line[span.start + host.end..];
        Some([before, &host_names::reference(&address[host]), after].concat())
    };
    replaced().unwrap_or_else(|| line.to_owned())
}

// === impl Line ===

impl Line {
    pub(super) fn keyword(&self) -> &str {
        syntax::keyword(&self.text)
    }

    /// Returns the word after the keyword.
    pub(super) fn argument(&self) -> Option<String> {
        syntax::words(&self.text).into_iter().nth(1).map(|word| word.text)
    }

    /// Returns whether `server()` has written the line for a pod, which is any call with `merge`.
    pub(super) fn is_pod(&self) -> bool {
        matches!(self.kind, LineKind::Server(NameConflict::Merge | NameConflict::Rename))
    }

    pub(super) fn replace_word(&mut self, index: usize, text: &str) {
        if let Some(word) = syntax::words(&self.text).get(index) {
            self.text.replace_range(word.span.clone(), text);
        }
    }

    /// Inserts text after the word with this index, and thereby before a comment.
    pub(super) fn insert_after(&mut self, index: usize, text: &str) {
        if let Some(word) = syntax::words(&self.text).get(index) {
            self.text.insert_str(word.span.end, text);
        }
    }

    /// Returns the line with its indentation and line feed.
    pub(super) fn printed(&self) -> String {
        let indentation = if self.text.is_empty() || syntax::is_section(self.keyword()) {
            ""
        } else {
            "  "
        };
        [indentation, &self.text, "\n"].concat()
    }
}
