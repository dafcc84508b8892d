//! The findings that the translator reports.

pub(crate) use haptic_model::Severity;
use haptic_model::translation::{Notice, Reference};
use serde::{Deserialize, Serialize};

pub(crate) const FIX_ANNOTATION: &str = "fix or remove the annotation";

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Finding {
    pub(crate) message: String,
    pub(crate) reason: Reason,
    pub(crate) severity: Severity,
    pub(crate) hint: Option<String>,
    /// The path of the field in the unit's object, such as `spec.rules[0].host`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) field: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reference: Option<Box<Reference>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) detail: Option<Detail>,
}

/// What distinguishes findings with the same reason. `haptic migrate` bases its verdicts on these names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum Detail {
    /// A canary has a default backend.
    CanaryDefaultBackend,
    /// Another object for the same host cannot enforce its access control.
    ClosedByNeighbour,
    /// The annotations of two controllers set one option differently.
    ConflictingKeys,
    /// No EndpointSlice has the Service's port.
    EndpointPortNotFound,
    /// Another namespace owns the host.
    ForeignHost,
    /// The annotations belong to a controller whose library is not loaded.
    ForeignKeys,
    /// An annotation allows larger headers than the setting `max_header_bytes`.
    HeaderBufferTooLarge,
    /// The annotations are known, and have no effect.
    IgnoredKeys,
    /// A route and an Ingress have overlapping hosts.
    IngressOverlap,
    /// An ExternalName leads into another namespace.
    OtherNamespace,
    /// A path looks like a pattern, but is not one.
    LiteralPath,
    /// A canary has no main Ingress.
    NoMainIngress,
    /// The referenced Service has no ready endpoint.
    NoReadyEndpoints,
    /// The referenced object does not exist.
    NotFound,
    /// The referenced Service lacks the port.
    PortNotFound,
    /// The annotations would restrict access, but no library reads them.
    UnenforcedKeys,
    /// No library has these annotations.
    UnknownKeys,
    /// The options need HTTP, but the Ingress has TLS passthrough.
    UnusedWithPassthrough,
}

/// The reason of a finding, or of a condition in a status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reason {
    AdmittedWithErrors,
    IgnoredAnnotation,
    IgnoredPolicy,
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

/// Returns the path of an annotation.
pub(crate) fn annotation_field(key: &str) -> String {
    format!("metadata.annotations['{key}']")
}

impl Finding {
    /// Creates a warning. The hint is empty if the message has the next step.
    pub(crate) fn warning(reason: Reason, message: impl Into<String>, hint: &str) -> Self {
        let hint = (!hint.is_empty()).then(|| hint.to_owned());
        Self {
            message: message.into(),
            reason,
            severity: Severity::Warning,
            hint,
            field: None,
            reference: None,
            detail: None,
        }
    }

    pub(crate) fn error(reason: Reason, message: impl Into<String>, hint: &str) -> Self {
        Self::warning(reason, message, hint).error_if(true)
    }

    pub(crate) fn invalid(message: impl Into<String>, hint: &str) -> Self {
        Self::error(Reason::InvalidValue, message, hint)
    }

    pub(super) fn to_notice(&self) -> Notice<'_> {
        Notice {
            message: &self.message,
            reason: format!("{:?}", self.reason),
            severity: self.severity,
            hint: self.hint.as_deref(),
            field: self.field.as_deref(),
            reference: self.reference.as_deref(),
            detail: self.detail.map(|detail| format!("{detail:?}")),
            while_entry: None,
        }
    }

    /// Returns the text for a condition, which has no field for a hint.
    pub(crate) fn message_with_hint(&self) -> String {
        match &self.hint {
            Some(hint) => format!("{}; {hint}", self.message),
            None => self.message.clone(),
        }
    }

    #[must_use]
    pub(crate) fn at(self, field: impl Into<String>) -> Self {
        self.at_optional(Some(field.into()))
    }

    #[must_use]
    pub(crate) fn at_optional(self, field: Option<String>) -> Self {
        Self { field, ..self }
    }

    #[must_use]
    pub(crate) fn at_annotation(self, key: &str) -> Self {
        self.at(annotation_field(key))
    }

    /// Sets the referenced object from its kind and `NAMESPACE/NAME`.
    #[must_use]
    pub(crate) fn referring_to(self, kind: &str, id: &str) -> Self {
        let (namespace, name) = id.split_once('/').unwrap_or(("", id));
        let reference = Reference {
            kind: kind.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            port: None,
        };
        Self {
            reference: Some(Box::new(reference)),
            ..self
        }
    }

    /// Adds a port to the referenced Service.
    #[must_use]
    pub(crate) fn with_port(mut self, port: &str) -> Self {
        if let Some(reference) = &mut self.reference {
            reference.port = Some(port.to_owned());
        }
        self
    }

    #[must_use]
    pub(crate) fn with_detail(self, detail: Detail) -> Self {
        Self {
            detail: Some(detail),
            ..self
        }
    }

    #[must_use]
    pub(crate) fn error_if(self, condition: bool) -> Self {
        if condition {
            Self {
                severity: Severity::Error,
                ..self
            }
        } else {
            self
        }
    }
}
