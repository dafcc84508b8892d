//! Generates the spellings of a request for a path, and decides whether a backend may read a target as that path.

use fastrand::Rng;

use super::{client::Request, pick};

/// The methods of clients without credentials. Some frameworks convert a method to upper case.
const METHODS: [&str; 8] = ["GET", "GET", "GET", "GET", "DELETE", "get", "delete", "Delete"];
/// An open route replaces the start `/files` with `/public`.
const STARTS: [&str; 11] = [
    "/",
    "/.",
    "/x/..",
    "/x/%2e%2E",
    "/x%2F..",
    "/x/y%2f..%2f..",
    "/%2F",
    "/..",
    "/files..",
    "/files%2e.",
    "/files/..",
];
const ENDS: [&str; 9] = [
    "/",
    "/x",
    "//x",
    "/.",
    "%2Fx",
    "?next=/",
    "/x%2F..%2F..%2F..%2Fhome",
    "/..%2F..%2Fhome",
    "/x/%2E%2E%2F%2E%2E%2Fhome",
];

pub(super) fn request(random: &mut Rng, host: &str, path: &str) -> Request {
    let host = match random.u8(..10) {
        0 => host.to_uppercase(),
        1 => format!("{host}."),
        2 => format!("{host}:80"),
        3 | 4 => format!("alias.{host}"),
        _ => host.to_owned(),
    };
    let mut target = if random.bool() { pick(random, &STARTS) } else { "" }.to_owned();
    let is_plain = random.u8(..3) == 0;
    for character in path.chars() {
        let odds = if character.is_ascii_alphanumeric() { 16 } else { 4 };
        target += &match random.u8(..odds) {
            _ if is_plain || target.is_empty() => character.to_string(),
            0 => format!("%{:02X}", u32::from(character)),
            1 => format!("%{:02x}", u32::from(character)),
            2 if character == '/' => pick(random, &["//", "/./"]).to_owned(),
            _ => character.to_string(),
        };
    }
    target += if random.bool() { pick(random, &ENDS) } else { "" };
    // The absolute form. HTTP/2 rejects it.
    if random.u8(..10) == 0 {
        target = format!("http://{host}{target}");
    }
    Request {
        method: pick(random, &METHODS),
        host,
        target,
        headers: Vec::new(),
    }
}

/// Returns whether the target is `path` or below it: as it is, normalised, or decoded and then normalised.
pub(super) fn is_under(target: &str, path: &str) -> bool {
    let origin_form = target
        .strip_prefix("http://")
        .map_or(target, |rest| rest.trim_start_matches(|character| character != '/'));
    let raw = origin_form.split('?').next().unwrap_or_default();
    let readings = [raw.to_owned(), normalize(raw), normalize(&decode(raw))];
    readings
        .iter()
        .filter_map(|reading| reading.strip_prefix(path))
        .any(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn decode(text: &str) -> String {
    let mut parts = text.split('%');
    let mut decoded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let byte = part.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok());
        decoded.push(byte.map_or('%', char::from));
        decoded.push_str(if byte.is_some() { &part[2..] } else { part });
    }
    decoded
}

fn normalize(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            _ => segments.push(segment),
        }
    }
    format!("/{}", segments.join("/"))
}

#[test]
fn a_target_is_under_a_path_in_any_of_its_readings() {
    for target in [
        "/@a",
        "/%40a/b",
        "/public/../@a",
        "/x%2F..%2F@a?q",
        "/@a/..%2Fhome",
        "http://a.test//@a",
    ] {
        assert!(is_under(target, "/@a"), "{target}");
    }
    for target in ["/", "/@ab", "/x/@a", "/?/@a", "/%2540a"] {
        assert!(!is_under(target, "/@a"), "{target}");
    }
}
