//! The setting `default_annotations`, as far as haptic accepts its values.

use std::{collections::BTreeMap, sync::Arc};

use haptic_model::{Finding, Severity};
use haptic_store::RawObject;
use serde_json::{Value, json};

use crate::{
    findings::{finding_key, is_rejection},
    objects::object,
    render::PreviewRenderer,
    vocabulary::{KeyReport, SupportClass, Vocabularies},
};

#[derive(Default)]
pub(super) struct DefaultAnnotations {
    by_key: BTreeMap<String, DefaultAnnotation>,
    /// Invalid default annotations that restrict access. Without them the routes would be open, so they stay in the
    /// chart values, which the load gate then rejects.
    pub(super) blocking: BTreeMap<String, String>,
}

#[derive(Default)]
struct DefaultAnnotation {
    parts: Vec<AnnotationPart>,
    /// Is set if each part is valid or invalid on its own.
    separator: Option<char>,
}

struct AnnotationPart {
    text: String,
    /// The original setting.
    source: String,
}

// === impl DefaultAnnotations ===

impl DefaultAnnotations {
    /// Adds a text. Several settings can add to one list.
    pub(super) fn add(&mut self, key: String, text: &str, source: &str, separator: Option<char>) {
        let annotation = self.by_key.entry(key).or_default();
        annotation.separator = separator;
        let parts = match separator {
            Some(separator) => text.split(separator).map(str::trim).collect(),
            None => vec![text],
        };
        for text in parts.into_iter().filter(|text| !text.is_empty()) {
            annotation.parts.push(AnnotationPart {
                text: text.to_owned(),
                source: source.to_owned(),
            });
        }
    }

    pub(super) fn text(&self, key: &str) -> Option<String> {
        let valid = self.by_key.get(key).map(DefaultAnnotation::text);
        valid.or_else(|| self.blocking.get(key).cloned())
    }

    pub(super) fn valid_texts(&self) -> BTreeMap<String, String> {
        self.by_key
            .iter()
            .map(|(key, annotation)| (key.clone(), annotation.text()))
            .collect()
    }

    /// Renders Ingresses that have the annotations as their own, and removes what is rejected.
    pub(super) fn validate(
        &mut self,
        preview: &mut PreviewRenderer,
        context: &Value,
        reports: &mut [KeyReport],
        vocabularies: &Vocabularies,
    ) -> anyhow::Result<()> {
        let probes = self.part_probes();
        if !probes.is_empty() {
            self.remove_parts(&preview.render(context, &probes)?.findings, reports);
        }
        if let Some(probe) = probe("probe", &json!(self.valid_texts())).filter(|_| !self.by_key.is_empty()) {
            self.remove_annotations(&preview.render(context, &[probe])?.findings, reports, vocabularies);
        }
        Ok(())
    }

    fn part_probes(&self) -> Vec<Arc<RawObject>> {
        let mut probes = Vec::new();
        for (key, annotation) in self
            .by_key
            .iter()
            .filter(|(_, annotation)| annotation.separator.is_some())
        {
            for part in &annotation.parts {
                probes.extend(probe(&part.probe_name(key), &json!({ key: part.text })));
            }
        }
        probes
    }

    fn remove_parts(&mut self, findings: &[Finding], reports: &mut [KeyReport]) {
        for (key, annotation) in &mut self.by_key {
            let is_rejected = |part: &mut AnnotationPart| {
                let name = part.probe_name(key);
                let is_about_part =
                    |finding: &Finding| finding.object.as_ref().is_some_and(|object| *object.name == name);
                findings
                    .iter()
                    .any(|finding| is_about_part(finding) && is_about(finding, key))
            };

            for part in annotation.parts.extract_if(.., is_rejected) {
                for report in reports.iter_mut().filter(|report| report.key == part.source) {
                    // The value of a header may be a credential.
                    let name = part.text.split(':').next().unwrap_or_default();
                    let reason = format!("The entry {name} is skipped, because {key} does not accept it.");
                    report.class = SupportClass::Unsupported;
                    report.detail = Some(haptic_util::join(report.detail.iter().chain([&reason]), " "));
                }
            }
        }
        self.by_key.retain(|_, annotation| !annotation.parts.is_empty());
    }

    fn remove_annotations(&mut self, findings: &[Finding], reports: &mut [KeyReport], vocabularies: &Vocabularies) {
        for (key, annotation) in std::mem::take(&mut self.by_key) {
            let found: Vec<_> = findings.iter().filter(|finding| is_about(finding, &key)).collect();
            let is_invalid = found.iter().any(|finding| finding.severity == Severity::Error);
            let is_blocking = is_invalid && vocabularies.restricts_access(&key);

            let mut reasons: Vec<_> = found.iter().map(|finding| finding.message.as_str()).collect();
            reasons.extend(is_blocking.then_some("haptic rejects the values until you correct it"));
            let is_source = |report: &&mut KeyReport| annotation.parts.iter().any(|part| part.source == report.key);
            for report in reports
                .iter_mut()
                .filter(|report| !found.is_empty() && is_source(report))
            {
                report.class = SupportClass::Unsupported;
                report.detail = Some(reasons.join("; "));
                report.values.retain(|_| is_blocking || !is_invalid);
            }

            if is_blocking {
                self.blocking.insert(key, annotation.text());
            } else if !is_invalid {
                self.by_key.insert(key, annotation);
            }
        }
    }
}

// === impl DefaultAnnotation ===

impl DefaultAnnotation {
    fn text(&self) -> String {
        let mut texts: Vec<_> = self.parts.iter().map(|part| part.text.as_str()).collect();
        texts.dedup();
        texts.join(&self.separator.unwrap_or(',').to_string())
    }
}

// === impl AnnotationPart ===

impl AnnotationPart {
    fn probe_name(&self, key: &str) -> String {
        format!("probe-{}", route_model::text::digest(&[key, &self.text].concat(), 16))
    }
}

fn is_about(finding: &Finding, key: &str) -> bool {
    is_rejection(finding) && finding_key(finding) == Some(key)
}

fn probe(name: &str, annotations: &Value) -> Option<Arc<RawObject>> {
    let backend = json!({ "service": { "name": "probe", "port": { "number": 80 } } });
    let paths = json!([{ "path": "/", "pathType": "Prefix", "backend": backend }]);
    object(&json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": { "name": name, "namespace": "haptic", "annotations": annotations },
        "spec": { "rules": [{ "host": format!("{name}.invalid"), "http": { "paths": paths } }] },
    }))
}
