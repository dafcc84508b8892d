//! Combines the classes of keys, the findings and the differences into a verdict for each Ingress.

use std::collections::{BTreeMap, BTreeSet};

use haptic_model::{Finding, FindingCode, ObjectRef, Severity, detail};
use serde::Serialize;
use serde_json::Value;

use super::{
    analysis::Analysis,
    controller::NginxInstallation,
    difference::{BehaviourDifference, Impact, MigrationVerdict},
    findings::{CLOSED, finding_key, is_rejection},
    ingress::ParsedIngress,
    input::MigrationInput,
    selection::IngressSelection,
    vocabulary::{KeyReport, SupportClass, Vocabularies, strip_key_prefix},
};

/// The result of the command, and the layout of its JSON output.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MigrationReport {
    pub(crate) summary: MigrationSummary,
    /// The differences that apply to every Ingress, ordered by impact.
    pub(crate) differences: Vec<BehaviourDifference>,
    /// The Deployment or DaemonSet of the controller.
    pub(crate) controller: Option<String>,
    pub(crate) config_map: Option<String>,
    pub(crate) ingresses: Vec<IngressReport>,
    /// The keys of the ConfigMap and the flags of the controller.
    pub(crate) settings: Vec<KeyReport>,
    /// The findings that belong to none of `ingresses`, such as those about skipped manifests.
    pub(crate) findings: Vec<FindingReport>,
    pub(crate) notes: Vec<String>,
    pub(crate) values: Value,
}

#[derive(Serialize)]
pub(crate) struct IngressReport {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) class: Option<String>,
    pub(crate) verdict: MigrationVerdict,
    /// Whether routes respond with 403 because their access control cannot be enforced.
    pub(crate) closed: bool,
    /// Ordered by impact.
    pub(crate) differences: Vec<BehaviourDifference>,
    /// The controller's settings that change its responses. The report's own `differences` describe them.
    pub(crate) settings: BTreeSet<String>,
    pub(crate) keys: Vec<KeyReport>,
    pub(crate) findings: Vec<FindingReport>,
}

#[derive(Serialize)]
pub(crate) struct FindingReport {
    pub(crate) severity: Severity,
    pub(crate) reason: String,
    pub(crate) message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hint: Option<String>,
}

#[derive(Serialize)]
pub(crate) struct MigrationSummary {
    pub(crate) ingresses: usize,
    pub(crate) works: usize,
    pub(crate) differs: usize,
    pub(crate) unsupported: usize,
    pub(crate) closed: usize,
    /// The number of Ingresses with at least one key.
    pub(crate) annotated: usize,
    pub(crate) keys: usize,
    pub(crate) classes: Vec<ClassCount>,
    /// The differences of single Ingresses, ordered by impact.
    pub(crate) differences: Vec<AffectedIngresses>,
}

/// The Ingresses that have one kind of difference.
#[derive(Serialize)]
pub(crate) struct AffectedIngresses {
    pub(crate) harm: Impact,
    pub(crate) id: String,
    /// As `NAMESPACE/NAME`.
    pub(crate) ingresses: Vec<String>,
}

#[derive(Serialize)]
pub(crate) struct ClassCount {
    pub(crate) class: SupportClass,
    /// The number of Ingresses whose worst key has this class.
    pub(crate) ingresses: usize,
    pub(crate) keys: usize,
}

/// The details of the findings that only list the keys of the classes `no-effect`, `unknown` and `skipped`.
const IGNORED_KEYS: [&str; 2] = [detail::IGNORED_KEYS, detail::FOREIGN_KEYS];

// === impl MigrationReport ===

impl MigrationReport {
    pub(crate) fn new(
        controller: NginxInstallation,
        settings: Vec<KeyReport>,
        ingresses: Vec<IngressReport>,
        differences: Vec<BehaviourDifference>,
        findings: &[Finding],
        notes: Vec<String>,
        values: Value,
    ) -> Self {
        let located = |finding: &Finding| {
            let mut report = FindingReport::new(finding);
            report.message = Finding {
                hint: None,
                ..finding.clone()
            }
            .to_string();
            // Of two Ingresses with the same name, only one was checked.
            if finding.code == FindingCode::DuplicateObject && finding.object.as_ref().is_some_and(is_ingress) {
                report.severity = Severity::Error;
                report.hint = Some("check the two files separately".to_owned());
            }
            report
        };
        Self {
            controller: controller.workload,
            config_map: controller.config_map,
            summary: MigrationSummary::new(&ingresses),
            differences,
            ingresses,
            settings,
            findings: findings.iter().map(located).collect(),
            notes,
            values,
        }
    }

    pub(crate) fn passes(&self) -> bool {
        self.summary.unsupported == 0
            && self
                .settings
                .iter()
                .all(|setting| setting.class != SupportClass::Unsupported)
            && self.findings.iter().all(|finding| finding.severity != Severity::Error)
    }
}

// === impl IngressReport ===

impl IngressReport {
    /// Returns a report for each Ingress, and the findings that belong to none of them.
    pub(crate) fn all(
        selection: &IngressSelection,
        findings: Vec<Finding>,
        analysis: &mut Analysis,
        vocabularies: &Vocabularies,
    ) -> (Vec<Self>, Vec<Finding>) {
        let mut by_object: BTreeMap<Option<ObjectRef>, Vec<Finding>> = BTreeMap::new();
        for finding in findings {
            by_object.entry(finding.object.clone()).or_default().push(finding);
        }
        let report = |ingress: &ParsedIngress| {
            let findings = by_object.remove(&Some(ingress.object.reference())).unwrap_or_default();
            let differences = analysis
                .by_ingress
                .remove(&ingress.object.reference())
                .unwrap_or_default();
            let inherited = analysis
                .from_settings
                .remove(&ingress.object.reference())
                .unwrap_or_default();
            Self::new(ingress, findings, differences, &inherited, vocabularies)
        };
        let reports = selection.ingresses.iter().map(report).collect();
        (reports, by_object.into_values().flatten().collect())
    }

