//! Computes what a configuration renders to, and whether the result is valid.
//!
//! This crate has no event bus and no Kubernetes client. The controller, the admission webhook and the offline commands
//! all call it, so they report the same findings.
//!
//! ```text
//! config objects ─▶ config ─▶ load_gate ─▶ compiled ─▶ execute ─▶ files, plan, findings
//!                                                         └─▶ attribution ─▶ quarantine
//! ```

pub mod admission;
pub mod attribution;
mod builtin;
mod bundled;
pub mod clock;
pub mod compiled;
pub mod config;
pub mod config_check;
pub mod declared;
pub mod deferral;
pub mod execute;
pub mod explain;
pub mod http;
#[cfg(test)]
mod library_tests;
pub mod load_gate;
mod lookups;
pub mod plugin_loader;
pub mod quarantine;
pub mod redact;
mod request_checks;
pub mod routes;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod validation_tests;
pub mod validator_input;
