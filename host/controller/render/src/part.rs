//! `try_part`, which confines an error to one block of a template, such as one path of an Ingress.

use haptic_model::{Finding, Severity};
use minijinja::{Error, State, Value, value::Kwargs};

use crate::{
    failure::{self, Cause},
    functions,
    session::{self, safe, try_with, with},
};

/// `{% call try_part(field="spec.rules[0]") %}body{% endcall %}`: if a value makes the body fail, discards the text and the
/// records of the body, reports the error and continues. With `only="rejection"`, the body fails alone only if HAProxy or
/// a validator has rejected what it declares.
pub(crate) fn try_part(state: &mut State, kwargs: Kwargs) -> Result<Value, Error> {
    let field: Option<String> = kwargs.get("field")?;
    let caller: Option<Value> = kwargs.get("caller")?;
    let severity = functions::severity(&kwargs, Severity::Error)?;
    let is_only_for_rejections = match kwargs.get::<Option<&str>>("only")? {
        None => false,
        Some("rejection") => true,
        Some(_) => return Err(Cause::usage("`only` of `try_part` must be \"rejection\"").into()),
    };
    kwargs.assert_all_used()?;
    let caller = caller.ok_or_else(|| Cause::usage("write `{% call try_part() %}…{% endcall %}`"))?;
    let (checkpoint, declared) = try_with(|session| {
        let frame = session.frame();
        if frame.backend.is_some() {
            return Err(Cause::usage("`try_part` may not be used inside a `backend`; put the backend inside the part"));
        }
        frame.open_parts += 1;
        Ok((frame.records.checkpoint(), frame.records.declared.checkpoint()))
    })?;
    let body = caller.call(state, &[]);
    with(|session| {
        let frame = session.frame();
        frame.open_parts -= 1;
        if frame.open_parts == 0 && !frame.is_unit {
            frame.values.confirm();
        }
    })?;
    match body {
        Ok(text) => Ok(safe(text.to_string())),
        Err(error) if session::fails_render(&error) || failure::is_out_of_fuel(&error) => Err(error),
        Err(error) if is_only_for_rejections && !failure::is_quarantine(&error) => Err(error),
        Err(error) => with(|session| {
            let mut finding = Finding { severity, ..failure::finding(&session.names, &error, None) };
            if let Some(field) = field {
                finding.message = format!("{} is skipped: {}", functions::excerpt(&field), finding.message);
            }
            let frame = session.frame();
            frame.records.roll_back(&checkpoint);
            frame.records.declared.roll_back(&declared);
            frame.failed |= severity == Severity::Error && !failure::is_quarantine(&error);
            session.report(finding);
            safe("")
        }),
    }
}
