//! Finds configuration lines by number or by text, and reports their origin.

use haptic_model::{CONFIG_PATH, DeclaredPart, File, FileKind, FilePath, PlanId};
use haptic_pipeline::redact::{is_displayable, redacted};
use haptic_util::truncate;
use serde::Serialize;

use crate::{Explainer, LineOrigin};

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
    /// The header of the enclosing section, such as `backend web`.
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
        Some(redacted(&String::from_utf8_lossy(&file.content)).into_owned())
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
        let index = usize::try_from(line).ok()?.checked_sub(1)?;
        let mut section = None;
        for (number, text) in content.lines().enumerate().take(index + 1) {
            if number == index {
                return Some(self.line_match(file, line, text, section));
            }
            track_section(file, text, &mut section);
        }
        None
    }

    fn search(&self, file: &File, needle: &str, result: &mut LineResult) {
        let content = String::from_utf8_lossy(&file.content);
        let mut section = None;
        for (line, text) in (1..).zip(content.lines()) {
            // Redacted text must never match, or a secret could be guessed character by character.
            if contains_ignore_case(text, needle) && contains_ignore_case(&redacted(text), needle) {
                result.total += 1;
                if result.matches.len() < MAX_MATCHES {
                    result.matches.push(self.line_match(file, line, text, section));
                }
            }
            track_section(file, text, &mut section);
        }
    }

    fn line_match(&self, file: &File, line: u32, text: &str, section: Option<&str>) -> LineMatch {
        LineMatch {
            file: file.path.clone(),
            line,
            text: truncate(redacted(text).trim(), MAX_LINE_BYTES),
            section: section.map(|section| truncate(redacted(section).trim(), MAX_LINE_BYTES)),
            author: self.author(file, line, text, section),
        }
    }
}

fn contains_ignore_case(text: &str, needle: &str) -> bool {
    text.to_ascii_lowercase().contains(needle)
}

fn track_section<'t>(file: &File, text: &'t str, section: &mut Option<&'t str>) {
    let is_header = file.kind == FileKind::Config && text.starts_with(|first: char| first.is_ascii_alphabetic());
    if is_header {
        *section = Some(text);
    }
}

/// Returns the template function call that generates this kind of line.
pub(crate) fn generating_call(file: &File, text: &str) -> Option<&'static str> {
    match (file.kind, text.split_whitespace().next()?) {
        (FileKind::Map, _) => Some("map_entry("),
        (FileKind::CrtList, _) => Some("crt_list_entry("),
        (FileKind::Config, "server") => Some(" server("),
        (FileKind::Config, "backend") => Some("call backend("),
        (FileKind::Config, "bind") => Some("bind("),
        (FileKind::Config, "defaults") => Some("call profile("),
        _ => None,
    }
}

/// Returns the part of the render that a line is, if the engine records its writer.
pub(crate) fn declared_part<'a>(file: &'a File, text: &'a str, section: Option<&'a str>) -> Option<DeclaredPart<'a>> {
    let backend = |header: &'a str| header.strip_prefix("backend ")?.split_whitespace().next();
    match (file.kind, text.split_whitespace().next()?) {
        (FileKind::Map, key) => Some(DeclaredPart::MapEntry {
            map: file.path.as_str(),
            key,
        }),
        (FileKind::CrtList, _) => Some(DeclaredPart::CrtListEntry {
            list: file.path.as_str(),
            line: text,
        }),
        (FileKind::Config, "server") => backend(section?).map(DeclaredPart::Servers),
        (FileKind::Config, "backend") => backend(text).map(DeclaredPart::Backend),
        _ => None,
    }
}
