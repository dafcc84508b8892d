#![allow(clippy::unwrap_used, reason = "tests")]

mod assignments;
mod builtins;
mod declare;
mod fallback;
mod fixture;
mod http;
mod isolation;
mod joined;
mod line_breaks;
mod macro_results;
mod metered_filters;
mod parts;
mod records;
mod sensitive;
mod shared_names;
mod sinks;
mod tls;
mod trace;
mod translations;
mod values;
mod warm;
