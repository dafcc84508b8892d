//! Writes the status of every `HAProxyPlugin` that the newest configuration references.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use haptic_api::{Condition, ConditionStatus, HAProxyPluginStatus};
use haptic_kubernetes::{
    Api, ApiError,
    kinds::{PLUGIN, StatusObject},
};
use haptic_pipeline::{clock::WallClock, compiled::ActiveConfig};

use crate::{
    applier::progress::Progress,
    applier::{inputs::StatusInputs, pass::Pass},
    condition::{ConditionDraft, merged, up_to_generation},
    own_writes::OwnWrites,
    plugins::PluginStatuses,
    update::update_status,
};

pub(super) struct PluginPass {
    api: Api,
    /// `None` while no iteration is active.
    compiled: Option<ActiveConfig>,
    own_writes: OwnWrites,
    clock: WallClock,
    statuses: PluginStatuses,
    last_written: BTreeMap<(Arc<str>, Arc<str>), LastWritten>,
    resync_count: u64,
}

/// A plugin's status as it was last read or written.
#[derive(PartialEq)]
struct LastWritten {
    /// `None` if it is unknown.
    uid: Option<String>,
    drafts: Vec<ConditionDraft>,
    /// `None` while no iteration is active here, which preserves what another replica wrote.
    module: Option<ModuleStatus>,
}

/// The status fields that describe the active plugin.
#[derive(PartialEq)]
struct ModuleStatus {
    contracts: Vec<String>,
    version: Option<String>,
    wit_generation: Option<String>,
    sha256: Option<String>,
    mean_call_nanos: Option<i64>,
}

// === impl PluginPass ===

impl PluginPass {
    pub(super) fn new(api: Api, compiled: Option<ActiveConfig>, own_writes: OwnWrites, clock: WallClock) -> Self {
        let statuses = PluginStatuses::default();
        Self {
            api,
            compiled,
            own_writes,
            clock,
            statuses,
            last_written: BTreeMap::new(),
            resync_count: 0,
        }
    }

    async fn write_status(&self, namespace: &str, name: &str, wanted: &LastWritten) -> Result<(), ApiError> {
        let now = self.clock.timestamp();
        let generation = wanted.drafts.iter().filter_map(|draft| draft.generation).max();
        let objects = PLUGIN.objects(&self.api, namespace);
        let desired = |object: &StatusObject<HAProxyPluginStatus>| {
            // A later generation than the object's is that of a deleted object with the same name.
            let newest = object.metadata.generation;
            let observed = object
                .status
                .observed_generation
                .filter(|observed| Some(*observed) <= newest);
            if observed > generation || generation > newest {
                return None;
            }
            let mut status = HAProxyPluginStatus {
                observed_generation: generation,
                ..object.status.clone()
            };
            if let Some(conditions) = merged(&up_to_generation(&status.conditions, newest), &wanted.drafts, now) {
                status.conditions = conditions;
            }
            if let Some(module) = &wanted.module {
                status.contracts.clone_from(&module.contracts);
                status.version.clone_from(&module.version);
                status.wit_generation.clone_from(&module.wit_generation);
                status.sha256.clone_from(&module.sha256);
                status.mean_call_nanos = module.mean_call_nanos;
            }
            Some(status)
        };
        update_status(&objects, name, wanted.uid.as_deref(), &self.own_writes, desired).await
    }
}

impl Pass for PluginPass {
    const WRITES: &'static str = "HAProxyPlugin.status";

    async fn write(&mut self, inputs: &StatusInputs) -> Result<Option<Duration>, ApiError> {
        if self.resync_count != inputs.resync_count {
            self.resync_count = inputs.resync_count;
            self.last_written.clear();
        }
        let serving = self.compiled.as_ref().map(ActiveConfig::get);
        let plugins = serving.as_ref().map(|compiled| &*compiled.plugins);
        let list = self.statuses.list(&inputs.plugins, plugins, self.clock.timestamp());
        let mut failed = None;
        let mut last_written = BTreeMap::new();
        for plugin in list {
            // An active plugin that the configuration no longer references has no object to write to.
            let Some(namespace) = plugin.namespace else { continue };
            let key = (namespace, plugin.name);
            let before = self.last_written.remove(&key);
            let mut wanted = LastWritten::from_status(&plugin.status, before.as_ref());
            let generation = plugin.status.observed_generation;
            let state = &inputs.config_state;
            wanted.uid = state
                .latest
                .inputs
                .find(PLUGIN.name, &key.1)
                .map(|latest| latest.uid.clone());
            wanted
                .drafts
                .extend(Progress::for_input(state, PLUGIN.name, &key.1, generation).drafts(generation));
            if serving.is_none() {
                wanted.module = None;
            }
            if before.as_ref() != Some(&wanted)
                && let Err(error) = self.write_status(&key.0, &key.1, &wanted).await
            {
                failed = Some(error);
                continue;
            }
            last_written.insert(key, wanted);
        }
        self.last_written = last_written;
        match failed {
            Some(error) => Err(error),
            None => Ok(None),
        }
    }
}

// === impl LastWritten ===

impl LastWritten {
    /// Builds the desired status. The mean call time changes with every call, so it is updated only when it moves by
    /// more than half.
    fn from_status(status: &HAProxyPluginStatus, before: Option<&Self>) -> Self {
        let known = before.and_then(|before| before.module.as_ref()?.mean_call_nanos);
        let mean_call_nanos = match (known, status.mean_call_nanos) {
            (Some(known), Some(mean)) if mean.abs_diff(known) <= known.unsigned_abs() / 2 => Some(known),
            (_, mean) => mean,
        };
        let module = ModuleStatus {
            contracts: status.contracts.clone(),
            version: status.version.clone(),
            wit_generation: status.wit_generation.clone(),
            sha256: status.sha256.clone(),
            mean_call_nanos,
        };
        Self {
            uid: None,
            drafts: status.conditions.iter().map(draft).collect(),
            module: Some(module),
        }
    }
}

fn draft(condition: &Condition) -> ConditionDraft {
    let status = match condition.status.as_str() {
        "True" => ConditionStatus::True,
        "False" => ConditionStatus::False,
        _ => ConditionStatus::Unknown,
    };
    ConditionDraft::new(
        &condition.type_,
        status,
        &condition.reason,
        condition.message.clone(),
        condition.observed_generation,
    )
}
