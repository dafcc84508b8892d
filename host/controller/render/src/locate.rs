//! Finds the template line that produced a rendered line, for messages about text that HAProxy or a validator rejected.

use std::{
    cmp::Reverse,
    ptr,
    sync::{Arc, LazyLock},
};

use haptic_model::{CONFIG_PATH, Rendered, host_names, syntax};
use regex::Regex;

use crate::{
    Renderer,
    call_sites::{SERVERS_CALL, trailing_words},
    compile::Compiled,
};

/// The number of neighbouring lines to compare in each direction to choose between equal template lines.
const CONTEXT_LINES: usize = 8;
/// The length of literal text that identifies a line, however much its expressions print.
const DISTINCTIVE_BYTES: usize = 36;

/// What a template line must share with a rendered line to be a candidate.
#[derive(Clone, Copy)]
enum Likeness {
    MostText,
    Keyword,
}

/// A part of a template line outside of its tags.
struct Literal<'a> {
    text: &'a str,
    /// Whether it is in an `if` or `for` block that starts on this line.
    is_optional: bool,
}

impl Renderer {
    /// Finds the template and template line that wrote line `line` (1-based) of a rendered file.
    ///
    /// Candidates are ranked by whether they are in the unit's or file's own template, then by the amount of matching
    /// literal text, then by matching neighbours. Templates of other files are never candidates.
    pub fn locate_line(&self, rendered: &Rendered, file: &str, line: u32) -> Option<(Arc<str>, u32)> {
        self.best_line(rendered, file, line, Likeness::MostText)
    }

    /// Like [`Self::locate_line`], but also finds a template line whose expressions have printed most of the text.
    pub fn guess_line(&self, rendered: &Rendered, file: &str, line: u32) -> Option<(Arc<str>, u32)> {
        self.best_line(rendered, file, line, Likeness::Keyword)
    }

    fn best_line(&self, rendered: &Rendered, file: &str, line: u32, likeness: Likeness) -> Option<(Arc<str>, u32)> {
        let names = &self.compiled.names;
        let content = String::from_utf8_lossy(&rendered.files.get(file)?.content);
        let output: Vec<&str> = content.lines().map(str::trim).collect();
        let index = usize::try_from(line).ok()?.checked_sub(1)?;
        let text = &host_names::as_written(output.get(index).filter(|text| !text.is_empty())?);

        let file_template = names.template(&format!("@{file}"));
        let unit = rendered
            .sources
            .origin(file, line)
            .filter(|origin| origin.unit.is_some());
        let writers: Vec<_> = match unit {
            Some(origin) => with_includes(&self.compiled, &origin.template)
                .iter()
                .filter_map(|name| names.template(name))
                .collect(),
            None => file_template.into_iter().collect(),
        };
        let other_files = self.compiled.files.iter().filter(|source| source.path.as_str() != file);
        let mut excluded: Vec<_> = other_files
            .filter_map(|source| names.template(&source.template))
            .collect();
        excluded.extend(names.template(CONFIG_PATH).filter(|_| file_template.is_some()));

        let mut candidates = Vec::new();
        for template in names
            .templates()
            .filter(|template| !excluded.iter().any(|other| ptr::eq(*other, *template)))
        {
            let is_writer = writers.iter().any(|writer| ptr::eq(*writer, template));
            let source: Vec<&str> = template.source.lines().map(str::trim).collect();
            for (position, candidate) in source.iter().enumerate() {
                let covered = coverage(candidate, text);
                if !likeness.is_reached(candidate, covered, text) {
                    continue;
                }
                let before = matching_lines(source[..position].iter().rev(), output[..index].iter().rev());
                let after = matching_lines(source[position + 1..].iter(), output[index + 1..].iter());
                candidates.push((
                    (is_writer, covered, before + after),
                    &template.name,
                    position + 1,
                    *candidate,
                ));
            }
        }
        let best = candidates.into_iter().min_by_key(|(rank, ..)| Reverse(*rank));
        if best.is_some_and(|(.., source)| is_fragment(source, text))
            && let Some(printing) = self.guess_line(rendered, file, line)
        {
            return Some(printing);
        }

        let literal = best.map(|(_, name, line, _)| (Arc::clone(name), u32::try_from(line).unwrap_or(0)));
        let is_of_other_unit = unit.is_some() && !writers.iter().any(|writer| writer.source.contains(SERVERS_CALL));
        if file != CONFIG_PATH || is_of_other_unit {
            return literal;
        }
        literal.or_else(|| servers_call(&self.compiled, &output[..index], text))
    }
}

