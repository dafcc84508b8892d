use std::fmt;

use serde::{Deserialize, Serialize};

/// A validator's findings. The verdict is derived from them, so the two are always consistent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    warnings: Vec<Finding>,
    errors: Vec<Finding>,
}

/// The overall result of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// There are no findings.
    Valid,
    /// There are warnings but no errors. The output is published, and the warnings are reported.
    Warning,
    /// There are errors. The output is not published.
    Error,
}

/// An error or warning about a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The path of the file, which must be part of the request.
    pub path: String,
    /// The 1-based line, or 0 if unknown.
    pub line: u32,
    /// The 1-based byte column, or 0 if unknown.
    pub column: u32,
    /// A description of the problem and how to fix it.
    pub message: String,
}

/// A position in one of the request's files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    path: String,
    line: u32,
    column: u32,
}

// === impl Report ===

impl Report {
    /// Adds an error, which blocks publication. The message should describe the problem and how to fix it.
    pub fn error(&mut self, position: Position, message: impl Into<String>) {
        self.errors.push(position.finding(message.into()));
    }

    /// Adds an error for a rule with a name. haptic reads the name from the end of the message, ` (rule NAME)`, and
    /// tracks each rule's violations separately. Report each violated rule on its own.
    ///
    /// The name must not contain control characters or the text `(rule `.
    pub fn violation(&mut self, position: Position, rule: &str, message: impl fmt::Display) {
        self.error(position, format!("{message} (rule {rule})"));
    }

    /// Adds a warning, which does not block publication.
    pub fn warn(&mut self, position: Position, message: impl Into<String>) {
        self.warnings.push(position.finding(message.into()));
    }

    /// Returns the findings of this severity, in the order they were added.
    pub fn errors(&self) -> &[Finding] {
        &self.errors
    }

    /// Returns the findings of this severity, in the order they were added.
    pub fn warnings(&self) -> &[Finding] {
        &self.warnings
    }

    /// Returns the verdict that the findings imply.
    pub fn verdict(&self) -> Verdict {
        match (self.errors.as_slice(), self.warnings.as_slice()) {
            ([], []) => Verdict::Valid,
            ([], _) => Verdict::Warning,
            _ => Verdict::Error,
        }
    }

    pub(crate) fn into_findings(self) -> (Vec<Finding>, Vec<Finding>) {
        (self.warnings, self.errors)
    }
}

// === impl Position ===

impl Position {
    /// Creates a position that refers to the whole file.
    pub fn whole(path: &str) -> Self {
        Self::at(path, 0, 0)
    }

    /// Creates a position from a 1-based line and a 1-based byte column.
    pub fn at(path: &str, line: u32, column: u32) -> Self {
        Self {
            path: path.to_owned(),
            line,
            column,
        }
    }

    /// Creates the position of the byte at `offset` in `content`. An offset past the end is clamped.
    pub fn of_offset(path: &str, content: &[u8], offset: usize) -> Self {
        let before = &content[..offset.min(content.len())];
        let feeds = before.iter().filter(|byte| **byte == b'\n').count();
        let start = before
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |feed| feed + 1);
        let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        Self::at(path, number(feeds + 1), number(before.len() - start + 1))
    }

    fn finding(self, message: String) -> Finding {
        let Self { path, line, column } = self;
        Finding {
            path,
            line,
            column,
            message,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_offset_to_line_and_column() {
        let place = |offset| {
            let Position { line, column, .. } = Position::of_offset("f", b"ab\ncd\n", offset);
            (line, column)
        };
        assert_eq!(place(0), (1, 1));
        assert_eq!(place(2), (1, 3));
        assert_eq!(place(3), (2, 1));
        assert_eq!(place(6), (3, 1));
        assert_eq!(place(600), (3, 1));
    }

    #[test]
    fn a_violation_is_an_error_that_ends_with_its_rule() {
        let mut report = Report::default();
        report.violation(Position::whole("f"), "login", "needs a login");
        assert_eq!(report.errors()[0].message, "needs a login (rule login)");
    }

    #[test]
    fn derives_verdict_from_findings() {
        let mut report = Report::default();
        assert_eq!(report.verdict(), Verdict::Valid);
        report.warn(Position::whole("f"), "odd");
        assert_eq!(report.verdict(), Verdict::Warning);
        report.error(Position::whole("f"), "wrong");
        assert_eq!(report.verdict(), Verdict::Error);
    }
}
