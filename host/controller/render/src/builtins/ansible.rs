//! The filters that have the names of Ansible's, with the meanings that they have there.

use std::sync::LazyLock;

use haptic_model::FindingCode;
use minijinja::{Error, State, Value, value::ValueKind};
use regex::{Captures, Regex};

use super::{charge_bytes, invalid};
use crate::{
    failure::Cause,
    filters::{escape_with, plain},
    sink::{self, quoted},
};

const TRUE_WORDS: [&str; 4] = ["true", "yes", "on", "1"];
const FALSE_WORDS: [&str; 5] = ["false", "no", "off", "0", ""];

/// Parses a switch. Every annotation is a string, so that `"false"` must not count as set.
pub(super) fn bool(value: &Value) -> Result<bool, Error> {
    if matches!(value.kind(), ValueKind::None | ValueKind::Undefined) {
        return Ok(false);
    }

    let text = plain(value);
    let is_in = |words: &[&str]| words.iter().any(|word| text.trim().eq_ignore_ascii_case(word));
    if is_in(&TRUE_WORDS) || is_in(&FALSE_WORDS) {
        return Ok(is_in(&TRUE_WORDS));
    }

    let message = format!(
        "`bool` expects true, yes, on, 1, false, no, off or 0, not {}",
        quoted(&text)
    );
    let hint = "correct the value, or write `not not VALUE` to test whether it is set";
    Err(Cause::data(FindingCode::InvalidValue, message).hint(hint).into())
}

/// Escapes a value as a pattern. The result is a plain string, so that the regex filters can use it too.
pub(crate) fn regex_escape(value: &Value) -> Result<Value, Error> {
    let is_scalar = matches!(value.kind(), ValueKind::String | ValueKind::Number | ValueKind::Bool);
    if value.is_safe() || !is_scalar {
        return escape_with(value, sink::token);
    }

    // The default sink rejects a percent sign.
    let pattern = regex::escape(&plain(value)).replace('%', r"\x25");
    Ok(Value::from(pattern))
}

/// Returns the first match, or the list of the groups that `references` name, or none.
pub(crate) fn search(state: &State, pattern: &Regex, text: &str, references: &[Value]) -> Result<Value, Error> {
    let mut groups = Vec::new();
    for reference in references {
        groups.push(referenced_group(pattern, &plain(reference))?);
    }

    let Some(captures) = pattern.captures(text) else {
        return Ok(Value::from(()));
    };
    if groups.is_empty() {
        return group_text(state, &captures, 0);
    }

    let mut texts = Vec::new();
    for group in groups {
        match captures.get(group) {
            Some(_) => texts.push(group_text(state, &captures, group)?),
            None => texts.push(Value::from(())),
        }
    }

    Ok(Value::from(texts))
}

/// Returns an item for each match: its text, its only group, or the list of its groups.
pub(super) fn find_all(state: &State, pattern: &Regex, text: &str) -> Result<Value, Error> {
    let groups = pattern.captures_len() - 1;

    let mut items = Vec::new();
    for captures in pattern.captures_iter(text) {
        // Group 0 is the whole match.
        if groups <= 1 {
            items.push(group_text(state, &captures, groups)?);
            continue;
        }

        let texts = (1..=groups).map(|group| group_text(state, &captures, group));
        items.push(texts.collect::<Result<Value, Error>>()?);
    }

    Ok(Value::from(items))
}

/// Returns the text of a group, which is empty if the group is not part of the match.
fn group_text(state: &State, captures: &Captures<'_>, group: usize) -> Result<Value, Error> {
    let text = captures.get(group).map_or("", |found| found.as_str());

    // Nested groups repeat the text, so the result can be larger than the input.
    state.consume_fuel(1)?;
    charge_bytes(state, text.len())?;
    Ok(Value::from(text))
}

/// Returns the index of the group that `\1` or `\g<name>` refers to.
fn referenced_group(pattern: &Regex, reference: &str) -> Result<usize, Error> {
    let name = match reference.strip_prefix(r"\g<") {
        Some(rest) => rest.strip_suffix('>'),
        None => reference.strip_prefix('\\'),
    };
    if let Some(index) = name.and_then(|name| group_index(pattern, name)) {
        return Ok(index);
    }

    let message = format!("the pattern has no group for {}", quoted(reference));
    let hint = r#"refer to a group of the pattern as `"\\1"` or `"\\g<name>"`"#;
    Err(Cause::data(FindingCode::InvalidValue, message).hint(hint).into())
}

/// Returns the index of the group with this number or name.
fn group_index(pattern: &Regex, name: &str) -> Option<usize> {
    match name.parse::<usize>() {
        Ok(number) => (number < pattern.captures_len()).then_some(number),
        Err(_) => pattern.capture_names().position(|own| own == Some(name)),
    }
}

/// Returns a replacement in the syntax of the regex crate. Python's references `\1` and `\g<name>` work too, and so do
/// its escapes `\\`, `\n`, `\r` and `\t`.
pub(crate) fn replacement(pattern: &Regex, given: &str) -> Result<String, Error> {
    static REFERENCE: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"\$\$|\\([\\nrt])|\\([0-9]+)|\\g<(\w+)>|\$\{(\w+)\}|\$([0-9A-Za-z_]+)")
            .expect("the pattern is valid")
    });

    let mut missing = None;
    let converted = REFERENCE.replace_all(given, |found: &Captures<'_>| {
        let Some(group) = found.iter().skip(2).flatten().next() else {
            let text = match &found[0] {
                r"\\" => "\\",
                r"\n" => "\n",
                r"\r" => "\r",
                r"\t" => "\t",
                dollars => dollars,
            };
            return text.to_owned();
        };
        if group_index(pattern, group.as_str()).is_none() {
            missing = Some(found[0].to_owned());
        }
        format!("${{{}}}", group.as_str())
    });

    match missing {
        Some(reference) => Err(invalid(format!(
            "the pattern has no group for {}; write `${{1}}` before a letter or digit, and `$$` for a dollar sign",
            quoted(&reference)
        ))),
        None => Ok(converted.into_owned()),
    }
}
