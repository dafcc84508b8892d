//! Takes HAProxy pods that miss changes out of the Service.
//!
//! The controller cannot reach such a pod, so it sets an annotation, which the kubelet passes to the agent as a file.
//! Its value is a time that the leader renews. The agent ignores one that stops changing, so unlike a readiness gate,
//! this leaves every pod ready while no controller runs.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use haptic_kubernetes::{
    Api, ApiError, ListContent,
    kinds::{POD, decode_metadata},
};
use haptic_pipeline::clock::WallClock;
use serde_json::json;
use tokio::time::Instant;

use crate::applier::{inputs::StatusInputs, pass::Pass};

const ANNOTATION: &str = "haptic.rs/out-of-date";
/// A quarter of the time after which an agent ignores the annotation.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(15);

pub(super) struct ReadinessPass {
    api: Api,
    pod_selector: String,
    /// The pods with the annotation. `None` if they have to be listed.
    marked: Option<BTreeSet<Arc<str>>>,
    clock: WallClock,
    renewal_due: Instant,
}

impl ReadinessPass {
    pub(super) fn new(api: Api, pod_selector: String, clock: WallClock) -> Self {
        Self {
            api,
            pod_selector,
            marked: None,
            clock,
            renewal_due: Instant::now(),
        }
    }

    async fn list_marked(&self, namespace: &str) -> Result<BTreeSet<Arc<str>>, ApiError> {
        let mut marked = BTreeSet::new();
        for pod in POD
            .objects(&self.api, namespace)
            .list(&self.pod_selector, ListContent::Whole)
            .await?
        {
            let metadata = decode_metadata(&pod)?;
            if metadata
                .annotations
                .is_some_and(|annotations| annotations.contains_key(ANNOTATION))
            {
                marked.extend(metadata.name.map(Arc::from));
            }
        }
        Ok(marked)
    }
}

impl Pass for ReadinessPass {
    const WRITES: &'static str = "Pod.metadata.annotations";

    async fn write(&mut self, inputs: &StatusInputs) -> Result<Option<Duration>, ApiError> {
        let Some(owner) = inputs
            .config_state
            .owner
            .as_ref()
            .filter(|_| inputs.rollout.has_discovered())
        else {
            return Ok(None);
        };
        let mut marked = match self.marked.take() {
            Some(marked) => marked,
            None => self.list_marked(&owner.namespace).await?,
        };
        let wanted = inputs.rollout.out_of_date(&marked);
        let pods = POD.objects(&self.api, &owner.namespace);
        let mut changed = &marked ^ &wanted;
        if self.renewal_due <= Instant::now() {
            changed.extend(wanted.iter().cloned());
            self.renewal_due = Instant::now() + RENEWAL_INTERVAL;
        }
        // A marked pod may not be discovered yet, because its first probe hangs.
        for pod in changed.into_iter().filter(|pod| inputs.rollout.has_pod(pod)) {
            let value = wanted.contains(&pod).then(|| self.clock.timestamp().to_string());
            // The permission for the status covers annotations, but not a pod's images.
            pods.merge_status(&pod, &json!({ "metadata": { "annotations": { ANNOTATION: value } } }))
                .await?;
            if value.is_none() {
                tracing::info!(%pod, "the pod returns to the Service");
                marked.remove(&pod);
            } else if marked.insert(pod.clone()) {
                tracing::warn!(%pod, "the pod misses changes that the others have, and leaves the Service");
            }
        }
        let recheck_after = (!marked.is_empty()).then(|| self.renewal_due.saturating_duration_since(Instant::now()));
        self.marked = Some(marked);
        Ok(recheck_after)
    }
}
