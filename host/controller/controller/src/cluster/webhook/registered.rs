//! Determines which kinds are reviewed, and translates a request into changes to the watched resources.

use std::sync::Arc;

use haptic_admission::Proposal;
use haptic_api::LenientAdmission;
use haptic_model::{ObjectRef, SourceLocation};
use haptic_store::{RawChange, RawKey, RawObject};
use serde_json::Value;

use crate::cluster::webhook::{
    ResolvedResource,
    review::{AdmissionRequest, Operation},
};

/// The watched resources of one configuration.
#[derive(Clone, Debug)]
pub(super) struct RegisteredResources(Vec<ResolvedResource>);

/// The effect of a request on the watched resources.
#[derive(Clone, Debug)]
pub(super) struct Proposed {
    pub(super) proposal: Proposal,
    /// Whether the object uses a different API version than the templates read. Its fields are not converted.
    pub(super) other_version: bool,
}

/// The reason a request cannot be turned into a proposal.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProposalError {
    #[error("the request has no object")]
    NoObject,
    #[error("the request's object has no name, kind or version")]
    NoIdentity,
}

// === impl RegisteredResources ===

impl RegisteredResources {
    pub(super) fn new(resources: Vec<ResolvedResource>) -> Self {
        Self(resources)
    }

    /// Returns the metric label for the request's kind, or `None` if admission is not enabled for it.
    pub(super) fn label(&self, request: &AdmissionRequest) -> Option<String> {
        let enabled = self.matching(request).find(|pinned| pinned.resource.admission)?;
        let version = &enabled.api_version;
        let kind = &request.kind.kind;
        // The kind comes from the request, so accept only the resource's own kind, to bound label cardinality.
        let known = enabled.resource.serves(version, kind);
        known.then(|| format!("{version}/{kind}"))
    }

    /// Returns the request's change for every watched resource of its kind, regardless of selectors and versions.
    pub(super) fn propose(&self, request: &AdmissionRequest) -> Result<Proposed, ProposalError> {
        let group = &request.resource.group;
        let kind = &request.kind.kind;
        let namespace = if (group.as_str(), kind.as_str()) == ("", "Namespace") {
            ""
        } else {
            &*request.namespace
        };
        if request.operation == Operation::Delete {
            let object = ObjectRef::new(kind, namespace, &request.name);
            let key = RawKey {
                group: group.as_str().into(),
                kind: object.kind.clone(),
                namespace: object.namespace.clone(),
                name: object.name.clone(),
            };
            let changes = self
                .matching(request)
                .map(|pinned| (pinned.resource.name.clone(), RawChange::Delete(key.clone())));
            let proposal = Proposal {
                object,
                changes: changes.collect(),
                lenient: self.lenient(request),
            };
            return Ok(Proposed {
                proposal,
                other_version: false,
            });
        }
        let mut value = request.object.clone().ok_or(ProposalError::NoObject)?;
        if !value.is_object() {
            return Err(ProposalError::NoIdentity);
        }
        name(&mut value, request);
        let written = requested_version(request);
        let mut changes = Vec::new();
        let mut other_version = false;
        for pinned in self.matching(request) {
            other_version |= *pinned.api_version != *written;
            value["apiVersion"] = Value::from(&*pinned.api_version);
            let object = raw(&value, namespace)?;
            changes.push((pinned.resource.name.clone(), RawChange::Upsert(object)));
        }
        let object = raw(&value, namespace)?.reference();
        Ok(Proposed {
            proposal: Proposal {
                object,
                changes,
                lenient: self.lenient(request),
            },
            other_version,
        })
    }

    /// Returns the `lenientAdmission` of the request's kind, if every resource that enables admission has one.
    fn lenient(&self, request: &AdmissionRequest) -> Option<LenientAdmission> {
        let mut warn_reasons = Vec::new();
        for pinned in self.matching(request).filter(|pinned| pinned.resource.admission) {
            warn_reasons.extend_from_slice(&pinned.resource.lenient_admission.as_ref()?.warn_reasons);
        }
        Some(LenientAdmission { warn_reasons })
    }

    fn matching<'a>(&'a self, request: &'a AdmissionRequest) -> impl Iterator<Item = &'a ResolvedResource> {
        let wanted = &request.resource;
        self.0
            .iter()
            .filter(|pinned| pinned.resource.matches_resource(&wanted.group, &wanted.resource))
    }
}

fn raw(value: &Value, namespace: &str) -> Result<Arc<RawObject>, ProposalError> {
    let no_location = SourceLocation {
        file: "".into(),
        line: 0,
        column: 0,
    };
    RawObject::new(value, namespace, no_location)
        .map(Arc::new)
        .ok_or(ProposalError::NoIdentity)
}

/// Returns the `apiVersion` of the submitted object.
fn requested_version(request: &AdmissionRequest) -> String {
    let kind = &request.kind;
    if kind.group.is_empty() {
        kind.version.clone()
    } else {
        format!("{}/{}", kind.group, kind.version)
    }
}

/// Gives a unique name to an object that the API server has yet to name. It edits the JSON in place, so that all
/// other fields reach the templates unchanged.
fn name(value: &mut Value, request: &AdmissionRequest) {
    let text = |value: &Value, field: &str| value["metadata"][field].as_str().unwrap_or_default().to_owned();
    if !text(value, "name").is_empty() || !value["metadata"].is_object() {
        return;
    }
    let name = if request.name.is_empty() {
        format!("{}{}", text(value, "generateName"), request.uid)
    } else {
        request.name.clone()
    };
    value["metadata"]["name"] = name.into();
}

#[cfg(test)]
mod tests;
