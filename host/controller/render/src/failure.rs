//! Classifies template errors and converts them into findings.

use std::sync::Arc;

use haptic_model::{Finding, FindingCode, FindingReference, ObjectRef};
use minijinja::{Error, ErrorKind};

use crate::compile::{FUEL, Names};

/// The class of an error, which determines how much of the render it affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The object is invalid, so its unit is skipped.
    Data,
    /// Like `Data`, but HAProxy or a validator found the error in an earlier render.
    Quarantine,
    /// A template, the store or a plugin failed, so the whole render fails.
    System,
}

/// The structured cause that host functions attach to an engine error, so that messages need not be parsed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Cause {
    pub(crate) fault: Fault,
    pub(crate) code: FindingCode,
    pub(crate) reason: Option<Arc<str>>,
    pub(crate) message: String,
    pub(crate) hint: Option<String>,
    pub(crate) field: Option<Arc<str>>,
    pub(crate) reference: Option<Arc<FindingReference>>,
    pub(crate) detail: Option<Arc<str>>,
}

// === impl Cause ===

impl Cause {
    pub(crate) fn data(code: FindingCode, message: impl Into<String>) -> Self {
        Self::from_finding(Fault::Data, Finding::error(code, message))
    }

    pub(crate) fn system(code: FindingCode, message: impl Into<String>) -> Self {
        Self::from_finding(Fault::System, Finding::error(code, message))
    }

    pub(crate) fn quarantined(finding: &Finding) -> Self {
        Self::from_finding(Fault::Quarantine, finding.clone())
    }

    pub(crate) fn from_finding(fault: Fault, finding: Finding) -> Self {
        let Finding {
            code,
            reason,
            message,
            hint,
            field,
            reference,
            detail,
            ..
        } = finding;
        Self {
            fault,
            code,
            reason,
            message,
            hint,
            field,
            reference,
            detail,
        }
    }

    pub(crate) fn finding(&self) -> Finding {
        Finding {
            reason: self.reason.clone(),
            hint: self.hint.clone(),
            field: self.field.clone(),
            reference: self.reference.clone(),
            detail: self.detail.clone(),
            ..Finding::error(self.code, self.message.clone())
        }
    }

    /// Creates an error for a value that its sink rejects.
    pub(crate) fn unsafe_value(message: impl Into<String>) -> Self {
        Self::data(FindingCode::UnsafeValue, message)
            .hint("change the value, or print it with a different escaping filter")
    }

    /// Creates an error for a template bug that does not depend on any object.
    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::system(FindingCode::TemplateFailed, message)
    }

    pub(crate) fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }
}

impl From<Cause> for Error {
    fn from(cause: Cause) -> Self {
        Error::new(ErrorKind::InvalidOperation, cause.message.clone()).with_source(cause)
    }
}

/// Classifies an error by its attached [`Cause`]. Without one, only errors that no object can trigger, such as an
/// unknown name, count as system errors.
pub(crate) fn fault(error: &Error) -> Fault {
    if let Some(cause) = cause(error) {
        return cause.fault;
    }
    let inner = innermost(error);
    match inner.kind() {
        // Inside a macro or a call block, an unknown function is an undefined variable.
        ErrorKind::InvalidOperation if inner.detail().is_some_and(|detail| detail.ends_with("is not callable")) => {
            Fault::System
        }
        ErrorKind::SyntaxError
        | ErrorKind::TemplateNotFound
        | ErrorKind::UnknownFilter
        | ErrorKind::UnknownTest
        | ErrorKind::UnknownFunction
        | ErrorKind::UnknownMethod
        | ErrorKind::TooManyArguments
        | ErrorKind::MissingArgument
        | ErrorKind::EvalBlock
        | ErrorKind::UnknownBlock => Fault::System,
        _ => Fault::Data,
    }
}

pub(crate) fn is_quarantine(error: &Error) -> bool {
    fault(error) == Fault::Quarantine
}

pub(crate) fn is_out_of_fuel(error: &Error) -> bool {
    innermost(error).kind() == ErrorKind::OutOfFuel
}

/// Converts an error into a finding. Never includes the template's variables, which may be secrets.
pub(crate) fn finding(names: &Names, error: &Error, object: Option<ObjectRef>) -> Finding {
    let inner = innermost(error);
    let mut finding = match cause(error) {
        Some(cause) => cause.finding(),
        None => engine_finding(inner),
    };
    finding.object = object;

    if let Some(setting) = finding.field.take_if(|field| field.starts_with("extraContext.")) {
        return finding.at(setting, 0, 0);
    }
    if let Some(name) = inner.name().or_else(|| error.name()) {
        let line = inner.line().or_else(|| error.line()).unwrap_or(0);
        finding = finding.at(names.display(name), u32::try_from(line).unwrap_or(0), 0);
    }
    finding
}

/// Describes an error that the template engine itself has raised.
fn engine_finding(error: &Error) -> Finding {
    let kind = error.kind();
    let message = match error.detail() {
        _ if kind == ErrorKind::OutOfFuel => format!(
            "out of fuel: the template exceeds the limit of {FUEL} instructions or {} MB of text",
            FUEL * 64 / 1_000_000
        ),
        Some(detail) => format!("{kind}: {detail}"),
        None => kind.to_string(),
    };
    Finding {
        hint: hint_for(kind).map(str::to_owned),
        ..Finding::error(FindingCode::TemplateFailed, message)
    }
}

fn hint_for(kind: ErrorKind) -> Option<&'static str> {
    Some(match kind {
        ErrorKind::UndefinedError => "check the spelling, or give a default with `| default(…)`",
        ErrorKind::SyntaxError => {
            "fix the template syntax on this line, or put text that is not Jinja between {% raw %} and {% endraw %}"
        }
        ErrorKind::UnknownFunction | ErrorKind::UnknownFilter | ErrorKind::UnknownTest | ErrorKind::UnknownMethod => {
            "check the spelling; `haptic functions` lists the available functions and filters"
        }
        ErrorKind::TemplateNotFound => "declare the snippet in templateSnippets, or correct its name",
        ErrorKind::OutOfFuel => "split the object, or move per-object work into units with `render_each`",
        _ => return None,
    })
}

pub(crate) fn cause(error: &Error) -> Option<&Cause> {
    let mut source: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(current) = source {
        if let Some(cause) = current.downcast_ref::<Cause>() {
            return Some(cause);
        }
        source = current.source();
    }
    None
}

/// Unwraps include errors down to the innermost one, which has the relevant line.
fn innermost(error: &Error) -> &Error {
    let mut current = error;
    while let Some(inner) = std::error::Error::source(current).and_then(|source| source.downcast_ref::<Error>()) {
        current = inner;
    }
    current
}
