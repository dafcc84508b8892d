//! A table for a terminal or for Markdown. Its cells have names from tenants' objects, which stay text in both.

use std::fmt::Write as _;

/// A longer cell does not widen its column.
const MAX_ALIGNED_WIDTH: usize = 60;

pub(crate) struct Table {
    titles: Vec<String>,
    rows: Vec<Vec<String>>,
}

/// Replaces the characters that would move the cursor, or change the direction of the text.
pub(crate) fn printable(text: &str) -> String {
    let is_special = |character: char| {
        character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    text.replace(is_special, "\u{fffd}")
}

/// Returns a code span, in which a Git host makes no link, mention or markup.
fn markdown_cell(text: &str) -> String {
    if text.is_empty() {
        return String::new();
    }

    let longest_run = text.split(|character| character != '`').map(str::len).max();
    let fence = "`".repeat(longest_run.unwrap_or_default() + 1);
    let padding = if fence.len() > 1 { " " } else { "" };
    // Git hosts disagree on an escaped bar after a backslash, so the cell has a similar character instead.
    let content = text.replace('|', "\u{2223}");
    format!("{fence}{padding}{content}{padding}{fence}")
}

// === impl Table ===

impl Table {
    pub(crate) fn new(titles: &[&str]) -> Self {
        Self {
            titles: titles.iter().map(|title| (*title).to_owned()).collect(),
            rows: Vec::new(),
        }
    }

    pub(crate) fn add(&mut self, cells: Vec<String>) {
        self.rows.push(cells.into_iter().map(|cell| printable(&cell)).collect());
    }

    pub(crate) fn to_text(&self) -> String {
        let lines = || [&self.titles].into_iter().chain(&self.rows);
        let mut widths = vec![0; self.titles.len()];
        for cells in lines() {
            for (width, cell) in widths.iter_mut().zip(cells) {
                *width = cell.chars().count().min(MAX_ALIGNED_WIDTH).max(*width);
            }
        }

        let mut text = String::new();
        for cells in lines() {
            let mut line = String::new();
            for (cell, width) in cells.iter().zip(&widths) {
                let _ = write!(line, "{cell:width$}  ");
            }
            let _ = writeln!(text, "{}", line.trim_end());
        }
        text
    }

    pub(crate) fn to_markdown(&self) -> String {
        let mut text = format!(
            "| {} |\n|{}\n",
            self.titles.join(" | "),
            "---|".repeat(self.titles.len())
        );
        for row in &self.rows {
            let cells: Vec<_> = row.iter().map(|cell| markdown_cell(cell)).collect();
            let _ = writeln!(text, "| {} |", cells.join(" | "));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_leave_its_cell() {
        for (name, expected) in [
            ("@team <img src=x>", "`@team <img src=x>`"),
            ("a`` [x](y) `", "``` a`` [x](y) ` ```"),
            ("a\\|b\n# c", "`a\\\u{2223}b\u{fffd}# c`"),
        ] {
            let mut table = Table::new(&["Route"]);
            table.add(vec![name.to_owned()]);

            assert_eq!(table.to_markdown(), format!("| Route |\n|---|\n| {expected} |\n"));
            assert_eq!(table.to_text().lines().count(), 2);
        }
    }
}
