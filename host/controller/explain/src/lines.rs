//! Finds configuration lines by number or by text, and reports their origin.

use haptic_model::{CONFIG_PATH, File, FilePath, PlanId};
use haptic_pipeline::redact::{is_displayable, redacted_from};
use haptic_util::truncate;
use serde::Serialize;

use crate::{Explainer, LineOrigin, origin::FileLine};

/// Maximum number of matches returned. The total counts all of them.
pub const MAX_MATCHES: usize = 25;
/// Maximum number of bytes shown per line.
const MAX_LINE_BYTES: usize = 400;

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LineResult {
    pub query: String,
    /// The render that was searched.
    pub plan: PlanId,
    /// At most [`MAX_MATCHES`], ordered by file and line.
    pub matches: Vec<LineMatch>,
    pub total: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LineMatch {
    pub file: FilePath,
    /// 1-based.
    pub line: u32,
    /// The line, with credentials replaced by `***`.
    pub text: String,
    /// The header of its section, such as `backend web`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub section: Option<String>,
    #[serde(flatten)]
    pub author: LineOrigin,
}

// === impl Explainer ===

impl Explainer<'_> {
    /// Finds lines by `query`: a line number in haproxy.cfg, `FILE:LINE` for another file, or a case-insensitive
    /// substring to search for in the configuration, maps and crt-lists.
    pub fn lines(&self, query: &str) -> LineResult {
        let query = query.trim();
        let mut result = LineResult {
            query: query.to_owned(),
            plan: self.rendered.plan.id,
            matches: Vec::new(),
            total: 0,
        };
        if query.is_empty() {
            return result;
        }
        if let Some((file, line)) = self.parse_line_number(query)
            && let Some(line_match) = self.line(file, line)
        {
            result.matches = vec![line_match];
            result.total = 1;
            return result;
        }
        let needle = query.to_ascii_lowercase();
        let others = self
            .rendered
            .files
            .values()
            .filter(|file| file.path.as_str() != CONFIG_PATH);
        let files = self.rendered.files.get(CONFIG_PATH).into_iter().chain(others);
        for file in files.filter(|file| is_displayable(file)) {
            self.search(file, &needle, &mut result);
        }
        result
    }

    /// Returns haproxy.cfg without its secrets, or `None` if it contains a private key.
    pub fn config(&self) -> Option<String> {
        let file = self
            .rendered
            .files
            .get(CONFIG_PATH)
            .filter(|file| is_displayable(file))?;
        Some(redacted_from(file, &String::from_utf8_lossy(&file.content)).into_owned())
    }

    fn parse_line_number<'q>(&self, query: &'q str) -> Option<(&'q str, u32)> {
        if let Ok(line) = query.parse() {
            return Some((CONFIG_PATH, line));
        }
        let (file, line) = query.rsplit_once(':')?;
        // `ADDRESS:PORT` has the same shape, so the file must exist.
        self.rendered
            .files
            .get(file)
            .and_then(|_| Some((file, line.parse().ok()?)))
    }

    fn line(&self, file: &str, line: u32) -> Option<LineMatch> {
        let file = self.rendered.files.get(file).filter(|file| is_displayable(file))?;
        let content = String::from_utf8_lossy(&file.content);
        let lines: Vec<_> = content.lines().collect();
        let index = usize::try_from(line).ok()?.checked_sub(1)?;
        let lines = &lines;
        (index < lines.len()).then(|| self.line_match(FileLine { file, lines, index }))
    }

    fn search(&self, file: &File, needle: &str, result: &mut LineResult) {
        let content = String::from_utf8_lossy(&file.content);
        let lines = &content.lines().collect::<Vec<_>>();
        for (index, text) in lines.iter().enumerate() {
            // Redacted text must never match, or a secret could be guessed character by character.
            if contains_ignore_case(text, needle) && contains_ignore_case(&redacted_from(file, text), needle) {
                result.total += 1;
                if result.matches.len() < MAX_MATCHES {
                    result.matches.push(self.line_match(FileLine { file, lines, index }));
                }
            }
        }
    }

    fn line_match(&self, line: FileLine<'_>) -> LineMatch {
        let shown = |line: FileLine<'_>| truncate(redacted_from(line.file, line.text()).trim(), MAX_LINE_BYTES);
        LineMatch {
            file: line.file.path.clone(),
            line: line.number(),
            text: shown(line),
            section: line.header().map(shown),
            author: self.author(line),
        }
    }
}

fn contains_ignore_case(text: &str, needle: &str) -> bool {
    text.to_ascii_lowercase().contains(needle)
}
