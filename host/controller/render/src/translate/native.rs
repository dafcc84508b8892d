//! Runs a function of the native translator. It has no sandbox, so its work costs the unit's fuel, and a panic fails only
//! the unit.

use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
};

use haptic_model::{
    FindingCode, Severity,
    translation::{Aborted, Action, Block, Lookup, TranslationError, TranslationHost, Translator},
};
use minijinja::{Error, State, Value};
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use super::{Call, actions, lookups::Query, write_json};
use crate::session::safe;
use crate::{
    failure::Cause,
    fallback::OpenFallback,
    filters::METERED_BYTES_PER_FUEL,
    part::{self, OpenPart},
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
pub(super) fn charge(state: &State, bytes: usize) -> Result<(), Error> {
    if bytes > MAX_JSON_BYTES {
        let message = format!("the object needs a value of {bytes} bytes, over the limit of {MAX_JSON_BYTES}");
        return Err(Cause::data(FindingCode::InvalidValue, message)
            .hint("split the object")
            .into());
    }
    state.consume_fuel((bytes / METERED_BYTES_PER_FUEL) as u64)
}

/// Estimates the size of a value as JSON.
pub(super) fn size(value: &Json) -> usize {
    let content = match value {
        Json::String(text) => text.len(),
        Json::Array(items) => items.iter().map(size).sum(),
        Json::Object(fields) => fields.iter().map(|(name, field)| name.len() + size(field)).sum(),
        Json::Null | Json::Bool(_) | Json::Number(_) => 0,
    };
    VALUE_BYTES + content
}

pub(super) fn convert<T: DeserializeOwned>(value: &Json) -> Result<T, Error> {
    T::deserialize(value).map_err(|error| Cause::usage(format!("the translator has passed {error}")).into())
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
    fn lookup(&mut self, lookup: &Lookup) -> Result<Json, Aborted> {
        self.attempt(|state| {
            let key = lookup.key.iter().map(convert).collect::<Result<_, _>>()?;
            let path = lookup.path.iter().map(|name| Value::from(name.as_str())).collect();
            let found = Query(lookup.kind.to_owned(), lookup.name.clone(), key, path).perform(state, 0)?;
            if found.is_none() || found.is_undefined() {
                return Ok(Json::Null);
            }

            let mut text = Vec::new();
            write_json(&found, &mut text, 0)?;
            charge(state, text.len())?;
            serde_json::from_slice(&text).map_err(|error| {
                Cause::data(
                    FindingCode::InvalidValue,
                    format!("cannot read from {}: {error}", lookup.name),
                )
                .into()
            })
        })
    }

    fn call(&mut self, function: &str, argument: Json, keywords: Json) -> Result<(), Aborted> {
        self.attempt(|state| {
            charge(state, size(&argument) + size(&keywords))?;
            let keywords: BTreeMap<String, Value> = convert(&keywords)?;
            Call(function.to_owned(), convert(&argument)?, keywords).make(state)
        })
    }

    fn perform(&mut self, action: Action<'_>) -> Result<(), Aborted> {
        let printed = self.attempt(|state| actions::perform(state, action))?;
        self.text.push_str(printed.as_str().unwrap_or_default());
        Ok(())
    }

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
