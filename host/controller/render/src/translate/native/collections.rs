//! The collections in which the translator's units pass values to each other.

use haptic_model::translation::{CollectedValue, Collections, HostResult, KeyPart, NativeValue};
use minijinja::{Error, State};

use super::{Host, VALUE_BYTES, charge, to_json};
use crate::{
    strings,
    values::{self, EmittedValue, Part},
};

/// Converts a key, and pays for it.
fn parts(state: &State, key: &[KeyPart]) -> Result<Box<[Part]>, Error> {
    charge(state, key.iter().map(size).sum())?;
    let parts = key.iter().map(|part| match part {
        KeyPart::Number(number) => Part::Number(*number),
        KeyPart::Text(text) => Part::Text(strings::shared(text)),
    });
    Ok(parts.collect())
}

fn owned_part(part: &Part) -> KeyPart<'static> {
    match part {
        Part::Number(number) => KeyPart::Number(*number),
        Part::Text(text) => KeyPart::Text(text.to_string().into()),
    }
}

fn size(part: &KeyPart) -> usize {
    match part {
        KeyPart::Number(_) => VALUE_BYTES,
        KeyPart::Text(text) => VALUE_BYTES + text.len(),
    }
}

fn collected(state: &State, value: &EmittedValue) -> Result<CollectedValue, Error> {
    if let EmittedValue::Native(value, bytes) = value {
        charge(state, VALUE_BYTES)?;
        return Ok(CollectedValue::Native {
            value: value.clone(),
            bytes: *bytes as usize,
        });
    }

    let text = to_json(state, &value.value())?;
    Ok(CollectedValue::Json(text.unwrap_or_else(|| "null".to_owned())))
}

impl Collections for Host<'_, '_, '_> {
    fn emit(&mut self, collection: &str, key: &[KeyPart], value: Box<dyn NativeValue>, bytes: usize) -> HostResult<()> {
        self.attempt(|state| {
            charge(state, bytes)?;
            let bytes = u32::try_from(bytes).expect("`charge` limits the size");
            values::add(
                collection,
                parts(state, key)?,
                EmittedValue::Native(value.into(), bytes),
            )
        })
    }

    fn insert(&mut self, collection: &str, key: &[KeyPart]) -> HostResult<()> {
        self.look_up(|state| values::add(collection, parts(state, key)?, EmittedValue::present()))
    }

    fn values(&mut self, collection: &str, prefix: &[KeyPart], limit: usize) -> HostResult<Vec<CollectedValue>> {
        self.look_up(|state| {
            let found = values::read_values(collection, parts(state, prefix)?)?;
            if found.count() == 0 {
                return Ok(Vec::new());
            }
            found
                .values()
                .take(limit)
                .map(|value| collected(state, value))
                .collect()
        })
    }

    fn count_values(&mut self, collection: &str, prefix: &[KeyPart]) -> HostResult<usize> {
        self.look_up(|state| Ok(values::read_values(collection, parts(state, prefix)?)?.count()))
    }

    fn keys(&mut self, collection: &str, prefix: &[KeyPart]) -> HostResult<Vec<Vec<KeyPart<'static>>>> {
        self.look_up(|state| {
            let mut keys = Vec::new();
            for key in values::read_keys(collection, parts(state, prefix)?)?.keys() {
                let key: Vec<_> = key.0.iter().map(owned_part).collect();
                charge(state, key.iter().map(size).sum())?;
                keys.push(key);
            }
            Ok(keys)
        })
    }

    fn count_keys(&mut self, collection: &str, prefix: &[KeyPart]) -> HostResult<usize> {
        self.look_up(|state| Ok(values::read_keys(collection, parts(state, prefix)?)?.count()))
    }
}
