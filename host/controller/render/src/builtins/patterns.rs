//! Filters that validate a pattern or return several matches.

use std::{collections::HashMap, sync::Arc};

use minijinja::{Environment, Error, State, Value};
use parking_lot::Mutex;

use super::ansible;
use crate::{
    filters::{MAX_PATTERNS, Patterns, compile},
    session::with,
};

pub(super) fn register(env: &mut Environment<'static>, patterns: &Patterns) {
    let cache = Arc::clone(patterns);
    env.add_filter("regex_error", move |pattern: &str| {
        Value::from(
            compile(&cache, pattern)
                .err()
                .map(|error| error.detail().unwrap_or_default().to_owned()),
        )
    });
    let cache = Arc::clone(patterns);
    // Units may search for each object, and the templates of an environment never change.
    let searches = Mutex::new(HashMap::<String, Value>::new());
    env.add_function("find_templates", move |pattern: &str| -> Result<Value, Error> {
        let mut searches = searches.lock();
        if let Some(names) = searches.get(pattern) {
            return Ok(names.clone());
        }
        let regex = compile(&cache, pattern)?;
        let names = Value::from(with(|session| session.names.matching(&regex))?);
        if searches.len() < MAX_PATTERNS {
            searches.insert(pattern.to_owned(), names.clone());
        }
        Ok(names)
    });
    let cache = Arc::clone(patterns);
    env.add_filter(
        "regex_findall",
        move |state: &State, text: &str, pattern: &str| -> Result<Value, Error> {
            let regex = compile(&cache, pattern)?;
            ansible::find_all(state, &regex, text)
        },
    );
    let cache = Arc::clone(patterns);
    env.add_filter(
        "regex_split",
        move |state: &State, text: &str, pattern: &str| -> Result<Value, Error> {
            let regex = compile(&cache, pattern)?;
            list(state, regex.split(text))
        },
    );
}

fn list<'a>(state: &State, pieces: impl Iterator<Item = &'a str>) -> Result<Value, Error> {
    pieces
        .map(|piece| state.consume_fuel(1).map(|()| Value::from(piece)))
        .collect()
}
