//! Generates the pages in `docs/reference`, one in each module.

pub(crate) mod annotations;
pub mod cli;
pub(crate) mod crds;
pub mod findings;
pub mod functions;
pub mod metrics;
mod repeats;
pub(crate) mod settings;
pub mod snippets;
