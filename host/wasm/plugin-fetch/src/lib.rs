//! Fetches plugin modules from an OCI registry, an HTTP server or a file. Every module is pinned by SHA-256 and can
//! also require a cosign signature. A data file is pinned too, or downloaded again at an interval.
//!
//! [`Fetcher`] makes a single attempt. [`Modules`] tracks a set of requested modules, retries with backoff, and stores
//! the results in a [`Cache`] that is verified on every read. [`push`] uploads an image in the CNCF Wasm layout.
//!
//! This crate does not compile or run modules and does not access the cluster. It is used by the controller and by
//! `haptic plugin push`, `pull`, `validate`, `render` and `diff`.
//!
//! ```text
//! ModuleRequest ──────────────► Modules (a task each, backoff) ──► Fetcher ──► registry | http | file
//!                                   │ open(): pin and signature verified again      │
//!                                   └──────────────── Cache ◄───────────────────────┘
//! ```
//!
//! Errors, logs and `Debug` output never contain passwords, tokens, or the user names and query strings of URLs.

#![forbid(unsafe_code)]

mod cache;
mod cosign;
mod credentials;
mod error;
mod fetch;
mod file;
mod modules;
mod reference;
mod registry;
mod transport;

pub use cache::{Cache, CacheError, DataSlot};
pub use cosign::{InvalidKey, PublicKey};
pub use credentials::{Authorization, Credentials, DockerConfig, InvalidDockerConfig};
pub use error::{FetchError, Reason, Stage};
pub use fetch::{ContentKind, Fetcher, ModuleRequest, PulledImage, Source};
pub use modules::{FetchBackoff, ModuleState, Modules};
pub use reference::{ImageReference, InvalidReference};
pub use registry::push::{ComponentNames, Pushed, push, push_data};
pub use transport::{Limits, Transport, TransportError};

/// Maximum module size, equal to the plugin host's limit.
pub const MAX_MODULE_BYTES: u64 = 64 << 20;

/// The size limit of a plugin's data file.
pub const MAX_DATA_BYTES: u64 = 100 << 20;
