//! Replacements for the filters and tests of MiniJinja whose results differ from Jinja's.

use haptic_model::FindingCode;
use minijinja::{
    Environment, Error, State, Value,
    value::{Kwargs, Rest, StringInput, ValueKind, ValueOrKwargs, from_args},
};

use super::{charge_bytes, invalid};
use crate::failure::Cause;

const DEFAULT_INDENT: usize = 4;
/// The words that Rust parses as floating-point numbers, but that have no integer value.
const NOT_FINITE: [&str; 3] = ["inf", "infinity", "nan"];
const CONVERSION_HINT: &str = "convert the string with `| int`, or a list of strings with `| map(\"int\")`";

pub(super) fn register(env: &mut Environment<'static>) {
    env.add_filter("float", float);
    env.add_filter("indent", indent);
    env.add_filter("int", int);
    env.add_filter("map", map);

    env.add_test("divisibleby", is_divisible_by);
    env.add_test("even", is_even);
    env.add_test("iterable", is_iterable);
    env.add_test("odd", is_odd);
    env.add_test("sequence", is_sequence);

    add_comparison(env, &["ge", ">="], minijinja::tests::is_ge);
    add_comparison(env, &["gt", "greaterthan", ">"], minijinja::tests::is_gt);
    add_comparison(env, &["le", "<="], minijinja::tests::is_le);
    add_comparison(env, &["lt", "lessthan", "<"], minijinja::tests::is_lt);
}

fn int(
    state: &State,
    value: &Value,
    default: Option<Value>,
    base: Option<u32>,
    kwargs: Kwargs,
) -> Result<Value, Error> {
    let Some(text) = value.as_str() else {
        return minijinja::filters::int(state, value, default, base, kwargs);
    };

    let mut number = bare_number(text);
    let unsigned = number.trim_start_matches(['+', '-']);
    if NOT_FINITE.iter().any(|word| unsigned.eq_ignore_ascii_case(word)) {
        // The engine treats an empty string like any other text that is not a number.
        number.clear();
    }

    minijinja::filters::int(state, &Value::from(number), default, base, kwargs)
        .map_err(|error| explain_parse_error(error, "int"))
}

fn float(state: &State, value: &Value, default: Option<Value>, kwargs: Kwargs) -> Result<Value, Error> {
    let Some(text) = value.as_str() else {
        return minijinja::filters::float(state, value, default, kwargs);
    };

    minijinja::filters::float(state, &Value::from(bare_number(text)), default, kwargs)
        .map_err(|error| explain_parse_error(error, "float"))
}

/// Removes the white space around a number, and the underscores that group its digits.
fn bare_number(text: &str) -> String {
    let text = text.trim();
    let is_digits = |group: &str| !group.is_empty() && group.bytes().all(|byte| byte.is_ascii_digit());
    if text.trim_start_matches(['+', '-']).split(['_', '.']).all(is_digits) {
        return text.replace('_', "");
    }

    text.to_owned()
}

/// Replaces the message of Rust's float parser. The text is not quoted, because it may come from a Secret.
fn explain_parse_error(error: Error, filter: &str) -> Error {
    let is_from_parser = error
        .detail()
        .is_some_and(|detail| detail.contains("float literal") || detail.contains("parse float"));
    if !is_from_parser {
        return error;
    }

    let message = format!("`{filter}` received a string that is not a number");
    let hint = format!("correct the value, or provide a default as in `| {filter}(0)`");
    Cause::data(FindingCode::InvalidValue, message).hint(hint).into()
}

/// Indents text. Unlike the engine's filter, it keeps a final line break.
fn indent(state: &State, arguments: Rest<ValueOrKwargs>) -> Result<Value, Error> {
    // The engine passes at most five parameters, including the state.
    type Arguments<'a> = (StringInput<'a>, Option<usize>, Option<bool>, Option<bool>, Kwargs);

    let arguments = arguments.into_values();
    let (text, width, first, blank, kwargs): Arguments<'_> = from_args(&arguments)?;
    let width = width.or(kwargs.get::<Option<usize>>("width")?);
    let first = first.or(kwargs.get::<Option<bool>>("first")?);
    let blank = blank.or(kwargs.get::<Option<bool>>("blank")?);
    kwargs.assert_all_used()?;

    let width = width.unwrap_or(DEFAULT_INDENT);
    let lines = text.as_str().split('\n');
    charge_bytes(state, width.saturating_mul(lines.clone().count()))?;

    let margin = " ".repeat(width);
    let mut indented = String::new();
    for (index, line) in lines.enumerate() {
        let has_margin = if index == 0 {
            first == Some(true)
        } else {
            indented.push('\n');
            blank == Some(true) || !matches!(line, "" | "\r")
        };
        if has_margin {
            indented.push_str(&margin);
        }
        indented.push_str(line);
    }

    Ok(text.preserve_safety(indented))
}

