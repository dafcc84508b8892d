//! The settings of a shared rate limit.

use std::{borrow::Cow, net::IpAddr};

use haptic_request_api::CheckRequest;
use serde::Deserialize;
use serde_json::Value;

use crate::claims;

const MAX_RATES: usize = 8;
/// One request keeps a key in the store for this many microseconds.
const MAX_INTERVAL: u64 = 24 * 3600 * 1_000_000;
/// The store's Lua computes with doubles, which are exact up to 2^53. This is 35 years in microseconds.
const MAX_MICROSECONDS: u64 = 1 << 50;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RateLimitSettings {
    pub(super) rates: Vec<Rate>,
    #[serde(default)]
    pub(super) key: Key,
    #[serde(default = "default_status")]
    pub(super) status: u16,
}

/// What identifies a client.
#[derive(Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Key {
    #[default]
    Address,
    Header(String),
    Claim(String),
}

/// One rate, in microseconds.
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "RateSettings")]
pub(crate) struct Rate {
    /// What each admitted request adds to the backlog.
    pub(crate) interval: u64,
    /// The largest backlog with which a request is admitted.
    pub(crate) tolerance: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RateSettings {
    requests: u64,
    period_ms: u64,
    /// How many requests may come at once.
    burst: u64,
}

fn default_status() -> u16 {
    429
}

// === impl RateLimitSettings ===

impl RateLimitSettings {
    pub(super) fn parse(value: &Value) -> Result<Self, String> {
        let mut settings = Self::deserialize(value).map_err(|error| error.to_string())?;
        if !(1..=MAX_RATES).contains(&settings.rates.len()) {
            return Err(format!("there must be 1 to {MAX_RATES} rates"));
        }
        if !(400..=599).contains(&settings.status) {
            return Err("the status must be from 400 to 599".to_owned());
        }
        match &mut settings.key {
            Key::Header(name) | Key::Claim(name) if name.is_empty() => return Err("the key has no name".to_owned()),
            Key::Header(name) => name.make_ascii_lowercase(),
            Key::Address | Key::Claim(_) => {}
        }
        Ok(settings)
    }
}

// === impl Key ===

impl Key {
    /// Returns the source and the value of a request's key. Without a usable header or claim, that is its address.
    pub(super) fn extract<'a>(&'a self, request: &'a CheckRequest) -> (&'static str, Cow<'a, [u8]>) {
        let named = match self {
            Self::Address => None,
            Self::Header(name) => only_header(request, name).map(|value| ("header", value.into())),
            Self::Claim(name) => claim(request, name).map(|value| ("claim", value.into())),
        };
        named.unwrap_or_else(|| ("address", network(request.client).into()))
    }
}

/// Ignores a repeated header, because the backend may read another of its values than the one that was counted.
fn only_header<'a>(request: &'a CheckRequest, name: &'a str) -> Option<&'a [u8]> {
    let mut values = request.header_values(name);
    values
        .next()
        .filter(|value| !value.is_empty() && values.next().is_none())
}

/// The quotes are part of the keys that released versions have in the store.
fn claim(request: &CheckRequest, name: &str) -> Option<Vec<u8>> {
    let text = claims::text(claims::find(request.claims.as_deref()?, name)?);
    (!text.is_empty()).then(|| Value::from(text).to_string().into_bytes())
}

/// Returns an IPv4 address, or the /64 network in which one IPv6 client can use any address.
fn network(address: IpAddr) -> Vec<u8> {
    match address.to_canonical() {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets()[..8].to_vec(),
    }
}

// === impl Rate ===

impl Rate {
    /// Adds a request to the backlogs if every rate admits it. Otherwise returns the time until they all do.
    pub(super) fn admit(rates: &[Self], backlogs: &mut [u64]) -> Result<(), u64> {
        let waits = rates
            .iter()
            .zip(&*backlogs)
            .map(|(rate, backlog)| backlog.saturating_sub(rate.tolerance));
        if let Some(wait @ 1..) = waits.max() {
            return Err(wait);
        }
        for (rate, backlog) in rates.iter().zip(backlogs) {
            *backlog += rate.interval;
        }
        Ok(())
    }
}

impl TryFrom<RateSettings> for Rate {
    type Error = &'static str;

    fn try_from(
        RateSettings {
            requests,
            period_ms,
            burst,
        }: RateSettings,
    ) -> Result<Self, Self::Error> {
        let interval = period_ms
            .saturating_mul(1000)
            .checked_div(requests)
            .filter(|interval| (1..=MAX_INTERVAL).contains(interval));
        let interval = interval.ok_or("a rate must be from 1 request per day to 1000000 per second")?;
        if !(1..=MAX_MICROSECONDS).contains(&interval.saturating_mul(burst)) {
            return Err("a burst must be at least 1, and at most the requests of 35 years");
        }
        Ok(Self {
            interval,
            tolerance: interval * (burst - 1),
        })
    }
}