    fn new(
        ingress: &ParsedIngress,
        mut findings: Vec<Finding>,
        differences: Vec<BehaviourDifference>,
        inherited: &[BehaviourDifference],
        vocabularies: &Vocabularies,
    ) -> Self {
        let annotations = &ingress.annotations;
        let mut keys: Vec<_> = annotations
            .keys()
            .filter_map(|key| vocabularies.classify(key, annotations))
            .collect();
        for key in keys.iter_mut().filter(|key| key.class != SupportClass::Unsupported) {
            if findings
                .iter()
                .any(|finding| finding_key(finding) == Some(&*key.key) && is_rejection(finding))
            {
                key.class = SupportClass::Unsupported;
                key.detail = None;
            }
            let is_cause = differences
                .iter()
                .flat_map(|difference| &difference.keys)
                .any(|name| name == strip_key_prefix(&key.key));
            if key.class == SupportClass::Approximated && !is_cause {
                key.class = SupportClass::Supported;
                key.detail = None;
            }
        }
        findings.retain(|finding| !IGNORED_KEYS.iter().any(|detail| finding.has_detail(detail)));

        let has_unsupported_key = keys.iter().any(|key| key.class == SupportClass::Unsupported);
        let closed = findings.iter().any(|finding| finding.reason() == CLOSED);
        // ingress-nginx also gives a contested route to the older Ingress.
        let is_error = |finding: &Finding| is_rejection(finding) && finding.code != FindingCode::RouteConflict;
        let has_harmful_setting = inherited
            .iter()
            .any(|difference| difference.inherited_verdict == MigrationVerdict::Unsupported);
        let verdict = if closed || has_unsupported_key || has_harmful_setting || findings.iter().any(is_error) {
            MigrationVerdict::Unsupported
        } else if differences.is_empty() && inherited.is_empty() {
            MigrationVerdict::Works
        } else {
            MigrationVerdict::Differs
        };
        Self {
            namespace: ingress.object.namespace.to_string(),
            name: ingress.object.name.to_string(),
            class: ingress.class.clone(),
            verdict,
            closed,
            differences,
            settings: inherited
                .iter()
                .flat_map(|difference| difference.keys.clone())
                .collect(),
            keys,
            findings: findings.iter().map(FindingReport::new).collect(),
        }
    }
}

/// Returns notes about the objects that could not be read.
pub(crate) fn missing_input(
    input: &MigrationInput,
    controller: &NginxInstallation,
    vocabularies: &Vocabularies,
) -> Vec<String> {
    let mut notes = Vec::new();
    let unread: Vec<_> = ["Service", "Secret"]
        .into_iter()
        .filter(|kind| input.is_unread(kind))
        .collect();
    if !unread.is_empty() {
        notes.push(format!(
            "{}s were not read, so references to them were not checked.",
            unread.join("s and ")
        ));
    }
    if vocabularies.nginx_prefix().is_some() {
        if controller.config_map.is_none() {
            notes.push(format!(
                "The ConfigMap {} was not found, so its defaults are assumed. Select it with --configmap.",
                controller.get("--configmap").unwrap_or("of ingress-nginx")
            ));
        }
        if controller.workload.is_none() {
            notes
                .push("The Deployment or DaemonSet of ingress-nginx was not found, so its flags were not read.".into());
        }
    }
    notes
}

fn is_ingress(object: &ObjectRef) -> bool {
    &*object.kind == "Ingress"
}

// === impl FindingReport ===

impl FindingReport {
    fn new(finding: &Finding) -> Self {
        let message = finding.message.clone();
        let hint = finding.hint.clone();
        Self {
            severity: finding.severity,
            reason: finding.reason().to_owned(),
            message,
            hint,
        }
    }
}

// === impl MigrationSummary ===

impl MigrationSummary {
    fn new(ingresses: &[IngressReport]) -> Self {
        let with = |verdict| ingresses.iter().filter(|ingress| ingress.verdict == verdict).count();
        let keys = || ingresses.iter().flat_map(|ingress| &ingress.keys).map(|key| key.class);
        let worst = || {
            ingresses
                .iter()
                .filter_map(|ingress| ingress.keys.iter().map(|key| key.class).max())
        };
        let count = |class| ClassCount {
            class,
            ingresses: worst().filter(|other| *other == class).count(),
            keys: keys().filter(|other| *other == class).count(),
        };
        let mut affected: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for ingress in ingresses {
            for kind in ingress
                .differences
                .iter()
                .map(|difference| (difference.harm, &difference.id))
                .collect::<BTreeSet<_>>()
            {
                affected
                    .entry(kind)
                    .or_default()
                    .push(format!("{}/{}", ingress.namespace, ingress.name));
            }
        }
        let affected = affected.into_iter().map(|((harm, id), ingresses)| AffectedIngresses {
            harm,
            id: id.clone(),
            ingresses,
        });
        Self {
            differences: affected.collect(),
            ingresses: ingresses.len(),
            works: with(MigrationVerdict::Works),
            differs: with(MigrationVerdict::Differs),
            unsupported: with(MigrationVerdict::Unsupported),
            closed: ingresses.iter().filter(|ingress| ingress.closed).count(),
            annotated: worst().count(),
            keys: keys().count(),
            classes: SupportClass::ALL.into_iter().map(count).collect(),
        }
    }
}
