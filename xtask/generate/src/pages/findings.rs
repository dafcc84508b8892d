//! Generates `docs/reference/findings.md` from `findings.yaml`.
//!
//! The binary reads the tables of this page: the first column has the codes, and `haptic docs` prints the other cells.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use anyhow::{Result, ensure};
use serde::Deserialize;

use crate::{
    Inputs,
    files::read_yaml,
    markdown::{code, page, table},
};

pub const SOURCE: &str = "docs/reference/src/findings.yaml";

/// A part of the page, with one table.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Section {
    /// The Markdown before the table.
    text: String,
    codes: BTreeMap<String, Explanation>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Explanation {
    cause: String,
    fix: String,
}

pub fn sections(root: &Path) -> Result<Vec<Section>> {
    read_yaml(&root.join(SOURCE))
}

pub(crate) fn generate(inputs: &Inputs) -> Result<String> {
    let mut listed = BTreeSet::new();
    let mut parts = Vec::new();
    for section in sections(&inputs.root)? {
        let mut rows = Vec::new();
        for (name, Explanation { cause, fix }) in section.codes {
            ensure!(listed.insert(name.clone()), "{SOURCE} has {name} twice");
            ensure!(
                cause.ends_with('.') && fix.ends_with('.'),
                "write whole sentences for {name} in {SOURCE}"
            );
            rows.push([code(&name), cause, fix]);
        }
        parts.push(section.text + &table(["Code", "Cause", "Fix"], rows));
    }
    Ok(page("Finding codes", &parts.join("\n")))
}

// === impl Section ===

impl Section {
    pub fn codes(&self) -> impl Iterator<Item = &str> {
        self.codes.keys().map(String::as_str)
    }
}
