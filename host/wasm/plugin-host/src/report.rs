//! Validates a guest's report against the contract.

use std::collections::BTreeMap;

use haptic_model::{Content, traits::Diagnostic};

use crate::v1::types::{Finding, Report, Verdict};

/// A report that satisfies the contract.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ValidatedReport {
    pub(crate) warnings: Vec<Diagnostic>,
    pub(crate) errors: Vec<Diagnostic>,
}

/// Validates a report against the files of its request. The verdict must match the findings, and each finding needs a
/// path from the request, a position inside that file and a non-empty message. The error names the violated rule.
pub(crate) fn validate_report(report: Report, files: &BTreeMap<&str, &Content>) -> Result<ValidatedReport, String> {
    let expected = match (report.errors.as_slice(), report.warnings.as_slice()) {
        ([], []) => Verdict::Valid,
        ([], _) => Verdict::Warning,
        _ => Verdict::Error,
    };
    if report.verdict != expected {
        return Err(format!(
            "the verdict `{}` contradicts {} errors and {} warnings, which require `{}`",
            name(report.verdict),
            report.errors.len(),
            report.warnings.len(),
            name(expected),
        ));
    }
    let mut lines = LineIndex {
        files,
        starts: BTreeMap::new(),
    };
    Ok(ValidatedReport {
        warnings: lines.validate_all(report.warnings)?,
        errors: lines.validate_all(report.errors)?,
    })
}

/// Sanitizes plugin text for one line of a log, status or terminal. Replaces control characters with spaces, and
/// truncates to `max_bytes` with `…`.
pub fn printable(text: &str, max_bytes: usize) -> String {
    let mut out = String::with_capacity(text.len().min(max_bytes));
    for character in text.trim().chars() {
        if out.len() + character.len_utf8() > max_bytes {
            out.push('…');
            break;
        }
        out.push(if character.is_control() { ' ' } else { character });
    }
    out
}

/// A lazy index of line offsets. Each file is scanned at most once.
struct LineIndex<'a> {
    files: &'a BTreeMap<&'a str, &'a Content>,
    starts: BTreeMap<&'a str, Vec<usize>>,
}

fn name(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "valid",
        Verdict::Warning => "warning",
        Verdict::Error => "error",
    }
}

// === impl LineIndex ===

impl LineIndex<'_> {
    fn validate_all(&mut self, findings: Vec<Finding>) -> Result<Vec<Diagnostic>, String> {
        findings
            .into_iter()
            .map(|finding| self.validate_finding(finding))
            .collect()
    }

    fn validate_finding(&mut self, finding: Finding) -> Result<Diagnostic, String> {
        let Finding {
            path,
            line,
            column,
            message,
        } = finding;
        let Some((&path, content)) = self.files.get_key_value(path.as_str()) else {
            return Err(format!(
                "a finding names `{}`, which was not in the request",
                printable(&path, 200)
            ));
        };
        if message.trim().is_empty() {
            return Err(format!("a finding in `{path}` line {line} has no message"));
        }
        if line == 0 && column != 0 {
            return Err(format!("a finding in `{path}` has column {column} but no line"));
        }
        if line != 0 {
            let starts = self.starts.entry(path).or_insert_with(|| line_starts(content));
            let index = line as usize - 1;
            let Some(&start) = starts.get(index) else {
                return Err(format!(
                    "a finding names line {line} of `{path}`, which ends at line {}",
                    starts.len()
                ));
            };
            // Exclude the line feed, which the last line does not have.
            let end = starts.get(index + 1).map_or(content.len(), |next| next - 1);
            if column as usize > end - start + 1 {
                let length = end - start;
                return Err(format!(
                    "a finding names column {column} of `{path}` line {line}, which has {length} bytes"
                ));
            }
        }
        let message = printable(&message, usize::MAX);
        Ok(Diagnostic {
            path: path.to_owned(),
            line,
            column,
            message,
        })
    }
}

/// Reads a large file by its chunks, because joining them would copy it.
fn line_starts(content: &Content) -> Vec<usize> {
    let mut starts = vec![0];
    let mut offset = 0;
    for chunk in content.chunks() {
        starts.extend(memchr::memchr_iter(b'\n', chunk).map(|index| offset + index + 1));
        offset += chunk.len();
    }
    starts
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn check(verdict: Verdict, errors: &[(&str, u32, u32)]) -> Result<ValidatedReport, String> {
        let content = Content::from(bytes::Bytes::from_static(b"one\ntwo\n"));
        let files = BTreeMap::from([("a.map", &content)]);
        let errors = errors
            .iter()
            .map(|&(path, line, column)| Finding {
                path: path.to_owned(),
                line,
                column,
                message: "wrong".to_owned(),
            })
            .collect();
        validate_report(
            Report {
                verdict,
                warnings: Vec::new(),
                errors,
            },
            &files,
        )
    }

    #[test]
    fn rejects_verdict_that_contradicts_the_findings() {
        assert!(
            check(Verdict::Valid, &[("a.map", 1, 1)])
                .unwrap_err()
                .contains("`valid` contradicts 1 errors")
        );
        assert!(
            check(Verdict::Error, &[])
                .unwrap_err()
                .contains("which require `valid`")
        );
        assert!(check(Verdict::Warning, &[]).is_err());
    }

    #[test]
    fn accepts_positions_up_to_one_past_the_end() {
        for (line, column) in [(0, 0), (1, 0), (1, 1), (1, 4), (2, 4), (3, 0), (3, 1)] {
            assert!(
                check(Verdict::Error, &[("a.map", line, column)]).is_ok(),
                "{line}:{column}"
            );
        }
    }

    #[test]
    fn rejects_positions_outside_the_file() {
        for (line, column) in [(0, 1), (1, 5), (3, 2), (4, 0), (u32::MAX, u32::MAX)] {
            assert!(
                check(Verdict::Error, &[("a.map", line, column)]).is_err(),
                "{line}:{column}"
            );
        }
    }

    #[test]
    fn rejects_path_that_was_not_in_the_request() {
        let error = check(Verdict::Error, &[("b.map", 1, 1)]).unwrap_err();
        assert_eq!(error, "a finding names `b.map`, which was not in the request");
    }

    #[test]
    fn printable_strips_control_characters_and_truncates() {
        assert_eq!(printable("a\nb\u{1b}[31m", 100), "a b [31m");
        assert_eq!(printable("ääää", 5), "ää…");
    }
}
