//! Finds the line of a manifest that has the field of a finding.

use std::{
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::Arc,
};

use haptic_api::yaml::{Document, Position};

/// The lines of an object's fields, sorted by the hash of their path. A field on the line of its parent has no entry.
/// Clones share the entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FieldLines(Arc<[FieldLine]>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FieldLine {
    hash: u32,
    line: u32,
}

/// The hash of the empty path.
const ROOT: u32 = 0;

// === impl FieldLines ===

impl FieldLines {
    pub(crate) fn from_document(document: &Document, lines_before: u32) -> Self {
        let root = FieldLine {
            hash: ROOT,
            line: document.start().line + lines_before,
        };
        let mut entries = Vec::new();

        document.walk(&root, &mut |parent: &FieldLine, name: &str, position: Position| {
            // No finding is about the status, which can be large.
            if parent.hash == ROOT && name == "status" {
                return None;
            }

            let field = FieldLine {
                hash: child_hash(parent.hash, name),
                line: position.line + lines_before,
            };
            if field.line != parent.line {
                entries.push(field);
            }
            Some(field)
        });

        entries.sort_unstable();
        Self(entries.into())
    }

    /// Returns the line of a field, or of its nearest parent that exists. `None` means the line of the object.
    pub(crate) fn line(&self, segments: &[&str]) -> Option<u32> {
        let mut hash = ROOT;
        let mut line = None;
        for segment in segments {
            hash = child_hash(hash, segment);
            if let Ok(index) = self.0.binary_search_by_key(&hash, |entry| entry.hash) {
                line = Some(self.0[index].line);
            }
        }
        line
    }
}

#[allow(
    clippy::cast_possible_truncation,
    reason = "a collision only selects another line of the same object"
)]
fn child_hash(parent: u32, name: &str) -> u32 {
    let mut hasher = DefaultHasher::new();
    (parent, name).hash(&mut hasher);
    hasher.finish() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    const INGRESS: &str = "\
metadata:
  annotations:
    haptic.rs/hsts: web
spec:
  tls:
    - secretName: web
  defaultBackend:
    service: {name: web}
";

    fn line(path: &str) -> Option<u32> {
        let documents = haptic_api::yaml::read(INGRESS).unwrap();
        FieldLines::from_document(&documents[0], 0).line(&haptic_model::field_segments(path).unwrap())
    }

    #[test]
    fn fields_with_the_same_value_have_their_own_lines() {
        assert_eq!(line("metadata.annotations['haptic.rs/hsts']"), Some(3));
        assert_eq!(line("spec.tls[0].secretName"), Some(6));
        assert_eq!(line("spec.defaultBackend.service.name"), Some(8));
    }

    #[test]
    fn missing_field_has_the_line_of_its_nearest_parent() {
        assert_eq!(line("spec.tls[1].secretName"), Some(5));
        assert_eq!(line("data.key"), None);
    }
}
