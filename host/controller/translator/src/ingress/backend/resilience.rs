//! The server keywords for slow start and outlier detection.

use std::ops::RangeInclusive;

use crate::translation::without_nulls;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::options::{Options, is_on, positive};

const HOUR: u64 = 3_600_000;
const DEFAULT_EJECTION_TIME: u64 = 30_000;
/// Applies to a backend without health checks of its own. An ejection can last one interval longer than its time.
const INTERVALS_PER_EJECTION: u64 = 10;
/// HAProxy's defaults for `inter` and `rise`.
const DEFAULT_HEALTH_CHECK_INTERVAL: u64 = 2000;
const DEFAULT_HEALTH_CHECK_RISE: u64 = 2;

/// The options of `declare_backend`, with times in milliseconds.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Resilience {
    slow_start: Option<u64>,
    outlier_errors: Option<u64>,
    outlier_ejection_time: Option<u64>,
}

/// Validates the options of `declare_backend`, and returns their server keywords.
pub(crate) fn check(given: Resilience) -> Result<Value, String> {
    let limits: [(&str, Option<u64>, RangeInclusive<u64>, &str); 3] = [
        ("slow-start", given.slow_start, 0..=HOUR, "at most 1h"),
        ("outlier-errors", given.outlier_errors, 0..=1000, "at most 1000"),
        (
            "outlier-ejection-time",
            given.outlier_ejection_time,
            1000..=HOUR,
            "from 1s to 1h",
        ),
    ];
    if let Some((name, .., expected)) = limits
        .iter()
        .find(|(_, limit, range, _)| limit.is_some_and(|limit| !range.contains(&limit)))
    {
        return Err(format!("the option {name} must be {expected}"));
    }
    let Resilience {
        slow_start,
        outlier_errors,
        outlier_ejection_time,
    } = given;
    let mut keywords = json!({});
    add_keywords(
        &Options {
            slow_start,
            outlier_errors,
            outlier_ejection_time,
            ..Options::default()
        },
        &mut keywords,
    );
    Ok(without_nulls(keywords))
}

/// Adds to the keywords of a server, which already have those of its health checks.
pub(super) fn add_keywords(options: &Options, keywords: &mut Value) {
    keywords["slowstart"] = json!(positive(options.slow_start));
    // With `service-upstream`, the cluster IP is the only server, so it must never be ejected.
    let Some(errors) = positive(options.outlier_errors).filter(|_| !is_on(options.service_upstream)) else {
        return;
    };
    let time = options.outlier_ejection_time.unwrap_or(DEFAULT_EJECTION_TIME);
    keywords["observe"] = "layer7".into();
    keywords["error_limit"] = errors.into();
    keywords["on_error"] = "mark-down".into();
    let (interval, min_rise) = if keywords["check"] == true {
        let interval = positive(options.check_interval).unwrap_or(DEFAULT_HEALTH_CHECK_INTERVAL);
        (interval, options.check_rise.unwrap_or(DEFAULT_HEALTH_CHECK_RISE))
    } else {
        // A passed health check resets the count of errors, so a server that is up gets almost none. With `fastinter`,
        // an ejection reschedules the next one.
        let interval = time.div_ceil(INTERVALS_PER_EJECTION).max(1);
        keywords["check"] = true.into();
        for (keyword, value) in [("inter", 24 * HOUR), ("downinter", interval), ("fastinter", interval)] {
            keywords[keyword] = value.into();
        }
        (interval, 1)
    };
    // Only health checks end an ejection, and the first may follow at once: it may be due, or a busy HAProxy may move
    // it to another thread, which clears its timer.
    keywords["rise"] = (time.div_ceil(interval) + 1).max(min_rise).into();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn health_checks_end_an_ejection_no_earlier_than_its_time() {
        let options = Options {
            outlier_errors: Some(5),
            check_interval: Some(7000),
            ..Options::default()
        };
        let mut keywords = json!({ "check": true, "inter": 7000 });
        add_keywords(&options, &mut keywords);
        assert_eq!((&keywords["inter"], &keywords["rise"]), (&json!(7000), &json!(6)));
    }

    #[test]
    fn an_ejection_lasts_its_time_if_the_first_health_check_follows_at_once() {
        for (time, interval) in [(1000, 100), (1001, 101), (HOUR, 360_000)] {
            let options = Options {
                outlier_errors: Some(5),
                outlier_ejection_time: Some(time),
                ..Options::default()
            };
            let mut keywords = json!({});
            add_keywords(&options, &mut keywords);
            let actual = ["downinter", "fastinter", "rise"].map(|keyword| keywords[keyword].as_u64());
            assert_eq!(actual, [interval, interval, 11].map(Some), "{time} ms");
        }
    }

    #[test]
    fn the_address_of_a_service_is_never_ejected() {
        let options = Options {
            outlier_errors: Some(5),
            service_upstream: Some(true),
            ..Options::default()
        };
        let mut keywords = json!({});
        add_keywords(&options, &mut keywords);
        assert_eq!(without_nulls(keywords), json!({}));
    }

    #[test]
    fn rejects_an_ejection_time_below_a_second() {
        let given = Resilience {
            outlier_ejection_time: Some(30),
            ..Resilience::default()
        };
        assert!(check(given).is_err());
    }
}
