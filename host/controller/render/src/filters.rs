//! haptic's template filters: escaping, encodings, hashes and patterns.

use std::{collections::HashMap, sync::Arc};

use aws_lc_rs::hmac;
use base64::{DecodeError, Engine as _, prelude::BASE64_STANDARD};
use haptic_model::{Digest, FindingCode, traits::FilterCall, traits::TemplateFilters};
use minijinja::{
    Environment, Error, State, Value,
    value::{Kwargs, Rest, ValueKind, ValueOrKwargs},
};
use parking_lot::Mutex;
use regex::Regex;

use crate::{
    RawText, builtins,
    failure::Cause,
    filter_cache::Key,
    session::{ArgumentForm, safe, try_with, with},
    sink,
};

/// The maximum length of a pattern in bytes. Matching itself takes linear time.
const MAX_PATTERN: usize = 4096;
/// The capacity of the compiled pattern cache.
pub(crate) const MAX_PATTERNS: usize = 512;

/// The prefix of the filters that the bundled libraries call for every path. Their input costs fuel, also if the result
/// is cached, because a plugin's own limits apply only to one call.
const METERED_PREFIX: &str = "haptic_";
pub(crate) const METERED_BYTES_PER_FUEL: usize = 4;

/// haptic's filters, each with a one-line description for `haptic functions`.
pub(crate) const FILTERS: &[(&str, &str)] = &[
    (
        "b64decode",
        "b64decode(invalid=): decodes base64 to UTF-8; for other input, returns `invalid` or fails",
    ),
    ("b64encode", "encodes a string as base64"),
    ("basename", "returns the part after the last `/`"),
    (
        "dig",
        "dig(key…): returns the nested value at this path, or none if a key is missing",
    ),
    ("fromjson", "parses a JSON string"),
    (
        "glob_match",
        "glob_match(pattern): tests whether the whole string matches; supports `*` and `?`",
    ),
    ("hmac_sha256", "hmac_sha256(key): returns the HMAC-SHA256 as hex"),
    (
        "literal",
        "escapes a value as one word for a position that is not a log-format string",
    ),
    ("log_format", "escapes a value as one word for a log-format string"),
    (
        "raw",
        "prints a value without escaping; requires templating.rawText: Allowed",
    ),
    (
        "regex_escape",
        "returns a regular expression that matches the value literally, in HAProxy or in a regex filter",
    ),
    (
        "regex_match",
        "regex_match(pattern): tests whether the string contains a match",
    ),
    (
        "regex_replace",
        "regex_replace(pattern, replacement): replaces every match; refer to groups as `\\1`, `\\g<name>`, `$1` or `${name}`",
    ),
    (
        "regex_search",
        "regex_search(pattern, group…): returns the first match, or a list of the given groups such as `\"\\\\1\"` or \
         `\"\\\\g<name>\"`; none if nothing matches",
    ),
    ("sha256", "returns the SHA-256 digest as hex"),
    (
        "token",
        "escapes a value as one configuration word (the default when printing)",
    ),
];

/// MiniJinja's built-in filters, whose names plugins may not use.
const ENGINE_FILTERS: &[&str] = &[
    "abs",
    "attr",
    "batch",
    "bool",
    "capitalize",
    "chain",
    "count",
    "d",
    "default",
    "dictsort",
    "e",
    "escape",
    "first",
    "float",
    "format",
    "groupby",
    "indent",
    "int",
    "items",
    "join",
    "keys",
    "last",
    "length",
    "lines",
    "list",
    "lower",
    "map",
    "max",
    "min",
    "pprint",
    "reject",
    "rejectattr",
    "replace",
    "reverse",
    "round",
    "safe",
    "select",
    "selectattr",
    "slice",
    "sort",
    "split",
    "string",
    "sum",
    "title",
    "tojson",
    "trim",
    "unique",
    "upper",
    "urlencode",
    "values",
    "zip",
];

/// A cache of compiled patterns. They are shared and not cloned, because a cloned `Regex` must rebuild its automaton.
pub(crate) type Patterns = Arc<Mutex<HashMap<String, Arc<Regex>>>>;

