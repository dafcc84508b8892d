//! Turns the documents of one file into validated objects.

use std::{collections::HashSet, fmt, sync::Arc};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_api::{
    GROUP, ManifestSource,
    builtin::{self, Violation},
    yaml::{Position, Step},
};
use haptic_model::{Finding, FindingCode, Severity, SourceLocation};
use serde_json::{Map, Value};

use super::{
    chart_values::{self, ValueWarning},
    documents::{self, Document},
};
use crate::{RawKey, RawObject};

#[derive(Default)]
pub(super) struct Parsed {
    pub(super) objects: Vec<RawObject>,
    pub(super) findings: Vec<Finding>,
    /// Objects that the file declares, but that are invalid.
    pub(super) rejected: HashSet<RawKey>,
    /// Whether part of the file could not be identified. If so, an object that seems absent may not have been deleted.
    pub(super) has_unidentified: bool,
    /// Whether nothing of the file could be used. The only finding has the cause.
    pub(super) is_unreadable: bool,
    pub(super) skipped: Vec<SkippedManifest>,
}

/// A part of a file that has an error, and therefore no object.
pub struct SkippedManifest {
    pub source: SourceLocation,
    pub content: SkippedContent,
}

/// What is known about a [`SkippedManifest`].
pub enum SkippedContent {
    /// A document that is not a valid object, as it was written.
    Document(Value),
    /// A whole file that is not valid YAML or JSON.
    Text(String),
}

/// The maximum number of violations to report for one object. The rest are only counted.
const MAX_VIOLATIONS: usize = 20;

pub(super) fn parse(file: &Arc<str>, text: &str) -> Parsed {
    let mut reader = Reader {
        file,
        text,
        shared: None,
        parsed: Parsed::default(),
    };
    match documents::read(file, text, |document| reader.document(document)) {
        Ok(()) => reader.parsed,
        Err(finding) => {
            reader.parsed = Parsed::unreadable(*finding);
            reader.skip(Position { line: 1, column: 1 }, SkippedContent::Text(text.to_owned()));
            reader.parsed
        }
    }
}

/// Returns whether a file has no document, as after a failed generator. Objects that are commented out do not count.
pub(super) fn is_blank(text: &str) -> bool {
    let is_blank_line = |line: &str| match line.strip_prefix('#') {
        Some(comment) => !comment.contains("kind:"),
        None => matches!(line, "" | "---" | "..." | "null"),
    };
    text.lines().map(str::trim).all(is_blank_line)
}

struct Reader<'a> {
    file: &'a Arc<str>,
    text: &'a str,
    shared: Option<Arc<str>>,
    parsed: Parsed,
}

// === impl Parsed ===

impl Parsed {
    pub(super) fn unreadable(finding: Finding) -> Self {
        Self {
            findings: vec![finding],
            has_unidentified: true,
            is_unreadable: true,
            ..Self::default()
        }
    }

    pub(super) fn emptied(file: &Arc<str>) -> Self {
        let finding = Finding::error(FindingCode::InvalidManifest, "the file has become empty");
        let hint = "restore its content, or delete the file to remove its objects";
        Self::unreadable(finding.at(Arc::clone(file), 1, 0).hint(hint))
    }
}

// === impl SkippedManifest ===

impl fmt::Debug for SkippedManifest {
    // Omit the content, which may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SkippedManifest({})", self.source)
    }
}

// === impl Reader ===

