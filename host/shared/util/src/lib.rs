//! Small helpers that several crates share. They know nothing about HAProxy or Kubernetes, and this crate depends on no
//! other haptic crate.

pub mod cgroup;
pub mod json;
pub mod labels;
pub mod yaml;

mod accept;
mod atomic_file;
mod backoff;
mod connection_limit;
mod listen;
mod text;

pub use accept::{Listener, accept_until};
pub use atomic_file::AtomicFile;
pub use backoff::{Backoff, BackoffState, Jitter, RetryHints};
pub use connection_limit::{ConnectionLimit, ConnectionSlot};
pub use listen::listen;
pub use text::{ErrorChain, counted, html_escape, join, root_cause, truncate};
