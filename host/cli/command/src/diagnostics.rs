//! Formats findings as a compiler would, with an excerpt from the user's manifest.

use std::{
    collections::{BTreeSet, HashMap},
    ops::Range,
    sync::LazyLock,
};

use annotate_snippets::{AnnotationKind, Group, Level, Origin, Renderer, Snippet};
use haptic_config::BUNDLED_LIBRARIES;
use haptic_model::{Finding, Severity, SourceLocation};
use haptic_pipeline::redact::public_lines;
use parking_lot::Mutex;

use crate::{markdown, output};

/// A command may read a file or load a plugin twice, for example for both sides of a diff.
static PRINTED: Mutex<BTreeSet<Finding>> = Mutex::new(BTreeSet::new());

/// Longer lines are not shown, because each finding would repeat the whole of a manifest that has only one line.
const MAX_EXCERPT_BYTES: usize = 1000;

/// The lines of each manifest that a finding has named. A line that may be confidential is `None`.
#[derive(Default)]
struct ManifestLines(HashMap<String, Vec<Option<String>>>);

/// Prints findings to standard error, with errors last. Skips those that were already printed.
pub fn print(findings: &[Finding]) {
    let renderer = if output::has_colour() {
        Renderer::styled()
    } else {
        Renderer::plain()
    };
    let mut manifests = ManifestLines::default();
    let mut sorted: Vec<&Finding> = findings
        .iter()
        .filter(|finding| PRINTED.lock().insert((*finding).clone()))
        .collect();
    sorted.sort();
    for finding in sorted {
        let line = finding.location.as_ref().and_then(|location| manifests.line(location));
        output::print_error(&format!("{}\n", renderer.render(&[group(finding, line)])));
    }
}

fn group<'a>(finding: &'a Finding, line: Option<&'a str>) -> Group<'a> {
    let level = if finding.severity == Severity::Error {
        Level::ERROR
    } else {
        Level::WARNING
    };
    let object = finding.object.as_ref().map_or_default(|object| format!("{object}: "));
    let mut group = Group::with_title(level.primary_title(format!("{object}{}", finding.message)));
    if let Some(location) = &finding.location {
        let number = location.line as usize;
        let column = location.column as usize;
        let origin = Origin::path(printable(&location.file));
        group = match (line, number, column) {
            (Some(line), ..) => {
                let snippet = Snippet::source(line).line_start(number).path(printable(&location.file));
                group.element(snippet.annotation(AnnotationKind::Primary.span(span(line, column))))
            }
            (None, 0, _) => group.element(origin),
            (None, _, 0) => group.element(origin.line(number)),
            (None, ..) => group.element(origin.line(number).char_column(column)),
        };
    }
    let hint = finding
        .hint
        .as_deref()
        .map(|hint| Level::HELP.with_name("next step").message(printable(hint)));
    group.elements(hint).element(
        Level::NOTE
            .with_name("more")
            .message(format!("haptic docs {}", finding_code(finding))),
    )
}

/// Returns the bytes from the 1-based column to the end of the line. Column 0 means the line without its indentation.
fn span(line: &str, column: usize) -> Range<usize> {
    let end = line.trim_end().len();
    let at_column = column.checked_sub(1).and_then(|index| line.char_indices().nth(index));
    at_column
        .map_or(line.len() - line.trim_start().len(), |(start, _)| start)
        .min(end)..end
}

/// Replaces control characters, which the renderer passes to the terminal in hints and paths.
fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}

// === impl ManifestLines ===

impl ManifestLines {
    fn line(&mut self, location: &SourceLocation) -> Option<&str> {
        let lines = self.0.entry(location.file.to_string()).or_insert_with(|| {
            let bundled = BUNDLED_LIBRARIES.iter().find(|library| *library.file == *location.file);
            let text = bundled.map(|library| library.text().to_owned());
            text.or_else(|| haptic_store::manifest_text(&location.file))
                .map_or_default(|text| public_lines(&text))
        });

        let line = lines.get((location.line as usize).checked_sub(1)?)?;
        line.as_deref().filter(|line| line.len() <= MAX_EXCERPT_BYTES)
    }
}

/// Returns the most specific code of a finding that `haptic docs` explains. A user's template can give any reason.
fn finding_code(finding: &Finding) -> &str {
    const PAGE: &str = include_str!("../../../../docs/reference/findings.md");
    static CODES: LazyLock<BTreeSet<&str>> =
        LazyLock::new(|| markdown::rows(PAGE).iter().flat_map(markdown::row_codes).collect());
    if CODES.contains(finding.reason()) {
        finding.reason()
    } else {
        finding.code.label()
    }
}

#[cfg(test)]
mod tests {
    use haptic_model::FindingCode;

    use super::*;

    #[test]
    fn long_line_has_no_excerpt() {
        let lines = vec![Some("short".to_owned()), Some("x".repeat(MAX_EXCERPT_BYTES + 1))];
        let mut manifests = ManifestLines(HashMap::from([("a.json".to_owned(), lines)]));
        let location = |line| SourceLocation {
            file: "a.json".into(),
            line,
            column: 0,
        };

        assert_eq!(manifests.line(&location(1)), Some("short"));
        assert_eq!(manifests.line(&location(2)), None);
    }

    #[test]
    fn any_position_and_text_is_printable() {
        for line in ["", "   ", "é: \u{1b}[2J ü  ", "\tkey"] {
            for column in 0..16 {
                let finding = Finding::error(FindingCode::InvalidValue, "\u{1b}[2J")
                    .at("\u{1b}", 3, column)
                    .hint("\u{1b}");
                assert!(
                    !Renderer::plain()
                        .render(&[group(&finding, Some(line))])
                        .contains('\u{1b}')
                );
            }
        }
    }
}
