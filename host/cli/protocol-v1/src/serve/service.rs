//! Turns a request body into a response frame.

use std::sync::Arc;

use bytes::Bytes;
use haptic_model::traits::{Contract, Now, PluginReport};
use haptic_plugin_host::LoadedPlugin;

use crate::{
    Connection, FrameTooLarge, MAX_FRAME_BYTES, RequestError, Response, ValidationRequest, frame, serve::stats::Stats,
};

/// The source of the plugin's `now`, which the protocol does not carry.
pub type Clock = Arc<dyn Fn() -> Now + Send + Sync>;

/// A plugin served through one of the two validator contracts.
pub struct Service {
    plugin: Arc<LoadedPlugin>,
    contract: Contract,
    clock: Clock,
}

/// An encoded response.
pub(super) struct EncodedResponse {
    pub(super) frame: Vec<u8>,
    /// Whether the connection stays open afterwards.
    pub(super) connection: Connection,
}

// === impl Service ===

impl Service {
    /// # Panics
    ///
    /// Panics if `contract` is not a validator contract that the plugin exports.
    pub fn new(plugin: Arc<LoadedPlugin>, contract: Contract, clock: Clock) -> Self {
        assert!(
            contract.is_validator() && plugin.contracts().contains(&contract),
            "not a validator"
        );
        Self {
            plugin,
            contract,
            clock,
        }
    }

    /// Handles one request. Blocks until the plugin returns or exceeds a limit.
    pub(super) fn handle(&self, body: Bytes, stats: &Stats) -> EncodedResponse {
        let decoded = ValidationRequest::decode(&body);
        // Free the body early. The decoded request owns its data.
        drop(body);
        match decoded.and_then(|request| request.subject(self.contract)) {
            Err(error) => self.reject(&error, stats),
            Ok(subject) => {
                let report = self.plugin.validate(&subject.validator_request((self.clock)()));
                let response = Response::from_report(&report);
                match frame(&response.encode()) {
                    Ok(frame) => {
                        stats.completed(&report, Some(&response));
                        EncodedResponse {
                            frame,
                            connection: Connection::Open,
                        }
                    }
                    Err(FrameTooLarge { announced }) => {
                        stats.completed(&report, None);
                        error_response(too_long(&report, announced), Connection::Open)
                    }
                }
            }
        }
    }

    /// Builds the response to an invalid request.
    pub(super) fn reject(&self, error: &RequestError, stats: &Stats) -> EncodedResponse {
        tracing::warn!(plugin = %self.plugin.name(), %error, "rejected a request");
        stats.refused();
        error_response(error.to_string(), error.connection())
    }

    /// Builds the response to a request whose handler thread panicked.
    pub(super) fn internal_error(&self, stats: &Stats) -> EncodedResponse {
        stats.panicked();
        let name = self.plugin.name();
        error_response(
            format!("internal server error while calling plugin `{name}`; see the server log"),
            Connection::Closed,
        )
    }
}

/// Builds a response with a single error that refers to no file.
fn error_response(message: String, connection: Connection) -> EncodedResponse {
    let frame = frame(&Response::from_error(message).encode()).expect("a single message fits in a frame");
    EncodedResponse { frame, connection }
}

fn too_long(report: &PluginReport, bytes: usize) -> String {
    let findings = report.errors.len() + report.warnings.len();
    format!(
        "response frame exceeds maximum size of {MAX_FRAME_BYTES} bytes: plugin `{}` reported {findings} findings \
         in {bytes} bytes; fix the first ones, or make the plugin report fewer",
        report.plugin
    )
}
