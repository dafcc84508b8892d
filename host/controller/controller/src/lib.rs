//! Runs the stages in a Kubernetes cluster or on a directory of manifests.
//!
//! [`cluster`] and [`standalone`] are the two modes. Neither imports the other.

mod accepted;
mod archive;
pub mod cluster;
mod edit_backlog;
pub mod standalone;

pub use standalone::{RunMode, StandaloneError, StandaloneOptions, StandaloneReport, run_standalone};
