//! The filters that have the names of Ansible's, with the meanings that they have there.

use std::sync::LazyLock;

use haptic_model::FindingCode;
use minijinja::{Error, Value, value::ValueKind};
use regex::{Captures, Regex};

use super::invalid;
use crate::{failure::Cause, filters::plain, sink::quoted};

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

/// Returns a replacement in the syntax of the regex crate. Python's references `\1` and `\g<name>` work too.
pub(crate) fn replacement(pattern: &Regex, given: &str) -> Result<String, Error> {
    static REFERENCE: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"\$\$|\\(?<literal>\\[0-9g])|\\([0-9]+)|\\g<(\w+)>|\$\{(\w+)\}|\$([0-9A-Za-z_]+)")
            .expect("the pattern is valid")
    });
    let has_group = |name: &str| match name.parse::<usize>() {
        Ok(number) => number < pattern.captures_len(),
        Err(_) => pattern.capture_names().any(|own| own == Some(name)),
    };

    let mut missing = None;
    let converted = REFERENCE.replace_all(given, |found: &Captures<'_>| {
        let Some(group) = found.iter().skip(2).flatten().next() else {
            return found.name("literal").map_or("$$", |text| text.as_str()).to_owned();
        };
        if !has_group(group.as_str()) {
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
