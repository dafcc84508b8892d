//! What a call can do besides returning a decision. The effects of a call that fails are discarded.

use crate::PluginError;
#[cfg(target_family = "wasm")]
use crate::bindings::request::haptic::plugin::{exchange, telemetry};
#[cfg(not(target_family = "wasm"))]
use fake::{self as exchange, self as telemetry};

/// Replaces the path that the backend gets. It is percent-encoded, starts with one `/` and has no `..` segment.
///
/// It needs the grant `target`. The request stays on its route, and gets 403 if the path has other access control.
pub fn set_path(path: &str) -> Result<(), PluginError> {
    exchange::set_path(path).map_err(PluginError::new)
}

/// Replaces the query, like [`set_path`]. It has no leading `?`, and an empty one removes the query.
pub fn set_query(query: &str) -> Result<(), PluginError> {
    exchange::set_query(query).map_err(PluginError::new)
}

/// Keeps up to 1,024 bytes for [`crate::ResponseHead::context`].
pub fn set_context(context: impl AsRef<[u8]>) -> Result<(), PluginError> {
    exchange::set_context(context.as_ref()).map_err(PluginError::new)
}

/// Adds to a series of the metric `haptic_request_plugin_events_total`. It needs the grant `counters`.
///
/// `name` has up to 32 of `a-z 0-9 _`, and `label` up to 64 of `A-Z a-z 0-9 _ . : / -`.
pub fn count(name: &str, label: &str, amount: u32) -> Result<(), PluginError> {
    telemetry::count(name, label, amount).map_err(PluginError::new)
}

/// Sets a field of the access log that the grant `logFields` lists. The value has up to 128 bytes.
pub fn set_log_field(name: &str, value: &str) -> Result<(), PluginError> {
    telemetry::set_log_field(name, value).map_err(PluginError::new)
}

#[cfg(not(target_family = "wasm"))]
mod fake {
    #[expect(clippy::unnecessary_wraps, reason = "the result of the host's functions")]
    fn record(line: String) -> Result<(), String> {
        crate::testing::handler::with_grants(|grants| grants.effects.push(line));
        Ok(())
    }

    pub(super) fn set_path(path: &str) -> Result<(), String> {
        record(format!("path: {path}"))
    }

    pub(super) fn set_query(query: &str) -> Result<(), String> {
        record(format!("query: {query}"))
    }

    pub(super) fn set_context(context: &[u8]) -> Result<(), String> {
        crate::testing::handler::with_grants(|grants| grants.context = context.to_vec());
        record(format!("context: {}", String::from_utf8_lossy(context)))
    }

    pub(super) fn count(name: &str, label: &str, amount: u32) -> Result<(), String> {
        record(format!("count: {name}({label}) +{amount}"))
    }

    pub(super) fn set_log_field(name: &str, value: &str) -> Result<(), String> {
        record(format!("log: {name}={value}"))
    }
}