impl Reader<'_> {
    fn document(&mut self, mut document: Document) {
        let line = document.start.line;
        if chart_values::is_values_file(self.file) {
            document.value = self.read_values(&document);
        }
        let item_kind = document.value["kind"]
            .as_str()
            .and_then(|kind| kind.strip_suffix("List"))
            .map(str::to_owned);
        let Some((item_kind, items)) = item_kind.and_then(|kind| Some((kind, document.take_items()?))) else {
            return self.object(document, line, Vec::new());
        };
        for (index, mut item) in items.into_iter().enumerate() {
            // The items of a typed list may omit `apiVersion` and `kind`.
            if let Some(fields) = item.value.as_object_mut().filter(|_| !item_kind.is_empty()) {
                fields
                    .entry("apiVersion")
                    .or_insert_with(|| document.value["apiVersion"].clone());
                fields.entry("kind").or_insert_with(|| item_kind.clone().into());
            }
            self.object(item, line, vec![Step::Field("items".to_owned()), Step::Item(index)]);
        }
    }

    /// Adds the plugins and classes of a values file, and returns its configuration.
    fn read_values(&mut self, document: &Document) -> Value {
        let objects = chart_values::objects(&document.value);
        for ValueWarning { path, problem, hint } in objects.warnings {
            let steps: Vec<Step> = path.split('.').map(|key| Step::Field(key.to_owned())).collect();
            let finding = Finding::warning(FindingCode::InvalidManifest, format!("the value `{path}` {problem}"));
            self.report(finding.hint(hint), document.position(&steps));
        }

        for mut object in objects.others {
            let source = SourceLocation {
                file: Arc::clone(self.file),
                line: document.start.line,
                column: document.start.column,
            };
            let namespace = default_namespace(&mut object).unwrap_or_default();
            self.parsed.objects.extend(RawObject::new(&object, &namespace, source));
        }
        objects.configuration
    }

    /// Reads one object. `path` leads to it within the document that starts on `document_line`.
    fn object(&mut self, mut document: Document, document_line: u32, path: Vec<Step>) {
        let start = document.start;
        if document.value["apiVersion"]
            .as_str()
            .is_some_and(|version| version.starts_with("kustomize.config.k8s.io/"))
        {
            let finding = Finding::warning(FindingCode::InvalidManifest, "haptic does not apply Kustomize files")
                .hint("if this file changes the manifests, use the output of `kubectl kustomize` instead");
            return self.report(finding, start);
        }
        if let Err(message) = check_identity(&document.value) {
            self.skip(start, SkippedContent::Document(document.value));
            return self.reject_unidentified(start, &message);
        }
        // Validate before defaulting the namespace, which would hide a misspelt `namespace` field.
        let violations = builtin::validate(&document.value);
        let is_valid = violations.iter().all(|violation| violation.severity != Severity::Error);
        if !is_valid {
            self.skip(start, SkippedContent::Document(document.value.clone()));
        }

        let has_namespace = document.value["metadata"]["namespace"]
            .as_str()
            .is_some_and(|name| !name.is_empty());
        let Some(namespace) = default_namespace(&mut document.value) else {
            return self.reject_unidentified(start, "metadata.namespace must be a string; put it in quotes");
        };
        if document.value["kind"] == "Secret" && document.value["apiVersion"] == "v1" {
            encode_string_data(&mut document.value);
        }
        let source = SourceLocation {
            file: Arc::clone(self.file),
            line: start.line,
            column: start.column,
        };
        let Some(mut object) = RawObject::new(&document.value, &namespace, source) else {
            return;
        };
        object.is_namespace_implied = !has_namespace && !namespace.is_empty();

        let mut errors = violations
            .iter()
            .filter(|violation| violation.severity == Severity::Error);
        self.parsed.has_unidentified |= errors.any(may_affect_identity);
        self.report_violations(violations, &object, &document);
        if !is_valid {
            self.parsed.rejected.insert(object.key());
            return;
        }
        object.field_lines = Some(document.field_lines());
        if object.group() == GROUP {
            let text = Arc::clone(self.shared.get_or_insert_with(|| self.text.into()));
            let file = Arc::clone(self.file);
            let spec_key = if chart_values::is_values_file(&file) {
                chart_values::SPEC_KEY
            } else {
                "spec"
            };
            object = object.with_manifest(Arc::new(ManifestSource {
                file,
                line: document_line,
                text,
                path,
                spec_key,
            }));
        }
        self.parsed.objects.push(object);
    }

    fn report_violations(&mut self, mut violations: Vec<Violation>, object: &RawObject, document: &Document) {
        violations.sort_by_key(|violation| violation.severity == Severity::Warning);
        let omitted = violations.len().saturating_sub(MAX_VIOLATIONS);
        violations.truncate(MAX_VIOLATIONS);
        if let Some(last) = violations.last_mut().filter(|_| omitted > 0) {
            last.message
                .push_str(&format!(" (and {omitted} more problems in this object)"));
        }
        for Violation {
            severity,
            path,
            message,
            hint,
        } in violations
        {
            let finding = Finding {
                severity,
                hint,
                ..Finding::error(FindingCode::InvalidManifest, message)
            };
            self.report(finding.about(Some(object.reference())), document.position(&path));
        }
    }

    fn skip(&mut self, start: Position, content: SkippedContent) {
        let source = SourceLocation {
            file: Arc::clone(self.file),
            line: start.line,
            column: start.column,
        };
        self.parsed.skipped.push(SkippedManifest { source, content });
    }

    fn reject_unidentified(&mut self, position: Position, message: &str) {
        let finding = Finding::error(
            FindingCode::InvalidManifest,
            format!("not a Kubernetes object: {message}"),
        );
        self.report(
            finding.hint("correct the document, or move it out of the manifest directories"),
            position,
        );
        self.parsed.has_unidentified = true;
    }

    fn report(&mut self, finding: Finding, position: Position) {
        self.parsed
            .findings
            .push(finding.at(Arc::clone(self.file), position.line, position.column));
    }
}

