//! Code shared by the first-party plugins: a size-limited collection of findings, truncation of quoted input, and
//! the buffer size.
#![forbid(unsafe_code)]

mod buffer;
mod findings;
mod quote;

pub use buffer::{DEFAULT_BUFFER_BYTES, buffer_bytes};
pub use findings::{Findings, LoadStatus, oversized};
pub use quote::{cut, cut_bytes};
