//! The fencing epoch in standalone mode: a counter in the state directory, written before the first apply. The next
//! epoch also exceeds the highest that the agent has seen, so losing the file cannot lock the controller out.

use std::path::{Path, PathBuf};

use haptic_util::AtomicFile;
use thiserror::Error;

#[derive(Debug, Error)]
#[error("failed to {operation} the fencing epoch {path}; give haptic a writable state directory")]
pub struct EpochError {
    operation: &'static str,
    path: PathBuf,
    #[source]
    source: std::io::Error,
}

/// Stores and returns the next epoch: max(stored, `seen`) + 1.
pub(super) async fn next(directory: &Path, seen: u64) -> Result<u64, EpochError> {
    let path = directory.join("epoch");
    let failed = |operation: &'static str| {
        let path = path.clone();
        move |source| EpochError {
            operation,
            path,
            source,
        }
    };
    let stored = match tokio::fs::read_to_string(&path).await {
        // A crash may have truncated the file. The epoch that the agent has seen covers that case.
        Ok(text) => text.trim().parse().unwrap_or(0),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => 0,
        Err(error) => return Err(failed("read")(error)),
    };
    let epoch = seen.max(stored) + 1;
    tokio::fs::create_dir_all(directory).await.map_err(failed("write"))?;
    AtomicFile::new(&path)
        .single_writer()
        .write_async(format!("{epoch}\n").into())
        .await
        .map_err(failed("write"))?;
    Ok(epoch)
}

#[cfg(test)]
mod tests;
