//! Date formatting. Plugins have no clock, so the current time is the request's `now`.

use x509_parser::time::ASN1Time;

const SECONDS_PER_DAY: i64 = 86_400;

/// Returns the number of whole days from `now` until `then`.
pub(crate) fn days_until(then: i64, now: i64) -> i64 {
    (then - now).div_euclid(SECONDS_PER_DAY)
}

/// Formats a Unix time as a UTC date, e.g. `2026-01-31`.
pub(crate) fn day(seconds: i64) -> String {
    match ASN1Time::from_timestamp(seconds) {
        Ok(time) => time.to_datetime().date().to_string(),
        Err(_) => format!("Unix time {seconds}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_unix_time_as_date() {
        for (seconds, expected) in [
            (0, "1970-01-01"),
            (-1, "1969-12-31"),
            (951_782_399, "2000-02-28"),
            (951_782_400, "2000-02-29"),
            (1_709_251_200, "2024-03-01"),
            (4_107_542_399, "2100-02-28"),
            (4_107_542_400, "2100-03-01"),
            (253_402_300_799, "9999-12-31"),
        ] {
            assert_eq!(day(seconds), expected);
        }
    }

    #[test]
    fn days_until_rounds_down() {
        assert_eq!(days_until(86_399, 0), 0);
        assert_eq!(days_until(86_400, 0), 1);
        assert_eq!(days_until(-1, 0), -1);
    }
}
