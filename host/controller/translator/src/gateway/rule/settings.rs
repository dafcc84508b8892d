//! The timeouts and retries of a rule.

use std::collections::BTreeSet;

use route_model::{Filters, regex};

use crate::gateway::route::objects::{Retry, Text, Timeouts};
use crate::translation::Parsed;

const DEFAULT_RETRIES: u64 = 1;
/// Before HAProxy 3.4, a request keeps its connection during the pause even if the client has left.
const MAX_BACKOFF_MILLISECONDS: u64 = 30_000;
const RETRY_MARGIN_MILLISECONDS: u64 = 1000;
/// The statuses that `retry-on` accepts in every supported version of HAProxy.
const RETRY_ON_STATUSES: [u16; 10] = [401, 403, 404, 408, 425, 500, 501, 502, 503, 504];

#[derive(Default)]
pub(super) struct RuleSettings {
    pub(super) filters: Filters,
    /// The number of retries by the backend and their conditions, separated by spaces.
    pub(super) retry: String,
    /// Completes the sentence "the rule is served without".
    pub(super) limitation: Option<String>,
}

pub(super) fn read(timeouts: &Timeouts, retry: Option<&Retry>) -> Result<RuleSettings, String> {
    let request = milliseconds(timeouts.request.as_ref())?;
    let backend = milliseconds(timeouts.backend_request.as_ref())?;
    let is_limit = |timeout: &u64| (1..Filters::MAX_MILLISECONDS).contains(timeout);
    let deadline = request.filter(is_limit);
    let attempt = backend.filter(is_limit);
    // If an attempt may take the whole time, the deadline must expire before the backend would retry.
    let attempt = match (attempt, deadline) {
        (Some(attempt), Some(deadline)) if attempt >= deadline && retry.is_some() => {
            Some((deadline + RETRY_MARGIN_MILLISECONDS).min(Filters::MAX_MILLISECONDS))
        }
        _ => attempt,
    };
    let timeout = attempt
        .or(deadline)
        .or(request.or(backend).map(|_| Filters::MAX_MILLISECONDS));
    let filters = Filters {
        timeout,
        deadline,
        attempt,
        ..Filters::default()
    };
    let mut settings = RuleSettings {
        filters,
        ..RuleSettings::default()
    };
    if let Some(retry) = retry {
        settings.add_retries(retry)?;
    }
    Ok(settings)
}

// === impl RuleSettings ===

impl RuleSettings {
    /// Leaves the retries to the backend where it can do them, because that is cheaper and avoids the failed endpoint.
    fn add_retries(&mut self, retry: &Retry) -> Result<(), String> {
        let requested_backoff = milliseconds(retry.backoff.as_ref())?.filter(|backoff| *backoff > 0);
        let backoff = requested_backoff.map(|backoff| backoff.min(MAX_BACKOFF_MILLISECONDS));
        let Ok(requested_retries) = retry
            .attempts
            .as_ref()
            .map_or(Ok(&DEFAULT_RETRIES), Parsed::get)
            .copied()
        else {
            self.limitation = Some("its retries, because retry.attempts is not a number from 0 to 10".to_owned());
            return Ok(());
        };

        let status = |code: &Text| {
            code.0
                .parse()
                .ok()
                .filter(|status| Filters::RETRY_STATUSES.contains(status))
        };
        let codes: BTreeSet<u16> = retry.codes.iter().filter_map(status).collect();
        let retries = requested_retries.min(Filters::MAX_RETRIES);
        let invalid = retry.codes.iter().find(|code| status(code).is_none());
        let missing = [
            (requested_retries > retries).then(|| format!("more than {retries} retries")),
            (requested_backoff > backoff).then(|| "a backoff of more than 30s".to_owned()),
            invalid.map(|Text(code)| format!("retries on {code}, which is not a status from 400 to 599")),
        ];
        self.limitation = missing
            .into_iter()
            .flatten()
            .reduce(|first, second| format!("{first} and {second}"));

        if retries == 0 {
            "0".clone_into(&mut self.retry);
        } else if backoff.is_none() && codes.iter().all(|code| RETRY_ON_STATUSES.contains(code)) {
            let on_timeout = self.filters.attempt.map(|_| "response-timeout".to_owned());
            let words = [retries.to_string()]
                .into_iter()
                .chain(on_timeout)
                .chain(codes.iter().map(u16::to_string));
            self.retry = words.collect::<Vec<_>>().join(" ");
        } else {
            self.filters.retries = Some(retries);
            self.filters.backoff = backoff;
            self.filters.codes = (!codes.is_empty()).then(|| codes.into_iter().collect());
        }
        Ok(())
    }
}

