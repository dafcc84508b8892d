//! Checks map values.

use std::net::Ipv6Addr;

use haptic_plugin_sdk::Position;

use crate::{
    Inspection,
    config::{Severity, Value},
    entries::Entry,
};

/// The severity and message of a problem with a value, if there is one.
type Problem = Option<(Severity, String)>;

/// Reports values that are missing or have the wrong type.
pub(crate) fn check(inspection: &mut Inspection<'_>) {
    let entries = inspection.entries;
    // A string value can only be missing or contain a comment.
    let any = inspection.usage.value == Value::Str && !entries.has_hash();
    for entry in entries.list() {
        if any && entries.has_value(*entry) {
            continue;
        }
        let value = entries.value(*entry);
        let problem = if value.is_empty() {
            empty(inspection, *entry)
        } else {
            type_problem(inspection, value)
        };
        let Some((severity, message)) = problem else { continue };
        let position = Position::at(inspection.file.path(), entry.line(), entries.value_column(*entry));
        match severity {
            Severity::Ignore => {}
            Severity::Warning => inspection.findings.warn(position, message),
            Severity::Error => inspection.findings.error(position, message),
        }
    }
}

fn empty(inspection: &Inspection<'_>, entry: Entry) -> Problem {
    if inspection.config.empty_values == Severity::Ignore && inspection.usage.value != Value::Ip {
        return None;
    }
    let key = inspection.key_text(entry);
    Some(match inspection.usage.value {
        Value::Str => (
            inspection.config.empty_values,
            format!("`{key}` has no value, so it maps to an empty string; add a value"),
        ),
        Value::Int => (
            inspection.config.empty_values,
            format!("`{key}` has no value, so HAProxy uses 0; add a number"),
        ),
        Value::Ip => (Severity::Error, format!("`{key}` has no value; add an IP address")),
    })
}

fn type_problem(inspection: &Inspection<'_>, value: &[u8]) -> Problem {
    // Limit the length of the value quoted in messages.
    let text = || String::from_utf8_lossy(&value[..value.len().min(100)]).into_owned();
    match inspection.usage.value {
        Value::Str => (inspection.entries.has_hash() && has_comment(value)).then(|| {
            let message = "HAProxy treats this trailing `#` comment as part of the value; move it to its own line";
            (Severity::Warning, message.to_owned())
        }),
        Value::Int => integer(&text()),
        Value::Ip => address(&text()),
    }
}

/// Returns whether the value contains a `#` after a blank.
fn has_comment(value: &[u8]) -> bool {
    memchr::memchr_iter(b'#', value).any(|at| at > 0 && matches!(value[at - 1], b' ' | b'\t'))
}

fn integer(text: &str) -> Problem {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some((
            Severity::Error,
            format!("`{text}` is not an integer; use digits, with a leading `-` if negative"),
        ));
    }
    if text.parse::<i64>().is_err() {
        let message = format!("`{text}` exceeds HAProxy's integer range and would be clamped; use a smaller number");
        return Some((Severity::Warning, message));
    }
    None
}

fn address(text: &str) -> Problem {
    // HAProxy reads four decimal numbers, and ignores the rest.
    let (address, rest) = text.split_at(
        text.find(|c: char| !c.is_ascii_digit() && c != '.')
            .unwrap_or(text.len()),
    );
    if address.split('.').count() == 4 && address.split('.').all(|part| part.parse::<u8>().is_ok()) {
        let message = || format!("HAProxy ignores `{rest}` after the address `{address}`; remove it");
        return (!rest.is_empty()).then(|| (Severity::Warning, message()));
    }
    let (address, rest) = text.split_at(text.find([' ', '\t', '/']).unwrap_or(text.len()));
    if address.parse::<Ipv6Addr>().is_err() {
        return Some((
            Severity::Error,
            format!("`{address}` is not an IP address; use e.g. 192.0.2.1 or 2001:db8::1"),
        ));
    }
    if rest.is_empty() {
        return None;
    }
    let message = format!("HAProxy rejects `{rest}` after the address `{address}`; remove it");
    Some((Severity::Error, message))
}
