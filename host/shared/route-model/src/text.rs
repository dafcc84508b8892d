//! Validates and encodes the texts in a route.

use std::{net::IpAddr, ops::RangeInclusive};

use percent_encoding::{percent_decode_str, percent_encode_byte};
use sha2::{Digest as _, Sha256};

/// Returns a fixed regular expression, which is compiled on first use.
#[macro_export]
macro_rules! regex {
    ($pattern:expr) => {{
        static COMPILED: std::sync::OnceLock<$crate::Regex> = std::sync::OnceLock::new();
        $crate::text::compile_once(&COMPILED, $pattern)
    }};
}

#[doc(hidden)]
pub fn compile_once<'a>(cell: &'a std::sync::OnceLock<crate::Regex>, pattern: &str) -> &'a crate::Regex {
    cell.get_or_init(|| crate::Regex::new(pattern).expect("a fixed pattern is valid"))
}

/// Returns whether the text has this length, and only ASCII letters, digits and `others`.
pub fn is_word(text: &str, length: RangeInclusive<usize>, others: &str) -> bool {
    length.contains(&text.len()) && word_prefix(text, others).len() == text.len()
}

/// Like [`is_word`], without upper-case letters.
pub fn is_lower_word(text: &str, length: RangeInclusive<usize>, others: &str) -> bool {
    is_word(text, length, others) && !text.contains(|c: char| c.is_ascii_uppercase())
}

/// Returns the longest start of the text that has only ASCII letters, digits and `others`.
pub fn word_prefix<'a>(text: &'a str, others: &str) -> &'a str {
    &text[..text
        .find(|c: char| !c.is_ascii_alphanumeric() && !others.contains(c))
        .unwrap_or(text.len())]
}

/// Returns whether the text has no control characters, and at most `limit` characters.
pub fn is_line(text: &str, limit: usize) -> bool {
    text.chars().count() <= limit && !text.contains(|c: char| c.is_ascii_control())
}

/// Returns whether the text is a header or method name (RFC 9110, section 5.6.2).
pub fn is_token(text: &str) -> bool {
    is_word(text, 1..=256, "!#$%&'*+.^_`|~-")
}

/// Returns whether the text is a lower-case DNS name, optionally with a wildcard as its first label.
pub fn is_host(text: &str) -> bool {
    let is_label = |label: &str| is_lower_word(label, 1..=63, "-") && label.trim_matches('-') == label;
    text.len() <= 253 && text.strip_prefix("*.").unwrap_or(text).split('.').all(is_label)
}

/// Returns whether the text is an IP address or network. An IPv4 address within an IPv6 one would never match.
pub fn is_network(text: &str) -> bool {
    let (address, length) = text.split_once('/').unwrap_or((text, "0"));
    let Some(bits) = length.parse::<u8>().ok().filter(|bits| bits.to_string() == length) else {
        return false;
    };
    address.parse::<IpAddr>().is_ok_and(|ip| {
        if ip.is_ipv4() {
            bits <= 32
        } else {
            bits <= 128 && !text.contains('.')
        }
    })
}

/// Returns whether the text is an absolute path with only URL path characters, escapes and `others`.
pub fn is_path(text: &str, others: &str) -> bool {
    text.starts_with('/')
        && is_word(text, 1..=usize::MAX, &format!("-/._~!$&()*+,;=:@%{others}"))
        && text.split('%').skip(1).all(|rest| escaped_byte(rest).is_some())
}

/// Percent-encodes all but the unreserved characters and those in `safe`.
pub fn encode(text: &str, safe: &str) -> String {
    encode_unless(text, |byte| is_unreserved(byte) || safe.as_bytes().contains(&byte))
}

/// Percent-encodes non-ASCII characters, as clients do.
pub fn encode_path(path: &str) -> String {
    encode_unless(path, |byte| byte.is_ascii())
}

pub fn decode(text: &str) -> Option<String> {
    percent_decode_str(text).decode_utf8().ok().map(String::from)
}

/// Returns the path as HAProxy's `normalize-uri` rules write it.
pub fn normalize_path(path: &str) -> String {
    let decoded = rewrite_escapes(path, |byte| Some(encode_byte(byte, is_unreserved(byte))));
    String::from_utf8_lossy(&resolve_segments(decoded.as_bytes())).into_owned()
}

/// Merges slashes and resolves dot segments. The result starts with a slash.
pub fn resolve_segments(path: &[u8]) -> Vec<u8> {
    let mut normal = Vec::with_capacity(path.len() + 1);
    for segment in path.split(|byte| *byte == b'/') {
        if !normal.ends_with(b"/") {
            normal.push(b'/');
        }
        match segment {
            b"." => {}
            b".." => {
                let parent_end = normal[..normal.len() - 1].iter().rposition(|byte| *byte == b'/');
                normal.truncate(parent_end.unwrap_or(0) + 1);
            }
            _ => normal.extend_from_slice(segment),
        }
    }
    normal
}

/// Replaces each percent-escape for which `rewrite` returns a text.
pub(crate) fn rewrite_escapes(text: &str, rewrite: fn(u8) -> Option<String>) -> String {
    let piece = |(index, piece): (usize, &str)| match escaped_byte(piece).and_then(rewrite) {
        _ if index == 0 => piece.to_owned(),
        Some(replacement) => replacement + &piece[2..],
        None => format!("%{piece}"),
    };
    text.split('%').enumerate().map(piece).collect()
}

/// Returns the start of the text's SHA-256 digest, as hex.
pub fn digest(text: &str, digits: usize) -> String {
    hex(&Sha256::digest(text)[..digits / 2])
}

/// Returns two lower-case digits for each byte.
pub fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .map(|byte| &percent_encode_byte(*byte)[1..])
        .collect::<String>()
        .to_ascii_lowercase()
}

fn escaped_byte(after_percent: &str) -> Option<u8> {
    u8::from_str_radix(after_percent.get(..2).filter(|digits| !digits.starts_with('+'))?, 16).ok()
}

fn is_unreserved(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~".contains(&byte)
}

fn encode_byte(byte: u8, is_kept: bool) -> String {
    if is_kept {
        char::from(byte).into()
    } else {
        percent_encode_byte(byte).into()
    }
}

fn encode_unless(text: &str, is_kept: impl Fn(u8) -> bool) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        if is_kept(byte) {
            encoded.push(char::from(byte));
        } else {
            encoded.push_str(percent_encode_byte(byte));
        }
    }
    encoded
}
