//! Runs a function of the native translator. It has no sandbox, so its work costs the unit's fuel, and a panic fails only
//! the unit.

mod collections;
mod decisions;
mod inputs;
mod outputs;
mod templates;
mod tls_files;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use haptic_model::{
    FindingCode, Severity,
    translation::{Aborted, Block, ParsedSettings, TranslationError, TranslationHost, Translator},
};
use minijinja::{Error, State, Value, value::Serde};
use serde_json::Value as Json;

pub(crate) use self::outputs::reports;
use super::{lookups::FUEL, write_json};
use crate::{
    failure::Cause,
    fallback::OpenFallback,
    filters::METERED_BYTES_PER_FUEL,
    part::{self, OpenPart},
    session::{safe, with},
};

/// The limit for a function's input, for its result, and for the result of a lookup.
const MAX_JSON_BYTES: usize = 16 << 20;
/// The size that a value counts as, apart from its text.
const VALUE_BYTES: usize = 4;

struct Host<'a, 'template, 'env> {
    state: &'a mut State<'template, 'env>,
    blocks: Vec<OpenBlock>,
    error: Option<Error>,
    /// What the function has printed.
    text: String,
    parsed_settings: Arc<ParsedSettings>,
}

enum OpenBlock {
    Fallback(OpenFallback),
    Part(OpenPart),
}

pub(super) fn run(
    translator: &dyn Translator,
    state: &mut State,
    function: &str,
    input: &[u8],
) -> Result<Value, Error> {
    charge(state, input.len())?;
    let input = str::from_utf8(input).expect("JSON is UTF-8");

    let mut host = Host {
        state,
        blocks: Vec::new(),
        error: None,
        text: String::new(),
        parsed_settings: with(|session| Arc::clone(&session.parsed_settings))?,
    };
    let result = catch_unwind(AssertUnwindSafe(|| translator.run(function, input, &mut host)));
    let output = match result {
        Ok(Ok(output)) => output,
        Ok(Err(TranslationError::InvalidInput(message))) => {
            return Err(host.unwind(Cause::data(FindingCode::InvalidValue, format!("{function}: {message}"))));
        }
        Ok(Err(TranslationError::Aborted)) | Err(_) => {
            // The message of a panic may quote a Secret.
            let cause = Cause::data(
                FindingCode::TemplateFailed,
                format!("{function} has failed on this object"),
            );
            return Err(host.unwind(cause.hint("this is a bug in haptic; report it with the object")));
        }
    };
    if let Some(error) = host.error {
        return Err(error);
    }

    if output == "null" {
        return Ok(safe(host.text));
    }

    charge(state, output.len())?;
    serde_json::from_str(&output)
        .map_err(|error| Cause::data(FindingCode::InvalidValue, format!("{function}: {error}")).into())
}

/// Pays for reading or writing JSON of this size.
fn charge(state: &State, bytes: usize) -> Result<(), Error> {
    if bytes > MAX_JSON_BYTES {
        let message = format!("the object needs a value of {bytes} bytes, over the limit of {MAX_JSON_BYTES}");
        return Err(Cause::data(FindingCode::InvalidValue, message)
            .hint("split the object")
            .into());
    }
    state.consume_fuel((bytes / METERED_BYTES_PER_FUEL) as u64)
}

/// Estimates the size of a value as JSON.
fn size(value: &Json) -> usize {
    let content = match value {
        Json::String(text) => text.len(),
        Json::Array(items) => items.iter().map(size).sum(),
        Json::Object(fields) => fields.iter().map(|(name, field)| name.len() + size(field)).sum(),
        Json::Null | Json::Bool(_) | Json::Number(_) => 0,
    };
    VALUE_BYTES + content
}

/// Converts an argument of the translator, and pays for it.
fn from_json(state: &State, value: &Json) -> Result<Value, Error> {
    charge(state, size(value))?;
    Ok(Value::from(Serde(value)))
}

/// Converts a result for the translator, and pays for it. None has no text.
fn to_json(state: &State, value: &Value) -> Result<Option<String>, Error> {
    if value.is_none() || value.is_undefined() {
        return Ok(None);
    }

    let text = json_text(value)?;
    charge(state, text.len())?;
    Ok(Some(text))
}

fn json_text(value: &Value) -> Result<String, Error> {
    let mut text = Vec::with_capacity(256);
    write_json(value, &mut text, 0)?;
    Ok(String::from_utf8(text).expect("JSON is UTF-8"))
}

fn variable(state: &State, name: &str) -> Value {
    state.lookup(name).unwrap_or_default()
}

// === impl Host ===

impl Host<'_, '_, '_> {
    /// Runs a step unless an earlier one has failed, and keeps its error.
    fn attempt<T>(&mut self, step: impl FnOnce(&mut State) -> Result<T, Error>) -> Result<T, Aborted> {
        if self.error.is_some() {
            return Err(Aborted);
        }
        step(self.state).map_err(|error| {
            self.error = Some(error);
            Aborted
        })
    }

    /// Runs a step that has a price, apart from the size of its result.
    fn look_up<T>(&mut self, step: impl FnOnce(&mut State) -> Result<T, Error>) -> Result<T, Aborted> {
        self.attempt(|state| {
            state.consume_fuel(FUEL)?;
            step(state)
        })
    }

    /// Runs a step whose result is the text that it prints.
    fn print(&mut self, step: impl FnOnce(&mut State) -> Result<Value, Error>) -> Result<(), Aborted> {
        let printed = self.attempt(step)?;
        self.text.push_str(printed.as_str().unwrap_or_default());
        Ok(())
    }

    /// Closes the blocks that are still open, and returns the first error.
    fn unwind(mut self, cause: Cause) -> Error {
        let first = self.error.take().unwrap_or_else(|| cause.into());
        while let Some(block) = self.blocks.pop() {
            let closed = match block {
                OpenBlock::Fallback(fallback) => fallback.close(),
                OpenBlock::Part(_) => part::leave(),
            };
            if let Err(error) = closed {
                return error;
            }
        }
        first
    }
}

impl TranslationHost for Host<'_, '_, '_> {
    fn spend(&mut self, steps: u64) -> Result<(), Aborted> {
        self.attempt(|state| state.consume_fuel(steps))
    }

    fn open(&mut self, block: Block) -> Result<(), Aborted> {
        let opened = self.attempt(|_| match block {
            Block::OnFailure => OpenFallback::open().map(OpenBlock::Fallback),
            Block::Part { field, at, severity } => Ok(OpenBlock::Part(
                OpenPart::open(Some(field), severity, false)?.at(at.map(Into::into)),
            )),
            Block::RejectablePart => OpenPart::open(None, Severity::Error, true).map(OpenBlock::Part),
        })?;
        self.blocks.push(opened);
        Ok(())
    }

    fn close(&mut self) -> Result<bool, Aborted> {
        let body = self.error.take().map_or(Ok(()), Err);
        let closed = match self.blocks.pop() {
            Some(OpenBlock::Fallback(fallback)) => fallback.close().and(body).map(|()| true),
            Some(OpenBlock::Part(part)) => part.close(body).map(|result| result.is_some()),
            None => body.map(|()| true),
        };
        self.attempt(|_| closed)
    }
}