pub(crate) fn register(env: &mut Environment<'static>) {
    // `safe` would let object values bypass escaping. Only `raw` may do that, and only if the configuration allows it.
    for name in ["safe", "escape", "e", "urlencode"] {
        env.remove_filter(name);
    }
    env.add_filter("token", |value: &Value| escape_with(value, sink::token));
    env.add_filter("literal", |value: &Value| escape_with(value, sink::literal));
    env.add_filter("log_format", |value: &Value| escape_with(value, sink::log_format));
    env.add_filter("regex_escape", builtins::ansible::regex_escape);
    env.add_filter("raw", raw);
    env.add_filter("tojson", tojson);
    env.add_filter("b64decode", b64decode_or);
    env.add_filter("b64encode", |text: &str| BASE64_STANDARD.encode(text));
    env.add_filter("basename", |text: &str| {
        text.rsplit('/').next().unwrap_or_default().to_owned()
    });
    env.add_filter("sha256", |text: &str| Digest::compute(text.as_bytes()).to_string());
    env.add_filter("hmac_sha256", hmac_sha256);
    env.add_filter("dig", |value: &Value, path: &[Value]| dig(value, path));
    env.add_filter("fromjson", fromjson);
    env.add_filter("glob_match", glob_match);
    let patterns = Patterns::default();
    builtins::register(env, &patterns);
    let cache = Arc::clone(&patterns);
    env.add_filter("regex_match", move |text: &str, pattern: &str| -> Result<bool, Error> {
        Ok(compile(&cache, pattern)?.is_match(text))
    });
    let cache = Arc::clone(&patterns);
    env.add_filter(
        "regex_search",
        move |state: &State, text: &str, pattern: &str, groups: &[Value]| -> Result<Value, Error> {
            let pattern = compile(&cache, pattern)?;
            builtins::ansible::search(state, &pattern, text, groups)
        },
    );
    env.add_filter(
        "regex_replace",
        move |text: &str, pattern: &str, replacement: &str| -> Result<String, Error> {
            let pattern = compile(&patterns, pattern)?;
            let replacement = builtins::ansible::replacement(&pattern, replacement)?;
            Ok(pattern.replace_all(text, replacement).into_owned())
        },
    );
}

/// Registers the plugins' filters, and returns a description of each one whose name is already taken.
pub(crate) fn register_plugins(env: &mut Environment<'static>, filters: &dyn TemplateFilters) -> Vec<String> {
    let ours = FILTERS.iter().map(|(name, _)| *name);
    let taken: Vec<&str> = ours.chain(ENGINE_FILTERS.iter().copied()).collect();
    let mut conflicts = Vec::new();
    for (index, declaration) in (0..).zip(filters.declared()) {
        if taken.contains(&declaration.name.as_str()) {
            conflicts.push(format!(
                "plugin `{}`, filter `{}`",
                declaration.plugin, declaration.name
            ));
            continue;
        }
        let filter = PluginFilter {
            index,
            name: declaration.name.clone(),
        };
        env.add_filter(
            declaration.name,
            move |state: &State, value: &Value, arguments: Rest<ValueOrKwargs>| {
                filter.apply(state, value, arguments.into_values())
            },
        );
    }
    conflicts
}

/// A filter provided by a plugin.
struct PluginFilter {
    /// The filter's index among all plugin filters.
    index: u32,
    name: String,
}

impl PluginFilter {
    /// Applies the filter. Extracts keyword arguments by hand, because a `Kwargs` parameter would allocate on every
    /// call.
    fn apply(&self, state: &State, value: &Value, mut positional: Vec<Value>) -> Result<Value, Error> {
        let named = positional
            .pop_if(|last| last.is_kwargs())
            .map(Kwargs::try_from)
            .transpose()?;
        let mut key = Key::new(with(|session| session.filter_cache.take_buffer())?, self.index);
        // Build the key outside of `with`, because serializing an object may access the session.
        key.value(value)?;
        positional.iter().try_for_each(|argument| key.value(argument))?;
        let mut names = Vec::new();
        if let Some(named) = &named {
            for name in named.args() {
                let argument: Value = named.get(name)?;
                key.name(name);
                key.value(&argument)?;
                names.push((name, argument));
            }
        }
        if self.name.starts_with(METERED_PREFIX) {
            state.consume_fuel((key.size() / METERED_BYTES_PER_FUEL) as u64)?;
        }
        match with(|session| session.filter_cache.get(key))? {
            Ok(result) => Ok(result),
            Err(key) => self.call_plugin(key, value, &positional, &names),
        }
    }

