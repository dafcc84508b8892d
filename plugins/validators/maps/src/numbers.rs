//! Checks integer and range patterns. HAProxy tries them in order and uses the first match.

use std::collections::BTreeMap;

use crate::{Inspection, entries::Entry};

/// The numbers that earlier entries cover, as a map from the start to the inclusive end of each range.
#[derive(Default)]
struct CoveredRanges {
    runs: BTreeMap<i64, i64>,
}

/// Reports invalid numbers, and entries that earlier ones cover completely.
pub(crate) fn check(inspection: &mut Inspection<'_>) {
    let mut covered = CoveredRanges::default();
    for entry in inspection.entries.list() {
        let key = inspection.entries.key(*entry);
        match range(key) {
            Err(invalid) => {
                let message = format!(
                    "`{}` {invalid}; use a number such as `5` or a range such as `5:9`",
                    inspection.key_text(*entry)
                );
                inspection.error(*entry, message);
            }
            Ok((first, last)) => {
                if key.first() == Some(&b'-') {
                    warn_leading_minus(inspection, *entry, last);
                }
                if !covered.add(first, last) {
                    inspection.report(inspection.config.unreachable, *entry, |inspection| {
                        let key = inspection.key_text(*entry);
                        format!(
                            "`{key}` is unreachable because earlier entries cover all its numbers; remove it, or \
                             move it up"
                        )
                    });
                }
            }
        }
    }
}

/// Warns that HAProxy reads `-5` as a range, not as a negative number.
fn warn_leading_minus(inspection: &mut Inspection<'_>, entry: Entry, last: i64) {
    inspection.warn(
        entry,
        format!("HAProxy reads `-{last}` as all numbers up to {last}, not as a negative number; write `:{last}`"),
    );
}

/// Parses `5`, `5:9`, `5-9`, `:9` or `5:` into inclusive bounds.
fn range(key: &[u8]) -> Result<(i64, i64), &'static str> {
    let number = |digits: &[u8]| {
        let text = std::str::from_utf8(digits)
            .ok()
            .filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
        let text = text.filter(|text| !text.is_empty()).ok_or("is not a number")?;
        text.parse::<i64>().map_err(|_| "exceeds HAProxy's integer range")
    };
    let Some(at) = key.iter().position(|byte| matches!(byte, b':' | b'-')) else {
        return number(key).map(|number| (number, number));
    };
    let first = &key[..at];
    let last = &key[at + 1..];
    let first = if first.is_empty() && !last.is_empty() {
        i64::MIN
    } else {
        number(first)?
    };
    let last = if last.is_empty() { i64::MAX } else { number(last)? };
    if first > last {
        Err("is a range whose start is greater than its end")
    } else {
        Ok((first, last))
    }
}

// === impl CoveredRanges ===

impl CoveredRanges {
    /// Adds a range. Returns `false` if it was already fully covered.
    fn add(&mut self, mut first: i64, mut last: i64) -> bool {
        if let Some((_, end)) = self.runs.range(..=first).next_back()
            && *end >= last
        {
            return false;
        }
        // Merge adjacent and overlapping ranges. Each is removed at most once, so the total cost is O(n log n).
        while let Some((start, end)) = self.runs.range(..=last.saturating_add(1)).next_back() {
            let start = *start;
            let end = *end;
            if end.saturating_add(1) < first {
                break;
            }
            self.runs.remove(&start);
            first = first.min(start);
            last = last.max(end);
        }
        self.runs.insert(first, last);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_ranges_like_haproxy() {
        assert_eq!(range(b"5"), Ok((5, 5)));
        assert_eq!(range(b"5:9"), Ok((5, 9)));
        assert_eq!(range(b"5-9"), Ok((5, 9)));
        assert_eq!(range(b":9"), Ok((i64::MIN, 9)));
        assert_eq!(range(b"-9"), Ok((i64::MIN, 9)));
        assert_eq!(range(b"5:"), Ok((5, i64::MAX)));
        for invalid in [
            "",
            ":",
            "5:1",
            "x",
            "1x",
            "1.5",
            "+5",
            "9223372036854775808",
            "1:2:3",
            "5--9",
        ] {
            assert!(range(invalid.as_bytes()).is_err(), "{invalid}");
        }
    }

    #[test]
    fn adjacent_ranges_jointly_cover_a_range() {
        let mut covered = CoveredRanges::default();
        assert!(covered.add(1, 3));
        assert!(covered.add(4, 6));
        assert!(!covered.add(2, 5));
        assert!(covered.add(6, 8));
        assert!(!covered.add(1, 8));
        assert!(covered.add(i64::MIN, i64::MAX));
        assert!(!covered.add(0, 0));
        assert!(!covered.add(i64::MAX, i64::MAX));
    }
}
