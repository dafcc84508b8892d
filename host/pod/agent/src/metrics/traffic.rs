//! Request counts and latencies per route. A route is one set of labels in the access log records.
//!
//! The templates choose the label names and the reasons. A request for a known route costs one hash lookup and no
//! allocation.

mod refusals;
mod responses;

use std::{
    collections::HashMap,
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::{Mutex, MutexGuard};
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, NoLabelSet},
    metrics::MetricType,
};

use self::{refusals::Refusals, responses::Responses};

/// Maximum number of routes. The requests of additional ones are counted under [`OVERFLOW`].
pub(super) const MAX_ROUTES: usize = 4096;
/// Maximum length of a record's labels.
const MAX_LABEL_BYTES: usize = 1024;
/// Time without a request after which a route's series are removed.
const IDLE_TIMEOUT: Duration = Duration::from_hours(1);
/// The labels for requests whose own labels are invalid or exceed a limit.
const OVERFLOW: &[u8] = b"overflow=true";
/// The values of the label `code`, indexed by the first digit of the status.
const CODES: [&str; 6] = ["none", "1xx", "2xx", "3xx", "4xx", "5xx"];
const BUCKET_MILLISECONDS: [u32; 11] = [5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 10_000, 60_000];
const SWITCHING_PROTOCOLS: i16 = 101;

/// The collector of the traffic metrics. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct Traffic(Arc<Mutex<RouteTable>>);

#[derive(Debug, Default)]
pub(crate) struct RouteTable {
    /// Keyed by their labels as HAProxy writes them.
    routes: HashMap<Box<[u8]>, Route>,
    pub(crate) refusals: Refusals,
}

/// How one request has ended.
#[derive(Clone, Copy)]
pub(crate) struct RequestOutcome<'a> {
    /// -1 if there was no response.
    pub(crate) status: i16,
    /// `None` if a backend has made the response.
    pub(crate) reason: Option<&'a [u8]>,
    pub(crate) milliseconds: Option<u32>,
}

#[derive(Clone, Debug)]
struct Route {
    /// Sorted by name.
    labels: Arc<Vec<(String, String)>>,
    requests: [u64; CODES.len()],
    responses: Responses,
    buckets: [u64; BUCKET_MILLISECONDS.len() + 1],
    milliseconds: u64,
    last_request: Instant,
}

// === impl Traffic ===

impl Traffic {
    pub(super) fn lock(&self) -> MutexGuard<'_, RouteTable> {
        self.0.lock()
    }
}

impl Collector for Traffic {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        // Encoding takes longer than copying, and must not hold up the reader of HAProxy's output.
        let routes = self.lock().snapshot(Instant::now());
        let help = "HTTP requests, by route and status class.";
        let mut family = encoder.encode_descriptor("haptic_http_requests", help, None, MetricType::Counter)?;
        for route in &routes {
            // Classes without requests are included, so that `rate` sees a route's first error.
            for (code, requests) in CODES.into_iter().zip(&route.requests) {
                family
                    .encode_family(&route.labels_with(&[("code", code)]))?
                    .encode_counter::<NoLabelSet, _, u64>(requests, None)?;
            }
        }

        let help = "HTTP responses, by route, status and reason.";
        let mut family = encoder.encode_descriptor("haptic_http_responses", help, None, MetricType::Counter)?;
        // A scrape with a repeated label name is invalid.
        let is_free = |route: &&Route| {
            route
                .labels
                .iter()
                .all(|(name, _)| name != "status" && name != "reason")
        };
        for route in routes.iter().filter(is_free) {
            for series in route.responses.iter() {
                family
                    .encode_family(&route.labels_with(&[("status", series.status), ("reason", &series.reason)]))?
                    .encode_counter::<NoLabelSet, _, u64>(&series.count, None)?;
            }
        }

        let name = "haptic_http_request_duration_seconds";
        let help = "Duration of HTTP requests, by route.";
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Histogram)?;
        for route in &routes {
            let bounds = BUCKET_MILLISECONDS
                .into_iter()
                .map(|bound| f64::from(bound) / 1e3)
                .chain([f64::INFINITY]);
            let buckets: Vec<_> = bounds.zip(route.buckets).collect();
            let sum = Duration::from_millis(route.milliseconds).as_secs_f64();
            let count = route.buckets.iter().sum();
            family
                .encode_family(&*route.labels)?
                .encode_histogram::<NoLabelSet>(sum, count, &buckets, None)?;
        }
        Ok(())
    }
}

// === impl RouteTable ===

