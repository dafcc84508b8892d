//! Filters that validate a pattern or return several matches.

use std::sync::Arc;

use minijinja::{Environment, Error, State, Value};

use crate::{
    filters::{Patterns, compile},
    session::with,
};

pub(super) fn register(env: &mut Environment<'static>, patterns: &Patterns) {
    let cache = Arc::clone(patterns);
    env.add_filter("regex_error", move |pattern: &str| {
        Value::from(compile(&cache, pattern).err().map(|error| error.detail().unwrap_or_default().to_owned()))
    });
    let cache = Arc::clone(patterns);
    env.add_function("find_templates", move |pattern: &str| -> Result<Vec<String>, Error> {
        let regex = compile(&cache, pattern)?;
        with(|session| session.names.matching(&regex))
    });
    let cache = Arc::clone(patterns);
    env.add_filter("regex_findall", move |state: &State, text: &str, pattern: &str| -> Result<Value, Error> {
        let regex = compile(&cache, pattern)?;
        let matches = regex.captures_iter(text).filter_map(|captures| captures.get(1).or_else(|| captures.get(0)));
        list(state, matches.map(|found| found.as_str()))
    });
    let cache = Arc::clone(patterns);
    env.add_filter("regex_split", move |state: &State, text: &str, pattern: &str| -> Result<Value, Error> {
        let regex = compile(&cache, pattern)?;
        list(state, regex.split(text))
    });
}

fn list<'a>(state: &State, pieces: impl Iterator<Item = &'a str>) -> Result<Value, Error> {
    pieces.map(|piece| state.consume_fuel(1).map(|()| Value::from(piece))).collect()
}
