//! `emitted_anywhere`, which checks whether a collection is non-empty before the units that emit into it have run.
//!
//! A render assumes the result of the previous render, and is repeated if that was wrong. The assumption is stored as a
//! value in a companion collection, so that reads of it are tracked like any other read.

use std::sync::Arc;

use minijinja::{Error, Value};

use super::{Collections, Emission, EmittedValue, Key, read_keys};

const COMPANION_PREFIX: &str = "@anywhere/";

/// Returns whether the collection has a value at the end of the render.
pub(crate) fn emitted_anywhere(collection: &str) -> Result<bool, Error> {
    let companion = format!("{COMPANION_PREFIX}{collection}");
    Ok(read_keys(&companion, Box::default())?.count() > 0)
}

impl Collections {
    /// Updates the assumptions from a finished render. Returns the name of a collection whose assumption was wrong, if
    /// any.
    pub(crate) fn correct_assumptions(&mut self) -> Option<Arc<str>> {
        let mut assumed = Vec::new();
        let mut wrong = None;
        for companion in self.ids().map(|id| self.get(id)) {
            let Some(name) = companion.name.strip_prefix(COMPANION_PREFIX) else {
                continue;
            };
            let is_emitted = self.find(name).is_some_and(|collection| !collection.values.is_empty());
            if is_emitted {
                let data = EmittedValue::copy(&Value::from(true)).expect("a Boolean is plain data");
                let key = Arc::new(Key(Box::default()));
                assumed.push(Emission {
                    collection: Arc::clone(&companion.name),
                    key,
                    data,
                });
            }
            if is_emitted == companion.values.is_empty() {
                wrong = Some(name.into());
            }
        }
        self.assumed = assumed;
        wrong
    }
}
