//! Durations and sizes in Kubernetes notation, such as `2s`, `100ms`, `1h30m`, `64Mi` and `500k`.

use std::{borrow::Cow, fmt, str::FromStr, time};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thiserror::Error;
use values::{DURATION_PATTERN, Multiples, SIZE_PATTERN};

/// A duration: `0`, or a sequence of numbers with units such as `ms`, `s`, `m`, `h` and `d`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Duration(pub time::Duration);

/// A number of bytes in Kubernetes' quantity notation: `64Mi`, `1Gi`, `500k`, `1e6`, or a plain number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Bytes(pub u64);

/// An error from parsing a [`Duration`].
#[derive(Debug, Error)]
#[error("`{0}` is not a duration: write numbers with units, such as `100ms`, `2s` or `1h30m`")]
pub struct InvalidDuration(String);

/// An error from parsing [`Bytes`].
#[derive(Debug, Error)]
#[error(
    "`{0}` is not a number of bytes: write a number with an optional unit, such as `64Mi`, or `64M` for a power of 1000"
)]
pub struct InvalidBytes(String);

// === impl Duration ===

impl Duration {
    /// Creates a duration from milliseconds.
    pub const fn from_millis(millis: u64) -> Self {
        Self(time::Duration::from_millis(millis))
    }

    /// Creates a duration from seconds.
    pub const fn from_secs(secs: u64) -> Self {
        Self(time::Duration::from_secs(secs))
    }

    /// Returns the standard library duration.
    pub const fn get(self) -> time::Duration {
        self.0
    }
}

impl FromStr for Duration {
    type Err = InvalidDuration;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // Go limits a duration to a signed 64-bit count of nanoseconds.
        let duration = values::duration(text).filter(|duration| i64::try_from(duration.as_nanos()).is_ok());
        duration.map(Self).ok_or_else(|| InvalidDuration(text.to_owned()))
    }
}

impl fmt::Display for Duration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const UNITS: [(u128, &str); 6] = [
            (3_600_000_000_000, "h"),
            (60_000_000_000, "m"),
            (1_000_000_000, "s"),
            (1_000_000, "ms"),
            (1_000, "us"),
            (1, "ns"),
        ];
        let mut nanos = self.0.as_nanos();
        if nanos == 0 {
            return f.write_str("0");
        }
        for (scale, unit) in UNITS {
            let count = nanos / scale;
            if count > 0 {
                write!(f, "{count}{unit}")?;
                nanos %= scale;
            }
        }
        Ok(())
    }
}

impl Serialize for Duration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Duration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Cow::<'de, str>::deserialize(deserializer)?
            .parse()
            .map_err(serde::de::Error::custom)
    }
}

impl JsonSchema for Duration {
    fn schema_name() -> Cow<'static, str> {
        "Duration".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "pattern": format!("^(?:{DURATION_PATTERN})$"), "maxLength": 64 })
    }
}

// === impl Bytes ===

impl Bytes {
    /// Creates a size from mebibytes (2^20 bytes).
    pub const fn from_mib(mib: u64) -> Self {
        Self(mib << 20)
    }

    /// Returns the number of bytes.
    pub const fn get(self) -> u64 {
        self.0
    }
}

impl FromStr for Bytes {
    type Err = InvalidBytes;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        values::size(text, Multiples::Decimal)
            .map(Self)
            .ok_or_else(|| InvalidBytes(text.to_owned()))
    }
}

impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (shift, unit) in [(60, "Ei"), (50, "Pi"), (40, "Ti"), (30, "Gi"), (20, "Mi"), (10, "Ki")] {
            if self.0 > 0 && self.0.trailing_zeros() >= shift {
                return write!(f, "{}{unit}", self.0 >> shift);
            }
        }
        write!(f, "{}", self.0)
    }
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum NumberOrString {
            Number(u64),
            Text(String),
        }
        match NumberOrString::deserialize(deserializer)? {
            NumberOrString::Number(bytes) => Ok(Self(bytes)),
            NumberOrString::Text(text) => text.parse().map_err(serde::de::Error::custom),
        }
    }
}

impl JsonSchema for Bytes {
    fn schema_name() -> Cow<'static, str> {
        "Bytes".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "x-kubernetes-int-or-string": true,
            "pattern": format!("^(?:{SIZE_PATTERN})$"),
            "maxLength": 32,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn parses_every_duration_unit() {
        let cases = [
            ("0", 0),
            ("1ns", 1),
            ("2us", 2_000),
            ("2µs", 2_000),
            ("100ms", 100_000_000),
            ("2s", 2_000_000_000),
            ("1m", 60_000_000_000),
            ("1h30m", 5_400_000_000_000),
            ("1.5s", 1_500_000_000),
            ("1h0m0.5s", 3_600_500_000_000),
        ];
        for (text, nanos) in cases {
            assert_eq!(text.parse::<Duration>().unwrap().get().as_nanos(), nanos, "{text}");
        }
    }

    #[test]
    fn rejects_invalid_durations() {
        for text in [
            "", "2", "s", "1.s", ".5s", "-1s", "1M", "1s2", "1..2s", "9999999h", "1ss",
        ] {
            assert!(text.parse::<Duration>().is_err(), "{text}");
        }
    }

    #[test]
    fn duration_round_trips_through_display() {
        for text in ["0", "100ms", "2s", "1h30m", "1m1s1ms", "1us1ns"] {
            assert_eq!(text.parse::<Duration>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn parses_every_byte_unit() {
        let cases = [
            ("64Mi", 64 << 20),
            ("1Gi", 1 << 30),
            ("1.5Ki", 1536),
            ("500k", 500_000),
            ("2M", 2_000_000),
            ("1e6", 1_000_000),
            ("1E", 1_000_000_000_000_000_000),
            ("123", 123),
        ];
        for (text, bytes) in cases {
            assert_eq!(text.parse::<Bytes>().unwrap().get(), bytes, "{text}");
        }
        assert_eq!(serde_json::from_str::<Bytes>("4096").unwrap().get(), 4096);
        assert_eq!(Bytes::from_mib(64).to_string(), "64Mi");
    }

    #[test]
    fn rejects_invalid_byte_quantities() {
        for text in ["", "Mi", "-1", "1m", "0.5", "1e99", "16Ei"] {
            assert!(text.parse::<Bytes>().is_err(), "{text}");
        }
    }
}