    fn call_plugin(
        &self,
        key: Key,
        value: &Value,
        positional: &[Value],
        named: &[(&str, Value)],
    ) -> Result<Value, Error> {
        let value = key
            .first_json()
            .map_or_else(|| json(value), |text| Ok(text.to_owned()))?;
        let positional = positional.iter().map(json).collect::<Result<Vec<_>, _>>()?;
        let named = named
            .iter()
            .map(|(name, argument)| Ok(((*name).to_owned(), json(argument)?)));
        let named = named.collect::<Result<Vec<_>, Error>>()?;
        let call = FilterCall {
            filter: &self.name,
            value: &value,
            positional: &positional,
            named: &named,
        };
        let text = try_with(|session| session.call_filter(call, ArgumentForm::Canonical))?;
        let result = serde_json::from_str::<Value>(&text).map_err(|error| {
            let filter = &self.name;
            Cause::system(
                FindingCode::PluginFailed,
                format!("filter `{filter}` returned invalid JSON: {error}"),
            )
        })?;
        with(|session| session.filter_cache.put(key, result.clone(), &text))?;
        Ok(result)
    }
}

fn json(value: &Value) -> Result<String, Error> {
    serde_json::to_string(value).map_err(|error| not_serializable(&error))
}

/// Appends the same JSON that [`json`] returns.
pub(crate) fn json_into(text: &mut Vec<u8>, value: &Value) -> Result<(), Error> {
    serde_json::to_writer(text, value).map_err(|error| not_serializable(&error))
}

fn not_serializable(error: &serde_json::Error) -> Error {
    Cause::data(
        FindingCode::InvalidValue,
        format!("a filter argument cannot be converted to JSON: {error}"),
    )
    .into()
}

pub(crate) fn escape_with(value: &Value, sink: impl Fn(&str) -> Result<String, String>) -> Result<Value, Error> {
    if value.is_safe() {
        // The copy is not the result of a `join`, so printing it causes no warning.
        return Ok(safe(value.as_str().unwrap_or_default()));
    }
    let text = match value.kind() {
        ValueKind::String | ValueKind::Number | ValueKind::Bool => plain(value),
        kind => {
            return Err(Cause::data(
                FindingCode::InvalidValue,
                format!("a {kind} cannot be printed as one word"),
            )
            .into());
        }
    };
    Ok(safe(sink(&text).map_err(Cause::unsafe_value)?))
}

/// Formats a scalar in HAProxy's spelling (`true`) instead of Python's (`True`).
pub(crate) fn plain(value: &Value) -> String {
    match value.kind() {
        ValueKind::Bool => if value.is_true() { "true" } else { "false" }.to_owned(),
        _ => value.to_string(),
    }
}

fn raw(value: &Value) -> Result<Value, Error> {
    if with(|session| session.raw_text)? == RawText::Refused {
        return Err(Cause::data(FindingCode::UnsafeValue, "the `raw` filter is disabled")
            .hint(
                "set spec.templating.rawText to Allowed in the HAProxyTemplateConfig if you trust the authors of \
                 the objects",
            )
            .into());
    }
    let text = plain(value);
    if text.contains(sink::MARKS) || text.contains('\0') {
        return Err(Cause::unsafe_value("raw text contains a control character").into());
    }
    Ok(safe(text))
}

/// Prints JSON as it is. In a template that may be configuration, its strings get JSON's escapes for the characters that
/// HAProxy would interpret.
fn tojson(state: &State, value: &Value, indent: Option<Value>, kwargs: Kwargs) -> Result<Value, Error> {
    let json = minijinja::filters::tojson(value, indent, kwargs)?;
    if !crate::compile::prints_configuration(state) {
        return Ok(json);
    }

    let mut escaped = String::new();
    let mut characters = json.as_str().unwrap_or_default().chars();
    while let Some(character) = characters.next() {
        match character {
            '$' => escaped.push_str(r"\u0024"),
            '%' => escaped.push_str(r"\u0025"),
            '\\' => match characters.next() {
                Some('n') => escaped.push_str(r"\u000a"),
                Some('r') => escaped.push_str(r"\u000d"),
                other => escaped.extend(['\\'].into_iter().chain(other)),
            },
            _ => escaped.push(character),
        }
    }
    Ok(safe(escaped))
}

