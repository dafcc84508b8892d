//! Reads the owners of hosts and the skipped violations from the state of a `haptic run`.

use std::{path::Path, thread};

use anyhow::Context as _;
use haptic_controller::standalone::stored_decisions;
use haptic_render::LastGood;

/// Reads on a thread with its own runtime, because the caller may already be inside one.
pub(crate) fn from_directory(state: &Path) -> anyhow::Result<LastGood> {
    let read = || {
        // A misspelt directory must not pass for an empty state.
        state.read_dir()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(stored_decisions(state))
    };
    let result = thread::scope(|scope| scope.spawn(read).join());
    let result = result.map_err(|_| anyhow::anyhow!("the thread that reads the state panicked"))?;
    result.with_context(|| format!("reading the state in {}", state.display()))
}
