//! The template functions that pass values between units through named collections: `emit`, `collected`,
//! `collected_keys` and `contested`.
//!
//! Collections are cached across renders in the memo, and are edited when a unit's emissions change. The first read of
//! a collection in a render *settles* it, which removes the values of units that the render has not produced. It also
//! *seals* it, which makes any later `emit` an error. Every reader therefore sees the final content, and there are no
//! cycles.

mod anywhere;
mod collection;
mod collections;
mod contests;
mod data;
mod key;
mod tracking;
mod views;

use std::sync::Arc;

use minijinja::{
    Error, Value,
    value::{Kwargs, Rest},
};

pub(crate) use anywhere::emitted_anywhere;
pub(crate) use collections::{AccessId, Collections, Emission};
pub(crate) use data::EmittedValue;
pub(crate) use key::{Key, Part, sort_key};
pub(crate) use tracking::{SnippetValues, UnitValues, ValueRead, ValueUse};
pub(crate) use views::{CollectedKeys, CollectedValues};

use crate::{
    failure::Cause,
    session::{safe, try_with},
};
use collection::Collection;
use key::PrefixHash;
use tracking::CollectionView;

/// Adds a value to a collection.
pub(crate) fn emit(collection: &str, kwargs: Kwargs) -> Result<Value, Error> {
    let key = if kwargs.has("key") {
        key::parts(&[kwargs.get("key")?])?
    } else {
        Box::default()
    };
    let value = if kwargs.has("value") {
        kwargs.get("value")?
    } else {
        Value::from(true)
    };
    kwargs.assert_all_used()?;
    add(collection, key, EmittedValue::copy(&value)?)?;
    Ok(safe(""))
}

pub(crate) fn add(collection: &str, key: Box<[Part]>, data: EmittedValue) -> Result<(), Error> {
    try_with(|session| {
        let id = session.memo.values.id(collection);
        let tentative = session.in_unit() || session.frame().open_parts > 0;
        if session.memo.values.is_sealed(id) || session.frame().values.has_read(id) {
            return Err(emitted_after_read(collection));
        }
        let collection = Arc::clone(&session.memo.values.get(id).name);
        let frame = session.frame();
        frame.values.write(id, tentative);
        frame.records.emissions.push(Emission {
            collection,
            key: Arc::new(Key(key)),
            data,
        });
        Ok(())
    })
}

/// Returns the values whose key starts with `prefix`.
pub(crate) fn collected(collection: &str, prefix: Rest<Value>) -> Result<Value, Error> {
    read_values(collection, key::parts(&prefix)?).map(Value::from_object)
}

/// Returns the distinct keys that start with `prefix`.
pub(crate) fn collected_keys(collection: &str, prefix: Rest<Value>) -> Result<Value, Error> {
    read_keys(collection, key::parts(&prefix)?).map(Value::from_object)
}

/// Returns one value of each unit that has a key which overlaps with a key from another namespace.
pub(crate) fn contested(name: &str) -> Result<Value, Error> {
    read(
        name,
        CollectionView::Contested,
        Box::default(),
        |collection, prefix, read| {
            let values = collection.contested();
            Value::from_object(CollectedValues::new(values, prefix, collection.length(read)))
        },
    )
}

pub(crate) fn read_values(name: &str, prefix: Box<[Part]>) -> Result<CollectedValues, Error> {
    read(name, CollectionView::Values, prefix, |collection, prefix, read| {
        CollectedValues::new(collection.values.clone(), prefix, collection.length(read))
    })
}

pub(crate) fn read_keys(name: &str, prefix: Box<[Part]>) -> Result<CollectedKeys, Error> {
    read(name, CollectionView::Keys, prefix, |collection, prefix, read| {
        CollectedKeys::new(collection, prefix, collection.length(read))
    })
}

/// Seals a collection, and records that the running unit or snippet depends on the result of `select`.
fn read<T>(
    name: &str,
    view: CollectionView,
    prefix: Box<[Part]>,
    select: impl FnOnce(&mut Collection, Key, &ValueRead) -> T,
) -> Result<T, Error> {
    try_with(|session| {
        let id = session.memo.values.id(name);
        if session.frame().values.is_tentative(id) {
            return Err(Cause::usage(format!(
                "collection `{name}` is read by the unit or part that emits into it"
            ))
            .hint("read it in a later `render_each`, or after the `try_part`"));
        }
        session.open_for_reading(id)?;

        let collection = session.memo.values.get_mut(id);
        let read = ValueRead {
            collection: id,
            view,
            prefix: PrefixHash::from_parts(&prefix),
        };
        let result = select(collection, Key(prefix), &read);
        let version = collection.version(&read);
        session.frame().values.read(read, version);
        Ok(result)
    })
}

fn emitted_after_read(collection: &str) -> Cause {
    Cause::usage(format!(
        "cannot emit into collection `{collection}`, because this render has already read it"
    ))
    .hint("render every unit and snippet that emits into it before the first one that reads it")
}
