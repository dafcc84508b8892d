//! Strict decoding of manifests that no API server has validated.
//!
//! `serde` alone stops at the first error, whereas this reports all errors with their lines.

use std::{
    collections::HashMap,
    sync::{Arc, LazyLock},
};

use haptic_model::{Finding, FindingCode, ObjectRef};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Resource;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{
    GROUP, VERSION, crds,
    validator::{Dialect, SchemaValidator, Type, Violation},
    yaml::{self, Position, Step},
};

/// The origin of a manifest, used to report errors with their line numbers.
#[derive(Clone, Debug)]
pub struct ManifestSource {
    /// The file path to show in messages.
    pub file: Arc<str>,
    /// The 1-based line on which the object's document starts, or 0 if unknown.
    pub line: u32,
    /// The full text of the file, or empty if unknown.
    pub text: Arc<str>,
    /// The path of the object within its document. Empty unless the object is an item of a `List`.
    pub path: Vec<Step>,
    /// The key under which the file has the object's `spec`, which is `config` in a chart's values.
    pub spec_key: &'static str,
}

/// A custom resource kind that [`decode`] accepts.
pub trait Kind: Resource<DynamicType = ()> + DeserializeOwned {}

/// Decodes an object of one of this crate's kinds, ignoring its `status`.
///
/// Reports all errors at once: unknown fields with the closest known name, wrong types, out-of-range values and
/// violated rules. Each finding has the field's path and, if the source text is known, its line.
pub fn decode<T: Kind>(value: &Value, source: &ManifestSource) -> Result<T, Vec<Finding>> {
    let kind = T::kind(&());
    let mut validator = SchemaValidator::new(Dialect::Structural, Vec::new());
    for (field, expected) in [("apiVersion", format!("{GROUP}/{VERSION}")), ("kind", kind.to_string())] {
        if value[field] != expected {
            validator.within(field, |validator| {
                validator.error(&format!("must be `{expected}`"), None);
            });
        }
    }
    if let Some(schema) = SCHEMAS.get(kind.as_ref()) {
        validator.value(Type::inline(schema), value);
    }

    let mut errors = field_errors(validator.violations);
    if errors.is_empty() {
        let mut value = value.clone();
        if let Some(fields) = value.as_object_mut() {
            fields.remove("status");
        }
        match serde_json::from_value(value) {
            Ok(decoded) => return Ok(decoded),
            Err(error) => errors.push(FieldError {
                path: Vec::new(),
                message: error.to_string(),
                hint: None,
            }),
        }
    }
    Err(source.findings(&kind, value, errors))
}

/// Validates the value at `path` against a structural schema.
pub fn validate(schema: &Value, value: &Value, path: Vec<Step>) -> Vec<FieldError> {
    let mut validator = SchemaValidator::new(Dialect::Structural, path);
    validator.value(Type::inline(schema), value);
    field_errors(validator.violations)
}

/// Drops the severities, because every violation of a structural schema is an error.
fn field_errors(violations: Vec<Violation>) -> Vec<FieldError> {
    violations
        .into_iter()
        .map(
            |Violation {
                 path, message, hint, ..
             }| FieldError { path, message, hint },
        )
        .collect()
}

/// A value that violates its schema.
#[derive(Debug)]
pub struct FieldError {
    /// The path from the object's root.
    pub path: Vec<Step>,
    /// A sentence that starts with the path.
    pub message: String,
    /// The next step, if one is known.
    pub hint: Option<String>,
}

static SCHEMAS: LazyLock<HashMap<String, Value>> =
    LazyLock::new(|| crds().into_iter().filter_map(manifest_schema).collect());

/// Returns a CRD's kind and the schema of its manifests.
fn manifest_schema(crd: CustomResourceDefinition) -> Option<(String, Value)> {
    let schema = crd.spec.versions.into_iter().next()?.schema?.open_api_v3_schema?;
    let mut schema = serde_json::to_value(schema).ok()?;

    // These are validated separately or ignored, so their schemas accept any value.
    for field in ["apiVersion", "kind", "metadata", "status"] {
        schema["properties"][field] = json!({});
    }
    Some((crd.spec.names.kind, schema))
}

impl<T: Resource<DynamicType = ()> + DeserializeOwned> Kind for T {}

// === impl ManifestSource ===

impl ManifestSource {
    /// Creates a source with a file name but no text.
    pub fn named(file: impl Into<Arc<str>>) -> Self {
        Self {
            file: file.into(),
            line: 0,
            text: "".into(),
            path: Vec::new(),
            spec_key: "spec",
        }
    }

    /// Returns the position of the value at `path`, if the source text is known.
    pub fn position(&self, path: &[Step]) -> Option<Position> {
        let documents = yaml::read(&self.text).ok()?;
        let document = documents
            .iter()
            .rfind(|document| document.start().line <= self.line.max(1))?;
        let mut full_path: Vec<Step> = self.path.iter().chain(path).cloned().collect();
        if let Some(Step::Field(name)) = full_path.get_mut(self.path.len())
            && name == "spec"
        {
            self.spec_key.clone_into(name);
        }
        Some(document.position(&full_path))
    }

    fn findings(&self, kind: &str, value: &Value, errors: Vec<FieldError>) -> Vec<Finding> {
        let text = |pointer: &str| value.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        let object = ObjectRef::new(kind, text("/metadata/namespace"), text("/metadata/name"));
        let mut findings: Vec<Finding> = errors
            .into_iter()
            .map(|field_error| {
                let (line, column) = self
                    .position(&field_error.path)
                    .map_or((self.line, 0), |at| (at.line, at.column));
                let mut finding = Finding::error(FindingCode::ConfigInvalid, field_error.message)
                    .about(Some(object.clone()))
                    .at(Arc::clone(&self.file), line, column);
                finding.hint = field_error.hint;
                finding
            })
            .collect();
        findings.sort_by(|a, b| (&a.location, &a.message).cmp(&(&b.location, &b.message)));
        findings
    }
}

#[cfg(test)]
mod tests;
