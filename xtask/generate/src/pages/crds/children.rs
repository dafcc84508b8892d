//! Finds the fields whose children repeat those of an earlier field.

use std::collections::BTreeMap;

use super::field::FieldRow;
use crate::{
    markdown::{link, sentences},
    pages::repeats::is_worth_a_reference,
};

/// The rows below each printed field, without the field's path.
#[derive(Default)]
pub(super) struct PrintedChildren {
    parents: BTreeMap<Vec<FieldRow>, Parent>,
}

struct Parent {
    kind: String,
    path: String,
}

impl PrintedChildren {
    /// Replaces the rows below a field with a reference if an earlier field has the same ones.
    pub(super) fn replace_repeats(&mut self, kind: &str, mut rows: &[FieldRow]) -> Vec<FieldRow> {
        let mut kept = Vec::new();
        while let Some(([path, type_name, description], rest)) = rows.split_first() {
            let children: Vec<_> = rest.iter().map_while(|row| relative_to(path, row)).collect();
            let mut description = description.clone();
            rows = rest;
            if let Some(parent) = self.parents.get(&children) {
                let section = if parent.kind == kind {
                    String::new()
                } else {
                    format!(" in {}", link(&parent.kind))
                };
                description = sentences([description, format!("Same fields as `{}`{section}", parent.path)]);
                rows = &rest[children.len()..];
            } else if is_worth_a_reference(&children) {
                self.parents.insert(
                    children,
                    Parent {
                        kind: kind.to_owned(),
                        path: path.clone(),
                    },
                );
            }
            kept.push([path.clone(), type_name.clone(), description]);
        }
        kept
    }
}

/// Returns a row without the path of `parent`, or nothing if the row is not below it.
fn relative_to(parent: &str, [path, type_name, description]: &FieldRow) -> Option<FieldRow> {
    let path = path.strip_prefix(parent).filter(|rest| rest.starts_with(['.', '[']))?;
    Some([path.to_owned(), type_name.clone(), description.clone()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_identical_children_become_a_reference() {
        let long = "word ".repeat(20);
        let row = |path: &str, type_name: &str| [path, type_name, &long].map(str::to_owned);
        let rows = [
            row("a", "object"),
            row("a.name", "string"),
            row("ab", "object"),
            row("ab.name", "string"),
            row("c", "object"),
            row("c.name", "integer"),
        ];
        let mut printed = PrintedChildren::default();
        let kept = printed.replace_repeats("First", &rows);
        let paths: Vec<_> = kept.iter().map(|[path, ..]| path).collect();
        assert_eq!(paths, ["a", "a.name", "ab", "c", "c.name"]);
        assert!(kept[2][2].ends_with("Same fields as `a`."), "{kept:?}");

        let kept = printed.replace_repeats("Second", &rows[4..]);
        assert!(
            kept[0][2].ends_with("Same fields as `c` in [`First`](#first)."),
            "{kept:?}"
        );
    }
}
