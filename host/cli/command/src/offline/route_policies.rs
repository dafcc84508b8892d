//! Checks the manifests of RoutePolicies as an API server would, and points findings at their fields.

use std::{cell::LazyCell, collections::BTreeMap};

use haptic_api::{FieldError, yaml::Step};
use haptic_model::{Finding, FindingCode, ObjectRef, Severity, SourceLocation};
use haptic_store::RawObject;
use serde_json::Value;

use super::Objects;
use crate::route_policy::{self, API_VERSION, KIND, SPEC_SCHEMA};

/// Adds the errors that the templates have not reported.
pub(super) fn check(objects: &Objects<'_>, findings: &mut Vec<Finding>) {
    let schema = LazyCell::new(|| {
        route_policy::definition()
            .pointer(SPEC_SCHEMA)
            .cloned()
            .unwrap_or_default()
    });
    let mut by_object: BTreeMap<ObjectRef, Vec<&mut Finding>> = BTreeMap::new();
    for finding in findings.iter_mut() {
        if let Some(object) = finding.object.clone().filter(|object| &*object.kind == KIND) {
            by_object.entry(object).or_default().push(finding);
        }
    }
    let mut added = Vec::new();
    for object in objects.all() {
        if is_misplaced(object) && !objects.is_watched(object) {
            let message = format!(
                "{} has no kind `{}`, so the policy is not applied",
                object.api_version, object.kind
            );
            let hint = format!("write `apiVersion: {API_VERSION}` and `kind: {KIND}`");
            added.push(at(
                object,
                &[],
                Finding::error(FindingCode::InvalidManifest, message).hint(hint),
            ));
        } else if *object.kind == *KIND && *object.api_version == *API_VERSION {
            let reported = by_object.remove(&object.reference()).unwrap_or_default();
            added.extend(check_fields(object, &schema, reported));
            if !objects.is_watched(object) {
                let message = "the configuration does not watch RoutePolicies, so the policy is not applied";
                let hint = "load the current bundled library `ingress`";
                added.push(at(
                    object,
                    &[],
                    Finding::error(FindingCode::ConfigInvalid, message).hint(hint),
                ));
            }
        }
    }
    findings.extend(added);
}

/// Returns whether an object is meant as a RoutePolicy but has another API group. The configuration's checks and the
/// store report a wrong kind or version within haptic's group.
pub fn is_misplaced(object: &RawObject) -> bool {
    is_misplaced_kind(object.group(), &object.kind)
}

pub(crate) fn is_misplaced_kind(group: &str, kind: &str) -> bool {
    // Other projects have a RoutePolicy in their own groups.
    let is_meant = || {
        !group.contains('.')
            || group.ends_with("networking.k8s.io")
            || group.starts_with("haptic.")
            || haptic_api::nearest(group, &[haptic_api::GROUP]).is_some()
    };
    group != haptic_api::GROUP && is_meant() && haptic_api::nearest(kind, &[KIND]).is_some()
}

/// Adds the column to the findings about a field, and returns the violations of the schema in the other fields.
fn check_fields(object: &RawObject, schema: &Value, mut reported: Vec<&mut Finding>) -> Vec<Finding> {
    let mut value = object.value();
    let mut spec = value["spec"].take();
    if let Some(fields) = spec.as_object_mut() {
        for finding in &mut reported {
            if let Some(name) = spec_field(finding).filter(|name| fields.contains_key(*name)) {
                finding.location = Some(location(object, &[field("spec"), field(name)]));
            }
        }
        // The API server drops these.
        fields.retain(|name, value| !value.is_null() || schema["properties"][name]["nullable"] == true);
    }
    let mut errors = haptic_api::validate(schema, &spec, vec![field("spec")]);
    errors.retain(|error| match error.path.get(1) {
        Some(Step::Field(name)) => !reported
            .iter()
            .any(|finding| finding.severity == Severity::Error && spec_field(finding) == Some(name.as_str())),
        _ => true,
    });
    let names = value.as_object().into_iter().flat_map(serde_json::Map::keys);
    let unknown = names.filter(|name| !["apiVersion", "kind", "metadata", "spec", "status"].contains(&name.as_str()));
    let unknown = unknown.filter(|name| {
        !reported
            .iter()
            .any(|finding| finding.field_segments() == [name.as_str()])
    });
    errors.extend(unknown.map(|name| FieldError {
        path: vec![field(name)],
        message: format!("{name} is not a known field"),
        hint: Some("check the indentation; the options belong in `spec`".to_owned()),
    }));
    let finding = |FieldError { path, message, hint }| {
        let described = || match path.get(1)? {
            Step::Field(name) => Some(format!(
                "correct it. {}",
                schema["properties"][name]["description"].as_str()?
            )),
            Step::Item(_) => None,
        };
        at(
            object,
            &path,
            Finding {
                hint: hint.or_else(described),
                ..Finding::error(FindingCode::InvalidValue, message)
            },
        )
    };
    errors.into_iter().map(finding).collect()
}

/// Returns the name of the field in `spec` that a finding is about.
fn spec_field(finding: &Finding) -> Option<&str> {
    match finding.field_segments()[..] {
        ["spec", name, ..] => Some(name),
        _ => None,
    }
}

fn field(name: &str) -> Step {
    Step::Field(name.to_owned())
}

fn at(object: &RawObject, path: &[Step], finding: Finding) -> Finding {
    Finding {
        location: Some(location(object, path)),
        ..finding.about(Some(object.reference()))
    }
}

fn location(object: &RawObject, path: &[Step]) -> SourceLocation {
    let source = object.source.clone();
    match object.manifest.as_ref().and_then(|manifest| manifest.position(path)) {
        Some(position) => SourceLocation {
            line: position.line,
            column: position.column,
            ..source
        },
        None => source,
    }
}
