//! JSONPath parsing and caching. Queries are checked against limits before parsing, because the parser is recursive and
//! each `..` multiplies the work.

use std::collections::HashMap;

use haptic_plugin_sdk::FilterError;
use serde_json_path::JsonPath;

const MAX_BYTES: usize = 1024;
const MAX_DEPTH: usize = 16;
const MAX_DESCENTS: usize = 2;

/// The capacity of the query cache. Templates use few queries, and parsing one takes microseconds.
const MAX_CACHED: usize = 64;

/// A cache of parsed queries, because a loop runs the same query for every item.
#[derive(Default)]
pub(crate) struct QueryCache(HashMap<String, JsonPath>);

impl QueryCache {
    pub(crate) fn parsed(&mut self, text: &str) -> Result<&JsonPath, FilterError> {
        if !self.0.contains_key(text) {
            check_limits(text)?;
            let query = JsonPath::parse(text).map_err(|error| {
                let place = error.position();
                FilterError::refused(format!(
                    "`query` is not valid JSONPath at character {}: {}",
                    place + 1,
                    error.message()
                ))
            })?;
            if self.0.len() == MAX_CACHED {
                self.0.clear();
            }
            self.0.insert(text.to_owned(), query);
        }
        Ok(&self.0[text])
    }
}

fn check_limits(text: &str) -> Result<(), FilterError> {
    let reject = |message: String| Err(FilterError::refused(message));
    if text.len() > MAX_BYTES {
        return reject(format!(
            "`query` has {} bytes, which exceeds the limit of {MAX_BYTES}",
            text.len()
        ));
    }
    if !text.starts_with('$') {
        return reject("`query` must begin with `$`, which is the value itself, e.g. `$.spec.rules`".to_owned());
    }
    let mut depth = 0_usize;
    for byte in text.bytes() {
        match byte {
            b'(' | b'[' => depth += 1,
            b')' | b']' => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth > MAX_DEPTH {
            return reject(format!(
                "`query` nests brackets more than {MAX_DEPTH} levels deep; split it up"
            ));
        }
    }
    // Like brackets, `!` makes the parser recurse.
    if text.contains("!!") || text.contains("! !") {
        return reject("`query` contains a double negation; remove both `!`".to_owned());
    }
    if text.matches("..").count() > MAX_DESCENTS {
        return reject(format!(
            "`query` uses `..` more than {MAX_DESCENTS} times; spell out the intermediate steps"
        ));
    }
    Ok(())
}
