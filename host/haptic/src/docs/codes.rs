//! Looks up finding codes and the reasons of conditions in the manual's tables.

use std::collections::BTreeSet;

use haptic_command::markdown::{self, Row, row_codes};
use serde::Serialize;
use serde_json::{Map, Value};

use super::manual::{Page, Section};

/// What the manual has about one code. A word can be both a finding code and a reason.
#[derive(Serialize)]
pub(super) struct Explanation {
    code: &'static str,
    entries: Vec<CodeEntry>,
}

#[derive(Serialize)]
struct CodeEntry {
    /// The section that has the table.
    topic: String,
    /// The other cells of the row, by the titles of their columns in lower case.
    #[serde(flatten)]
    cells: Map<String, Value>,
    #[serde(skip)]
    text: String,
}

/// The pages whose tables have codes or reasons in their first column.
const PAGES: [&str; 3] = [
    "docs/reference/findings.md",
    "docs/reference/conditions.md",
    "docs/plugins/README.md",
];

pub(super) fn all() -> BTreeSet<&'static str> {
    let pages = PAGES.iter().filter_map(|path| Page::at(path));
    pages
        .flat_map(|page| markdown::rows(page.text))
        .flat_map(|row| row_codes(&row))
        .collect()
}

// === impl Explanation ===

impl Explanation {
    pub(super) fn find(name: &str) -> Option<Self> {
        let code = all().into_iter().find(|code| code.eq_ignore_ascii_case(name))?;
        let mut entries = Vec::new();
        for section in PAGES.into_iter().filter_map(Page::at).flat_map(Page::sections) {
            let rows = markdown::rows(section.own_text)
                .into_iter()
                .filter(|row| row_codes(row).contains(&code));
            entries.extend(rows.map(|row| CodeEntry::new(code, &section, &row)));
        }
        Some(Self { code, entries })
    }

    pub(super) fn text(&self) -> String {
        self.entries
            .iter()
            .map(|entry| entry.text.as_str())
            .collect::<Vec<_>>()
            .join("\n")
    }
}

// === impl CodeEntry ===

impl CodeEntry {
    fn new(code: &str, section: &Section, row: &Row<'_>) -> Self {
        let topic = section.topic();
        let mut text = format!("{code} (haptic docs {topic})\n");
        let mut cells = Map::new();
        for &(column, cell) in row.iter().skip(1).filter(|(_, cell)| !cell.is_empty()) {
            text += &format!("  {column}: {}\n", section.page.for_terminal(cell));
            cells.insert(column.to_lowercase(), cell.into());
        }
        Self { topic, cells, text }
    }
}