/// Finds the call of `service_servers` that wrote `text`, which follows the lines `before` in haproxy.cfg.
///
/// Calls are ranked by whether they are in the same section, and then by the options that they share with the line.
fn servers_call(compiled: &Compiled, before: &[&str], text: &str) -> Option<(Arc<str>, u32)> {
    let is_header = |line: &str| syntax::is_section(syntax::keyword(line));
    let section = before.iter().rfind(|line| is_header(line))?.split_whitespace().nth(1)?;
    let is_server = syntax::keyword(text) == "server";
    let mut candidates = Vec::new();
    for template in compiled.names.templates() {
        let mut is_in_section = false;
        for (number, line) in (1..).zip(template.source.lines()) {
            if is_header(line) || line.contains("backend(") {
                is_in_section = line.split([' ', '\t', '"', '\'']).any(|word| word == section);
            }
            let is_call = line.contains(SERVERS_CALL) && !line.contains("macro ");
            if is_call && (is_server || trailing_words(line) == Some(text)) {
                let shared_options = text
                    .split_whitespace()
                    .skip(3)
                    .filter(|word| line.contains(word))
                    .count();
                candidates.push(((is_in_section, shared_options), &template.name, number));
            }
        }
    }
    let (_, name, line) = candidates.into_iter().min_by_key(|(rank, ..)| Reverse(*rank))?;
    Some((Arc::clone(name), line))
}

/// Counts the leading template lines that match the rendered lines one by one. Lines without literal text are skipped.
fn matching_lines<'a>(source: impl Iterator<Item = &'a &'a str>, output: impl Iterator<Item = &'a &'a str>) -> usize {
    let source = source.filter(|line| literals(line).any(|literal| !literal.text.trim().is_empty()));
    let pairs = source.zip(output.filter(|line| !line.is_empty())).take(CONTEXT_LINES);
    pairs
        .take_while(|(source, output)| coverage(source, output) > 0)
        .count()
}

/// Returns `name` and the snippets that it includes or imports by a literal name, directly or indirectly.
pub(crate) fn with_includes(compiled: &Compiled, name: &str) -> Vec<Arc<str>> {
    static REFERENCE: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"\{%[-+]?\s*(?:include|import|from)\s+["']([^"']+)["']"#).expect("the pattern is a constant")
    });
    let mut names = vec![Arc::<str>::from(name)];
    let mut next = 0;
    while let Some(name) = names.get(next) {
        let source = compiled.names.template(name).map_or("", |template| &*template.source);
        for reference in REFERENCE.captures_iter(source) {
            if !names.iter().any(|name| **name == reference[1]) {
                names.push(reference[1].into());
            }
        }
        next += 1;
    }
    names
}

/// Returns the template line whose literal text covers the most of `text`, or `None` if no line covers enough.
pub(crate) fn locate(compiled: &Compiled, text: &str) -> Option<(Arc<str>, u32)> {
    let text = &host_names::as_written(text.trim());
    if text.is_empty() {
        return None;
    }
    let mut best: Option<(usize, Arc<str>, u32)> = None;
    for template in compiled.names.templates() {
        for (index, line) in template.source.lines().enumerate() {
            let covered = coverage(line.trim(), text);
            if Likeness::MostText.is_reached(line, covered, text)
                && best.as_ref().is_none_or(|(most, ..)| covered > *most)
            {
                best = Some((covered, template.name.clone(), u32::try_from(index + 1).unwrap_or(0)));
            }
        }
    }
    best.map(|(_, name, line)| (name, line))
}

impl Likeness {
    /// Returns whether a template line that covers this many bytes of `text` may have written it.
    fn is_reached(self, line: &str, covered: usize, text: &str) -> bool {
        match self {
            Self::MostText => covered * 2 >= text.len() || covered >= DISTINCTIVE_BYTES,
            Self::Keyword => covered > 0 && has_keyword(line, text),
        }
    }
}

fn has_keyword(line: &str, text: &str) -> bool {
    let first = literals(line).find(|literal| !literal.text.is_empty());
    first.is_some_and(|first| first_word(first.text) == first_word(text))
}

/// Returns whether a template line only defines a part of `text`, such as a condition, for another line to print.
fn is_fragment(line: &str, text: &str) -> bool {
    line.starts_with("{%") && !has_keyword(line, text)
}

fn first_word(text: &str) -> Option<&str> {
    text.split_whitespace().next()
}

/// Returns how many bytes of `text` match the line's literal parts in order, or 0 if a required part is missing.
fn coverage(line: &str, text: &str) -> usize {
    let mut covered = 0;
    let mut rest = text;
    for (index, literal) in literals(line).enumerate() {
        if literal.text.is_empty() {
            continue;
        }
        let position = match rest.find(literal.text) {
            Some(position) if index > 0 || position == 0 => position,
            None if literal.is_optional => continue,
            _ => return 0,
        };
        covered += literal.text.len();
        rest = &rest[position + literal.text.len()..];
    }
    covered
}

fn literals(line: &str) -> impl Iterator<Item = Literal<'_>> {
    let mut rest = Some(line);
    let mut open_blocks = 0_usize;
    std::iter::from_fn(move || {
        let current = rest?;
        let is_optional = open_blocks > 0;
        let open = ["{{", "{%", "{#"].iter().filter_map(|open| current.find(open)).min();
        let (text, tag) = current.split_at(open.unwrap_or(current.len()));

        let statement = tag.strip_prefix("{%").unwrap_or_default();
        match first_word(statement.trim_start_matches(['-', '+'])) {
            Some("if" | "for") => open_blocks += 1,
            Some("endif" | "endfor") => open_blocks = open_blocks.saturating_sub(1),
            _ => {}
        }

        let close = ["}}", "%}", "#}"].iter().filter_map(|close| tag.find(close)).min();
        rest = close.map(|close| &tag[close + 2..]);
        Some(Literal { text, is_optional })
    })
}
