//! Finds the policies in a file that is not valid YAML or JSON, from its words alone.

use serde_json::{Value, json};

const TARGET_FIELD: &str = "targetRef";

/// Returns the first line of each document that has targets, and its identity and targets as a manifest.
pub(super) fn policies(text: &str) -> Vec<(u32, Value)> {
    let mut found = Vec::new();
    let mut line = 1_u32;
    for document in text.split("\n---") {
        if document.contains(TARGET_FIELD) {
            found.push((line, policy(document)));
        }
        line = document.split('\n').fold(line, |line, _| line.saturating_add(1));
    }
    found
}

fn policy(document: &str) -> Value {
    let mut references = Vec::new();
    for (start, _) in document.match_indices(TARGET_FIELD) {
        let field = field_at(document, start);
        // The words do not show which kind belongs to which name.
        for kind in values(field, "kind") {
            references.extend(values(field, "name").map(|name| json!({ "kind": kind, "name": name })));
        }
    }

    let metadata = document.find("metadata").map_or(document, |start| &document[start..]);
    let policy_kind = values(document, "kind").find(|kind| kind.ends_with("Policy"));
    json!({
        "apiVersion": values(document, "apiVersion").next(),
        "kind": policy_kind.or_else(|| values(document, "kind").next()),
        "metadata": { "name": values(metadata, "name").next(), "namespace": values(metadata, "namespace").next() },
        "spec": { "targetRefs": references },
    })
}

/// Returns the text of the field whose name begins at `start`.
fn field_at(document: &str, start: usize) -> &str {
    let field = &document[start..];
    let value = field.split_once(':').map_or("", |(_, value)| value.trim_start());
    for (opening, closing) in [('[', ']'), ('{', '}')] {
        if value.starts_with(opening) {
            return value.split(closing).next().unwrap_or_default();
        }
    }

    // A tab makes the indentation of a line unknown.
    let prefix = document[..start].rsplit('\n').next().unwrap_or_default();
    let depth = if prefix.contains('\t') { 0 } else { prefix.len() };
    let is_inside = |line: &&str| {
        let content = line.trim_start_matches(' ');
        line.len() - content.len() > depth || content.starts_with(['-', '\t', '#', '\n'])
    };
    let mut lines = field.split_inclusive('\n');
    let first_line = lines.next().unwrap_or_default();
    &field[..first_line.len() + lines.take_while(is_inside).map(str::len).sum::<usize>()]
}

/// Returns the word after each occurrence of `key`.
fn values<'a>(text: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    let is_separator = |character: char| !character.is_ascii_alphanumeric() && !"-./".contains(character);
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words = lines
        .flat_map(move |line| line.split(is_separator))
        .filter(|word| !word.is_empty());
    words
        .clone()
        .zip(words.skip(1))
        .filter(move |(word, _)| *word == key)
        .map(|(_, value)| value)
}
