//! Prints the converted objects, each group below the comments about its original.

use haptic_convert::{Converted, Remarks};
use serde::Serialize;

use crate::text::printable;

#[derive(Default, Serialize)]
pub(super) struct Document {
    pub(super) notes: Vec<String>,
    /// The number of requests that were compared.
    pub(super) requests: usize,
    pub(super) converted: Vec<Converted>,
}

impl Document {
    pub(super) fn is_exact(&self) -> bool {
        self.converted.iter().all(|converted| converted.remarks.is_exact())
    }

    pub(super) fn summary(&self) -> String {
        let originals: Vec<_> = self.converted.iter().filter(|converted| !converted.source.is_empty()).collect();
        let exact = originals.iter().filter(|converted| converted.remarks.is_exact()).count();
        let differences: usize = originals.iter().map(|converted| converted.remarks.differences.len()).sum();
        let next_step = if self.is_exact() { "" } else { "; review the comments NOT CONVERTED and DIFFERS" };
        format!(
            "{exact} of {} objects converted exactly, and {differences} of {} requests differ{next_step}",
            originals.len(),
            self.requests
        )
    }

    pub(super) fn yaml(&self) -> anyhow::Result<String> {
        // A line break in a name or a value would end the comment.
        let comment = |text: &str| format!("# {}\n", printable(text));
        let mut text: String = self.notes.iter().map(|note| comment(note)).collect();
        for Converted { source, remarks: Remarks { unconverted, differences, notes }, objects } in &self.converted {
            let mut lines = Vec::from_iter((!source.is_empty()).then(|| format!("From {source}")));
            lines.extend(unconverted.iter().map(|what| format!("NOT CONVERTED: {what}")));
            for difference in differences {
                lines.push(format!("DIFFERS: {}", difference.request));
                lines.extend(difference.changes.iter().map(|change| format!("  {change}")));
            }
            lines.extend(notes.iter().map(|note| format!("Note: {note}")));
            let mut comments: String = lines.iter().map(|line| comment(line)).collect();
            for object in objects {
                text.extend(["---\n", &std::mem::take(&mut comments), &haptic_api::yaml::write(object)?]);
            }
            text += &comments;
        }
        Ok(text)
    }

    pub(super) fn json(&self) -> anyhow::Result<String> {
        Ok(serde_json::to_string_pretty(self)?.lines().map(|line| printable(line) + "\n").collect())
    }
}
