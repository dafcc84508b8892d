//! An injectable wall clock for timestamps and validators. Durations use Tokio's clock.

use std::{
    fmt,
    str::FromStr,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use haptic_model::traits::Now;
use thiserror::Error;

#[derive(Clone)]
pub struct WallClock(Arc<dyn Fn() -> SystemTime + Send + Sync>);

/// A UTC time with a resolution of one second, formatted as RFC 3339.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timestamp(pub u64);

/// The error for text that is not a valid timestamp.
#[derive(Debug, Error)]
#[error("`{0}` is not a valid timestamp: use UTC in the form `2026-12-31T23:59:59Z`")]
pub struct InvalidTimestamp(String);

/// Sleeps until `due`, or forever if it is `None`.
pub async fn sleep_until_due(due: Option<tokio::time::Instant>) {
    match due {
        Some(due) => tokio::time::sleep_until(due).await,
        None => std::future::pending().await,
    }
}

// === impl WallClock ===

impl WallClock {
    pub fn system() -> Self {
        Self::new(SystemTime::now)
    }

    pub fn new(read: impl Fn() -> SystemTime + Send + Sync + 'static) -> Self {
        Self(Arc::new(read))
    }

    pub fn fixed(seconds: u64) -> Self {
        Self::new(move || UNIX_EPOCH + Duration::from_secs(seconds))
    }

    pub fn now(&self) -> Now {
        Now((self.0)().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs()))
    }

    /// Returns when to wake up for a time of this clock. That is within an hour, because the clock may be set meanwhile.
    pub fn instant_of(&self, time: Now) -> tokio::time::Instant {
        let seconds = time.0.saturating_sub(self.now().0);
        tokio::time::Instant::now() + Duration::from_secs(seconds.clamp(1, 3600))
    }

    /// Returns a function that reads this clock as a `SystemTime`.
    pub fn reader(&self) -> impl Fn() -> SystemTime + Send + Sync + 'static {
        let clock = self.0.clone();
        move || clock()
    }

    pub fn timestamp(&self) -> Timestamp {
        Timestamp(self.now().0)
    }
}

impl fmt::Debug for WallClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "WallClock({})", self.timestamp())
    }
}

// === impl Timestamp ===

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = i64::try_from(self.0)
            .ok()
            .and_then(|seconds| jiff::Timestamp::from_second(seconds).ok());
        write!(f, "{:.0}", time.unwrap_or(jiff::Timestamp::MAX))
    }
}

impl FromStr for Timestamp {
    type Err = InvalidTimestamp;

    /// Parses exactly the format that `Display` writes, and no other form of RFC 3339.
    fn from_str(text: &str) -> Result<Self, InvalidTimestamp> {
        let read = || {
            let time = Self(text.parse::<jiff::Timestamp>().ok()?.as_second().try_into().ok()?);
            // The round trip rejects offsets, leap seconds and fractional seconds.
            (time.to_string() == text).then_some(time)
        };
        read().ok_or_else(|| InvalidTimestamp(text.to_owned()))
    }
}

impl serde::Serialize for Timestamp {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use crate::clock::Timestamp;

    #[test]
    fn formats_and_parses_rfc_3339() {
        let cases = [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_399, "2000-02-28T23:59:59Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (951_868_800, "2000-03-01T00:00:00Z"),
            (1_798_761_599, "2026-12-31T23:59:59Z"),
            (4_107_542_400, "2100-03-01T00:00:00Z"),
        ];
        for (seconds, expected) in cases {
            assert_eq!(Timestamp(seconds).to_string(), expected);
            assert_eq!(expected.parse::<Timestamp>().unwrap(), Timestamp(seconds));
        }
    }

    #[test]
    fn rejects_invalid_dates_and_other_formats() {
        for text in [
            "",
            "2026-02-30T00:00:00Z",
            "2026-12-31T23:59:59+00:00",
            "2026-13-01T00:00:00Z",
            "2026-1-1T0:0:0Z",
        ] {
            assert!(text.parse::<Timestamp>().is_err(), "{text}");
        }
    }
}
