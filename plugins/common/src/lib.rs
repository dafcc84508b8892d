//! Code shared by the first-party plugins: a tokenizer for HAProxy configuration lines, a size-limited collection of
//! findings, truncation of quoted input, and the buffer size.
#![forbid(unsafe_code)]

mod buffer;
mod findings;
mod quote;
mod words;

pub use buffer::{DEFAULT_BUFFER_BYTES, buffer_bytes};
pub use findings::{Findings, LoadStatus, oversized};
pub use quote::{cut, cut_bytes};
pub use words::{FirstWord, Words, first, is_blank};
