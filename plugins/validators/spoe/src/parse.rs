//! Parses lines into scopes, and reports errors within single lines.

use common::{Findings, LoadStatus};
use haptic_plugin_sdk::{File, Lines, haproxy::Words};

use crate::{
    Rules, agent, message,
    model::{Agent, Group, Message, Name, NameSet, Scope, Scopes, SourceLocation, has_variable},
};

const SECTIONS: [&str; 3] = ["spoe-agent", "spoe-group", "spoe-message"];

/// The maximum number of candidates considered for a spelling suggestion.
const MAX_CANDIDATES: usize = 200;

/// The line being parsed.
pub(crate) struct Line<'a> {
    pub(crate) words: &'a Words,
    /// Whether the line starts with `no`, in which case the keyword is at index 1.
    pub(crate) negated: bool,
    pub(crate) file: &'a File,
    pub(crate) rules: &'a Rules,
    pub(crate) report: &'a mut Findings,
}

/// The section that the next line belongs to.
enum Section {
    None,
    /// A section with an invalid header. Its lines are not checked.
    Skipped,
    Agent,
    Group(usize),
    Message(usize),
}

/// Parses all scopes of the file, in order. The first is unnamed and may be empty.
pub(crate) fn scopes(file: &File, rules: &Rules, report: &mut Findings) -> Vec<Scope> {
    let mut scopes = Scopes::default();
    let mut scope = 0;
    let mut section = Section::None;
    let mut has_section = false;
    let mut words = Words::default();
    let mut lines = Lines::of(file);
    while let Some(text) = lines.next_line() {
        words.split(text.number, text.text);
        let Some(first) = words.get(0) else { continue };
        let negated = first == b"no" && words.len() > 1;
        let is_scope = first.first() == Some(&b'[');
        if is_scope {
            let next = Line {
                words: &words,
                negated,
                file,
                rules,
                report,
            }
            .scope(&mut scopes);
            if next != scope {
                scope = next;
                section = Section::None;
            }
            continue;
        }
        let opens_section = SECTIONS.iter().any(|name| name.as_bytes() == first);
        has_section |= opens_section;
        let scope = &mut scopes.list[scope];
        // HAProxy rejects a line before the first section in any scope.
        let part = if has_section {
            rules.part(scope.engine())
        } else {
            LoadStatus::Loaded
        };
        report.within(part, |report| {
            let mut line = Line {
                words: &words,
                negated,
                file,
                rules,
                report,
            };
            match section {
                _ if opens_section => section = line.section(scope),
                Section::None => line.outside(),
                Section::Skipped => {}
                Section::Agent => {
                    if let Some(agent) = &mut scope.agent {
                        agent::line(&mut line, agent);
                    }
                }
                Section::Group(index) => line.group(&mut scope.groups[index]),
                Section::Message(index) => message::line(&mut line, &mut scope.messages[index]),
            }
        });
    }
    scopes.list
}

/// Returns a "did you mean" suffix for an error message, or an empty string if no known word is close. The search is
/// expensive, so it is skipped once the report is full.
pub(crate) fn suggestion<'a>(report: &Findings, word: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    if report.is_full() {
        return String::new();
    }
    let near = |known: &&str| known.len().abs_diff(word.len()) <= 2 && word.len() <= 40 && distance(word, known) <= 2;
    let nearest = known
        .into_iter()
        .take(MAX_CANDIDATES)
        .filter(near)
        .min_by_key(|known| distance(word, known));
    nearest.map_or_default(|known| format!("; did you mean `{known}`?"))
}

/// Returns the Levenshtein distance.
fn distance(a: &str, b: &str) -> usize {
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, left) in a.bytes().enumerate() {
        let mut diagonal = row[0];
        row[0] = i + 1;
        for (j, right) in b.bytes().enumerate() {
            let change = diagonal + usize::from(left != right);
            diagonal = row[j + 1];
            row[j + 1] = change.min(diagonal + 1).min(row[j] + 1);
        }
    }
    row[b.len()]
}

/// Returns the first character that HAProxy does not allow in a name.
pub(crate) fn invalid_name_char(name: &str) -> Option<char> {
    name.chars()
        .find(|c| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '-' | '.' | ':'))
        .filter(|_| !has_variable(name))
}

// === impl Line ===

