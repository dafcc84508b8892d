//! The messages between the agent and the request host, which are always the same binary.
//!
//! Each is one line of JSON on the host's standard input or output. The host replies to each command once, in order.

use serde::{Deserialize, Serialize};

use crate::{CheckSpec, FetchedKeys, KeyReport};

#[derive(Serialize, Deserialize)]
pub enum Command {
    /// Compiles a module. The line is followed by `bytes` bytes.
    AddModule {
        sha256: String,
        bytes: u64,
        /// The size of the controller's machine code for the module, which follows it and replaces the compilation.
        #[serde(default)]
        image_bytes: u64,
        /// Whether the reply comes at once. `PollModule` must then return the result before the next module is added.
        #[serde(default)]
        in_background: bool,
    },
    /// Returns `Compiling`, or the result of the compilation in the background.
    PollModule,
    RemoveModule {
        sha256: String,
    },
    /// Adds or atomically replaces a check. If it is rejected, its requests fail.
    SetCheck {
        id: String,
        spec: Box<CheckSpec>,
    },
    RemoveCheck {
        id: String,
    },
    /// Gives stored keys to the checks of their source that have none, also to those that are set before `PollKeys`.
    OfferKeys(FetchedKeys),
    /// Starts the fetches of keys that are due, and returns `Keys`. Without it, only requests start fetches.
    PollKeys,
    /// Starts to accept HAProxy's connections.
    Listen,
    /// Returns the metrics as OpenMetrics text without `# EOF`. It also shows that the host is alive.
    Metrics,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Done,
    Compiling,
    Rejected(String),
    Keys(KeyReport),
    Metrics(String),
}
