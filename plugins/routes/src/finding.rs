//! Findings, which templates pass to `warn`.

use serde::Serialize;

pub(crate) const FIX_ANNOTATION: &str = "fix or remove the annotation";

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Finding {
    message: String,
    reason: Reason,
    severity: &'static str,
    hint: String,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) enum Reason {
    IgnoredAnnotation,
    InvalidValue,
    LimitExceeded,
    UnresolvedReference,
    UnsupportedAnnotation,
    UntranslatedSnippet,
}

impl Finding {
    pub(crate) fn warning(reason: Reason, message: String, hint: &str) -> Self {
        Self { message, reason, severity: "warning", hint: hint.to_owned() }
    }

    pub(crate) fn invalid(message: String, hint: &str) -> Self {
        Self { severity: "error", ..Self::warning(Reason::InvalidValue, message, hint) }
    }

    pub(crate) fn error_if(self, condition: bool) -> Self {
        if condition { Self { severity: "error", ..self } } else { self }
    }
}
