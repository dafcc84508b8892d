//! The parsers for durations, sizes and switches, which annotations, policies, settings and manifests share.
//!
//! Each pattern matches at least the texts that its parser accepts, in the syntax that Rust and Go have in common.
#![forbid(unsafe_code)]

use std::time::Duration;

pub const DURATION_PATTERN: &str =
    r"0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+";
pub const SIZE_PATTERN: &str = r"[0-9]+(?:\.[0-9]+)?(?: ?(?i:[kmgtpe]i?b?|b)|[eE][0-9]+)?";

const SECOND: u128 = 1_000_000_000;

/// What `k`, `M` and `G` mean, also before a `B`. `Ki`, `Mi` and `Gi` are always powers of 1024.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Multiples {
    /// Powers of 1024, as in nginx and HAProxy.
    Binary,
    /// Powers of 1000, as in Kubernetes. There, `m` is a thousandth.
    Decimal,
}

/// Parses `0`, or numbers with units such as `1h30m`, `1.5s` or `2 days`.
pub fn duration(text: &str) -> Option<Duration> {
    let mut rest = text.trim();
    let mut nanoseconds = 0_u128;
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    loop {
        let (number, after) = split_number(rest);
        let (unit, after) = after.split_at(after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len()));
        nanoseconds = nanoseconds.checked_add(scale(number, time_unit(unit)?)?.0)?;
        rest = after.strip_prefix(' ').unwrap_or(after);
        if rest.is_empty() {
            let seconds = u64::try_from(nanoseconds / SECOND).ok()?;
            return Some(Duration::new(seconds, u32::try_from(nanoseconds % SECOND).ok()?));
        }
    }
}

/// Rounds up, because HAProxy reads a timeout of 0 as none.
pub fn milliseconds(text: &str) -> Option<u64> {
    u64::try_from(duration(text)?.as_nanos().div_ceil(1_000_000)).ok()
}

/// Parses a number of bytes such as `4096`, `8m`, `10MB` or `1.5Gi`. A part of a byte after a unit is rounded up.
pub fn size(text: &str, multiples: Multiples) -> Option<u64> {
    let (number, written) = split_number(text.trim());
    let unit = written.to_ascii_lowercase();
    let factor = match unit.strip_prefix('e').and_then(|digits| digits.parse().ok()) {
        Some(exponent) => 10_u128.checked_pow(exponent)?,
        None if written == "m" && multiples == Multiples::Decimal => return None,
        None => {
            let prefix = unit.strip_suffix('b').unwrap_or(&unit);
            let letter = prefix
                .strip_suffix('i')
                .filter(|letter| !letter.is_empty())
                .unwrap_or(prefix);
            let power = (0..)
                .zip(["", "k", "m", "g", "t", "p", "e"])
                .find(|(_, known)| *known == letter)?
                .0;
            let is_binary = letter != prefix || multiples == Multiples::Binary;
            (if is_binary { 1024_u128 } else { 1000 }).pow(power)
        }
    };
    let (bytes, has_remainder) = scale(number, factor).filter(|(_, has_remainder)| factor > 1 || !has_remainder)?;
    u64::try_from(bytes.checked_add(u128::from(has_remainder))?).ok()
}

/// Parses `true`, `on`, `yes` and their like.
pub fn switch(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "1" | "t" | "true" | "on" | "yes" | "enabled" => Some(true),
        "0" | "f" | "false" | "off" | "no" | "disabled" => Some(false),
        _ => None,
    }
}

/// Removes what an editor adds to a file: a byte order mark and a final line break.
pub fn file_content(text: &str) -> &str {
    text.trim_start_matches('\u{feff}').trim()
}

/// `M` is no unit, because it is a month in nginx.
fn time_unit(unit: &str) -> Option<u128> {
    Some(match unit.to_ascii_lowercase().as_str() {
        _ if unit == "M" => return None,
        "ns" => 1,
        "us" | "µs" | "μs" => 1000,
        "ms" => 1_000_000,
        "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
        "m" | "min" | "mins" | "minute" | "minutes" => 60 * SECOND,
        "h" | "hour" | "hours" => 3600 * SECOND,
        "d" | "day" | "days" => 86_400 * SECOND,
        "w" => 7 * 86_400 * SECOND,
        _ => return None,
    })
}

/// Returns the leading number, and what follows it and one space.
fn split_number(text: &str) -> (&str, &str) {
    let (number, rest) = text.split_at(
        text.find(|c: char| !c.is_ascii_digit() && c != '.')
            .unwrap_or(text.len()),
    );
    (number, rest.strip_prefix(' ').unwrap_or(rest))
}

/// Multiplies a decimal number without floating point. Returns the whole part, and whether there is more.
fn scale(number: &str, factor: u128) -> Option<(u128, bool)> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let divisor = 10_u128.pow(u32::try_from(fraction.len()).ok().filter(|digits| *digits <= 18)?);
    let part = fraction.parse::<u128>().ok()?.checked_mul(factor)?;
    Some((
        whole
            .parse::<u128>()
            .ok()?
            .checked_mul(factor)?
            .checked_add(part / divisor)?,
        part % divisor != 0,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_a_unit_for_every_number() {
        for (text, expected) in [
            ("0", 0),
            ("1h30m", 5_400_000),
            ("1H 30min", 5_400_000),
            ("1.5s", 1500),
            ("2 days", 172_800_000),
            ("1us", 1),
        ] {
            assert_eq!(milliseconds(text), Some(expected), "{text}");
        }
        for text in [
            "",
            "2",
            "s",
            "1.s",
            ".5s",
            "-1s",
            "1M",
            "1s2",
            "1..2s",
            "1ss",
            "1y",
            "99999999999999999999999h",
        ] {
            assert_eq!(duration(text), None, "{text}");
        }
    }

    #[test]
    fn only_sizes_without_an_i_depend_on_their_place() {
        for (text, binary, decimal) in [
            ("123", 123, Some(123)),
            ("12 B", 12, Some(12)),
            ("1e3", 1000, Some(1000)),
            ("10Mi", 10 << 20, Some(10 << 20)),
            ("1.5 kib", 1536, Some(1536)),
            ("10M", 10 << 20, Some(10_000_000)),
            ("10MB", 10 << 20, Some(10_000_000)),
            ("0.1k", 103, Some(100)),
            ("10m", 10 << 20, None),
        ] {
            assert_eq!(
                (size(text, Multiples::Binary), size(text, Multiples::Decimal)),
                (Some(binary), decimal),
                "{text}"
            );
        }
        for text in ["", "Mi", "-1", "0.5", "1i", "1bb", "1e99", "16Ei", "1x"] {
            assert_eq!(size(text, Multiples::Binary), None, "{text}");
        }
    }
}
