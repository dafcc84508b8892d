//! Remembers deliveries in the shared state.
//!
//! An entry counts the attempts without a response, until the backend accepts one. An attempt alone must not block the
//! next one, because there is no response phase if the sender has closed the connection.

use std::time::Duration;

use haptic_plugin_sdk::{Level, PluginError, Request, log, state};
use percent_encoding::percent_decode_str;
use schemars::JsonSchema;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

/// It replaces the counter and is no longer, so it needs no room in a full state.
const ACCEPTED: &[u8] = b"a";
const MAX_OPEN_ATTEMPTS: i64 = 3;
const RECEIVER_DIGEST_BYTES: usize = 16;
/// The number of paths above a receiver that are looked up. Each can cost a request to the shared state.
const MAX_PARENTS: usize = 8;

/// One signed payload for one receiver. Its key is `SIGNATURE/RECEIVER`.
pub(crate) struct Delivery(String);

pub(crate) enum DeliveryVerdict {
    Admitted,
    Replayed,
    TooMany,
}

/// The part of the URL that distinguishes webhooks with the same secret. No signature covers `X-GitHub-Delivery`.
#[derive(Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Receiver {
    /// The host and the path.
    #[default]
    Path,
    /// Also the query.
    Url,
}

// === impl Delivery ===

impl Delivery {
    pub(crate) fn new(signature: &str, receiver: &str) -> Self {
        Self(format!(
            "{signature}/{}",
            hex::encode(&Sha256::digest(receiver)[..RECEIVER_DIGEST_BYTES])
        ))
    }

    pub(crate) fn from_key(key: &[u8]) -> Option<Self> {
        (!key.is_empty()).then(|| Self(String::from_utf8_lossy(key).into_owned()))
    }

    pub(crate) fn key(&self) -> &str {
        &self.0
    }

    /// Returns whether a path above this receiver has had the payload. A backend often handles all paths below its own.
    pub(crate) fn is_known_above(signature: &str, receiver: &str) -> Result<bool, PluginError> {
        let place = receiver.split_once('?').map_or(receiver, |(place, _)| place);
        let query = &receiver[place.len()..];
        for (depth, (end, _)) in place.match_indices('/').enumerate().take(MAX_PARENTS) {
            // Only the root path ends with a slash.
            let parent = if depth == 0 { &place[..=end] } else { &place[..end] };
            if parent != place && state::get(Self::new(signature, &format!("{parent}{query}")).key())?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(crate) fn begin(&self, memory: Duration) -> Result<DeliveryVerdict, PluginError> {
        // Version 0.4 stores a delivery under its signature alone, for all receivers.
        if let Some((signature, _)) = self.0.split_once('/')
            && state::get(signature)?.is_some()
        {
            return Ok(DeliveryVerdict::Replayed);
        }
        match state::increment(&self.0, 1, memory) {
            Ok(..=MAX_OPEN_ATTEMPTS) => Ok(DeliveryVerdict::Admitted),
            Ok(_) => {
                self.cancel(memory);
                Ok(DeliveryVerdict::TooMany)
            }
            Err(_) if state::get(&self.0)?.as_deref() == Some(ACCEPTED) => Ok(DeliveryVerdict::Replayed),
            Err(error) => Err(error),
        }
    }

    /// Does not fail, because the sender would then repeat a delivery that the backend has processed.
    pub(crate) fn accept(&self, memory: Duration) {
        if let Err(error) = state::set(&self.0, ACCEPTED, memory) {
            log(Level::Warn, &format!("an accepted delivery is not remembered: {error}"));
        }
    }

    /// Ends an attempt. If a concurrent one has been accepted, the entry is no counter and stays.
    pub(crate) fn cancel(&self, memory: Duration) {
        let _ = state::increment(&self.0, -1, memory);
    }
}

// === impl Receiver ===

impl Receiver {
    /// Returns the same text for the usual spellings of a URL, so that a replay cannot pass under another one.
    pub(crate) fn identify(self, request: &Request) -> String {
        let host = request
            .authority
            .trim_end_matches(|character: char| character.is_ascii_digit());
        let host = host
            .strip_suffix(':')
            .unwrap_or(&request.authority)
            .trim_end_matches('.');
        let path = percent_decode_str(request.path()).decode_utf8_lossy();
        let mut segments = Vec::new();
        for segment in path.split(['/', '\\']) {
            match segment.split_once(';').map_or(segment, |(name, _)| name) {
                "" | "." => {}
                ".." => _ = segments.pop(),
                name => segments.push(name),
            }
        }
        let place = format!("{host}/{}", segments.join("/")).to_ascii_lowercase();
        match self {
            Self::Path => place,
            Self::Url => format!("{place}?{}", request.query()),
        }
    }
}
