//! A published configuration and its status.

use std::collections::{BTreeMap, BTreeSet};

use haptic_api::{
    AuxiliaryFiles,
    ConditionStatus::{False, True},
    HAProxyCfgSpec, HAProxyCfgStatus, OutputConditionType as Condition, OutputReason as Reason, PodDeploymentStatus,
    WithheldFile, WithheldReason,
};
use haptic_kubernetes::{
    ApiError,
    kinds::{CRT_LIST_FILE, GENERAL_FILE, MAP_FILE, StatusObject, decode},
};
use haptic_pipeline::clock::Timestamp;
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::ObjectMeta, jiff};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::{
    condition::{ConditionDraft, merged},
    config_state::ConfigOwner,
    publisher::output::{Key, Output},
};

/// An `HAProxyCfg` and the objects it references.
#[derive(Clone, Debug, Default)]
pub(super) struct PublishedSet {
    pub(super) plan: String,
    pub(super) files: BTreeSet<Key>,
    pub(super) withheld: Vec<WithheldFile>,
    created: Option<jiff::Timestamp>,
    auxiliary: AuxiliaryFiles,
    generation: Option<i64>,
    /// The status as stored in the cluster.
    status: HAProxyCfgStatus,
}

/// An `HAProxyCfg` whose status is left to [`decode_status`].
#[derive(Deserialize)]
struct StoredCfg {
    metadata: ObjectMeta,
    spec: HAProxyCfgSpec,
    #[serde(default)]
    status: Map<String, Value>,
}

/// Whether a set is the newest one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Recency {
    Newest,
    Older,
}

// === impl PublishedSet ===

impl PublishedSet {
    /// Parses a set that a previous leader published.
    pub(super) fn from_object(object: &Value) -> Result<Self, ApiError> {
        let StoredCfg { metadata, spec, status } = decode(object)?;
        let status = decode_status(&metadata, status);
        let auxiliary = status.auxiliary_files.clone();
        let keys = |kind, list: &[haptic_api::PublishedObject]| -> Vec<Key> {
            list.iter()
                .map(|object| Key {
                    kind,
                    name: object.name.as_str().into(),
                })
                .collect()
        };
        let files = keys(MAP_FILE, &auxiliary.map_files)
            .into_iter()
            .chain(keys(GENERAL_FILE, &auxiliary.general_files))
            .chain(keys(CRT_LIST_FILE, &auxiliary.crt_list_files));
        Ok(Self {
            plan: spec.plan.unwrap_or_default(),
            files: files.collect(),
            withheld: status.withheld_files.clone(),
            created: metadata.creation_timestamp.map(|time| time.0),
            generation: metadata.generation,
            auxiliary,
            status,
        })
    }

    /// Builds a set that has just been published. `before` is its previous cache entry.
    pub(super) fn put(output: &Output, owner: &ConfigOwner, generation: Option<i64>, before: Option<Self>) -> Self {
        Self {
            plan: output.plan.clone(),
            files: output.keys(),
            withheld: output.withheld.clone(),
            auxiliary: output.auxiliary(&owner.namespace),
            generation,
            ..before.unwrap_or_default()
        }
    }

    /// Returns whether any pod has applied or runs this plan.
    pub(super) fn is_reported(&self, entries: &[PodDeploymentStatus]) -> bool {
        entries.iter().any(|entry| self.is_used_by(entry))
    }

    /// Returns a key that sorts the set which a previous leader published last after the others. The creation time is
    /// not enough: it has whole seconds, and a reverted change reuses an older object.
    pub(super) fn publication_order(&self) -> (bool, Option<jiff::Timestamp>) {
        let is_superseded = self
            .status
            .conditions
            .iter()
            .any(|condition| condition.reason == Reason::Superseded.to_string());
        (!is_superseded, self.created)
    }

    pub(super) fn stored_status(&self) -> &HAProxyCfgStatus {
        &self.status
    }

    /// Returns the desired status, or `None` if the set needs none.
    pub(super) fn status(
        &self,
        entries: &[PodDeploymentStatus],
        recency: Recency,
        now: Timestamp,
    ) -> Option<HAProxyCfgStatus> {
        let pods: Vec<_> = match recency {
            Recency::Newest => entries.iter().collect(),
            // No pod uses it, so it is about to be deleted.
            Recency::Older if !self.is_reported(entries) => return None,
            Recency::Older => entries.iter().filter(|entry| self.is_used_by(entry)).collect(),
        };
        let drafts = [self.synced(&pods, recency), self.published()];
        let conditions = &self.status.conditions;
        Some(HAProxyCfgStatus {
            observed_generation: self.generation,
            conditions: merged(conditions, &drafts, now).unwrap_or_else(|| conditions.clone()),
            deployed_to_pods: pods.into_iter().cloned().collect(),
            auxiliary_files: self.auxiliary.clone(),
            withheld_files: self.listed(),
            validation_error: self.status.validation_error.clone(),
        })
    }

