//! Write validators, template filters and request handlers for haptic.
//!
//! A plugin is a struct that is created from its `config` and implements one or more of four contracts:
//! [`AuxiliaryFileValidator`], [`RenderedOutputValidator`], [`TemplateFilters`] and [`RequestHandler`]. The [`export!`]
//! macro turns it into a WebAssembly component:
//!
//! ```
//! use haptic_plugin_sdk::{AuxiliaryFile, AuxiliaryFileValidator, Lines, PluginError, Report};
//! use serde::Deserialize;
//!
//! /// Rejects lines that are too long.
//! struct LineLength {
//!     config: Config,
//! }
//!
//! #[derive(Deserialize)]
//! #[serde(deny_unknown_fields)]
//! struct Config {
//!     /// The maximum line length in bytes.
//!     max: usize,
//! }
//!
//! impl AuxiliaryFileValidator for LineLength {
//!     type Config = Config;
//!
//!     fn new(config: Config) -> Result<Self, String> {
//!         Ok(Self { config })
//!     }
//!
//!     fn validate(&self, request: &AuxiliaryFile) -> Result<Report, PluginError> {
//!         let mut report = Report::default();
//!         let mut lines = Lines::of(&request.file);
//!         while let Some(line) = lines.next_line() {
//!             if line.text.len() > self.config.max {
//!                 let message = format!("break this line after {} bytes", self.config.max);
//!                 report.error(line.at(self.config.max).of(&request.file), message);
//!             }
//!         }
//!         Ok(report)
//!     }
//! }
//!
//! haptic_plugin_sdk::export! { auxiliary_file: LineLength }
//!
//! // Test the validator locally, on an in-memory file:
//! use haptic_plugin_sdk::testing;
//! let file = testing::file("general/motd", "short\nmuch too long\n");
//! let request = testing::auxiliary_file(file);
//! let report = testing::validate_auxiliary_file::<LineLength>(serde_json::json!({ "max": 8 }), &request).unwrap();
//! assert_eq!((report.errors()[0].line, report.errors()[0].column), (2, 9));
//! ```
//!
//! Build the crate as a `cdylib` with `cargo build --release --target wasm32-wasip2`. The resulting `.wasm` file is the
//! plugin. No unsafe code is needed, so a plugin can use `#![forbid(unsafe_code)]`.
//!
//! A [`RenderedOutputValidator`] can also read the [`routes`] of a render, each with its owner and effective policy.
//! [`HaproxyConfig`] has the sections, binds and servers of its haproxy.cfg.
//!
//! # Execution environment
//!
//! - Every call has time, memory, input and output limits. Reading files is the main cost: see [`File`].
//! - The same input must produce the same result. There is no randomness, and no clock except the request's `now`.
//! - A validator instance handles one request, and a filter instance handles one render. Do not keep state.
//! - Report problems with the input as findings. Use [`PluginError`] only when the plugin itself fails.
//! - A panic fails the call, and haptic reports its message, file and line.
//!
//! A [`RequestHandler`] differs: its instances handle many requests, and the operator can grant it a clock, random
//! numbers, [Secrets](secret), [HTTP calls](HttpRequest), shared [`state`], [`data`] files, [counters](count) and
//! [responses](RequestHandler::handle_response).
//!
//! The contract is defined by the WIT files in `wit/`. This crate only wraps it.
#![cfg_attr(not(feature = "component"), allow(dead_code, reason = "the host uses only the view"))]

mod contracts;
mod file;
pub mod haproxy;
mod name;
mod report;
#[cfg(feature = "schema")]
#[doc(hidden)]
pub mod schema;

pub use contracts::{
    AuxiliaryFile, AuxiliaryFileValidator, NoConfig, PluginError, RenderedOutput, RenderedOutputValidator,
};
pub use file::{File, Line, Lines};
pub use haproxy::HaproxyConfig;
pub use report::{Finding, Position, Report, Verdict};

#[cfg(feature = "component")]
#[doc(hidden)]
pub mod bindings;
#[cfg(feature = "component")]
pub mod data;
#[cfg(feature = "component")]
mod decision;
#[cfg(feature = "component")]
mod effects;
#[cfg(feature = "component")]
mod filters;
#[cfg(feature = "component")]
#[doc(hidden)]
pub mod glue;
#[cfg(feature = "component")]
mod grants;
#[cfg(feature = "component")]
mod log;
#[cfg(feature = "component")]
mod panic;
#[cfg(feature = "component")]
mod request;
#[cfg(feature = "component")]
pub mod routes;
#[cfg(feature = "component")]
pub mod state;
#[cfg(feature = "component")]
pub mod testing;

#[cfg(feature = "component")]
pub use self::{
    decision::{Decision, Edits, HeaderEdit, Response},
    effects::{count, set_context, set_log_field, set_path, set_query},
    filters::{Arguments, Filter, FilterError, TemplateFilters},
    grants::{HttpRequest, secret},
    log::{Level, log},
    request::{Headers, Request, RequestHandler, ResponseHead},
    routes::{Route, Routes},
};
