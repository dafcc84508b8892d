#[cfg(target_family = "wasm")]
use crate::bindings::imports::haptic::plugin::logging;

/// The severity of a log message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Details for diagnosing a problem.
    Debug,
    /// A normal event.
    Info,
    /// Degraded behavior.
    Warn,
    /// A problem that needs operator action.
    Error,
}

/// Writes a message to haptic's log, labelled with the plugin's name. In local tests, it writes to stderr. Messages
/// are truncated and rate-limited. Never log file content, which may be a private key.
pub fn log(level: Level, message: &str) {
    #[cfg(target_family = "wasm")]
    logging::log(
        match level {
            Level::Debug => logging::Level::Debug,
            Level::Info => logging::Level::Info,
            Level::Warn => logging::Level::Warn,
            Level::Error => logging::Level::Error,
        },
        message,
    );
    #[cfg(not(target_family = "wasm"))]
    eprintln!("{level:?}: {message}");
}
