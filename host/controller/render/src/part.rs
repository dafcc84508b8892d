//! `try_part`, which confines an error to one block of a template, such as one path of an Ingress.

use std::sync::Arc;

use haptic_model::{Finding, Severity, field_segments};
use minijinja::{Error, State, Value, value::Kwargs};

use crate::{
    declare,
    failure::{self, Cause},
    functions, records,
    session::{self, Frame, safe, try_with, with},
};

/// A part whose body is running.
pub(crate) struct OpenPart {
    /// The part's name in a message.
    field: Option<String>,
    /// The field of the findings that have none.
    path: Option<Arc<str>>,
    earlier_findings: usize,
    severity: Severity,
    is_only_for_rejections: bool,
    records: records::Checkpoint,
    declared: declare::Checkpoint,
}

/// `{% call try_part(field="spec.rules[0]") %}body{% endcall %}`: if a value makes the body fail, discards the text and the
/// records of the body, reports the error and continues. With `only="rejection"`, the body fails alone only if HAProxy or
/// a validator has rejected what it declares. `at` is the field of each finding in the body that has none.
pub(crate) fn try_part(state: &mut State, kwargs: Kwargs) -> Result<Value, Error> {
    let field: Option<String> = kwargs.get("field")?;
    let path = functions::field_path(&kwargs, "at")?;
    let caller: Option<Value> = kwargs.get("caller")?;
    let severity = functions::severity(&kwargs, Severity::Error)?;
    let is_only_for_rejections = match kwargs.get::<Option<&str>>("only")? {
        None => false,
        Some("rejection") => true,
        Some(_) => return Err(Cause::usage("`only` of `try_part` must be \"rejection\"").into()),
    };
    kwargs.assert_all_used()?;
    let caller = caller.ok_or_else(|| Cause::usage("write `{% call try_part() %}…{% endcall %}`"))?;

    let part = OpenPart::open(field, severity, is_only_for_rejections)?.at(path);
    let text = part.close(caller.call(state, &[]))?;
    Ok(safe(text.map_or_default(|text| text.to_string())))
}

// === impl OpenPart ===

impl OpenPart {
    pub(crate) fn open(field: Option<String>, severity: Severity, is_only_for_rejections: bool) -> Result<Self, Error> {
        try_with(|session| {
            let frame = session.frame();
            if frame.backend.is_some() {
                let message = "`try_part` may not be used inside a `backend`; put the backend inside the part";
                return Err(Cause::usage(message));
            }

            frame.open_parts += 1;
            let records = frame.records.checkpoint();
            let declared = frame.records.declared.checkpoint();
            let path = field.as_deref().and_then(label_as_path);
            let earlier_findings = frame.records.findings.len();
            Ok(Self {
                field,
                path,
                earlier_findings,
                severity,
                is_only_for_rejections,
                records,
                declared,
            })
        })
    }

    pub(crate) fn at(self, path: Option<Arc<str>>) -> Self {
        Self {
            path: path.or(self.path),
            ..self
        }
    }

    /// Ends the part with the result of its body. Returns `None` if it has failed alone.
    pub(crate) fn close<T>(self, body: Result<T, Error>) -> Result<Option<T>, Error> {
        leave()?;
        with(|session| self.locate_findings(session.frame()))?;
        let error = match body {
            Ok(value) => return Ok(Some(value)),
            Err(error) if self.confines(&error) => error,
            Err(error) => return Err(error),
        };

        with(|session| {
            let mut finding = Finding {
                severity: self.severity,
                ..failure::finding(&session.names, &error, None)
            };
            finding.field = finding.field.or(self.path);
            if let Some(field) = &self.field {
                finding.message = format!("{} is skipped: {}", functions::excerpt(field), finding.message);
            }

            let frame = session.frame();
            frame.records.roll_back(&self.records);
            frame.records.declared.roll_back(&self.declared);
            frame.failed |= self.severity == Severity::Error && !failure::is_quarantine(&error);
            session.report(finding);
            None
        })
    }

    fn locate_findings(&self, frame: &mut Frame) {
        for finding in frame.records.findings.iter_mut().skip(self.earlier_findings) {
            if finding.field.is_none() && finding.object == frame.object {
                finding.field.clone_from(&self.path);
            }
        }
    }

    fn confines(&self, error: &Error) -> bool {
        if session::fails_render(error) || failure::is_out_of_fuel(error) {
            return false;
        }
        !self.is_only_for_rejections || failure::is_quarantine(error)
    }
}

/// Ends the innermost part. Alone, this leaves an error of its body to whatever encloses it.
pub(crate) fn leave() -> Result<(), Error> {
    with(|session| {
        let frame = session.frame();
        frame.open_parts -= 1;
        if frame.open_parts == 0 && !frame.is_unit {
            frame.values.confirm();
        }
    })
}

/// Returns the label of a part if it is the path of a field, and not a description such as "the certificate".
fn label_as_path(label: &str) -> Option<Arc<str>> {
    match field_segments(label)?.first() {
        Some(&("spec" | "metadata")) => Some(functions::excerpt(label).into()),
        _ => None,
    }
}