/// Parses a duration of GEP-2257.
pub(super) fn milliseconds(duration: Option<&Text>) -> Result<Option<u64>, String> {
    let Some(Text(text)) = duration else {
        return Ok(None);
    };
    if !regex!("^(?:[0-9]{1,5}(?:h|m|s|ms)){1,4}$").is_match(text) {
        return Err(format!("{text} is not a duration; write one like 30s or 1m30s"));
    }
    let parts = regex!("([0-9]+)([a-z]+)").captures_iter(text).map(|part| {
        let factor = match &part[2] {
            "h" => 3_600_000,
            "m" => 60_000,
            "s" => 1000,
            _ => 1,
        };
        part[1].parse::<u64>().ok().map(|number| number * factor)
    });
    Ok(parts.sum())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn settings(timeouts: Value, retry: Value) -> (Value, String, Option<String>) {
        let retry: Option<Retry> = from_value(retry).unwrap();
        let settings = read(&from_value(timeouts).unwrap(), retry.as_ref()).unwrap();
        (json!(settings.filters), settings.retry, settings.limitation)
    }

    #[test]
    fn only_timeouts_above_zero_become_deadlines() {
        for (timeouts, filters) in [
            (json!({}), json!({})),
            (
                json!({ "request": "0s" }),
                json!({ "timeout": Filters::MAX_MILLISECONDS }),
            ),
            (
                json!({ "request": "99999h" }),
                json!({ "timeout": Filters::MAX_MILLISECONDS }),
            ),
            (
                json!({ "request": "2s", "backendRequest": "0s" }),
                json!({ "timeout": 2000, "deadline": 2000 }),
            ),
            (
                json!({ "request": "0s", "backendRequest": "1s" }),
                json!({ "timeout": 1000, "attempt": 1000 }),
            ),
        ] {
            assert_eq!(settings(timeouts, Value::Null).0, filters);
        }
    }

    #[test]
    fn the_backend_retries_unless_it_would_miss_a_backoff_or_a_status() {
        for (retry, filters, backend_retry) in [
            (json!({ "codes": [503, 500], "backoff": "0s" }), json!({}), "1 500 503"),
            (
                json!({ "attempts": 0, "codes": [429], "backoff": "1s" }),
                json!({}),
                "0",
            ),
            (
                json!({ "attempts": 3, "backoff": "1s" }),
                json!({ "retries": 3, "backoff": 1000 }),
                "",
            ),
            (
                json!({ "codes": [503, 429] }),
                json!({ "retries": 1, "codes": [429, 503] }),
                "",
            ),
        ] {
            assert_eq!(settings(json!({}), retry), (filters, backend_retry.to_owned(), None));
        }
        assert_eq!(
            settings(json!({ "backendRequest": "1s" }), json!({})).1,
            "1 response-timeout"
        );
    }

    #[test]
    fn an_attempt_that_takes_the_whole_time_is_not_retried() {
        let (filters, ..) = settings(json!({ "request": "2s", "backendRequest": "2s" }), json!({}));
        assert_eq!(filters, json!({ "timeout": 3000, "deadline": 2000, "attempt": 3000 }));
    }

    #[test]
    fn reports_the_part_of_a_retry_that_is_not_served() {
        for (retry, backend_retry) in [
            (json!({ "attempts": 11 }), "10"),
            (json!({ "codes": [200, 503] }), "1 503"),
            (json!({ "attempts": -1 }), ""),
            (json!({ "backoff": "31s" }), ""),
        ] {
            let (_, retry, limitation) = settings(json!({}), retry);
            assert_eq!((&*retry, limitation.is_some()), (backend_retry, true));
        }
    }
}
