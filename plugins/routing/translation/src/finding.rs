//! Findings, which templates pass to `warn` and `fail`.

use serde::{Deserialize, Serialize};

pub const FIX_ANNOTATION: &str = "fix or remove the annotation";

#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub message: String,
    pub reason: Reason,
    pub severity: Severity,
    pub hint: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Warning,
    Error,
}

/// The reason of a finding, or of a condition in a status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason {
    IgnoredAnnotation,
    InvalidValue,
    LimitExceeded,
    ReferenceNotPermitted,
    RouteClosed,
    RouteConflict,
    RouteUnprotected,
    ServiceKept,
    TargetNotServed,
    TemplateWarning,
    UnusedPolicy,
    UnresolvedReference,
    UnsupportedAnnotation,
    UntranslatedSnippet,
    WeakerAlternative,
    // The reasons of Gateway API
    AddressNotAssigned,
    AddressNotUsable,
    BackendNotFound,
    ConfigurationChanged,
    Conflicted,
    HostnameConflict,
    Invalid,
    InvalidCACertificateKind,
    InvalidCACertificateRef,
    InvalidCertificateRef,
    InvalidClientCertificateRef,
    InvalidKind,
    InvalidParameters,
    InvalidRouteKinds,
    ListenerNotUsable,
    ListenersNotResolved,
    ListenersNotValid,
    NoMatchingListenerHostname,
    NoMatchingParent,
    NoValidCACertificate,
    NotAllowed,
    NotAllowedByListeners,
    OverlappingHostnames,
    ParentNotAccepted,
    Pending,
    PortUnavailable,
    ProtocolConflict,
    RefNotPermitted,
    TargetNotFound,
    UnsupportedAddress,
    UnsupportedProtocol,
    UnsupportedValue,
    UnsupportedVersion,
}

impl Finding {
    /// Creates a warning. The hint is empty if the message has the next step.
    pub fn warning(reason: Reason, message: impl Into<String>, hint: &str) -> Self {
        let hint = (!hint.is_empty()).then(|| hint.to_owned());
        Self { message: message.into(), reason, severity: Severity::Warning, hint }
    }

    pub fn error(reason: Reason, message: impl Into<String>, hint: &str) -> Self {
        Self::warning(reason, message, hint).error_if(true)
    }

    pub fn invalid(message: impl Into<String>, hint: &str) -> Self {
        Self::error(Reason::InvalidValue, message, hint)
    }

    /// Returns the text for a condition, which has no field for a hint.
    pub fn message_with_hint(&self) -> String {
        match &self.hint {
            Some(hint) => format!("{}; {hint}", self.message),
            None => self.message.clone(),
        }
    }

    #[must_use]
    pub fn error_if(self, condition: bool) -> Self {
        if condition { Self { severity: Severity::Error, ..self } } else { self }
    }
}