    /// Updates the cached state from a write response.
    pub(super) fn written(&mut self, object: &Value) -> Result<(), ApiError> {
        let StatusObject { metadata, status, .. } = decode(object)?;
        self.status = decode_status(&metadata, status);
        self.generation = metadata.generation;
        self.created = metadata.creation_timestamp.map(|time| time.0);
        Ok(())
    }

    fn is_used_by(&self, entry: &PodDeploymentStatus) -> bool {
        [&entry.applied_plan, &entry.running_plan]
            .into_iter()
            .flatten()
            .any(|plan| *plan == self.plan)
    }

    fn synced(&self, pods: &[&PodDeploymentStatus], recency: Recency) -> ConditionDraft {
        let draft = |status, reason, message: String| {
            ConditionDraft::new(Condition::Synced, status, reason, message, self.generation)
        };
        if recency == Recency::Older {
            let names: Vec<_> = pods
                .iter()
                .take(MAX_NAMED_PODS)
                .map(|pod| pod.pod_name.as_str())
                .collect();
            let message = format!(
                "a newer configuration is published; pods that still use this one: {}",
                names.join(", ")
            );
            return draft(False, Reason::Superseded, message);
        }
        let is_synced = |pod: &PodDeploymentStatus| {
            pod.consecutive_errors == 0
                && [&pod.applied_plan, &pod.running_plan]
                    .into_iter()
                    .all(|plan| plan.as_ref() == Some(&self.plan))
        };
        let others: Vec<_> = pods.iter().filter(|pod| !is_synced(pod)).collect();
        if others.is_empty() && !pods.is_empty() {
            return draft(
                True,
                Reason::AllPodsServe,
                format!("{} of {} pods run this configuration", pods.len(), pods.len()),
            );
        }
        let mut message = format!(
            "{} of {} pods run this configuration",
            pods.len() - others.len(),
            pods.len()
        );
        for pod in others.iter().take(MAX_NAMED_PODS) {
            let cause = pod.last_error.as_deref().unwrap_or("not confirmed yet");
            message.push_str(&format!("; {}: {cause}", pod.pod_name));
        }
        draft(False, Reason::PodsDiffer, message)
    }

    /// Returns the withheld files that fit into the status. Listing a certificate for each of thousands of Ingresses
    /// would exceed etcd's size limit. Certificates come last, because they are always withheld.
    fn listed(&self) -> Vec<WithheldFile> {
        let (certificates, others): (Vec<_>, Vec<_>) = self
            .withheld
            .iter()
            .partition(|file| file.reason == WithheldReason::Certificate);
        others
            .into_iter()
            .chain(certificates)
            .take(MAX_LISTED_FILES)
            .cloned()
            .collect()
    }

    fn published(&self) -> ConditionDraft {
        let too_large: Vec<_> = self
            .withheld
            .iter()
            .filter(|file| file.reason == WithheldReason::TooLarge)
            .map(|file| file.path.as_str())
            .collect();
        match too_large.as_slice() {
            [] => {
                let mut message = "all publishable files are published".to_owned();
                if self.withheld.len() > MAX_LISTED_FILES {
                    message.push_str(&format!(
                        "; {} are withheld, of which {MAX_LISTED_FILES} are listed",
                        self.withheld.len()
                    ));
                }
                ConditionDraft::new(Condition::Published, True, Reason::Complete, message, self.generation)
            }
            paths => {
                let message = format!(
                    "too large to publish even when compressed and split: {}; they are still deployed; next step: \
                     inspect them with `haptic render`",
                    paths.join(", ")
                );
                ConditionDraft::new(Condition::Published, False, Reason::TooLarge, message, self.generation)
            }
        }
    }
}

/// Maximum number of pods named in one message.
const MAX_NAMED_PODS: usize = 5;
/// Maximum number of withheld files listed in one status, which take at most 30 KB.
const MAX_LISTED_FILES: usize = 100;

/// Returns the most recent status that previous leaders published for each pod.
pub(super) fn previous_pod_statuses<'a>(
    sets: impl Iterator<Item = &'a PublishedSet>,
) -> BTreeMap<String, PodDeploymentStatus> {
    let mut sets: Vec<_> = sets.collect();
    sets.sort_by_key(|set| set.publication_order());
    let pods = sets.into_iter().flat_map(|set| &set.status.deployed_to_pods);
    pods.map(|pod| (pod.pod_name.clone(), pod.clone())).collect()
}

/// Decodes a status, skipping with a warning each field that does not decode, such as one with a reason that a newer
/// release wrote. The other fields are still needed to keep the files that pods use.
fn decode_status(metadata: &ObjectMeta, mut fields: Map<String, Value>) -> HAProxyCfgStatus {
    if let Ok(status) = HAProxyCfgStatus::deserialize(&fields) {
        return status;
    }
    fields.retain(|field, value| {
        let alone = Map::from_iter([(field.clone(), value.clone())]);
        let Err(error) = HAProxyCfgStatus::deserialize(&alone) else {
            return true;
        };
        let name = metadata.name.as_deref();
        tracing::warn!(name, field, %error, "ignoring a malformed status field of an HAProxyCfg");
        false
    });
    HAProxyCfgStatus::deserialize(&fields).unwrap_or_default()
}

#[cfg(test)]
mod tests;
