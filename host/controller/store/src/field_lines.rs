//! Finds the line of a manifest that a finding is about.
//!
//! A template's error message nearly always quotes a path, a value or an annotation. Each object from a file keeps a
//! small index from those terms to their lines.

use std::{
    cmp::Reverse,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::Arc,
};

use haptic_api::yaml::Document;
use serde_json::Value;

/// The lines of an object's list items, short values and qualified keys, sorted by their hash. Clones share the entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FieldLines(Arc<[FieldLine]>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FieldLine {
    hash: u32,
    line: u32,
}

/// Longer values are not quoted in messages.
const MAX_VALUE_BYTES: usize = 512;

// === impl FieldLines ===

impl FieldLines {
    pub(crate) fn from_document(document: &Document, lines_before: u32) -> Self {
        let mut entries = Vec::new();
        document.for_each_scalar(&mut |names, value, position| {
            let mut add = |text: &str| entries.push(FieldLine { hash: hash(text), line: position.line + lines_before });
            match (names, value) {
                // Skip the object's own identity, which every message names, and Secret data, which none quotes.
                (["apiVersion" | "kind" | "status" | "data" | "stringData", ..] | ["metadata", _], _) => {}
                (_, Value::String(text)) if text.len() <= MAX_VALUE_BYTES => add(text),
                (_, Value::Number(number)) => add(&number.to_string()),
                _ => {}
            }
            if let Some(key) = names.last().filter(|key| key.contains(['.', '/'])) {
                add(key);
            }
        });
        document.for_each_list_object(&mut |path, position| {
            entries.push(FieldLine { hash: hash(path), line: position.line + lines_before });
        });
        entries.sort_unstable();
        entries.dedup();
        Self(entries.into())
    }

    /// Returns the line of a term that `message` quotes. Prefers a path, then a value that occurs once, then the
    /// longest.
    pub(crate) fn line_quoted_in(&self, message: &str) -> Option<u32> {
        let matches = quoted_terms(message).into_iter().filter_map(|term| {
            let hash = hash(term);
            let first = self.0.partition_point(|entry| entry.hash < hash);
            let entry = self.0.get(first).filter(|entry| entry.hash == hash)?;
            let is_repeated = self.0.get(first + 1).is_some_and(|next| next.hash == hash);
            Some((!term.ends_with(']'), is_repeated, Reverse(term.len()), entry.line))
        });
        matches.min().map(|(.., line)| line)
    }
}

/// Returns the parts of a message that could be field values, skipping ordinary words and line numbers.
fn quoted_terms(message: &str) -> Vec<&str> {
    let mut terms: Vec<&str> = message.split('`').skip(1).step_by(2).collect();
    let mut previous = "";
    for word in message.split_whitespace() {
        let term = word.trim_matches(['`', '"', '\'', ',', ';', ':']).trim_end_matches('.');
        let is_prose = term.bytes().all(|b| b.is_ascii_lowercase()) || term.bytes().all(|b| b.is_ascii_digit());
        if !is_prose || previous == "port" {
            terms.push(term);
        }
        // `namespace/name` and `host/path`.
        if let Some(slash) = term.find('/').filter(|slash| *slash > 0) {
            terms.extend([&term[slash + 1..], &term[slash..]]);
            terms.extend(Some(&term[..slash]).filter(|host| host.contains('.')));
        }
        previous = term;
    }
    terms.retain(|term| !term.is_empty());
    terms
}

#[allow(clippy::cast_possible_truncation, reason = "a collision only selects another line of the same object")]
fn hash(text: &str) -> u32 {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish() as u32
}
