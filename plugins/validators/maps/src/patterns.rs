//! Checks patterns that have their own syntax: regular expressions and hexadecimal bytes.

use regex_syntax::ast::{Error, ErrorKind, parse::ParserBuilder};

use crate::{Inspection, config::Match, entries::Entry};

/// Expressions with more deeply nested groups are left for HAProxy to check.
const MAX_DEPTH: u32 = 200;

/// Reports patterns that HAProxy rejects.
pub(crate) fn check(inspection: &mut Inspection<'_>, matching: Match) {
    let find_error: fn(&[u8]) -> Option<(usize, &'static str)> = match matching {
        Match::Reg => regex,
        Match::Regm => regex_with_groups,
        Match::Bin => binary,
        _ => return,
    };
    for entry in inspection.entries.list() {
        if let Some((offset, message)) = find_error(inspection.entries.key(*entry)) {
            report(inspection, *entry, offset, message);
        }
    }
}

fn report(inspection: &mut Inspection<'_>, entry: Entry, offset: usize, message: &str) {
    let column = inspection.entries.column(entry) + u32::try_from(offset).unwrap_or(0);
    let position = haptic_plugin_sdk::Position::at(inspection.file.path(), entry.line(), column);
    inspection
        .findings
        .error(position, format!("`{}`: {message}", inspection.key_text(entry)));
}

fn binary(key: &[u8]) -> Option<(usize, &'static str)> {
    if let Some(offset) = key.iter().position(|byte| !byte.is_ascii_hexdigit()) {
        return Some((offset, "invalid hexadecimal digit; use two digits (0-9, a-f) per byte"));
    }
    (key.len() % 2 == 1).then_some((
        key.len() - 1,
        "odd number of hexadecimal digits; use two digits per byte",
    ))
}

/// Checks a match-only expression. HAProxy compiles these without capture groups, except for named ones.
fn regex(key: &[u8]) -> Option<(usize, &'static str)> {
    let text = std::str::from_utf8(key).ok()?;
    let error = parse_error(text)?;
    let has_names = ["(?<", "(?P<", "(?'"].iter().any(|name| text.contains(name));
    if matches!(error.kind(), ErrorKind::UnsupportedBackreference) && !has_names && !may_be_octal(text, &error) {
        let message = "HAProxy does not capture groups here, so it rejects backreferences; repeat the pattern instead";
        return Some((error.span().start.offset, message));
    }
    pcre2_error(text, &error)
}

/// Returns whether PCRE2 may read a backslash and digits as an octal escape: `\0`, `\40`, or `\1` in a class.
fn may_be_octal(text: &str, error: &Error) -> bool {
    let (before, escape) = text.split_at(error.span().start.offset);
    matches!(escape.as_bytes(), [_, b'0', ..] | [_, _, b'0'..=b'9', ..]) || before.rfind('[') > before.rfind(']')
}

fn regex_with_groups(key: &[u8]) -> Option<(usize, &'static str)> {
    let text = std::str::from_utf8(key).ok()?;
    pcre2_error(text, &parse_error(text)?)
}

fn parse_error(text: &str) -> Option<Error> {
    ParserBuilder::new().nest_limit(MAX_DEPTH).build().parse(text).err()
}

/// Returns the offset and reason if HAProxy's PCRE2 would also reject the expression. `regex-syntax` parses a different
/// dialect, so only errors common to both are reported. Nothing is reported after PCRE2-only syntax (lookaround,
/// backreferences, `\Q`, …).
fn pcre2_error(text: &str, error: &Error) -> Option<(usize, &'static str)> {
    let offset = error.span().start.offset;
    let message = match error.kind() {
        ErrorKind::GroupUnclosed => "unclosed group; add `)`, or use `\\(` for a literal parenthesis",
        ErrorKind::GroupUnopened => "unmatched `)`; remove it, or use `\\)` for a literal parenthesis",
        // `[a[b]` is valid in PCRE2, where `[` inside a class is a literal.
        ErrorKind::ClassUnclosed if !text[offset..].contains(']') => {
            "unclosed character class; add `]`, or use `\\[` for a literal bracket"
        }
        ErrorKind::ClassRangeInvalid => "character range is out of order; swap its bounds",
        ErrorKind::EscapeUnexpectedEof => "trailing backslash; remove it, or use `\\\\` for a literal backslash",
        // In PCRE2, a brace without numbers is a literal, `(*UTF)` is an option, and `(?)` is an empty one.
        ErrorKind::RepetitionMissing if !text[offset..].starts_with('{') && !text[..offset].ends_with(['(', '?']) => {
            "quantifier has nothing to repeat; add an expression before it, or escape it with a backslash"
        }
        ErrorKind::RepetitionCountInvalid => "repetition count is out of order; swap its numbers",
        _ => return None,
    };
    Some((offset, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_offset_of_errors_that_pcre2_rejects() {
        let offset = |text: &str| regex(text.as_bytes()).map(|(offset, _)| offset);
        assert_eq!(offset("^a("), Some(2));
        assert_eq!(offset("a)"), Some(1));
        assert_eq!(offset("[a"), Some(0));
        assert_eq!(offset("[z-a]"), Some(1));
        assert_eq!(offset("a\\"), Some(1));
        assert_eq!(offset("*a"), Some(0));
        assert_eq!(offset(r"(a)\1"), Some(3));
        assert_eq!(regex_with_groups(br"(a)\1"), None);
        assert!(offset("a{2,1}").is_some());
    }

    #[test]
    fn accepts_expressions_that_pcre2_accepts() {
        let accepted = [
            "a",
            "",
            "(?=a)b",
            r"(?<x>a)\1",
            r"\Qa(",
            "(?#c)",
            "(?>a)",
            r"\R",
            r"\K",
            "{",
            "]",
            "a++",
            "a{,3}",
            "a||b",
            "()",
            "[a[b]",
            "[]a]",
            "(?<x>a)",
            "(?P<x>a)(?P=x)",
            "[^]]",
            "a**",
            "[[:alpha:]]",
            r"\h",
            "(?i)x",
            "a{",
            "x{1,2}?",
            "(*UTF)a",
            "(?)a",
            "[[]",
            r"a\040b",
            r"\101",
            r"[\1]",
        ];
        for text in accepted {
            assert_eq!(regex(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn deep_nesting_does_not_overflow_the_stack() {
        let deep = "(".repeat(100_000) + &")".repeat(100_000);
        assert_eq!(regex(deep.as_bytes()), None);
    }
}
