//! Writes the status of the `HAProxyTemplateConfig`.

use std::{cmp::Ordering, sync::Arc, time::Duration};

use haptic_api::{ConditionStatus, ConfigConditionType, ConfigReason, HAProxyTemplateConfigStatus};
use haptic_kubernetes::{
    Api, ApiError, Objects,
    kinds::{CONFIG, StatusObject, decode},
};
use haptic_pipeline::{clock::WallClock, compiled::ActiveConfig};

use crate::{
    applier::progress::{Progress, is_complete},
    applier::{
        conditions::{Gate, accepted, degraded, deployed, deployed_without_leader, failing_watches, validated},
        inputs::StatusInputs,
        pass::Pass,
    },
    condition::{ConditionDraft, merged, up_to_generation},
    config_state::{ConfigOwner, ConfigState},
    own_writes::OwnWrites,
    update::update_status,
};

type ConfigObject = StatusObject<HAProxyTemplateConfigStatus>;

pub(super) struct ConfigPass {
    api: Api,
    /// `None` while no iteration is active. The state of the pods is unknown then.
    compiled: Option<ActiveConfig>,
    own_writes: OwnWrites,
    clock: WallClock,
    grace: Duration,
    /// Whether all pods have run a render of this iteration.
    has_rolled_out: bool,
    last_written: Option<LastWritten>,
}

/// The conditions as they were last read or written.
#[derive(PartialEq, Eq)]
struct LastWritten {
    uid: Arc<str>,
    drafts: Vec<ConditionDraft>,
    progress: Progress,
    /// The progress of the first deployment, until it is complete.
    rollout: Option<Progress>,
    resync_count: u64,
}

// === impl ConfigPass ===

impl ConfigPass {
    pub(super) fn new(
        api: Api,
        compiled: ActiveConfig,
        own_writes: OwnWrites,
        clock: WallClock,
        grace: Duration,
    ) -> Self {
        Self {
            api,
            compiled: Some(compiled),
            own_writes,
            clock,
            grace,
            has_rolled_out: false,
            last_written: None,
        }
    }

    pub(super) fn without_iteration(api: Api, own_writes: OwnWrites, clock: WallClock) -> Self {
        Self {
            api,
            compiled: None,
            own_writes,
            clock,
            grace: Duration::ZERO,
            has_rolled_out: false,
            last_written: None,
        }
    }

    /// Returns the desired conditions, and the time after which they may change by themselves.
    fn drafts(&self, inputs: &StatusInputs) -> (Vec<ConditionDraft>, Option<Duration>) {
        let config_state = &inputs.config_state;
        let generation = config_state.active_generation();
        let Some(compiled) = &self.compiled else {
            let drafts = [Some(accepted(config_state)), failing_watches(config_state, generation)];
            return (drafts.into_iter().flatten().collect(), None);
        };
        let mut drafts = vec![accepted(&with_current_warnings(inputs, compiled))];
        let gate = if compiled.get().settings.gate_enabled {
            Gate::On
        } else {
            Gate::Off
        };
        drafts.push(validated(inputs, gate, generation));
        let (is_deployed, recheck_after) = self.apply_grace(inputs, deployed(inputs, generation));
        drafts.extend(is_deployed);
        drafts.push(degraded(inputs, generation));
        (drafts, recheck_after)
    }

    /// Returns what the first deployment of this iteration waits for. Later changes of watched objects do not count.
    fn rollout(&mut self, inputs: &StatusInputs) -> Option<Progress> {
        let ConditionDraft {
            status,
            reason,
            message,
            ..
        } = deployed(inputs, None);
        self.has_rolled_out |= status == ConditionStatus::True;
        let is_waiting = self.compiled.is_some() && !self.has_rolled_out && reason != ConfigReason::NoPods.to_string();
        is_waiting.then_some(Progress::Reconciling { reason, message })
    }

    /// Keeps the previous `Deployed` condition during the grace period, so that a normal rollout causes no write.
    fn apply_grace(&self, inputs: &StatusInputs, draft: ConditionDraft) -> (Option<ConditionDraft>, Option<Duration>) {
        let transient = [ConfigReason::Deploying, ConfigReason::ReloadScheduled];
        let waited = inputs.behind_since().map_or(Duration::MAX, |since| since.elapsed());
        if waited >= self.grace || transient.iter().all(|reason| reason.to_string() != draft.reason) {
            return (Some(draft), None);
        }
        let previous = self.last_written.as_ref().and_then(|last_written| {
            last_written
                .drafts
                .iter()
                .find(|known| known.kind == ConfigConditionType::Deployed.to_string())
                .cloned()
        });
        (previous, Some(self.grace.saturating_sub(waited)))
    }
}

