//! Reads the headings, tables and links of the manual's Markdown.

use std::{collections::HashMap, sync::LazyLock};

use regex::{Captures, Regex};

pub struct Heading<'a> {
    pub level: usize,
    pub title: &'a str,
    pub anchor: String,
    /// The position of its line in the text.
    pub offset: usize,
}

/// The cells of a table's row, each after the title of its column.
pub type Row<'a> = Vec<(&'a str, &'a str)>;

static LINK: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\[([^\[\]]*)\]\(([^()\s]+)\)").expect("the pattern is valid"));
static NOTICE: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"(?m)^<!-- .* -->\n\n?").expect("the pattern is valid"));

pub fn headings(text: &str) -> Vec<Heading<'_>> {
    let mut uses: HashMap<String, usize> = HashMap::new();
    let mut headings = Vec::new();
    for (offset, line) in prose_lines(text) {
        let level = line.len() - line.trim_start_matches('#').len();
        let Some(title) = line[level..].strip_prefix(' ').filter(|_| level > 0) else {
            continue;
        };
        let name = anchor(&without_links(title));
        let earlier = uses.entry(name.clone()).or_default();
        let anchor = if *earlier == 0 {
            name
        } else {
            format!("{name}-{earlier}")
        };
        *earlier += 1;
        headings.push(Heading {
            level,
            title: title.trim(),
            anchor,
            offset,
        });
    }
    headings
}

/// Returns the anchor that mdBook and Git hosts give to a heading.
pub fn anchor(title: &str) -> String {
    title
        .trim()
        .to_lowercase()
        .replace(' ', "-")
        .replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
}

/// Returns the rows of all tables.
pub fn rows(text: &str) -> Vec<Row<'_>> {
    let lines: Vec<_> = prose_lines(text).map(|(_, line)| line).collect();
    let mut rows = Vec::new();
    for table in lines.split(|line| !line.starts_with('|')) {
        let [header, _, body @ ..] = table else { continue };
        rows.extend(
            body.iter()
                .map(|row| cells(header).zip(cells(row)).collect::<Row<'_>>()),
        );
    }
    rows
}

/// Returns the CamelCase words in backticks in the first cell of a row.
pub fn row_codes<'a>(row: &Row<'a>) -> Vec<&'a str> {
    let cell: &'a str = row.first().map_or("", |(_, cell)| *cell);
    let is_code = |word: &&str| word.starts_with(char::is_uppercase) && word.chars().all(char::is_alphanumeric);
    cell.split('`').skip(1).step_by(2).filter(is_code).collect()
}

pub fn link_targets(text: &str) -> impl Iterator<Item = &str> {
    LINK.captures_iter(text).filter_map(|link| Some(link.get(2)?.as_str()))
}

/// Replaces each link with its label.
pub fn without_links(text: &str) -> String {
    LINK.replace_all(text, "$1").into_owned()
}

/// Writes each link for which `describe` has a result as `LABEL (RESULT)`, and removes the notice of a generated page.
pub fn with_plain_links(text: &str, describe: impl Fn(&str) -> Option<String>) -> String {
    let plain = |link: &Captures<'_>| match describe(&link[2]) {
        Some(description) => format!("{} ({description})", &link[1]),
        None => link[0].to_owned(),
    };
    LINK.replace_all(&NOTICE.replace_all(text, ""), plain).into_owned()
}

fn cells(row: &str) -> impl Iterator<Item = &str> {
    // A `|` in a cell has a backslash before it instead of a space.
    row.trim_start_matches('|').split(" |").map(str::trim)
}

/// Returns the lines outside of code blocks, each with its position.
fn prose_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut end = 0;
    let mut open_fence = 0;
    text.split_inclusive('\n').filter_map(move |line| {
        end += line.len();
        let fence = line.trim_start().bytes().take_while(|byte| *byte == b'`').count();
        let is_prose = open_fence == 0 && fence < 3;
        if fence >= open_fence.max(3) {
            open_fence = if open_fence == 0 { fence } else { 0 };
        }
        is_prose.then(|| (end - line.len(), line.trim_end()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headings_skip_code_and_number_repeated_anchors() {
        let text = "# HTTP/3 in `a_b`\n````md\n```sh\n# comment\n```\n# example\n````\n## Limits\n#no\n### Limits\n";
        let anchors: Vec<_> = headings(text).into_iter().map(|heading| heading.anchor).collect();
        assert_eq!(anchors, ["http3-in-a_b", "limits", "limits-1"]);
    }

    #[test]
    fn rows_keep_empty_cells_and_escaped_bars() {
        let found = rows("| A | B | C |\n|---|---|---|\n| a\\|b | | c |\n");
        assert_eq!(found[0][..3], [("A", "a\\|b"), ("B", ""), ("C", "c")]);
    }
}
