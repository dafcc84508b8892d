//! The timeouts and retries of a rule.

use std::collections::BTreeSet;

use route_model::{Filters, regex};
use serde::Deserialize;
use serde_json::Value;
use translation::text_of;

/// HAProxy's largest timeout, which stands for none.
const MAX_MILLISECONDS: u64 = (1 << 31) - 1;
const RETRY_STATUSES: [&str; 10] = ["401", "403", "404", "408", "425", "500", "501", "502", "503", "504"];

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Timeouts {
    request: Value,
    backend_request: Value,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Retry {
    attempts: Value,
    backoff: Value,
    codes: Vec<Value>,
}

#[derive(Default)]
pub(super) struct RuleSettings {
    pub(super) filters: Filters,
    /// The number of retries and their conditions, separated by spaces.
    pub(super) retry: String,
    /// The setting without which the rule is served, and the reason.
    pub(super) limitation: Option<String>,
}

pub(super) fn read(timeouts: &Timeouts, retry: Option<&Retry>) -> Result<RuleSettings, String> {
    let (request, backend) = (milliseconds(&timeouts.request)?, milliseconds(&timeouts.backend_request)?);
    let limit = |timeout: u64| if timeout == 0 { MAX_MILLISECONDS } else { timeout.min(MAX_MILLISECONDS) };
    let filters = Filters { timeout: request.into_iter().chain(backend).map(limit).min(), ..Filters::default() };
    let mut settings = RuleSettings { filters, ..RuleSettings::default() };
    let Some(retry) = retry else { return Ok(settings) };
    let attempts = if retry.attempts.is_null() || retry.attempts == 0 { Some(2) } else { retry.attempts.as_u64() };
    let codes: BTreeSet<String> = retry.codes.iter().map(text_of).collect();
    let unsupported: Vec<_> = codes.iter().map(String::as_str).filter(|code| !RETRY_STATUSES.contains(code)).collect();
    if milliseconds(&retry.backoff)? > Some(0) {
        settings.limitation = Some("retry.backoff is not supported".to_owned());
    } else if !unsupported.is_empty() {
        settings.limitation = Some(format!("HAProxy cannot retry on the status {}", unsupported.join(", ")));
    } else if let Some(attempts @ 1..=10) = attempts {
        let on_timeout = (backend > Some(0)).then(|| "response-timeout".to_owned());
        settings.retry =
            [attempts.to_string()].into_iter().chain(on_timeout).chain(codes).collect::<Vec<_>>().join(" ");
    } else {
        settings.limitation = Some("retry.attempts must be a number from 1 to 10".to_owned());
    }
    Ok(settings)
}

/// Parses a duration of GEP-2257.
pub(super) fn milliseconds(duration: &Value) -> Result<Option<u64>, String> {
    if duration.is_null() {
        return Ok(None);
    }
    let text = text_of(duration);
    if !regex!("^(?:[0-9]{1,5}(?:h|m|s|ms)){1,4}$").is_match(&text) {
        return Err(format!("{text} is not a duration; write one like 30s or 1m30s"));
    }
    let parts = regex!("([0-9]+)([a-z]+)").captures_iter(&text).map(|part| {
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
