//! A size-limited collection of findings.

use haptic_plugin_sdk::{File, Position, Report};

/// The maximum number of findings listed per severity, so that a report stays readable and within the output limit.
const MAX_FINDINGS: usize = 100;

/// The maximum message length in characters. Messages quote input, which can be arbitrarily long.
const MAX_MESSAGE_CHARS: usize = 400;

/// The findings for one file. It keeps up to 100 errors and 100 warnings, and only counts the rest.
#[derive(Debug, Default)]
pub struct Findings {
    report: Report,
    more_errors: usize,
    more_warnings: usize,
    unused: bool,
}

/// Whether HAProxy loads a part of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadStatus {
    /// HAProxy loads the part, or may load it.
    Loaded,
    /// HAProxy skips the part.
    Unused,
}

/// Returns a report with one warning, for a file that a validator skips because it has more than `limit` bytes.
pub fn oversized(file: &File, limit: u64) -> Report {
    let size = file.size();
    let mut report = Report::default();
    let message = format!(
        "the file is not checked, because its {size} bytes exceed the limit of {limit}; exclude it from `files`"
    );
    report.warn(file.whole(), message);
    report
}

// === impl Findings ===

impl Findings {
    /// Adds an error, which blocks publication.
    pub fn error(&mut self, position: Position, message: impl Into<String>) {
        if self.unused {
            self.warn(position, message);
        } else if self.report.errors().len() < MAX_FINDINGS {
            self.report.error(position, printable(message.into()));
        } else {
            self.more_errors += 1;
        }
    }

    /// Adds a warning, which does not block publication.
    pub fn warn(&mut self, position: Position, message: impl Into<String>) {
        if self.report.warnings().len() < MAX_FINDINGS {
            self.report.warn(position, printable(message.into()));
        } else {
            self.more_warnings += 1;
        }
    }

    /// Runs `validate` on a part of the file. If HAProxy does not load that part, its errors become warnings.
    pub fn within<T>(&mut self, part: LoadStatus, validate: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::replace(&mut self.unused, part == LoadStatus::Unused);
        let result = validate(self);
        self.unused = outer;
        result
    }

    /// Returns whether further errors are only counted. Check this before building an expensive message.
    pub fn is_full(&self) -> bool {
        let listed = if self.unused {
            self.report.warnings()
        } else {
            self.report.errors()
        };
        listed.len() >= MAX_FINDINGS
    }

    /// Returns the report. The number of omitted findings is reported at the position `whole`.
    pub fn finish(mut self, whole: impl Fn() -> Position) -> Report {
        if self.more_errors > 0 {
            let more = self.more_errors;
            self.report.error(
                whole(),
                format!("{more} more errors are not listed; correct those above first"),
            );
        }
        if self.more_warnings > 0 {
            let more = self.more_warnings;
            self.report.warn(
                whole(),
                format!("{more} more warnings are not listed; look at those above first"),
            );
        }
        self.report
    }
}

/// Replaces control characters and truncates the message, so that it is safe in logs, statuses and terminals.
fn printable(message: String) -> String {
    let is_printable = |c: char| !c.is_control();
    if message.len() <= MAX_MESSAGE_CHARS && message.chars().all(is_printable) {
        return message;
    }
    let mut printable: String = message
        .chars()
        .take(MAX_MESSAGE_CHARS)
        .map(|c| {
            if is_printable(c) {
                c
            } else {
                char::REPLACEMENT_CHARACTER
            }
        })
        .collect();
    if message.chars().nth(MAX_MESSAGE_CHARS).is_some() {
        printable.push('…');
    }
    printable
}

#[cfg(test)]
mod tests {
    use super::*;

    fn here() -> Position {
        Position::whole("f")
    }

    #[test]
    fn counts_findings_beyond_the_limit() {
        let mut findings = Findings::default();
        for index in 0..150 {
            findings.error(here(), format!("wrong {index}"));
        }
        let report = findings.finish(here);
        assert_eq!(report.errors().len(), 101);
        assert_eq!(report.errors()[99].message, "wrong 99");
        assert!(report.errors()[100].message.starts_with("50 more"));
        assert_eq!(report.warnings(), []);
    }

    #[test]
    fn sanitizes_and_truncates_messages() {
        assert_eq!(printable("a\0b\n".to_owned()), "a\u{fffd}b\u{fffd}");
        let long = printable("ä".repeat(1000));
        assert_eq!(long.chars().count(), MAX_MESSAGE_CHARS + 1);
    }
}