impl Line<'_> {
    /// Reports an error at the word at `index`.
    pub(crate) fn error(&mut self, index: usize, message: impl Into<String>) {
        self.report.error(self.words.position(index, self.file), message);
    }

    pub(crate) fn warn(&mut self, index: usize, message: impl Into<String>) {
        self.report.warn(self.words.position(index, self.file), message);
    }

    pub(crate) fn error_at(&mut self, location: SourceLocation, message: impl Into<String>) {
        self.report.error(location.in_file(self.file), message);
    }

    pub(crate) fn warn_at(&mut self, location: SourceLocation, message: impl Into<String>) {
        self.report.warn(location.in_file(self.file), message);
    }

    /// Opens or resumes the scope that this line names, and returns its index.
    fn scope(&mut self, scopes: &mut Scopes) -> usize {
        let text = self.words.text(0);
        let name = text
            .strip_prefix('[')
            .and_then(|text| text.strip_suffix(']'))
            .unwrap_or_default();
        if name.is_empty() || self.words.len() > 1 {
            self.error(0, "expected the engine name in brackets on its own line, e.g. `[waf]`");
        } else if let Some(bad) = invalid_name_char(name) {
            self.error(
                0,
                format!("`{bad}` is not allowed in an engine name; use letters, digits, `_`, `-`, `.`, `:`"),
            );
        }
        scopes.named(Name {
            text: name.to_owned(),
            location: SourceLocation::from_word(self.words, 0),
        })
    }

    fn section(&mut self, scope: &mut Scope) -> Section {
        let kind = self.words.text(0);
        if self.words.len() < 2 {
            self.error(0, format!("the section needs a name: `{kind} NAME`"));
            return Section::Skipped;
        }
        let name = Name::from_word(self.words, 1);
        if let Some(bad) = invalid_name_char(&name.text) {
            self.error(
                1,
                format!("`{bad}` is not allowed in a name; use letters, digits, `_`, `-`, `.`, `:`"),
            );
        }
        if self.words.len() > 2 {
            self.error(
                2,
                format!("unexpected text after the `{kind}` name; remove it, or move it to its own line"),
            );
        }
        let earlier = match kind.as_str() {
            "spoe-agent" => scope.agent.as_ref().map(|agent| agent.name.location.line()),
            "spoe-group" => scope.group_names.find_line(&name.text),
            _ => scope.message_names.find_line(&name.text),
        };
        if let Some(earlier) = earlier {
            let message = match kind.as_str() {
                "spoe-agent" => format!(
                    "this engine already has an agent, on line {earlier}; remove one, or start another engine with \
                     a `[name]` line"
                ),
                _ => format!(
                    "`{kind} {}` is already declared on line {earlier}; remove or rename one of them",
                    name.text
                ),
            };
            self.error(1, message);
            return Section::Skipped;
        }
        match kind.as_str() {
            "spoe-agent" => {
                scope.agent = Some(Agent::new(name));
                Section::Agent
            }
            "spoe-group" => {
                scope.group_names.add(name.clone());
                scope.groups.push(Group {
                    name,
                    messages: NameSet::default(),
                });
                Section::Group(scope.groups.len() - 1)
            }
            _ => {
                scope.message_names.add(name.clone());
                scope.messages.push(Message::new(name));
                Section::Message(scope.messages.len() - 1)
            }
        }
    }

    fn outside(&mut self) {
        let word = self.words.text(0);
        let suggestion = suggestion(self.report, &word, SECTIONS);
        self.error(
            0,
            format!(
                "`{word}` is outside any section; start one with `spoe-agent`, `spoe-group` or `spoe-message`{suggestion}"
            ),
        );
    }

    fn group(&mut self, group: &mut Group) {
        let word = self.words.text(0);
        if word == "messages" {
            return self.names(&mut group.messages, "message");
        }
        let suggestion = suggestion(self.report, &word, ["messages"].into_iter().chain(SECTIONS));
        self.error(
            0,
            format!("unknown `spoe-group` keyword `{word}`; only `messages` is allowed{suggestion}"),
        );
    }

    /// Adds the line's arguments to `list`, and reports duplicates.
    pub(crate) fn names(&mut self, list: &mut NameSet, description: &str) {
        if self.words.len() < 2 {
            self.warn(0, format!("no {description} is listed; add one, or remove the line"));
        }
        for index in 1..self.words.len() {
            let name = Name::from_word(self.words, index);
            match list.find_line(&name.text) {
                Some(line) => {
                    self.error(
                        index,
                        format!("`{}` is already listed on line {line}; remove the duplicate", name.text),
                    );
                }
                None => list.add(name),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use haptic_plugin_sdk::Position;

    use super::*;

    #[test]
    fn skips_suggestions_when_the_report_is_full() {
        let mut report = Findings::default();
        assert_eq!(
            suggestion(&report, "mesages", ["groups", "messages"]),
            "; did you mean `messages`?"
        );
        while !report.is_full() {
            report.error(Position::whole("f"), "wrong");
        }
        assert_eq!(suggestion(&report, "mesages", ["groups", "messages"]), "");
    }
}
