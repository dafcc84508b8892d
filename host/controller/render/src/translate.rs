//! `translate`, which lets the native translator or a pure filter read objects and make declarations.
//! This crate's README has the protocol for filters.

mod lookups;
mod native;

use std::collections::BTreeMap;

use haptic_model::{FindingCode, traits::FilterCall};
use minijinja::{
    Error, State, Value,
    value::{DynObject, Kwargs, ValueKind},
};
use serde::Deserialize;

pub(crate) use self::native::reports;
use crate::{
    failure::Cause,
    fallback,
    filters::{METERED_BYTES_PER_FUEL, json_into},
    session::{ArgumentForm, try_with, with},
};

/// The functions that a filter may call.
const FUNCTIONS: [&str; 8] = [
    "crt_list_entry",
    "emit",
    "fail",
    "map_entry",
    "on_failure",
    "resource",
    "status",
    "warn",
];
/// The number of times that one translation may call its filter.
const MAX_ROUNDS: usize = 64;
/// The number of translations that may be open at once.
const MAX_NESTING: usize = 4;
const MAX_INPUT_DEPTH: usize = 128;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Response {
    lookups: Vec<lookups::Query>,
    calls: Vec<Call>,
    value: Option<Value>,
}

/// A function's name, its positional argument and its keyword arguments.
#[derive(Deserialize)]
struct Call(String, Value, BTreeMap<String, Value>);

/// `translate(filter, input)`: runs a function of the translator, or a filter, and returns its value.
pub(crate) fn translate(state: &mut State, filter: &str, input: &Value) -> Result<Value, Error> {
    let mut json = Vec::with_capacity(1024);
    write_json(input, &mut json, 0)?;
    run(state, filter, &json, 0)
}

fn run(state: &mut State, filter: &str, input: &[u8], nesting: usize) -> Result<Value, Error> {
    match with(|session| session.translator.clone())? {
        Some(translator) if translator.has_function(filter) => native::run(&*translator, state, filter, input),
        _ => run_filter(state, filter, input, nesting),
    }
}

/// Calls a filter until it has all its lookups, makes its calls, and returns its value.
fn run_filter(state: &mut State, filter: &str, input: &[u8], nesting: usize) -> Result<Value, Error> {
    let mut found = Vec::new();
    for _ in (0..MAX_ROUNDS).filter(|_| nesting < MAX_NESTING) {
        let request = [br#"{"found":["#, &found[..], br#"],"input":"#, input, b"}"].concat();
        state.consume_fuel((request.len() / METERED_BYTES_PER_FUEL) as u64)?;
        let value = str::from_utf8(&request).expect("JSON is UTF-8");
        let text = try_with(|session| {
            session.call_filter(
                FilterCall {
                    filter,
                    value,
                    positional: &[],
                    named: &[],
                },
                ArgumentForm::Verbatim,
            )
        })?;
        let response: Response = serde_json::from_str(&text)
            .map_err(|error| Cause::usage(format!("filter `{filter}` returned no translation: {error}")))?;
        if response.lookups.is_empty() {
            make_calls(state, response.calls)?;
            return Ok(response.value.unwrap_or(Value::from(())));
        }
        for query in &response.lookups {
            found.extend(if found.is_empty() { &b"["[..] } else { b",[" });
            serde_json::to_writer(&mut found, query).expect("the query came from JSON");
            found.push(b',');
            let start = found.len();
            write_json(&query.perform(state, nesting)?, &mut found, 0)?;
            // This limits the results that are collected before the next round pays for them.
            state.consume_fuel(((found.len() - start) / (4 * METERED_BYTES_PER_FUEL)) as u64)?;
            found.push(b']');
        }
    }
    let message =
        format!("filter `{filter}` exceeds {MAX_ROUNDS} rounds of lookups, or {MAX_NESTING} nested translations");
    Err(Cause::data(FindingCode::PluginFailed, message)
        .hint("split the object, or fix the plugin")
        .into())
}

fn make_calls(state: &mut State, calls: Vec<Call>) -> Result<(), Error> {
    calls.into_iter().try_for_each(|call| call.make(state))
}

/// Appends a value as JSON. Most of an input consists of stored objects, which have a faster writer.
fn write_json(value: &Value, text: &mut Vec<u8>, depth: usize) -> Result<(), Error> {
    let brackets = match value.kind() {
        ValueKind::Map => b"{}",
        ValueKind::Seq | ValueKind::Iterable => b"[]",
        _ => return json_into(text, value),
    };
    if haptic_store::write_packed_json(value, text) {
        return Ok(());
    }
    if depth == MAX_INPUT_DEPTH {
        let message = format!("the input of `translate` has more than {MAX_INPUT_DEPTH} levels");
        return Err(Cause::data(FindingCode::InvalidValue, message).into());
    }
    text.push(brackets[0]);
    let start = text.len();
    let separate = |text: &mut Vec<u8>| text.extend((text.len() > start).then_some(b','));
    if value.kind() == ValueKind::Map {
        for (name, field) in value
            .as_object()
            .and_then(DynObject::try_iter_pairs)
            .into_iter()
            .flatten()
        {
            separate(text);
            json_into(
                text,
                &if name.kind() == ValueKind::String {
                    name
                } else {
                    name.to_string().into()
                },
            )?;
            text.push(b':');
            write_json(&field, text, depth + 1)?;
        }
    } else {
        for item in value.try_iter()? {
            separate(text);
            write_json(&item, text, depth + 1)?;
        }
    }
    text.push(brackets[1]);
    Ok(())
}

impl Call {
    fn make(self, state: &mut State) -> Result<(), Error> {
        let Self(name, first, mut keywords) = self;
        let function = FUNCTIONS
            .contains(&name.as_str())
            .then(|| state.lookup(&name))
            .flatten();
        let function = function.ok_or_else(|| Cause::usage(format!("a translation cannot call `{name}`")))?;

        let mut arguments = match name.as_str() {
            "on_failure" if first.is_none() => Vec::new(),
            "on_failure" => {
                let body = first
                    .try_iter()?
                    .map(|call| Call::from_call(&call))
                    .collect::<Result<_, _>>()?;
                return fallback::set_aside(|| make_calls(state, body));
            }
            "status" => vec![state.lookup("item").unwrap_or_default(), first],
            "crt_list_entry" => vec![first, keywords.remove("certificate").unwrap_or_default()],
            _ => vec![first],
        };
        if !keywords.is_empty() {
            arguments.push(Kwargs::from_iter(keywords).into());
        }
        function.call(state, &arguments).map(drop)
    }

    fn from_call(call: &Value) -> Result<Self, Error> {
        let keywords = call.get_item_by_index(2)?;
        let pairs = keywords
            .try_iter()?
            .map(|name| Ok((name.to_string(), keywords.get_item(&name)?)));
        Ok(Self(
            call.get_item_by_index(0)?.to_string(),
            call.get_item_by_index(1)?,
            pairs.collect::<Result<_, Error>>()?,
        ))
    }
}
