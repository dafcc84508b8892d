//! The reasons why checks have no keys.

use std::{collections::BTreeMap, time::Duration};

use haptic_model::Digest;
use haptic_request_api::MissingKeys;
use tokio::time::Instant;

/// The minimum time between two reasons of one source. The controller reads the whole state after each change.
const UPDATE_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Default)]
pub(crate) struct KeyErrors(BTreeMap<Digest, KeyError>);

struct KeyError {
    message: String,
    since: Instant,
}

// === impl KeyErrors ===

impl KeyErrors {
    pub(crate) fn all(&self) -> impl Iterator<Item = (Digest, &str)> {
        self.0.iter().map(|(source, error)| (*source, error.message.as_str()))
    }

    /// Replaces the errors with those of the host's report. A source keeps its error while a new host tries it again.
    pub(crate) fn update(&mut self, missing: Vec<MissingKeys>) {
        let mut previous = std::mem::take(&mut self.0);
        for MissingKeys { source, error } in missing {
            let source = Digest::from_bytes(source);
            let error = match (previous.remove(&source), error) {
                (Some(known), _) if known.since.elapsed() < UPDATE_INTERVAL => Some(known),
                (_, Some(message)) => Some(KeyError {
                    message,
                    since: Instant::now(),
                }),
                (known, None) => known,
            };
            self.0.extend(error.map(|error| (source, error)));
        }
    }
}
