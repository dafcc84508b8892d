//! `on_failure`, which declares the map entries that hold if the rest of a unit fails or is dropped.

use minijinja::{Error, State, Value, value::Kwargs};

use crate::{
    failure::Cause,
    session::{safe, try_with, with},
};

/// `{% call on_failure() %}body{% endcall %}`: sets the map entries of the body aside as the unit's fallback, and discards
/// the body's other output. If the body itself fails, the entries that it has declared so far remain the fallback.
pub(crate) fn on_failure(state: &mut State, kwargs: Kwargs) -> Result<Value, Error> {
    let caller: Option<Value> = kwargs.get("caller")?;
    kwargs.assert_all_used()?;
    let caller = caller.ok_or_else(|| Cause::usage("write `{% call on_failure() %}…{% endcall %}`"))?;
    let (checkpoint, first) = try_with(|session| {
        if !session.in_unit() || session.frame().backend.is_some() {
            return Err(Cause::usage("`on_failure` may be used only in a unit, and not inside a `backend`"));
        }
        let records = session.records();
        Ok((records.checkpoint(), records.map_entries.len()))
    })?;
    let body = caller.call(state, &[]);
    with(|session| {
        let records = session.records();
        let entries = records.map_entries.split_off(first);
        records.fallback.extend(entries);
        records.roll_back(&checkpoint);
    })?;
    body.map(|_| safe(""))
}
