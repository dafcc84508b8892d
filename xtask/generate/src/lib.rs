//! Generates the table of native annotations, the layout of the request engine's result, the generated pages in
//! `docs/reference`, and the chart's schema and README.
//!
//! The generator reads files and the output of `haptic` commands, and needs no HAProxy. Facts that only a running system
//! shows are in `docs/reference/src`. The tests in `tests/e2e/tests/standalone/reference` compare those with the product.

pub mod binary;
mod chart;
mod engine_result;
pub mod files;
pub mod help;
pub mod libraries;
pub mod markdown;
pub mod names;
mod native_table;
pub mod outputs;
pub mod pages;
mod reasons;
pub mod schema;
mod stages;
mod vocabulary;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

/// The locations that the generator reads.
pub struct Inputs {
    /// The root of the repository.
    pub root: PathBuf,
    /// The `haptic` binary. Only some pages need it.
    pub binary: Option<PathBuf>,
}

impl Inputs {
    fn binary(&self) -> Result<&Path> {
        self.binary
            .as_deref()
            .context("the file needs the haptic binary: pass `--haptic BINARY`")
    }
}
