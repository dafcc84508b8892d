//! Test tools for plugin authors: cases, conformance checks and benchmarks.
//!
//! A [`Project`] is a directory with a manifest, a component and cases. [`run()`] runs the author's cases and the
//! conformance [`CONFORMANCE_CHECKS`] and returns a [`TestReport`]. [`bench()`] benchmarks the plugin.
//! The `haptic plugin` commands call this crate and handle building and pushing themselves.
//!
//! ```text
//! path ─── Project::open ─▶ Project ─┬─ run ───▶ TestReport ───┬─▶ text, JSON, JUnit
//!                                    └─ bench ─▶ BenchResults ─┘
//! ```
//!
//! See `docs/plugins/testing.md` for the author's guide.

pub mod manifest;
pub mod request;

mod bench;
mod case;
mod conformance;
mod output;
mod probe;
mod project;
mod report;
mod retry;
mod run;
mod sample;

pub use bench::{BenchError, BenchOptions, BenchResults, BenchRow, bench};
pub use case::{Case, CaseError, FindOwner, RenderedManifests, UnreadableCase, read_file};
pub use conformance::{CONFORMANCE_CHECKS, ConformanceCheck};
pub use output::{OutputError, junit, text};
pub use project::{Project, ProjectError};
pub use report::{CaseCost, CheckInput, ModuleFacts, PluginTestResult, Status, TestGroup, TestReport, TestSummary};
pub use run::{RunError, TestRunOptions, Thoroughness, run};
