//! The steps that use state, data files, the exchange and telemetry.

use std::time::Duration;

use haptic_plugin_sdk::{PluginError, Request, count, data, set_context, set_log_field, set_path, set_query, state};
use serde::Deserialize;

/// In every text, `$` stands for the request's query.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Step {
    Get(String),
    /// The key, the value and the seconds.
    Set(String, String, u64),
    Increment(String, i64, u64),
    Remove(String),
    /// Sets up to this many large values, and reports the error that stops it.
    Fill(u32),
    Size(String),
    Read(String, u64, u32),
    Path(String),
    Query(String),
    Context(String),
    Count(String, String),
    Log(String, String),
    /// Reports the body's length, its checksum and whether it is complete.
    Body,
}

impl Step {
    pub(crate) fn run(&self, request: &Request) -> String {
        self.try_run(request).unwrap_or_else(|error| format!("error: {error}"))
    }

    fn try_run(&self, request: &Request) -> Result<String, PluginError> {
        let text = |text: &str| text.replace('$', request.query());
        let shown = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        let done = |()| "ok".to_owned();
        match self {
            Self::Get(key) => state::get(&text(key)).map(|value| value.map_or("none".to_owned(), shown)),
            Self::Set(key, value, ttl) => state::set(&text(key), text(value), Duration::from_secs(*ttl)).map(done),
            Self::Increment(key, amount, ttl) => {
                state::increment(&text(key), *amount, Duration::from_secs(*ttl)).map(|sum| sum.to_string())
            }
            Self::Remove(key) => state::remove(&text(key)).map(done),
            Self::Fill(keys) => (0..*keys)
                .try_for_each(|key| state::set(&key.to_string(), [0; 4096], Duration::from_hours(1)))
                .map(done),
            Self::Size(name) => data::size(name).map(|size| size.to_string()),
            Self::Read(name, offset, length) => data::read(name, *offset, *length).map(shown),
            Self::Path(path) => set_path(&text(path)).map(done),
            Self::Query(query) => set_query(&text(query)).map(done),
            Self::Context(context) => set_context(text(context)).map(done),
            Self::Count(name, label) => count(name, &text(label), 1).map(done),
            Self::Log(name, value) => set_log_field(name, &text(value)).map(done),
            Self::Body => {
                let sum = request
                    .body
                    .iter()
                    .fold(0_u32, |sum, byte| sum.wrapping_mul(31).wrapping_add((*byte).into()));
                Ok(format!("{} {sum} {}", request.body.len(), request.is_body_complete))
            }
        }
    }
}
