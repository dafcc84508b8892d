//! Shutdown signal handling.

use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Returns a token that SIGTERM, SIGINT or SIGUSR1 cancels. Must be called inside a Tokio runtime.
///
/// SIGUSR1 is the stop signal of the official HAProxy image, and of every image that is built on it.
pub fn on_signal() -> anyhow::Result<CancellationToken> {
    let stop = CancellationToken::new();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut soft_stop = signal(SignalKind::user_defined1())?;
    let cancelled = stop.clone();
    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
            _ = soft_stop.recv() => {}
        }
        cancelled.cancel();
    });
    Ok(stop)
}
