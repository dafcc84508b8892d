//! Finds the lines of a user's templates that had another meaning in release 0.6, so that an upgrade can report them.

use std::{collections::BTreeSet, sync::Arc};

use haptic_model::{Finding, FindingCode};
use haptic_render::{NextLine, Template, TemplateSet, kept_line_breaks};

/// The filters that may have another result without an error.
const CHANGED_FILTERS: [&str; 7] = [
    "bool",
    "indent",
    "regex_escape",
    "regex_findall",
    "regex_replace",
    "regex_search",
    "tojson",
];

#[derive(Clone, Debug)]
pub struct ChangedLine {
    /// The display name of the template.
    template: Arc<str>,
    line: u32,
    /// The line without its indentation.
    pub text: String,
    pub change: LineChange,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineChange {
    /// The line ends in a tag, and was joined with what follows.
    Joined,
    /// The line ends in a tag, and its line break only adds an empty line.
    EmptyLine,
    /// The line has one of `CHANGED_FILTERS`.
    Filter(&'static str),
}

/// Whether an additional empty line matters in the output of a template.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OutputKind {
    Lines,
    /// A snippet outside of hooks, whose caller may continue its last line.
    Fragment,
    Bytes,
}

/// Returns the changed lines of the templates that have one of these texts.
pub(crate) fn find(templates: &TemplateSet, own_texts: &BTreeSet<String>) -> Vec<ChangedLine> {
    let snippets = |name: &str| templates.snippets.get(name).map(|snippet| &*snippet.source);
    let mut changed = Vec::new();
    for (template, output) in with_outputs(templates) {
        if !own_texts.contains(&*template.source) {
            continue;
        }

        changed.extend(find_filters(template));
        for kept in kept_line_breaks(&template.source, &snippets) {
            let change = match (output, kept.next) {
                (OutputKind::Lines, NextLine::Absent) | (OutputKind::Lines | OutputKind::Fragment, NextLine::Blank) => {
                    LineChange::EmptyLine
                }
                _ => LineChange::Joined,
            };
            changed.push(ChangedLine {
                template: Arc::clone(&template.name),
                line: kept.line,
                text: kept.text,
                change,
            });
        }
    }
    changed
}

fn find_filters(template: &Template) -> Vec<ChangedLine> {
    let mut changed = Vec::new();
    for (text, line) in template.source.lines().zip(1..) {
        for filtered in text.split('|').skip(1) {
            let name = filtered
                .trim_start()
                .split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
                .next();
            let filter = CHANGED_FILTERS.into_iter().find(|filter| Some(*filter) == name);
            changed.extend(filter.map(|filter| ChangedLine {
                template: Arc::clone(&template.name),
                line,
                text: text.trim().to_owned(),
                change: LineChange::Filter(filter),
            }));
        }
    }
    changed
}

fn with_outputs(templates: &TemplateSet) -> Vec<(&Template, OutputKind)> {
    let mut all = vec![(&templates.config, OutputKind::Lines)];
    for (name, snippet) in &templates.snippets {
        let is_in_hook = name.contains('/');
        all.push((
            snippet,
            if is_in_hook {
                OutputKind::Lines
            } else {
                OutputKind::Fragment
            },
        ));
    }

    let maps = templates.maps.values().map(|map| &map.template);
    let lists = maps
        .chain(templates.crt_lists.values())
        .chain(templates.certificates.values());
    all.extend(lists.map(|template| (template, OutputKind::Lines)));
    all.extend(templates.files.values().map(|file| (&file.template, OutputKind::Bytes)));
    all
}

impl ChangedLine {
    /// Returns a warning that is located in the template.
    pub fn warning(&self) -> Finding {
        let (message, hint) = match self.change {
            LineChange::Joined => (
                "this line ends in a tag, so haptic 0.6 joined it with the next one; it now keeps its line break"
                    .to_owned(),
                "end the tag with `-%}` or `-#}` to join the lines, or with `+%}` or `+#}` to keep them apart",
            ),
            LineChange::EmptyLine => (
                "this line ends in a tag, and now keeps the line break that haptic 0.6 dropped".to_owned(),
                "that adds at most an empty line; `+%}` or `+#}` has the same effect in both releases",
            ),
            LineChange::Filter(name) => (
                format!("the filter `{name}` may have another result than in haptic 0.6"),
                "the changelog describes the difference; `haptic render` of each release shows it",
            ),
        };
        Finding::warning(FindingCode::ConfigInvalid, message)
            .at(Arc::clone(&self.template), self.line, 0)
            .hint(hint)
    }
}
