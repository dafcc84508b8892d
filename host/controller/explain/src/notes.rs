//! Finds the reasons why a route is closed, or why an object that names a host has no effect.

mod ignored;

use std::collections::BTreeSet;

use haptic_model::{ObjectRef, Severity};
use haptic_pipeline::lookups::field;
use serde::Serialize;
use serde_json::Value;

use crate::Explainer;

/// Maximum number of notes in one result.
const MAX_NOTES: usize = 20;

/// A finding of an object, or the reason why it is ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Note {
    /// `error`, `warning` or `ignored`.
    pub kind: &'static str,
    pub object: String,
    pub message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
}

impl Explainer<'_> {
    /// Returns the notes on the objects of the matching entries, and then on those whose `spec` has one of the `names`.
    pub(crate) fn notes(&self, matching: &BTreeSet<&ObjectRef>, names: &[String]) -> Vec<Note> {
        let objects = self
            .snapshot
            .resources()
            .flat_map(|resource| self.snapshot.objects_by_resource(resource));
        let objects: Vec<_> = objects
            .filter(|object| mentions(&field(object, &["spec"]), names))
            .collect();
        let naming: BTreeSet<_> = objects.iter().map(|object| object.reference()).collect();
        let findings = self
            .rendered
            .findings
            .iter()
            .filter_map(|finding| Some((finding.object.as_ref()?, finding)));
        let mut findings: Vec<_> = findings
            .filter(|(reference, _)| matching.contains(reference) || naming.contains(reference))
            .collect();
        findings.sort_by_key(|(object, finding)| (!matching.contains(object), finding.severity != Severity::Error));
        let mut explained = self
            .rendered
            .owners
            .as_ref()
            .map_or_default(|owners| owners.objects_with_output());
        explained.extend(&self.rendered.declarations.accepted);
        explained.extend(findings.iter().map(|(object, _)| *object));

        let notes = findings.into_iter().take(MAX_NOTES).map(|(object, finding)| Note {
            kind: if finding.severity == Severity::Error {
                "error"
            } else {
                "warning"
            },
            object: object.to_string(),
            message: finding.message.clone(),
            hint: finding.hint.clone(),
        });
        let mut notes: Vec<_> = notes.collect();
        let unexplained = objects.iter().filter(|object| !explained.contains(object.reference()));
        for object in unexplained.take(MAX_NOTES - notes.len()) {
            let spec = field(object, &["spec"]);
            let annotations = field(object, &["metadata", "annotations"]);
            if let Some(message) = ignored::reason(&object.reference().kind, &spec, &annotations) {
                notes.push(Note {
                    kind: "ignored",
                    object: object.reference().to_string(),
                    message,
                    hint: None,
                });
            }
        }
        notes
    }
}

pub(crate) fn mentions(value: &Value, names: &[String]) -> bool {
    match value {
        Value::String(text) => names.contains(text),
        Value::Array(items) => items.iter().any(|item| mentions(item, names)),
        Value::Object(fields) => fields.values().any(|field| mentions(field, names)),
        _ => false,
    }
}
