//! Tests the host against real components: the first-party plugins and hostile guests.
#![allow(clippy::unwrap_used, reason = "tests")]

mod backtraces;
mod built;
mod cache;
mod compiling;
mod config_view;
mod decisions;
mod first_party;
mod frozen;
mod haproxy_verdicts;
mod hostile;
mod imports;
mod isolation;
mod loading;
mod low_level;
mod malformed;
mod metrics;
mod network;
mod requests;
mod sets;
mod snapshots;
mod wat;
