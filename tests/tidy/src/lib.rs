//! Helpers for the repository's convention checks: workspace metadata from cargo, and the hand-written sources.
//!
//! Each rule is a test in `tests/`, whose failure message explains the reason for the rule.

mod imports;
mod sources;
mod workspace;

pub use imports::ImportGraph;
pub use sources::{Source, sources};
pub use workspace::{Package, cargo_tree, packages, root};
