//! The responses of one route by status and reason, in a bounded number of series.

use std::sync::Arc;

/// Maximum number of a route's series that have a reason of their own. Further reasons are counted as [`OTHER`].
const MAX_SERIES: usize = 24;
const MAX_REASON_BYTES: usize = 32;
/// The reason of a response that a backend has made.
const BACKEND: &str = "backend";
const OTHER: &str = "other";

#[derive(Clone, Debug, Default)]
pub(super) struct Responses(Vec<ResponseSeries>);

#[derive(Clone, Debug)]
pub(super) struct ResponseSeries {
    pub(super) status: &'static str,
    pub(super) reason: Arc<str>,
    pub(super) count: u64,
}

impl Responses {
    pub(super) fn count(&mut self, status: i16, reason: Option<&[u8]>) {
        if let Some(status) = status_label(status) {
            self.increase(status, reason.map_or(BACKEND, reason_label));
        }
    }

    fn increase(&mut self, status: &'static str, reason: &str) {
        let mut all = self.0.iter_mut();
        if let Some(series) = all.find(|series| series.status == status && *series.reason == *reason) {
            series.count += 1;
        } else if self.0.len() < MAX_SERIES || [BACKEND, OTHER].contains(&reason) {
            self.0.push(ResponseSeries {
                status,
                reason: reason.into(),
                count: 1,
            });
        } else {
            self.increase(status, OTHER);
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &ResponseSeries> {
        self.0.iter()
    }
}

/// Returns the statuses that operators tell apart, and the class of the others. Returns `None` without a response.
fn status_label(status: i16) -> Option<&'static str> {
    Some(match status {
        ..100 => return None,
        100..200 => "1xx",
        200..300 => "2xx",
        300..400 => "3xx",
        400 => "400",
        401 => "401",
        403 => "403",
        404 => "404",
        408 => "408",
        413 => "413",
        429 => "429",
        499 => "499",
        500 => "500",
        501 => "501",
        502 => "502",
        503 => "503",
        504 => "504",
        505.. => "5xx",
        _ => "4xx",
    })
}

fn reason_label(reason: &[u8]) -> &str {
    let is_name = |name: &&str| {
        name.len() <= MAX_REASON_BYTES && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
    };
    std::str::from_utf8(reason).ok().filter(is_name).unwrap_or(OTHER)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(responses: &Responses) -> Vec<String> {
        let describe = |series: &ResponseSeries| format!("{} {} {}", series.status, series.reason, series.count);
        responses.iter().map(describe).collect()
    }

    #[test]
    fn tells_statuses_and_reasons_apart() {
        let mut responses = Responses::default();
        for status in [200, 204, 401, 403, 404, 418, 429, 502, 503, 599, -1] {
            responses.count(status, None);
        }
        responses.count(503, Some(b"no_endpoints"));
        responses.count(503, Some(b"a\"b"));

        let expected = "2xx backend 2,401 backend 1,403 backend 1,404 backend 1,4xx backend 1,429 backend 1,\
            502 backend 1,503 backend 1,5xx backend 1,503 no_endpoints 1,503 other 1";
        assert_eq!(series(&responses).join(","), expected);
    }

    #[test]
    fn counts_every_response_within_the_limit_of_series() {
        let mut responses = Responses::default();
        for status in 100..1000 {
            for length in 0..MAX_REASON_BYTES {
                responses.count(status, Some(&b"x".repeat(length + 1)));
            }
            responses.count(status, None);
        }

        let statuses = 18;
        assert!(responses.iter().count() <= MAX_SERIES + 2 * statuses);
        assert_eq!(responses.iter().map(|series| series.count).sum::<u64>(), 900 * 33);
    }
}