/// Runs the engine's `map`, except for a filter with keyword arguments, which the engine would drop.
fn map(state: &mut State, list: Value, arguments: Rest<ValueOrKwargs>) -> Result<Value, Error> {
    let has_filter = arguments.first().is_some_and(|first| first.as_str().is_some());
    let has_keywords = arguments.last().is_some_and(|last| last.is_kwargs());
    if !(has_filter && has_keywords) {
        return minijinja::filters::map(state, list, arguments).map(Value::from);
    }

    let mut arguments = arguments.into_values();
    let filter = arguments[0].to_string();
    let items = minijinja::filters::list(state, list)?;

    let mut results = Vec::new();
    for item in items.try_iter()? {
        state.consume_fuel(1)?;
        charge_bytes(state, shallow_size(&item))?;

        // The item takes the place of the filter's name.
        arguments[0] = item;
        let result = state.apply_filter(&filter, &arguments)?;
        charge_bytes(state, shallow_size(&result))?;
        results.push(result);
    }

    Ok(Value::from(results))
}

/// Returns the bytes of a string, or of the slots of a list or a map.
fn shallow_size(value: &Value) -> usize {
    match value.as_str() {
        Some(text) => text.len(),
        None => value.len().unwrap_or(0).saturating_mul(size_of::<Value>()),
    }
}

/// Returns whether a value has a length and items, which a string and a map have too.
fn is_sequence(value: &Value) -> bool {
    // A slice or a sum of lists has the kind `Iterable`.
    matches!(value.kind(), ValueKind::Iterable | ValueKind::Map | ValueKind::String)
        || minijinja::tests::is_sequence(value)
}

fn is_iterable(value: &Value) -> bool {
    !value.is_none() && minijinja::tests::is_iterable(value)
}

fn is_even(value: &Value) -> Result<bool, Error> {
    reject_string(value, "even")?;
    Ok(minijinja::tests::is_even(value.clone()))
}

fn is_odd(value: &Value) -> Result<bool, Error> {
    reject_string(value, "odd")?;
    Ok(minijinja::tests::is_odd(value.clone()))
}

fn is_divisible_by(value: &Value, divisor: &Value) -> Result<bool, Error> {
    reject_string(value, "divisibleby")?;
    reject_string(divisor, "divisibleby")?;
    if divisor.is_number() && !divisor.is_true() {
        return Err(invalid("`divisibleby` cannot divide by zero"));
    }

    Ok(minijinja::tests::is_divisibleby(value, divisor))
}

/// Fails for a string, for which the engine's test is false whatever its digits are.
fn reject_string(value: &Value, test: &str) -> Result<(), Error> {
    if value.kind() != ValueKind::String {
        return Ok(());
    }

    let message = format!("the test `{test}` expects a number, not a string");
    Err(Cause::data(FindingCode::InvalidValue, message)
        .hint(CONVERSION_HINT)
        .into())
}

fn add_comparison(env: &mut Environment<'static>, names: &[&'static str], compare: fn(&Value, &Value) -> bool) {
    for name in names {
        env.add_test(*name, move |left: &Value, right: &Value| -> Result<bool, Error> {
            reject_string_and_number(left, right)?;
            Ok(compare(left, right))
        });
    }
}

/// Fails for a string and a number, because the engine orders every string after every number.
fn reject_string_and_number(left: &Value, right: &Value) -> Result<(), Error> {
    let kinds = [left.kind(), right.kind()];
    if !(kinds.contains(&ValueKind::String) && kinds.contains(&ValueKind::Number)) {
        return Ok(());
    }

    let message = "a string cannot be compared with a number";
    Err(Cause::data(FindingCode::InvalidValue, message)
        .hint(CONVERSION_HINT)
        .into())
}
