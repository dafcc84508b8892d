//! Splits the text of a file into YAML or JSON documents.

use std::{path::Path, sync::Arc};

use haptic_api::yaml::{self, InvalidYaml, Position, Step};
use haptic_model::{Finding, FindingCode};
use serde_json::Value;

use super::encoding::last_line_number;
use crate::FieldLines;

/// A document, or an item of a list document, with the positions of its fields.
pub(super) struct Document {
    pub(super) value: Value,
    pub(super) start: Position,
    /// `None` for JSON that the YAML reader does not accept.
    tree: Option<yaml::Document>,
    /// The number of lines in the file before the text that `tree` was parsed from.
    lines_before: u32,
}

/// Visits each document. An error can follow valid documents.
pub(super) fn read(file: &Arc<str>, text: &str, mut visit: impl FnMut(Document)) -> Result<(), Box<Finding>> {
    if Path::new(&**file)
        .extension()
        .is_some_and(|extension| extension.eq_ignore_ascii_case("json"))
    {
        return read_json(file, text, visit);
    }
    let mut visit = |tree: yaml::Document| {
        visit(Document {
            value: tree.to_value(),
            start: tree.start(),
            tree: Some(tree),
            lines_before: 0,
        });
    };
    yaml::read_each(text, &mut visit).map_err(|error| yaml_finding(file, text, &error).into())
}

fn yaml_finding(file: &Arc<str>, text: &str, error: &InvalidYaml) -> Finding {
    let line = text
        .lines()
        .nth((error.position.line as usize).saturating_sub(1))
        .unwrap_or_default();
    let indentation = &line[..line.len() - line.trim_start().len()];
    let hint = if indentation.contains('\t') {
        "indent with spaces; YAML does not allow tabs"
    } else if text.contains(":\u{a0}") || line.contains('\u{a0}') {
        "replace the no-break spaces (U+00A0) in the file with spaces"
    } else {
        error.hint.unwrap_or("correct the file")
    };
    invalid(file, error.position, error.to_string(), hint)
}

/// Reads a sequence of JSON values. The YAML reader adds what `serde_json` lacks: positions and duplicate fields.
fn read_json(file: &Arc<str>, text: &str, mut visit: impl FnMut(Document)) -> Result<(), Box<Finding>> {
    let mut stream = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    let mut offset = 0;
    let mut lines_before = 0;
    while let Some(value) = stream.next() {
        let value = value.map_err(|error| {
            let clamp = |number| u32::try_from(number).unwrap_or(u32::MAX);
            let position = Position {
                line: clamp(error.line()),
                column: clamp(error.column()),
            };
            invalid(file, position, format!("not valid JSON: {error}"), "correct the file")
        })?;
        let source = &text[offset..stream.byte_offset()];
        let tree = match yaml::read(source) {
            Ok(mut trees) => trees.pop(),
            Err(InvalidYaml {
                duplicate: Some(name),
                position,
                ..
            }) => {
                let message = format!("not valid JSON: duplicate field `{name}`");
                return Err(invalid(file, shifted(position, lines_before), message, "remove one of the two").into());
            }
            Err(_) => None,
        };
        if !value.is_null() {
            let blank = &source.as_bytes()[..source.len() - source.trim_start().len()];
            let start = Position {
                line: lines_before + last_line_number(blank),
                column: 1,
            };
            visit(Document {
                value,
                start,
                tree,
                lines_before,
            });
        }
        lines_before += last_line_number(source.as_bytes()) - 1;
        offset = stream.byte_offset();
    }
    Ok(())
}

fn invalid(file: &Arc<str>, position: Position, message: String, hint: &str) -> Finding {
    let finding = Finding::error(FindingCode::InvalidManifest, message).hint(hint);
    finding.at(Arc::clone(file), position.line, position.column)
}

fn shifted(position: Position, lines: u32) -> Position {
    Position {
        line: position.line + lines,
        ..position
    }
}

// === impl Document ===

impl Document {
    /// Removes the list `items` and returns its items as documents. `None` if there is no such list.
    pub(super) fn take_items(&mut self) -> Option<Vec<Self>> {
        let values = std::mem::take(self.value.get_mut("items")?.as_array_mut()?);
        let mut trees = self
            .tree
            .as_ref()
            .map_or_default(|tree| tree.items("items"))
            .into_iter();
        let item = |value| {
            let tree = trees.next();
            let start = tree
                .as_ref()
                .map_or(self.start, |tree| shifted(tree.start(), self.lines_before));
            Self {
                value,
                start,
                tree,
                lines_before: self.lines_before,
            }
        };
        Some(values.into_iter().map(item).collect())
    }

    /// Returns the position of the field at `path`, or of its nearest parent that exists.
    pub(super) fn position(&self, path: &[Step]) -> Position {
        self.tree
            .as_ref()
            .map_or(self.start, |tree| shifted(tree.position(path), self.lines_before))
    }

    pub(super) fn field_lines(&self) -> FieldLines {
        self.tree
            .as_ref()
            .map_or_default(|tree| FieldLines::from_document(tree, self.lines_before))
    }
}