fn check_identity(value: &Value) -> Result<(), String> {
    if !value.is_object() {
        return Err("the document is not a mapping".to_owned());
    }
    let name = value["metadata"].get("name");
    for (field, found) in [
        ("apiVersion", value.get("apiVersion")),
        ("kind", value.get("kind")),
        ("metadata.name", name),
    ] {
        match found {
            None | Some(Value::Null) => return Err(format!("{field} is missing")),
            Some(Value::String(text)) if text.is_empty() => return Err(format!("{field} is empty")),
            // No resource could watch such a version or kind, so the object would be skipped silently.
            Some(Value::String(text)) if field != "metadata.name" && !text.bytes().all(|b| b.is_ascii_graphic()) => {
                return Err(format!("{field} is {text:?}, but must be ASCII without spaces"));
            }
            Some(Value::String(_)) => {}
            Some(_) => return Err(format!("{field} must be a string; put it in quotes")),
        }
    }
    Ok(())
}

/// Returns true if the violation could be a misspelt or misplaced `namespace` or `kind`, which would make the document
/// look like another object.
fn may_affect_identity(violation: &Violation) -> bool {
    match violation.path.as_slice() {
        [Step::Field(_)] => true,
        [Step::Field(parent), Step::Field(_)] => parent == "metadata",
        _ => false,
    }
}

/// Sets the namespace as the API server would: `default` if it is missing, and none for a cluster-scoped kind.
pub fn default_namespace(value: &mut Value) -> Option<String> {
    let cluster_scoped = value["kind"]
        .as_str()
        .is_some_and(|kind| CLUSTER_SCOPED.contains(&kind));
    let metadata = value["metadata"].as_object_mut()?;
    if cluster_scoped {
        metadata.remove("namespace");
        return Some(String::new());
    }
    match metadata.get("namespace") {
        Some(Value::String(namespace)) if !namespace.is_empty() => Some(namespace.clone()),
        None | Some(Value::Null | Value::String(_)) => {
            metadata.insert("namespace".to_owned(), "default".into());
            Some("default".to_owned())
        }
        Some(_) => None,
    }
}

/// Moves `stringData` into `data`, as the API server does on write.
fn encode_string_data(secret: &mut Value) {
    let Some(fields) = secret.as_object_mut() else { return };
    let Some(Value::Object(texts)) = fields.remove("stringData") else {
        return;
    };
    let data = fields.entry("data").or_insert_with(|| Value::Object(Map::new()));
    if data.is_null() {
        *data = Value::Object(Map::new());
    }
    let Some(data) = data.as_object_mut() else { return };
    for (name, text) in texts {
        if let Value::String(text) = text {
            data.insert(name, BASE64_STANDARD.encode(text).into());
        }
    }
}

/// The known cluster-scoped kinds.
const CLUSTER_SCOPED: [&str; 24] = [
    "APIService",
    "CSIDriver",
    "CSINode",
    "CertificateSigningRequest",
    "ClusterIssuer",
    "ClusterRole",
    "ClusterRoleBinding",
    "CustomResourceDefinition",
    "DeviceClass",
    "FlowSchema",
    "GatewayClass",
    "IngressClass",
    "MutatingWebhookConfiguration",
    "Namespace",
    "Node",
    "PersistentVolume",
    "PriorityClass",
    "PriorityLevelConfiguration",
    "RuntimeClass",
    "StorageClass",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
    "ValidatingWebhookConfiguration",
    "VolumeAttachment",
];
