//! Groups findings by object and truncates them for display.

use std::collections::BTreeMap;

use haptic_model::{Finding, FindingCode, Severity};
use haptic_util::truncate;
use serde::Serialize;

use crate::overview::document::TruncatedList;

/// Maximum number of objects listed. The totals count all of them.
const MAX_OBJECTS: usize = 100;
/// Maximum number of findings listed per object or configuration.
const MAX_FINDINGS: usize = 10;
/// Maximum length of a text in bytes.
pub(in crate::overview) const MAX_TEXT_BYTES: usize = 1_000;

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Objects {
    /// The number of objects with an error, which are fully or partly excluded.
    pub errors: usize,
    /// The number of objects with only warnings.
    pub warnings: usize,
    /// The number of objects with a closed route.
    pub closed: usize,
    /// Objects with errors come first.
    pub shown: Vec<ObjectEntry>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectEntry {
    pub name: String,
    pub severity: Severity,
    pub total: usize,
    pub findings: Vec<FindingEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FindingEntry {
    pub severity: Severity,
    pub code: FindingCode,
    /// The name that the command line and Events show: the template's own reason, or else the code.
    pub reason: String,
    pub message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_step: Option<String>,
}

// === impl Objects ===

impl Objects {
    /// Groups findings by object and removes duplicates.
    pub(super) fn from_findings<'a>(findings: impl Iterator<Item = &'a Finding>) -> Self {
        let mut grouped: BTreeMap<String, Vec<&Finding>> = BTreeMap::new();
        for finding in findings {
            let name = match (&finding.object, &finding.location) {
                (Some(object), _) => object.to_string(),
                (None, Some(location)) => location.file.to_string(),
                (None, None) => "configuration".to_owned(),
            };
            let known = grouped.entry(name).or_default();
            if !known.contains(&finding) {
                known.push(finding);
            }
        }
        let is_error = |findings: &[&Finding]| findings.iter().any(|finding| finding.severity == Severity::Error);
        let errors = grouped.values().filter(|findings| is_error(findings)).count();
        let warnings = grouped.len() - errors;
        let closed = grouped
            .values()
            .filter(|findings| findings.iter().any(|finding| finding.reason() == "RouteClosed"))
            .count();
        let mut shown: Vec<_> = grouped.into_iter().collect();
        shown.sort_by_key(|(_, findings)| !is_error(findings));
        let shown = shown.into_iter().take(MAX_OBJECTS).map(|(name, mut findings)| {
            findings.sort_by_key(|finding| finding.severity == Severity::Warning);
            ObjectEntry {
                name: truncate(&name, MAX_TEXT_BYTES),
                severity: if is_error(&findings) {
                    Severity::Error
                } else {
                    Severity::Warning
                },
                total: findings.len(),
                findings: findings
                    .iter()
                    .take(MAX_FINDINGS)
                    .map(|finding| FindingEntry::from_finding(finding))
                    .collect(),
            }
        });
        Self {
            errors,
            warnings,
            closed,
            shown: shown.collect(),
        }
    }
}

// === impl FindingEntry ===

impl FindingEntry {
    fn from_finding(finding: &Finding) -> Self {
        Self {
            severity: finding.severity,
            code: finding.code,
            reason: finding.reason().to_owned(),
            message: truncate(&finding.message, MAX_TEXT_BYTES),
            object: finding
                .object
                .as_ref()
                .map(|object| truncate(&object.to_string(), MAX_TEXT_BYTES)),
            at: finding
                .location
                .as_ref()
                .map(|location| truncate(&location.to_string(), MAX_TEXT_BYTES)),
            next_step: finding.hint.as_deref().map(|hint| truncate(hint, MAX_TEXT_BYTES)),
        }
    }
}

pub(in crate::overview) fn entries(findings: &[Finding]) -> Vec<FindingEntry> {
    findings
        .iter()
        .take(MAX_FINDINGS)
        .map(FindingEntry::from_finding)
        .collect()
}

pub(super) fn listed(findings: &[Finding]) -> TruncatedList<FindingEntry> {
    TruncatedList {
        total: findings.len(),
        shown: entries(findings),
    }
}
