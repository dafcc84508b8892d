//! Lists in the configuration: `words`, and the warning about a joined list that is printed as one word.
//!
//! `join` cannot print several words itself. Where a directive expects one value, an object could then append keywords
//! such as `if`.

use std::{
    collections::HashMap,
    sync::{Arc, LazyLock},
};

use haptic_model::{Finding, FindingCode};
use minijinja::{
    Error, State, Value,
    value::{Kwargs, StringInput},
};
use regex::Regex;

use super::{charge_bytes, lists::items};
use crate::{
    failure::Cause,
    filters::escape_with,
    session::{safe, with},
    sink,
};

/// The results of joins with white space in this render of a template, by the address of their text. Holding the text
/// keeps the address unique.
#[derive(Default)]
struct Joined(HashMap<usize, Arc<str>>);

/// Matches the end of an expression that prints a list joined with white space.
static PRINTED_JOIN: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(join\(\s*["'] +["'][^|]*|["'] +["']\.join\(.*\)\s*-?)\}\}"#).expect("the pattern is a constant")
});

/// Runs MiniJinja's `join`, and remembers the result if the separator is white space.
pub(super) fn join(
    state: &mut State,
    list: &Value,
    separator: Option<StringInput<'_>>,
    attribute: Option<&str>,
    kwargs: Kwargs,
) -> Result<Value, Error> {
    let is_blank = |text: &str| !text.is_empty() && text.trim().is_empty();
    let has_spaces = match &separator {
        Some(separator) => !separator.is_safe() && is_blank(separator.as_str()),
        None => kwargs.peek::<Option<&str>>("d").ok().flatten().is_some_and(is_blank),
    };
    let joined = minijinja::filters::join(state, list, separator, attribute, kwargs)?;
    let Some(text) = has_spaces.then(|| joined.to_str()).flatten() else {
        return Ok(joined);
    };
    state
        .get_or_insert_extension_with(Joined::default)
        .0
        .insert(text.as_ptr().addr(), Arc::clone(&text));
    // A short string is stored inline and has no stable address, unless it is created from an `Arc`.
    Ok(if joined.is_safe() { joined } else { Value::from(text) })
}

/// Reports a warning if `value`, which is being printed into the configuration, was joined with white space. The
/// warning is about the template, so it names no object.
pub(crate) fn warn_if_joined(state: &State, value: &Value) -> Result<(), Error> {
    let Some(Joined(joined)) = state.get_extension() else {
        return Ok(());
    };
    if !value
        .as_str()
        .is_some_and(|text| joined.contains_key(&text.as_ptr().addr()))
    {
        return Ok(());
    }
    with(|session| {
        let source = session
            .names
            .template(state.name())
            .map_or("", |template| &*template.source);
        let line = (1..)
            .zip(source.lines())
            .find(|(_, line)| PRINTED_JOIN.is_match(line))
            .map_or(0, |(line, _)| line);
        let finding = Finding::warning(
            FindingCode::TemplateWarning,
            "a list joined with spaces is printed as one word",
        )
        .at(session.names.display(state.name()), line, 0)
        .hint("print one word per item with `| words`, or add `| token` after the join if one word is intended");
        let findings = &mut session.records().findings;
        if !findings.contains(&finding) {
            findings.push(finding);
        }
    })
}

pub(super) fn words(state: &State, list: &Value) -> Result<Value, Error> {
    let mut line = String::new();
    for item in items(state, list, "words")? {
        let word = escape_with(&item, sink::token)?;
        let word = word.as_str().unwrap_or_default();
        if matches!(word, "if" | "unless") {
            return Err(Cause::unsafe_value(format!("the word `{word}` would start a condition")).into());
        }
        charge_bytes(state, word.len())?;
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(word);
    }
    Ok(safe(line))
}
