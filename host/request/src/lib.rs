//! The types that the controller, the agent, the request host and its checks share.

mod check;
pub mod control;
mod keys;
mod spec;

pub use check::{Check, CheckError, Decision, HeaderEdit, Headers, Request, Response};
pub use keys::{FetchedKeys, KeyReport, KeySource, MissingKeys, SourceId};
pub use spec::{CHECKS_DIRECTORY, CheckKind, CheckSpec, FailureMode, Grants, PluginSpec};
