//! Computes what a configuration renders to, and whether the result is valid.
//!
//! This crate has no event bus and no Kubernetes client. The controller, the admission webhook and the offline commands
//! all call it, so they report the same findings.
//!
//! ```text
//! candidate ─▶ load_gate ─▶ compiled ─▶ execute ─▶ files, plan, findings
//!                                          └─▶ attribution ─▶ quarantine
//! ```

pub mod attribution;
pub mod clock;
pub mod compiled;
pub mod config_check;
pub mod content_review;
pub mod declared;
pub mod deferral;
pub mod execute;
pub mod failed_call;
pub mod load_gate;
pub mod lookups;
pub mod quarantine;
pub mod redact;
pub mod routes;
pub mod rules;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod validation_tests;
pub mod validator_input;
