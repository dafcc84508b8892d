//! What the commands of the binary share: the terminal, the built-in plugins, and offline renders of manifests.

pub mod builtin;
pub mod diagnostics;
pub mod exceptions;
pub mod failure;
pub mod foreign_policies;
pub mod gateway_api;
pub mod ignored_class;
pub mod input;
pub mod logging;
pub mod markdown;
pub mod missing_values;
pub mod offline;
pub mod output;
pub mod plugin_host;
pub mod route_policy;
pub mod stand_ins;
pub mod stop;

pub use haptic_translator::{ORIGINS_SETTING, VerifiedServer};

/// Exit codes, as documented in `--help`.
pub mod exit {
    /// The command ran, with a negative result: a failing test, an invalid manifest, or a diff that cannot be computed.
    pub const NEGATIVE_RESULT: u8 = 1;
    /// The command could not run, e.g. because a file, HAProxy or a socket is missing.
    pub const FAILED: u8 = 2;
}

/// Runs an asynchronous command on a new runtime.
pub fn blocking<T>(future: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(haptic_util::cgroup::threads())
        .enable_all()
        .build()?
        .block_on(future)
}