impl Pass for ConfigPass {
    const WRITES: &'static str = "HAProxyTemplateConfig.status";

    async fn write(&mut self, inputs: &StatusInputs) -> Result<Option<Duration>, ApiError> {
        let Some(owner) = &inputs.config_state.owner else {
            return Ok(None);
        };
        let (drafts, recheck_after) = self.drafts(inputs);
        let last_written = LastWritten {
            uid: owner.uid.clone(),
            drafts,
            progress: Progress::for_config(&inputs.config_state),
            rollout: self.rollout(inputs),
            resync_count: inputs.resync_count,
        };
        if self.last_written.as_ref() == Some(&last_written) {
            return Ok(recheck_after);
        }
        let now = self.clock.timestamp();
        let objects = CONFIG.objects(&self.api, &owner.namespace);
        let generation = last_written.drafts.iter().filter_map(|draft| draft.generation).max();
        let desired = |object: &ConfigObject| {
            let current = &object.status;
            let present = up_to_generation(&current.conditions, object.metadata.generation);
            let mut drafts = last_written.drafts.clone();
            let state = &inputs.config_state;
            if self.compiled.is_none() && (state.rejected.is_some() || !state.watches.is_empty()) {
                let retraction = deployed_without_leader();
                if present
                    .iter()
                    .any(|known| known.type_ == retraction.kind && known.status == "True")
                {
                    drafts.push(retraction);
                }
            }
            // A new leader does not report a complete change as unfinished again.
            let rollout = last_written
                .rollout
                .as_ref()
                .filter(|_| !is_complete(&present, generation));
            let progress = match &last_written.progress {
                Progress::Current if state.latest.release != Some(Ordering::Less) => {
                    rollout.unwrap_or(&Progress::Current)
                }
                progress => progress,
            };
            if generation.is_some() {
                drafts.extend(progress.drafts(generation));
            }
            let observed = current
                .observed_generation
                .filter(|observed| Some(*observed) <= object.metadata.generation);
            Some(HAProxyTemplateConfigStatus {
                conditions: merged(&present, &drafts, now)?,
                observed_generation: observed.max(generation),
                ..current.clone()
            })
        };
        update_status(&objects, &owner.name, Some(&owner.uid), &self.own_writes, desired).await?;
        self.last_written = Some(last_written);
        Ok(recheck_after)
    }
}

/// Returns the state of the configuration with the template warnings of the newest render.
fn with_current_warnings(inputs: &StatusInputs, compiled: &ActiveConfig) -> ConfigState {
    let mut state = ConfigState::clone(&inputs.config_state);
    if let Some((active, newest)) = state.active.as_mut().zip(inputs.newest.as_ref()) {
        let mut warnings = compiled
            .get()
            .current_warnings(&active.warnings, &newest.output.rendered);
        warnings.splice(..0, inputs.config_state.retention.iter().cloned());
        active.warnings = warnings.into();
    }
    state
}

/// Reads the addresses that this or a previous leader may have written to the status of Ingresses.
pub(super) async fn read_own_addresses(objects: &Objects, owner: &ConfigOwner) -> Result<Vec<String>, ApiError> {
    let Some(object) = objects.get(&owner.name).await? else {
        return Ok(Vec::new());
    };
    Ok(decode::<ConfigObject>(&object)?.status.ingress_addresses)
}

/// Stores these addresses for later leaders.
pub(super) async fn store_own_addresses(
    objects: &Objects,
    owner: &ConfigOwner,
    addresses: &[String],
    own_writes: &OwnWrites,
) -> Result<(), ApiError> {
    let desired = |object: &ConfigObject| {
        Some(HAProxyTemplateConfigStatus {
            ingress_addresses: addresses.to_vec(),
            ..object.status.clone()
        })
    };
    update_status(objects, &owner.name, Some(&owner.uid), own_writes, desired).await
}

#[cfg(test)]
mod tests;