impl RouteTable {
    pub(crate) fn observe(&mut self, labels: &[u8], outcome: RequestOutcome<'_>, now: Instant) {
        if let Some(route) = self.routes.get_mut(labels) {
            return route.observe(outcome, now);
        }
        let has_room = labels == OVERFLOW || self.routes.len() < MAX_ROUTES;
        let Some(parsed) = has_room.then(|| parse_labels(labels)).flatten() else {
            return self.observe(OVERFLOW, outcome, now);
        };
        // The same labels in another order are the same series.
        let reordered = self.routes.extract_if(|_, route| *route.labels == parsed).next();
        let mut route = reordered.map_or_else(|| Route::new(parsed, now), |(_, route)| route);
        route.observe(outcome, now);
        self.routes.insert(labels.into(), route);
    }

    /// Removes the idle routes and returns the others.
    fn snapshot(&mut self, now: Instant) -> Vec<Route> {
        self.routes
            .retain(|_, route| now.duration_since(route.last_request) < IDLE_TIMEOUT);
        self.routes.values().cloned().collect()
    }
}

// === impl Route ===

impl Route {
    fn new(labels: Vec<(String, String)>, now: Instant) -> Self {
        Self {
            labels: Arc::new(labels),
            requests: [0; _],
            responses: Responses::default(),
            buckets: [0; _],
            milliseconds: 0,
            last_request: now,
        }
    }

    fn labels_with<'a>(&'a self, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        let own = self.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        own.chain(more.iter().copied()).collect()
    }

    fn observe(&mut self, outcome: RequestOutcome<'_>, now: Instant) {
        let status = outcome.status;
        self.last_request = now;
        self.responses.count(status, outcome.reason);
        self.requests[usize::try_from(status / 100).unwrap_or(0).min(CODES.len() - 1)] += 1;
        // The duration of an upgraded connection, such as a WebSocket, is not a latency.
        if let Some(milliseconds) = outcome.milliseconds.filter(|_| status != SWITCHING_PROTOCOLS) {
            self.buckets[BUCKET_MILLISECONDS.partition_point(|bound| *bound < milliseconds)] += 1;
            self.milliseconds += u64::from(milliseconds);
        }
    }
}

/// Parses `name=value,…`. Returns `None` for labels that would make Prometheus reject the scrape.
fn parse_labels(labels: &[u8]) -> Option<Vec<(String, String)>> {
    let text = std::str::from_utf8(labels)
        .ok()
        .filter(|text| text.len() <= MAX_LABEL_BYTES)?;
    let label = |pair: &str| {
        let (name, value) = pair.split_once('=')?;
        let is_valid = name.starts_with(|first: char| first.is_ascii_alphabetic())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
            && !["code", "le"].contains(&name);
        is_valid.then(|| (name.to_owned(), if value.is_empty() { "-" } else { value }.to_owned()))
    };
    let mut labels = text.split(',').map(label).collect::<Option<Vec<_>>>()?;
    labels.sort();
    labels.windows(2).all(|pair| pair[0].0 != pair[1].0).then_some(labels)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(status: i16, milliseconds: u32) -> RequestOutcome<'static> {
        RequestOutcome {
            status,
            reason: None,
            milliseconds: Some(milliseconds),
        }
    }

    #[test]
    fn counts_additional_routes_together_until_idle_ones_expire() {
        let mut table = RouteTable::default();
        let start = Instant::now();
        for route in 0..MAX_ROUTES + 10 {
            table.observe(format!("a={route}").as_bytes(), outcome(200, 1), start);
        }
        assert_eq!(
            (table.routes.len(), table.routes[OVERFLOW].requests[2]),
            (MAX_ROUTES + 1, 10)
        );
        table.observe(b"a=0", outcome(200, 1), start + IDLE_TIMEOUT / 2);
        assert_eq!(table.snapshot(start + IDLE_TIMEOUT).len(), 1);
        table.observe(b"a=new", outcome(200, 1), start + IDLE_TIMEOUT);
        assert!(table.routes.contains_key(b"a=new".as_slice()));
    }

    #[test]
    fn never_exports_invalid_or_duplicate_series() {
        let mut table = RouteTable::default();
        let now = Instant::now();
        for labels in ["a=1,b=2", "b=2,a=1", "", "-", "le=1", "a=1,a=2", "1a=1", "a-b=1"] {
            table.observe(labels.as_bytes(), outcome(200, 5), now);
        }
        assert_eq!(
            (
                table.routes.len(),
                table.routes[b"b=2,a=1".as_slice()].buckets[0],
                table.routes[OVERFLOW].buckets[0]
            ),
            (2, 2, 6)
        );
    }

    #[test]
    fn upgraded_connection_is_a_request_without_a_latency() {
        let mut route = Route::new(Vec::new(), Instant::now());
        route.observe(outcome(101, 90_000), Instant::now());
        assert_eq!((route.requests[1], route.buckets.iter().sum::<u64>()), (1, 0));
    }
}
