//! Prints results as Markdown tables and as ratios with their targets, and updates the tables of a page.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context as _, Result};

/// A Markdown table whose first column names the rows.
pub(crate) struct Table {
    /// In a page, the table is between the lines `<!-- NAME -->` and `<!-- /NAME -->`.
    name: &'static str,
    text: String,
}

/// The target for a ratio.
#[derive(Clone, Copy)]
pub(crate) enum Target {
    AtMost(f64),
    Below(f64),
    None,
}

/// Prints a ratio with its target, unless one of its figures was not measured.
pub(crate) fn print_ratio(label: &str, ratio: Option<f64>, target: Target) {
    let Some(ratio) = ratio else { return };
    println!("{label:<76} {ratio:>5.2}× {}", target.verdict(ratio));
}

/// Returns `None` if either time is missing or has no samples.
pub(crate) fn ratio(time: Option<Duration>, reference: Option<Duration>) -> Option<f64> {
    let time = time?;
    let reference = reference?;
    (!time.is_zero() && !reference.is_zero()).then(|| time.div_duration_f64(reference))
}

/// Formats a number with a comma before its last three digits.
pub(crate) fn thousands(number: u128) -> String {
    if number < 1_000 {
        number.to_string()
    } else {
        format!("{},{:03}", number / 1_000, number % 1_000)
    }
}

// === impl Target ===

impl Target {
    /// Returns the limit and whether the ratio meets it, or an empty text if there is no target.
    pub(crate) fn verdict(self, ratio: f64) -> String {
        let (limit, is_met) = match self {
            Self::AtMost(limit) => (format!("≤ {limit}×"), ratio <= limit),
            Self::Below(limit) => (format!("< {limit}×"), ratio < limit),
            Self::None => return String::new(),
        };
        format!("{limit:>8} {}", if is_met { "met" } else { "MISSED" })
    }
}

// === impl Table ===

impl Table {
    pub(crate) fn new(name: &'static str, headings: &[&str]) -> Self {
        Self {
            name,
            text: format!(
                "| {} |\n|---|{}\n",
                headings.join(" | "),
                "--:|".repeat(headings.len() - 1)
            ),
        }
    }

    /// Adds a row, unless it has no figures.
    pub(crate) fn push(&mut self, label: &str, cells: impl IntoIterator<Item = Option<String>>) {
        let cells: Vec<_> = cells.into_iter().collect();
        if cells.iter().any(Option::is_some) {
            let cells: String = cells
                .iter()
                .map(|cell| cell.as_ref().map_or(" |".to_owned(), |text| format!(" {text} |")))
                .collect();
            self.text += &format!("| {label} |{cells}\n");
        }
    }

    pub(crate) fn print(&self) {
        println!("\n{}", self.text.trim_end());
    }

    /// Replaces the table of the same name in a page.
    pub(crate) fn write_to(&self, page: &Path) -> Result<()> {
        let text = fs::read_to_string(page).with_context(|| format!("reading {}", page.display()))?;
        let start = format!("<!-- {} -->", self.name);
        let end = format!("<!-- /{} -->", self.name);
        let parts = text.split_once(&start).zip(text.split_once(&end));
        let ((before, _), (_, after)) = parts.with_context(|| format!("{} lacks {start} or {end}", page.display()))?;
        let text = format!("{before}{start}\n\n{}\n{end}{after}", self.text);
        fs::write(page, text).with_context(|| format!("writing {}", page.display()))
    }
}