fn b64decode_or(state: &State, text: &str, kwargs: Kwargs) -> Result<String, Error> {
    let invalid: Option<String> = kwargs.get("invalid")?;
    kwargs.assert_all_used()?;
    b64decode(text)
        .inspect(|decoded| crate::secret_texts::record(state, decoded))
        .or_else(|error| invalid.ok_or(error))
}

fn b64decode(text: &str) -> Result<String, Error> {
    let joined: String = text.split_ascii_whitespace().collect();
    let bytes = BASE64_STANDARD.decode(joined).map_err(|error| {
        // The decoder's own message quotes a byte, which may be part of a Secret.
        let problem = match error {
            DecodeError::InvalidByte(offset, _) | DecodeError::InvalidLastSymbol { offset, .. } => {
                format!("character {} is invalid", offset + 1)
            }
            DecodeError::InvalidLength(_) | DecodeError::InvalidPadding => "its length is wrong".to_owned(),
        };
        Cause::data(FindingCode::InvalidValue, format!("the value is not base64: {problem}"))
    })?;
    String::from_utf8(bytes)
        .map_err(|_| Cause::data(FindingCode::InvalidValue, "the base64-decoded value is not UTF-8 text").into())
}

fn hmac_sha256(text: &str, key: &str) -> String {
    hex::encode(hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()),
        text.as_bytes(),
    ))
}

pub(crate) fn dig(value: &Value, path: &[Value]) -> Value {
    let mut current = value.clone();
    for step in path {
        match current.get_item(step) {
            Ok(next) if !next.is_undefined() => current = next,
            _ => return Value::from(()),
        }
    }
    current
}

fn fromjson(text: &str) -> Result<Value, Error> {
    serde_json::from_str::<Value>(text)
        .map_err(|error| Cause::data(FindingCode::InvalidValue, format!("the value is not JSON: {error}")).into())
}

fn glob_match(text: &str, pattern: &str) -> bool {
    let text: Vec<char> = text.chars().collect();
    let pattern: Vec<char> = pattern.chars().collect();
    let mut at = (0, 0);
    let mut star = None;
    while at.0 < text.len() {
        match pattern.get(at.1) {
            Some('*') => {
                star = Some((at.0, at.1 + 1));
                at.1 += 1;
            }
            Some(c) if *c == '?' || *c == text[at.0] => at = (at.0 + 1, at.1 + 1),
            _ => match star {
                Some((from, after)) => {
                    star = Some((from + 1, after));
                    at = (from + 1, after);
                }
                None => return false,
            },
        }
    }
    pattern[at.1..].iter().all(|c| *c == '*')
}

pub(crate) fn compile(patterns: &Patterns, pattern: &str) -> Result<Arc<Regex>, Error> {
    if pattern.len() > MAX_PATTERN {
        return Err(Cause::data(FindingCode::InvalidValue, "the pattern is longer than 4096 bytes").into());
    }
    let mut cache = patterns.lock();
    if let Some(regex) = cache.get(pattern) {
        return Ok(Arc::clone(regex));
    }
    let regex = Regex::new(pattern).map_err(|error| {
        // The earlier lines repeat the pattern.
        let error = error.to_string();
        let error = error
            .lines()
            .next_back()
            .unwrap_or_default()
            .trim_start_matches("error: ");
        Cause::data(
            FindingCode::InvalidValue,
            format!("{} is not a valid regular expression: {error}", sink::quoted(pattern)),
        )
    })?;
    if cache.len() >= MAX_PATTERNS {
        cache.clear();
    }
    let regex = Arc::new(regex);
    cache.insert(pattern.to_owned(), Arc::clone(&regex));
    Ok(regex)
}
