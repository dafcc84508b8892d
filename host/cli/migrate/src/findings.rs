//! Creates the findings of this command, and interprets those of a render.

use haptic_model::{Finding, FindingCode, Severity, detail};

use super::{ingress::ParsedIngress, objects::split_name};

pub(crate) const CLOSED: &str = "RouteClosed";
pub(crate) const LESS_PROTECTED: &str = "LessProtected";
pub(crate) const NEWLY_SERVED: &str = "NewlyServed";
pub(crate) const NOT_SERVED: &str = "NotServed";
pub(crate) const NOT_PERMITTED: &str = "ReferenceNotPermitted";

/// Returns the annotation that is itself the cause of a finding.
pub(crate) fn finding_key(finding: &Finding) -> Option<&str> {
    // The cause of these is another object, or a list of keys that are classified already.
    if finding.reference.is_some() || finding.has_detail(detail::UNENFORCED_KEYS) {
        return None;
    }

    match finding.field_segments()[..] {
        ["metadata", "annotations", key] => Some(key),
        _ => None,
    }
}

/// Returns the `NAMESPACE/NAME` of the object that a finding refers to, if it has this kind and a valid name.
pub(crate) fn referenced(finding: &Finding, kind: &str) -> Option<String> {
    let object = finding.referenced(kind)?;
    let name = format!("{}/{}", object.namespace, object.name);
    split_name(&name)?;
    Some(name)
}

/// Returns whether a finding means that its cause is not applied, or only in part.
pub(crate) fn is_rejection(finding: &Finding) -> bool {
    matches!(finding.reason(), "UnsupportedAnnotation" | "UntranslatedSnippet") || finding.severity == Severity::Error
}

/// Creates a finding that only this command reports.
pub(crate) fn finding(ingress: &ParsedIngress, severity: Severity, reason: &str, message: String) -> Finding {
    let finding = Finding::warning(FindingCode::TemplateWarning, message).about(Some(ingress.object.reference()));
    Finding {
        severity,
        reason: Some(reason.into()),
        ..finding
    }
}
