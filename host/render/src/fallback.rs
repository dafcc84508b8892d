//! `on_failure`, which declares what holds if the rest of a unit fails or is dropped.

use std::sync::Arc;

use minijinja::{Error, State, Value, value::Kwargs};

use crate::{
    failure::Cause,
    session::{safe, try_with, with},
};

/// `{% call on_failure() %}body{% endcall %}`: sets the map entries of the body aside as the unit's fallback, and discards
/// the body's other output. If the body itself fails, the entries that it has declared so far remain the fallback.
///
/// `{{ on_failure(render="snippet") }}` names a snippet that runs only after a failure. `render=none` revokes it.
pub(crate) fn on_failure(state: &mut State, kwargs: Kwargs) -> Result<Value, Error> {
    let caller: Option<Value> = kwargs.get("caller")?;
    let (names_snippet, snippet) = (kwargs.has("render"), kwargs.get::<Option<Arc<str>>>("render")?);
    kwargs.assert_all_used()?;
    if caller.is_none() && !names_snippet {
        return Err(Cause::usage("write `{% call on_failure() %}…{% endcall %}` or `on_failure(render=…)`").into());
    }
    if let Some(snippet) = &snippet {
        // A wrong name must not stay unnoticed until a unit fails.
        state.env().get_template(snippet)?;
    }
    let (checkpoint, first) = try_with(|session| {
        if !session.in_unit() || session.frame().backend.is_some() {
            return Err(Cause::usage("`on_failure` may be used only in a unit, and not inside a `backend`"));
        }
        if names_snippet {
            session.frame().fallback_snippet = snippet;
        }
        let records = session.records();
        Ok((records.checkpoint(), records.map_entries.len()))
    })?;
    let Some(caller) = caller else { return Ok(safe("")) };
    let body = caller.call(state, &[]);
    with(|session| {
        let records = session.records();
        let entries = records.map_entries.split_off(first);
        records.fallback.extend(entries);
        records.roll_back(&checkpoint);
    })?;
    body.map(|_| safe(""))
}
