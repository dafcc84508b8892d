//! The Wasm host, which verifies and loads plugins and runs them under resource limits.
//!
//! [`PluginHost`] verifies, compiles (or reads from the cache) and links a component. [`PluginSet`] implements the
//! model's [`haptic_model::traits`] for the plugins of one accepted configuration. [`inspect()`] describes a module
//! without running it. [`request`] runs plugins on the request path.
//!
//! This crate does not fetch modules, access Kubernetes or decide which plugin validates which file. Every call blocks
//! until it returns or hits a limit, so the controller's pipeline calls it from blocking threads.
//!
//! ```text
//! bytes ─ digest ─ compile │ cache ─ link ─ trial run ─▶ LoadedPlugin ─┬▶ validators: a fresh instance per request
//!                                                                      └▶ filters: an instance per render
//! ```
//!
//! # Unsafe code
//!
//! [`wasmtime::component::Component::deserialize`] is unsafe, because Wasmtime trusts the image's machine code. The
//! only call is in `image.rs`, and no other code in this crate may allow `unsafe_code`. It accepts:
//!
//! - fresh output of this host's compiler,
//! - images whose MAC `cache.rs` has verified, with a key that only this user can read,
//! - the images in the binary,
//! - in the request host, the controller's images. The controller can run any code in the pod through HAProxy anyway.

mod backtrace;
mod cache;
mod call;
mod canonical;
mod compile_cost;
mod compiler;
mod component;
mod config_view;
mod deadline;
mod engine;
mod failure;
mod globs;
mod image;
mod inspect;
mod last_failure;
mod limits;
mod load;
mod metrics;
mod network;
mod plugin;
mod probe;
mod rate_limit;
mod report;
pub mod request;
pub mod rule_set;
mod session;
mod set;
mod snapshot;
mod stack;
mod start;
mod ticker;
mod totals;
mod v1;
mod validate;
mod wasi;

/// The name and version of the Wasm runtime.
pub const RUNTIME: &str = "wasmtime 52.0.1";

pub use cache::CacheError;
pub use compile_cost::TooCostly;
pub use compiler::{CompileFailure, CompileLimits, Compiler, CompilerProcess, compile_for_parent};
pub use config_view::CONFIG_VIEW_SECTION;
pub use deadline::{GUARANTEED_CPU_DIVISOR, thread_cpu_time};
pub use image::EmbeddedModule;
pub use inspect::{Inspection, inspect};
pub use last_failure::{FailedCall, FailedInput, LastFailure};
pub use limits::Limits;
pub use load::{HostError, LoadError, LoadErrorReason, MAX_MODULE_BYTES, PluginHost, PluginSettings, Purity, verify};
pub use metrics::PluginMetrics;
pub use plugin::LoadedPlugin;
pub use probe::{DirectFilters, ProbeResult, ProbeVerdict, RawReport};
pub use report::printable;
pub use set::{InvalidPluginSet, PluginSet, PluginUse, ValidatorScope};
pub use validate::ValidatorRequest;
pub use wasi::ManualClock;
