//! Python's methods of strings, maps and lists. Most come from `minijinja-contrib`.
//!
//! A method that takes text apart returns plain strings, even for escaped text: a piece of an escaped word is no longer
//! escaped.

use minijinja::{
    Error, ErrorKind, State, Value,
    value::{DynObject, Tuple, ValueKind, from_args},
};
use minijinja_contrib::pycompat;

use super::{charge_bytes, invalid};
use crate::resources;

const STRING_METHODS: &[&str] = &[
    "capitalize",
    "count",
    "endswith",
    "find",
    "format",
    "isalnum",
    "isalpha",
    "isascii",
    "isdigit",
    "islower",
    "isnumeric",
    "isspace",
    "isupper",
    "join",
    "lower",
    "lstrip",
    "partition",
    "removeprefix",
    "removesuffix",
    "replace",
    "rfind",
    "rpartition",
    "rstrip",
    "split",
    "splitlines",
    "startswith",
    "strip",
    "title",
    "upper",
];
const MAP_METHODS: &[&str] = &["get", "items", "keys", "values"];
/// The length of the longest number that `format` prints without a width or precision.
const MAX_NUMBER_BYTES: usize = 512;

pub(super) fn call(state: &mut State, value: &Value, method: &str, args: &[Value]) -> Result<Value, Error> {
    if resources::is_handle(value) {
        return Err(resources::unknown_method(method));
    }
    let is_string_method = STRING_METHODS.contains(&method);
    let is_map_method = MAP_METHODS.contains(&method);
    if !(is_string_method || is_map_method) || has_macro(value, method) {
        return Err(ErrorKind::UnknownMethod.into());
    }
    match value.kind() {
        ValueKind::String if is_string_method => string_method(state, value, method, args),
        ValueKind::Map if is_map_method => pycompat::unknown_method_callback(state, value, method, args),
        ValueKind::Seq if method == "count" => {
            state.consume_fuel(value.len().unwrap_or(0) as u64)?;
            pycompat::unknown_method_callback(state, value, method, args)
        }
        // An unknown method fails the whole render, but an object decides the type of its fields.
        kind => Err(invalid(format!("cannot call `{method}()` on a value of type {kind}"))),
    }
}

/// Returns true for an imported template or a map that has a macro of this name.
fn has_macro(value: &Value, name: &str) -> bool {
    // The engine's macro type is private, and only its debug output tells it from a map with the same fields.
    let is_macro = |entry: Value| {
        entry.len() == Some(3)
            && entry
                .get_attr("caller")
                .is_ok_and(|caller| caller.kind() == ValueKind::Bool)
            && format!("{entry:?}").starts_with("<macro ")
    };
    value.kind() == ValueKind::Map && value.get_attr(name).is_ok_and(is_macro)
}

fn string_method(state: &mut State, value: &Value, method: &str, args: &[Value]) -> Result<Value, Error> {
    let text = value.as_str().unwrap_or_default();
    match method {
        "join" => {
            let (list,): (&Value,) = from_args(args)?;
            return state.apply_filter("join", &[list.clone(), value.clone()]);
        }
        "removeprefix" | "removesuffix" => {
            let (affix,): (&str,) = from_args(args)?;
            let rest = if method == "removeprefix" {
                text.strip_prefix(affix)
            } else {
                text.strip_suffix(affix)
            };
            return Ok(Value::from(rest.unwrap_or(text)));
        }
        "partition" | "rpartition" => {
            let (separator,): (&str,) = from_args(args)?;
            let around = |(before, after)| [before, separator, after];
            let parts = if method == "partition" {
                text.split_once(separator).map_or([text, "", ""], around)
            } else {
                text.rsplit_once(separator).map_or(["", "", text], around)
            };
            return Ok(Value::from(Tuple::from(parts.map(Value::from))));
        }
        "title" if args.is_empty() => return Ok(Value::from(title(text))),
        "format" => charge_bytes(state, formatted_size(text, args)?)?,
        "split" | "splitlines" => {
            let pieces = match args.first().and_then(Value::as_str) {
                Some(separator) => text.matches(separator).count(),
                None => text.matches(char::is_whitespace).count(),
            };
            charge_bytes(state, pieces * size_of::<Value>())?;
        }
        // These compare the text with every item or character of the argument.
        "startswith" | "endswith" | "strip" | "lstrip" | "rstrip" => {
            let length = args.first().and_then(Value::len).unwrap_or(0);
            let cost = if method.ends_with("strip") {
                text.len() / 8
            } else {
                size_of::<Value>()
            };
            charge_bytes(state, length.saturating_mul(cost))?;
        }
        _ => {}
    }
    let plain = if value.is_safe() {
        Value::from(text)
    } else {
        value.clone()
    };
    pycompat::unknown_method_callback(state, &plain, method, args)
}

/// Capitalises each run of letters. The filter `title` differs, because its words can contain digits and punctuation.
fn title(text: &str) -> String {
    let mut titled = String::with_capacity(text.len());
    let mut follows_letter = false;
    for character in text.chars() {
        if follows_letter {
            titled.extend(character.to_lowercase());
        } else {
            titled.extend(character.to_uppercase());
        }
        follows_letter = character.is_lowercase() || character.is_uppercase();
    }

    titled
}

/// Returns an upper limit for the size of `pattern.format(args)`. Every number in a field may be a width.
fn formatted_size(pattern: &str, args: &[Value]) -> Result<usize, Error> {
    let mut longest = MAX_NUMBER_BYTES;
    for argument in args {
        let named = argument
            .as_object()
            .filter(|_| argument.is_kwargs())
            .and_then(DynObject::try_iter_pairs);
        let values = named.map_or_else(
            || vec![argument.clone()],
            |pairs| pairs.map(|(_, value)| value).collect(),
        );
        for value in values {
            if !matches!(value.kind(), ValueKind::String | ValueKind::Number | ValueKind::Bool) {
                return Err(invalid(format!(
                    "`format()` cannot format a value of type {}",
                    value.kind()
                )));
            }
            longest = longest.max(value.as_str().map_or(0, str::len));
        }
    }
    let fields = pattern.split('{').skip(1).map(|rest| {
        // A `}` before an alignment is the fill character.
        let end = rest
            .match_indices('}')
            .find(|(at, _)| !rest[at + 1..].starts_with(['<', '>', '^']));
        let numbers = end
            .map_or(rest, |(at, _)| &rest[..at])
            .split(|c: char| !c.is_ascii_digit())
            .filter(|digits| !digits.is_empty());
        let widths = numbers.map(|digits| digits.parse().unwrap_or(usize::MAX).saturating_mul(size_of::<char>()));
        widths.fold(longest, usize::saturating_add)
    });
    Ok(fields.fold(pattern.len(), usize::saturating_add))
}
