//! Filters that encode, hash and parse text.

use std::fmt::Write as _;

use aws_lc_rs::{digest, hmac};
use jiff::{SignedDuration, Timestamp};
use md5::{Digest as _, Md5};
use minijinja::{
    Error, State, Value,
    value::{Kwargs, Serde},
};

use super::{charge_bytes, invalid};
use crate::sink::quoted;

pub(super) fn url_encode(text: &str, safe: Option<&str>, kwargs: Kwargs) -> Result<String, Error> {
    let safe = safe.or(kwargs.get("safe")?).unwrap_or_default();
    kwargs.assert_all_used()?;
    let mut is_kept = [false; 256];
    for byte in safe.bytes().chain(*b"-._~") {
        is_kept[usize::from(byte)] = true;
    }
    if !safe.is_ascii() {
        return Err(invalid(
            "the argument `safe` of `url_encode` may contain only ASCII characters",
        ));
    }
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || is_kept[usize::from(byte)] {
            encoded.push(char::from(byte));
        } else {
            let _ = write!(encoded, "%{byte:02X}");
        }
    }
    Ok(encoded)
}

pub(super) fn md5(text: &str) -> String {
    hex::encode(Md5::digest(text))
}

pub(super) fn sha1(text: &str) -> String {
    hex::encode(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, text.as_bytes()))
}

pub(super) fn hmac_sha1(text: &str, key: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key.as_bytes());
    hex::encode(hmac::sign(&key, text.as_bytes()))
}

/// Rounds up, because HAProxy reads a timeout of 0 as no timeout.
pub(super) fn duration_ms(text: &str) -> Result<u64, Error> {
    let duration = if text == "0" {
        Some(SignedDuration::ZERO)
    } else {
        text.parse().ok()
    };
    let nanoseconds = duration.and_then(|duration| u128::try_from(duration.as_nanos()).ok());
    nanoseconds
        .and_then(|nanoseconds| u64::try_from(nanoseconds.div_ceil(1_000_000)).ok())
        .ok_or_else(|| {
            invalid(format!(
                "{} is not a duration such as `500ms`, `1.5s` or `1h30m`",
                quoted(text)
            ))
        })
}

pub(super) fn unix_time(text: &str) -> Result<i64, Error> {
    text.parse().map(Timestamp::as_second).map_err(|_| {
        invalid(format!(
            "{} is not a timestamp such as `2030-01-31T12:00:00Z`",
            quoted(text)
        ))
    })
}

pub(super) fn fromyaml(state: &State, text: &str) -> Result<Value, Error> {
    let value = haptic_store::parse_yaml(text).map_err(|error| invalid(format!("the value {error}")))?;
    // Aliases can make the value much larger than the text.
    charge_bytes(state, size(&value))?;
    Ok(Value::from(Serde(&value)))
}

/// Estimates the memory of a value in bytes.
fn size(value: &serde_json::Value) -> usize {
    let inner = match value {
        serde_json::Value::String(text) => text.len(),
        serde_json::Value::Array(items) => items.iter().map(size).sum(),
        serde_json::Value::Object(fields) => fields.iter().map(|(name, field)| name.len() + size(field)).sum(),
        _ => 0,
    };
    size_of::<serde_json::Value>() + inner
}

pub(super) fn url_decode_only(text: &str, only: &str) -> String {
    let mut pieces = text.split('%');
    let mut decoded = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let mut byte = [0];
        let escape = piece
            .split_at_checked(2)
            .filter(|(digits, _)| hex::decode_to_slice(digits, &mut byte).is_ok());
        let (character, rest) = match escape {
            Some((_, rest)) if byte.is_ascii() && only.as_bytes().contains(&byte[0]) => (char::from(byte[0]), rest),
            _ => ('%', piece),
        };
        decoded.push(character);
        decoded.push_str(rest);
    }
    decoded
}

/// Returns the nearest candidate within two edits, ignoring case. A short one must be nearer.
pub(super) fn closest_name(text: &str, candidates: Vec<String>) -> Option<String> {
    let text = text.to_lowercase();
    let similar = candidates
        .into_iter()
        .filter(|candidate| candidate.len().abs_diff(text.len()) <= 2);
    let distances = similar.map(|candidate| (strsim::osa_distance(&text, &candidate.to_lowercase()), candidate));
    distances
        .filter(|(distance, candidate)| *distance <= (candidate.len() / 4).min(2))
        .min()
        .map(|(_, name)| name)
}
