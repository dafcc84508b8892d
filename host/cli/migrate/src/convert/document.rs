//! Prints the converted objects, each group below the comments about its original.

use haptic_convert::{ConvertedObjects, Remarks};
use serde::Serialize;

use crate::control_characters::printable;

#[derive(Default, Serialize)]
pub(super) struct ConversionDocument {
    pub(super) notes: Vec<String>,
    /// The parts of the cluster that the safety check could not include.
    pub(super) unchecked: Vec<String>,
    /// The number of requests that were compared.
    pub(super) requests: usize,
    pub(super) converted: Vec<ConvertedObjects>,
}

impl ConversionDocument {
    pub(super) fn has_no_difference(&self) -> bool {
        self.converted
            .iter()
            .all(|converted| converted.remarks.has_no_difference())
    }

    pub(super) fn summary(&self) -> String {
        let originals: Vec<_> = self
            .converted
            .iter()
            .filter(|converted| !converted.source.is_empty())
            .collect();
        let equal = originals
            .iter()
            .filter(|converted| converted.remarks.has_no_difference())
            .count();
        let differences: usize = originals
            .iter()
            .map(|converted| converted.remarks.differences.len())
            .sum();
        let is_checked =
            self.unchecked.is_empty() && originals.iter().all(|source| source.remarks.unchecked.is_empty());
        let mut summary = format!(
            "{equal} of {} objects converted {}, and {differences} of {} requests differ",
            originals.len(),
            if is_checked {
                "exactly"
            } else {
                "without a known difference"
            },
            self.requests
        );
        let mut comments = Vec::new();
        comments.extend((!self.has_no_difference()).then_some("NOT CONVERTED and DIFFERS"));
        comments.extend((!is_checked).then_some("NOT CHECKED"));
        if !comments.is_empty() {
            summary += &format!("; review the comments {}", comments.join(", and "));
        }
        summary
    }

    pub(super) fn yaml(&self) -> anyhow::Result<String> {
        // A line break in a name or a value would end the comment.
        let comment = |text: &str| format!("# {}\n", printable(text));
        let mut text: String = self.notes.iter().map(|note| comment(note)).collect();
        text.extend(
            self.unchecked
                .iter()
                .map(|part| comment(&format!("NOT CHECKED: {part}"))),
        );
        for ConvertedObjects {
            source,
            kept,
            remarks,
            objects,
        } in &self.converted
        {
            let Remarks {
                unconverted,
                differences,
                unchecked,
                notes,
            } = remarks;
            let heading = if *kept {
                format!("Keep {source}: nothing replaces it")
            } else {
                format!("From {source}")
            };
            let mut lines = Vec::from_iter((!source.is_empty()).then_some(heading));
            lines.extend(unconverted.iter().map(|what| format!("NOT CONVERTED: {what}")));
            for difference in differences {
                lines.push(format!("DIFFERS: {}", difference.request));
                lines.extend(difference.changes.iter().map(|change| format!("  {change}")));
            }
            lines.extend(unchecked.iter().map(|part| format!("NOT CHECKED: {part}")));
            lines.extend(notes.iter().map(|note| format!("Note: {note}")));
            let mut comments: String = lines.iter().map(|line| comment(line)).collect();
            for object in objects {
                text.extend([
                    "---\n",
                    &std::mem::take(&mut comments),
                    &haptic_api::yaml::write(object)?,
                ]);
            }
            text += &comments;
        }
        Ok(text)
    }

    pub(super) fn json(&self) -> anyhow::Result<String> {
        Ok(serde_json::to_string_pretty(self)?
            .lines()
            .map(|line| printable(line) + "\n")
            .collect())
    }
}
