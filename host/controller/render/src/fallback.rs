//! `on_failure`, which declares what holds if the rest of a unit fails or is dropped.

use std::sync::Arc;

use minijinja::{Error, State, Value, value::Kwargs};

use crate::{
    failure::Cause,
    records::Checkpoint,
    session::{safe, try_with, with},
};

/// An `on_failure` block whose body is running.
pub(crate) struct OpenFallback {
    checkpoint: Checkpoint,
    first_entry: usize,
}

/// `{% call on_failure() %}body{% endcall %}`: sets the map entries of the body aside as the unit's fallback, and discards
/// the body's other output. If the body itself fails, the entries that it has declared so far remain the fallback.
///
/// `{{ on_failure(render="snippet") }}` names a snippet that runs only after a failure. `render=none` revokes it.
pub(crate) fn on_failure(state: &mut State, kwargs: Kwargs) -> Result<Value, Error> {
    let caller: Option<Value> = kwargs.get("caller")?;
    let names_snippet = kwargs.has("render");
    let snippet = kwargs.get::<Option<Arc<str>>>("render")?;
    kwargs.assert_all_used()?;
    if caller.is_none() && !names_snippet {
        return Err(Cause::usage("write `{% call on_failure() %}…{% endcall %}` or `on_failure(render=…)`").into());
    }
    if let Some(snippet) = &snippet {
        // A wrong name must not stay unnoticed until a unit fails.
        state.env().get_template(snippet)?;
    }
    check_position()?;
    if names_snippet {
        with(|session| session.frame().fallback_snippet = snippet)?;
    }
    if let Some(caller) = caller {
        set_aside(|| caller.call(state, &[]))?;
    }
    Ok(safe(""))
}

fn check_position() -> Result<(), Error> {
    try_with(|session| {
        if !session.in_unit() || session.frame().backend.is_some() {
            return Err(Cause::usage(
                "`on_failure` may be used only in a unit, and not inside a `backend`",
            ));
        }
        Ok(())
    })
}

/// Makes the map entries that `declare` adds the unit's fallback.
pub(crate) fn set_aside<T>(declare: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    let fallback = OpenFallback::open()?;
    let body = declare();
    fallback.close()?;
    body
}

// === impl OpenFallback ===

impl OpenFallback {
    pub(crate) fn open() -> Result<Self, Error> {
        check_position()?;
        with(|session| {
            let records = session.records();
            Self {
                checkpoint: records.checkpoint(),
                first_entry: records.map_entries.len(),
            }
        })
    }

    pub(crate) fn close(self) -> Result<(), Error> {
        with(|session| {
            let records = session.records();
            let entries = records.map_entries.split_off(self.first_entry);
            records.fallback.extend(entries);
            records.roll_back(&self.checkpoint);
        })
    }
}
