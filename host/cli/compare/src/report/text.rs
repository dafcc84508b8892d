//! Formats the report. No format passes control characters from objects or responses to the terminal.

use haptic_util::{counted, join, truncate};

use super::{ComparisonReport, DifferenceGroup};

pub(super) const ABSENT: &str = "(absent)";
const MAX_VALUE_BYTES: usize = 1000;

// === impl ComparisonReport ===

impl ComparisonReport {
    pub fn text(&self) -> String {
        let summary = &self.summary;
        let statuses = summary
            .same_by_status
            .iter()
            .map(|(status, count)| format!("{count} with {status}"));
        let statuses = if summary.same == 0 {
            String::new()
        } else {
            format!(" ({})", join(statuses, ", "))
        };
        let mut lines = vec![
            format!("old: {}", self.old),
            format!("new: {}", self.new),
            format!(
                "{} for {}: {} different, {} unstable, {} unanswered, {} same{statuses}",
                counted(summary.requests, "request", "requests"),
                counted(summary.ingresses, "Ingress", "Ingresses"),
                summary.different,
                summary.unstable,
                summary.unanswered,
                summary.same
            ),
        ];
        for (title, groups) in [
            ("Different", &self.differences),
            ("Unstable", &self.unstable),
            ("Unanswered", &self.unanswered),
        ] {
            lines.extend(groups.iter().flat_map(|group| group.lines(title)));
        }
        let skipped = self.skipped.iter().map(|skipped| {
            let rule = format!("{}{}", skipped.host, skipped.path);
            format!(
                "  {}: {}",
                format!("{} {rule}", skipped.ingress).trim_end(),
                skipped.reason
            )
        });
        lines.extend(section("Skipped", skipped.collect()));
        lines.extend(section(
            "Notes",
            self.notes.iter().map(|note| format!("  {note}")).collect(),
        ));
        lines.iter().map(|line| printable(line)).collect()
    }

    pub fn json(&self) -> serde_json::Result<String> {
        // JSON allows some control characters in strings, and the serializer does not escape those.
        Ok(serde_json::to_string_pretty(self)?.lines().map(printable).collect())
    }
}

// === impl DifferenceGroup ===

impl DifferenceGroup {
    fn lines(&self, title: &str) -> Vec<String> {
        let mut lines = Vec::new();
        for (side, value, location) in [
            ("old", &self.old, &self.old_location),
            ("new", &self.new, &self.new_location),
        ] {
            let value = join(
                [value.as_deref().unwrap_or(ABSENT)]
                    .into_iter()
                    .chain(location.as_deref()),
                " to ",
            );
            lines.push(format!("  {side}: {}", truncate(&value, MAX_VALUE_BYTES)));
        }
        // The Ingress of the first request comes first, because the values are from that request.
        let first = self.requests.first().and_then(|reported| reported.ingresses.first());
        for ingress in first
            .into_iter()
            .chain(self.ingresses.iter().filter(|other| Some(*other) != first))
        {
            let mut requests = self
                .requests
                .iter()
                .filter(|reported| reported.ingresses.contains(ingress));
            let Some(example) = requests.next() else { continue };
            let more = match requests.count() {
                0 => String::new(),
                count => format!(", and {count} more"),
            };
            lines.push(format!("  Ingress {ingress}: {}{more}", example.request));
        }
        section(&format!("{title}: {}", self.aspect), lines)
    }
}

fn section(title: &str, body: Vec<String>) -> Vec<String> {
    if body.is_empty() {
        body
    } else {
        [vec![String::new(), title.to_owned()], body].concat()
    }
}

/// Escapes the characters that could move the cursor or reorder a line, in the notation of JSON, and ends the line.
fn printable(line: &str) -> String {
    let is_control = |character: char| {
        character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    let escape = |character: char| {
        if is_control(character) {
            format!("\\u{:04x}", u32::from(character))
        } else {
            character.to_string()
        }
    };
    line.chars().map(escape).collect::<String>() + "\n"
}
