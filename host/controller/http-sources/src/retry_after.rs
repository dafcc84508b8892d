//! The times before which servers do not want a request again.
//!
//! They are process-wide, because a configuration that is rejected for lack of content is loaded again with backoff.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use haptic_store::HttpRequest;
use parking_lot::Mutex;

/// The longest wait that a server can cause.
const MAX_DELAY: Duration = Duration::from_hours(1);

/// The end of each wait and the error that began it, by the key of the request.
static WAITS: Mutex<BTreeMap<Arc<str>, (Instant, String)>> = Mutex::new(BTreeMap::new());

/// Records the value of a `Retry-After` header, which is a number of seconds or a date.
pub(crate) fn record(request: &HttpRequest, header: &str, error: &str) {
    let until_date = || {
        httpdate::parse_http_date(header)
            .ok()?
            .duration_since(SystemTime::now())
            .ok()
    };
    let Some(delay) = header.parse().ok().map(Duration::from_secs).or_else(until_date) else {
        return;
    };
    let now = Instant::now();
    let mut waits = WAITS.lock();
    waits.retain(|_, (end, _)| now < *end);
    waits.insert(request.key().clone(), (now + delay.min(MAX_DELAY), error.to_owned()));
}

/// Returns the end of the request's current wait, and the error that began it.
pub(crate) fn pending(request: &HttpRequest) -> Option<(Instant, String)> {
    WAITS
        .lock()
        .get(request.key())
        .filter(|(end, _)| Instant::now() < *end)
        .cloned()
}
