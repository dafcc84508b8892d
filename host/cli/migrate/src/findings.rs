//! Creates the findings of this command, and interprets those of a render.

use haptic_model::{Finding, FindingCode, Severity};

use super::{
    ingress::ParsedIngress,
    objects::{is_name_character, split_name},
};

pub(crate) const CLOSED: &str = "RouteClosed";
pub(crate) const LESS_PROTECTED: &str = "LessProtected";
pub(crate) const NOT_PERMITTED: &str = "ReferenceNotPermitted";

/// Returns the annotation that a finding names as its cause.
pub(crate) fn finding_key(finding: &Finding) -> Option<&str> {
    let (_, rest) = finding.message.split_once("annotation ")?;
    let key = rest.split(|character: char| !character.is_ascii_alphanumeric() && !"-_./".contains(character)).next()?;
    // A key may have no prefix, so the caller compares the result with its own keys.
    Some(key)
}

/// Returns the `NAMESPACE/NAME` that follows `kind` in a message.
pub(crate) fn referenced<'a>(message: &'a str, kind: &str) -> Option<&'a str> {
    message.split(&format!("{kind} ")).skip(1).find_map(|rest| {
        let name =
            rest.split(|character| character != '/' && !is_name_character(character)).next()?.trim_end_matches('.');
        split_name(name).map(|_| name)
    })
}

/// Returns whether a finding means that its cause is not applied, or only in part.
pub(crate) fn is_rejection(finding: &Finding) -> bool {
    matches!(finding.reason(), "UnsupportedAnnotation" | "UntranslatedSnippet") || finding.severity == Severity::Error
}

/// Creates a finding that only this command reports.
pub(crate) fn finding(ingress: &ParsedIngress, severity: Severity, reason: &str, message: String) -> Finding {
    let finding = Finding::warning(FindingCode::TemplateWarning, message).about(Some(ingress.object.reference()));
    Finding { severity, reason: Some(reason.into()), ..finding }
}
