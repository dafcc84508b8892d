//! Percent-encoding, dot segments, and the different ways in which backends interpret a path.

use bstr::ByteSlice as _;
use percent_encoding::{percent_decode, percent_encode_byte};
use route_model::text::resolve_segments;

/// Splits a request's target into its path and its query.
pub(crate) fn split_target(target: &[u8]) -> (&[u8], &[u8]) {
    target
        .find_byte(b'?')
        .map_or((target, &[]), |at| (&target[..at], &target[at + 1..]))
}

pub(crate) fn decode(text: &[u8]) -> Vec<u8> {
    std::borrow::Cow::from(percent_decode(text)).into_owned()
}

pub(crate) fn encode(text: &[u8], is_escaped: impl Fn(u8) -> bool) -> Vec<u8> {
    let mut encoded = Vec::with_capacity(text.len());
    for &byte in text {
        if is_escaped(byte) {
            encoded.extend(percent_encode_byte(byte).bytes());
        } else {
            encoded.push(byte);
        }
    }
    encoded
}

/// Escapes spaces, control characters, bytes above 127 and `others`.
pub(crate) fn escape(text: &[u8], others: &str) -> Vec<u8> {
    encode(text, |byte| {
        !byte.is_ascii_graphic() || others.as_bytes().contains(&byte)
    })
}

/// Escapes a decoded path.
pub(crate) fn escape_path(path: &[u8]) -> Vec<u8> {
    escape(path, "\"#%<>?\\^`{|}")
}

/// Percent-encodes bytes above 127, as in the map keys.
pub(crate) fn escape_non_ascii(path: &[u8]) -> Vec<u8> {
    encode(path, |byte| !byte.is_ascii())
}

/// Merges slashes and resolves dot segments. Text before the first slash, such as the target `*`, is not part of a path.
pub(crate) fn normalize(path: &[u8]) -> Vec<u8> {
    let start = path.find_byte(b'/').unwrap_or(path.len());
    resolve_segments(&path[start..])
}

/// Returns whether any backend could find a `..` segment in the path.
pub(crate) fn has_parent_segment(path: &[u8]) -> bool {
    let decoded = decode(path);
    let mut segments = decoded.split(|byte| b"/\\".contains(byte)).skip(1);
    segments.any(|segment| segment == b".." || segment.starts_with(b"..;"))
}

/// Returns whether backends may disagree on what the path names.
pub(crate) fn is_ambiguous(path: &[u8]) -> bool {
    path.iter().any(|byte| b"%;\\".contains(byte) || !byte.is_ascii())
        || path.windows(2).any(|pair| pair == b"//" || pair == b"/.")
}

/// Returns the distinct paths that a backend may interpret this path as, except `routed`.
pub(crate) fn other_interpretations(path: &[u8], routed: &[u8]) -> Vec<Vec<u8>> {
    let path = escape_non_ascii(path);
    let decoded = decode_path_characters(&path);
    let forward = path.replace("\\", "/");
    // A URL parser takes `//a/b` and `/\a/b` for the host `a`.
    let authority = forward
        .starts_with(b"//")
        .then(|| forward.trim_start_with(|c| c == '/'));
    let without_host = authority.map(|rest| rest.find_byte(b'/').map(|at| rest[at..].to_vec()));
    let without_host =
        without_host.and_then(|rest| rest.or_else(|| forward.starts_with(b"///").then(|| forward[2..].to_vec())));
    let bases = [
        decoded.replace("\\", "/"),
        decode_path_characters(&strip_parameters(&path)),
    ];
    let mut interpretations = Vec::new();
    for base in [path, decoded].into_iter().chain(bases).chain(without_host) {
        for interpretation in [strip_parameters(&base), base].into_iter().rev() {
            let mut merged = interpretation.clone();
            merged.dedup_by(|one, other| *one == b'/' && *other == b'/');
            for form in [normalize(&interpretation), merged, interpretation].into_iter().rev() {
                if form != routed && !interpretations.contains(&form) {
                    interpretations.push(form);
                }
            }
        }
    }
    interpretations
}

/// Returns the path's segments as the most lenient backend separates them.
pub(crate) fn lenient_segments(path: &[u8]) -> Vec<Vec<u8>> {
    let bare = strip_parameters(&decode_path_characters(path));
    bare.split(|byte| b"/\\".contains(byte))
        .skip(1)
        .map(<[u8]>::to_vec)
        .collect()
}

/// Decodes the escapes of those characters that a route's path can have.
fn decode_path_characters(path: &[u8]) -> Vec<u8> {
    let mut pieces = path.split(|byte| *byte == b'%');
    let mut decoded = pieces.next().unwrap_or_default().to_vec();
    for piece in pieces {
        let digit = |index: usize| char::from(*piece.get(index)?).to_digit(16);
        let byte = digit(0)
            .zip(digit(1))
            .and_then(|(high, low)| u8::try_from(high * 16 + low).ok());
        match byte.filter(|byte| byte.is_ascii_alphanumeric() || b"/\\;@:!$&'()*+,=._~^|[]-".contains(byte)) {
            Some(byte) => decoded.extend([&[byte], &piece[2..]].concat()),
            None => decoded.extend([b"%", piece].concat()),
        }
    }
    decoded
}

fn strip_parameters(path: &[u8]) -> Vec<u8> {
    let segments = path.split(|byte| *byte == b'/');
    bstr::join(
        "/",
        segments.map(|segment| segment.split_once_str(";").map_or(segment, |(name, _)| name)),
    )
}
