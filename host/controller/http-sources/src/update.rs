//! The result of an attempt to fetch a request, and its effect on the request's entry.

use std::time::Instant;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use haptic_store::{HttpContent, HttpEntry, HttpRequest};

use crate::body::Reservation;

/// The maximum number of requests that have content or are being fetched for the first time.
pub const MAX_URLS: usize = 256;
/// The minimum length of a value to redact. Shorter ones would match ordinary words.
const MIN_SECRET_BYTES: usize = 4;

/// The result of one attempt.
pub enum Response {
    /// The attempt failed or returned the active content, so there is nothing to validate.
    Settled(Update),
    Changed(NewContent),
}

/// Content that has not been validated yet.
pub struct NewContent {
    previous: HttpEntry,
    content: HttpContent,
    _reservation: Option<Reservation>,
}

/// The content of a successful attempt, with its part of the budget if it was downloaded.
pub(crate) struct Fetched {
    pub(crate) content: HttpContent,
    pub(crate) reservation: Option<Reservation>,
}

/// The next state of an entry.
#[derive(Clone)]
pub struct Update {
    pub entry: HttpEntry,
    pub outcome: FetchOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchOutcome {
    Accepted,
    Unchanged,
    Rejected,
    Failed,
}

// === impl Response ===

impl Response {
    pub(crate) fn new(previous: HttpEntry, result: Result<Fetched, String>) -> Self {
        match result {
            Ok(Fetched { content, .. }) if previous.text() == Some(&content.text) => {
                Self::Settled(Update::succeeded(&previous, content, FetchOutcome::Unchanged))
            }
            Ok(Fetched { content, reservation }) => Self::Changed(NewContent {
                previous,
                content,
                _reservation: reservation,
            }),
            Err(error) => Self::Settled(Update::failed(previous, &error, FetchOutcome::Failed)),
        }
    }
}

// === impl NewContent ===

impl NewContent {
    pub fn previous(&self) -> &HttpEntry {
        &self.previous
    }

    pub fn accepted(&self) -> Update {
        Update::succeeded(&self.previous, self.content.clone(), FetchOutcome::Accepted)
    }

    /// Keeps the previous content and its entity tag, so that the next attempt downloads and validates again.
    pub fn rejected(&self, reason: &str) -> Update {
        let error = format!(
            "the fetched content was rejected: {}",
            redact(reason, &self.previous.request)
        );
        Update::failed(self.previous.clone(), &error, FetchOutcome::Rejected)
    }
}

// === impl Update ===

impl Update {
    /// Returns the update for a request that exceeds [`MAX_URLS`].
    pub fn over_limit(previous: HttpEntry) -> Self {
        let error = format!("the templates read more than the limit of {MAX_URLS} URLs");
        Self::failed(previous, &error, FetchOutcome::Failed)
    }

    fn succeeded(previous: &HttpEntry, content: HttpContent, outcome: FetchOutcome) -> Self {
        let content = Some(content);
        let attempted = Some(Instant::now());
        Self {
            entry: HttpEntry {
                content,
                attempted,
                ..HttpEntry::pending(previous.request.clone())
            },
            outcome,
        }
    }

    fn failed(previous: HttpEntry, error: &str, outcome: FetchOutcome) -> Self {
        let error = Some(error.into());
        let failures = previous.failures.saturating_add(1);
        Self {
            entry: HttpEntry {
                error,
                attempted: Some(Instant::now()),
                failures,
                ..previous
            },
            outcome,
        }
    }
}

// === impl FetchOutcome ===

impl FetchOutcome {
    pub const ALL: [Self; 4] = [Self::Accepted, Self::Unchanged, Self::Rejected, Self::Failed];

    /// Returns the metric label value.
    pub fn label(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Unchanged => "unchanged",
            Self::Rejected => "rejected",
            Self::Failed => "failed",
        }
    }
}

/// Removes the request's credentials from a text that quotes its response, because a server may echo them.
fn redact(text: &str, request: &HttpRequest) -> String {
    let query = request.url().split_once('?').map_or("", |(_, query)| query);
    let mut secrets: Vec<String> = query
        .split('&')
        .map(|pair| pair.split_once('=').map_or(pair, |(_, value)| value).to_owned())
        .collect();
    for value in request.headers().values() {
        let credential = value.rsplit(' ').next().unwrap_or_default();
        secrets.extend([value.clone(), credential.to_owned()]);
        let pair = STANDARD
            .decode(credential)
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok());
        secrets.extend(pair.and_then(|pair| Some(pair.split_once(':')?.1.to_owned())));
    }
    secrets.retain(|secret| secret.len() >= MIN_SECRET_BYTES);
    secrets
        .iter()
        .fold(text.to_owned(), |text, secret| text.replace(secret, "…"))
}
