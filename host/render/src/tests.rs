#![allow(clippy::unwrap_used, reason = "tests")]

mod fixture;
mod isolation;
mod libraries;
mod parts;
mod records;
mod sinks;
mod tls;
mod vocabulary;
mod warm;
