//! Classifies runtime errors by the limit or rule that was violated.

use haptic_model::traits::{PluginBacktrace, PluginFailureKind};
use wasmtime::{Store, Trap, component::ResourceTableError};
use wasmtime_wasi::I32Exit;

use crate::{backtrace, call::Call, limits::MAX_HANDLES};

/// Maximum length of a trap message.
const MAX_TRAP_BYTES: usize = 400;

/// The reason the host aborted a call. It is kept in the store, because an error loses its type when it propagates
/// through a guest.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AbortReason {
    Timeout,
    Input { bytes: u64 },
    Network,
}

/// The reason that a call has no result.
pub(crate) struct CallFailure {
    pub(crate) kind: PluginFailureKind,
    pub(crate) backtrace: PluginBacktrace,
}

/// Determines which limit or rule caused `error`, and where the guest was.
pub(crate) fn classify(store: &Store<Call>, error: &wasmtime::Error) -> CallFailure {
    CallFailure {
        kind: kind(store, error),
        backtrace: backtrace::from_error(error),
    }
}

fn kind(store: &Store<Call>, error: &wasmtime::Error) -> PluginFailureKind {
    let call = store.data();
    match call.aborted {
        Some(AbortReason::Timeout) => return timeout(call),
        Some(AbortReason::Input { bytes }) => {
            return PluginFailureKind::InputLimit {
                limit_bytes: call.limits.input_bytes,
                bytes,
            };
        }
        Some(reason @ AbortReason::Network) => {
            return PluginFailureKind::Trap {
                message: reason.as_str().to_owned(),
            };
        }
        None => {}
    }
    // A guest usually panics after a denied allocation, so report the denial as the cause.
    if call.limiter.denied() {
        return PluginFailureKind::MemoryLimit {
            limit_bytes: call.limits.memory_bytes,
        };
    }
    let cause = error.root_cause().to_string();
    if let Some(exit) = error.downcast_ref::<I32Exit>() {
        return PluginFailureKind::Trap {
            message: explain(call, &format!("called exit({})", exit.0)),
        };
    }
    match error.downcast_ref::<Trap>() {
        Some(Trap::StackOverflow) => PluginFailureKind::StackLimit,
        Some(Trap::Interrupt) => timeout(call),
        Some(Trap::HostcallFuelExhausted) => PluginFailureKind::OutputLimit {
            limit_bytes: call.limits.output_bytes,
        },
        Some(trap) => PluginFailureKind::Trap {
            message: explain(call, &trap.to_string()),
        },
        None if is_out_of_handles(error, &cause) => PluginFailureKind::HandleLimit {
            limit: MAX_HANDLES as u64,
        },
        // Wasmtime returns this error untyped, so match on the message. Tests pin the wording.
        None if cause.starts_with("resource limit exceeded") => PluginFailureKind::PartsLimit { message: cause },
        None => PluginFailureKind::Contract {
            message: crate::report::printable(&cause, MAX_TRAP_BYTES),
        },
    }
}

/// Returns whether the host's resource table or Wasmtime's own handle table is full.
fn is_out_of_handles(error: &wasmtime::Error, cause: &str) -> bool {
    matches!(error.downcast_ref(), Some(ResourceTableError::Full))
        || cause.contains("store handle limit exceeded")
        || cause.contains("too many active lends")
}

pub(crate) fn timeout(call: &Call) -> PluginFailureKind {
    let limit_ms = u64::try_from(call.limits.timeout.as_millis()).unwrap_or(u64::MAX);
    PluginFailureKind::Timeout { limit_ms }
}

/// Describes a trap by the guest's logged panic, or else appends its stderr, because a panic only traps with
/// `unreachable`.
fn explain(call: &Call, trap: &str) -> String {
    if let Some(panic) = &call.panic {
        return panic.clone();
    }
    let trap = trap.strip_prefix("wasm trap: ").unwrap_or(trap);
    let stderr = call.stderr.text();
    let output = stderr.trim();
    let text = if output.is_empty() {
        trap.to_owned()
    } else {
        format!("{trap}: {output}")
    };
    crate::report::printable(&text, MAX_TRAP_BYTES)
}

// === impl CallFailure ===

impl From<PluginFailureKind> for CallFailure {
    fn from(kind: PluginFailureKind) -> Self {
        Self {
            kind,
            backtrace: PluginBacktrace::default(),
        }
    }
}

// === impl AbortReason ===

impl AbortReason {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Timeout => "the call exceeded its deadline",
            Self::Input { .. } => "the call read more than its input limit",
            Self::Network => "WASI's sockets and HTTP are denied; a request handler can use `haptic:plugin/http`",
        }
    }
}
