use std::{fmt, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::{ObjectRef, field_segments};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Warning,
    Error,
}

/// A position in a file. `line` and `column` are 1-based, and 0 means unknown.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SourceLocation {
    pub file: Arc<str>,
    pub line: u32,
    pub column: u32,
}

/// An error or warning about user input. Faults of haptic itself are never findings.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Finding {
    pub severity: Severity,
    pub code: FindingCode,
    /// The reason that a template gave, if it is not one of the codes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Arc<str>>,
    pub message: String,
    /// The next step, as an imperative sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<ObjectRef>,
    /// The position in a template, rendered file or manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<SourceLocation>,
    /// The path of the field in `object`, in the syntax of [`field_segments`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub field: Option<Arc<str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<Arc<FindingReference>>,
    /// A CamelCase word that distinguishes findings with the same reason, such as `NotFound`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<Arc<str>>,
    /// The name of the validator's rule that the object violates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<Arc<str>>,
}

/// The other object that a finding is about, such as a missing Service or the winner of a conflict.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FindingReference {
    #[serde(flatten)]
    pub object: ObjectRef,
    /// The name or the number of a Service's port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<String>,
}

/// The kind of a finding, in CamelCase like the reasons of Kubernetes events and conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FindingCode {
    /// A template failed for one object. That object is skipped or keeps its last good output.
    TemplateFailed,
    /// The API server did not return an object that a template reads. Neither the object nor the template is at fault.
    ReadFailed,
    /// A URL that a template reads could not be fetched, or its content was rejected.
    FetchFailed,
    /// The first fetch of a URL that a template reads has not finished.
    FetchPending,
    /// A value cannot be safely escaped for the position where the template prints it.
    UnsafeValue,
    /// Two objects claim the same key, and the older one wins.
    RouteConflict,
    /// HAProxy rejected a line that this object's unit produced.
    RefusedByHAProxy,
    /// A validator plugin reported an error or a warning.
    RefusedByValidator,
    /// A plugin trapped, timed out, exceeded a limit or returned a result that violates its contract.
    PluginFailed,
    /// A manifest could not be read or decoded.
    InvalidManifest,
    /// Two manifests declare the same object.
    DuplicateObject,
    /// A configuration object is not valid.
    ConfigInvalid,
    /// A referenced Service, port, Secret or similar object is missing.
    UnresolvedReference,
    /// A value in the object is not valid for the setting that it configures.
    InvalidValue,
    /// A template emitted this message with `warn(…)`.
    TemplateWarning,
    /// A status or an owned object that the templates declare could not be written.
    WriteFailed,
}

// === impl FindingCode ===

impl FindingCode {
    pub const ALL: [Self; 16] = [
        Self::TemplateFailed,
        Self::ReadFailed,
        Self::FetchFailed,
        Self::FetchPending,
        Self::UnsafeValue,
        Self::RouteConflict,
        Self::RefusedByHAProxy,
        Self::RefusedByValidator,
        Self::PluginFailed,
        Self::InvalidManifest,
        Self::DuplicateObject,
        Self::ConfigInvalid,
        Self::UnresolvedReference,
        Self::InvalidValue,
        Self::TemplateWarning,
        Self::WriteFailed,
    ];

    /// Returns true if the finding is about the content of a URL, which may change without any change to an object.
    pub fn is_fetch(self) -> bool {
        matches!(self, Self::FetchFailed | Self::FetchPending)
    }

    /// Returns the code as a metric label value, which is also its display form.
    pub fn label(self) -> &'static str {
        match self {
            Self::TemplateFailed => "TemplateFailed",
            Self::ReadFailed => "ReadFailed",
            Self::FetchFailed => "FetchFailed",
            Self::FetchPending => "FetchPending",
            Self::UnsafeValue => "UnsafeValue",
            Self::RouteConflict => "RouteConflict",
            Self::RefusedByHAProxy => "RefusedByHAProxy",
            Self::RefusedByValidator => "RefusedByValidator",
            Self::PluginFailed => "PluginFailed",
            Self::InvalidManifest => "InvalidManifest",
            Self::DuplicateObject => "DuplicateObject",
            Self::ConfigInvalid => "ConfigInvalid",
            Self::UnresolvedReference => "UnresolvedReference",
            Self::InvalidValue => "InvalidValue",
            Self::TemplateWarning => "TemplateWarning",
            Self::WriteFailed => "WriteFailed",
        }
    }
}

// === impl Finding ===

impl Finding {
    pub fn error(code: FindingCode, message: impl Into<String>) -> Self {
        Self::new(Severity::Error, code, message)
    }

    pub fn warning(code: FindingCode, message: impl Into<String>) -> Self {
        Self::new(Severity::Warning, code, message)
    }

    fn new(severity: Severity, code: FindingCode, message: impl Into<String>) -> Self {
        Self {
            severity,
            code,
            reason: None,
            message: message.into(),
            hint: None,
            object: None,
            location: None,
            field: None,
            reference: None,
            detail: None,
            rule: None,
        }
    }

    /// Returns the reason for an Event: the template's own, or else the code.
    pub fn reason(&self) -> &str {
        self.reason.as_deref().unwrap_or(self.code.label())
    }

    /// Returns the names and list indexes in `field`. The list is empty without a valid path.
    pub fn field_segments(&self) -> Vec<&str> {
        self.field.as_deref().and_then(field_segments).unwrap_or_default()
    }

    /// Returns the referenced object, if it has this kind.
    pub fn referenced(&self, kind: &str) -> Option<&ObjectRef> {
        let object = &self.reference.as_ref()?.object;
        if *object.kind == *kind { Some(object) } else { None }
    }

    pub fn has_detail(&self, detail: &str) -> bool {
        self.detail.as_deref() == Some(detail)
    }

    #[must_use]
    pub fn referring_to(mut self, object: Option<ObjectRef>) -> Self {
        self.reference = object.map(|object| Arc::new(FindingReference { object, port: None }));
        self
    }

    #[must_use]
    pub fn at(mut self, file: impl Into<Arc<str>>, line: u32, column: u32) -> Self {
        let file = file.into();
        self.location = (!file.is_empty()).then_some(SourceLocation { file, line, column });
        self
    }

    #[must_use]
    pub fn about(mut self, object: Option<ObjectRef>) -> Self {
        self.object = object;
        self
    }

    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(object) = &self.object {
            write!(f, "{object}: ")?;
        }
        if let Some(location) = &self.location {
            write!(f, "{location}: ")?;
        }
        f.write_str(&self.message)?;
        if let Some(hint) = &self.hint {
            write!(f, " (next step: {hint})")?;
        }
        Ok(())
    }
}

impl fmt::Display for SourceLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file)?;
        if self.line > 0 {
            write!(f, ":{}", self.line)?;
            if self.column > 0 {
                write!(f, ":{}", self.column)?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for FindingCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.label())
    }
}
