//! `plugins.yaml`: the status of each `HAProxyPlugin`, and the resource usage of the active plugin.

use std::{collections::BTreeMap, sync::Arc};

use haptic_api::{ConditionStatus, HAProxyPluginStatus, PluginConditionType, condition};
use haptic_pipeline::clock::Timestamp;
use haptic_plugin_host::{LoadedPlugin, PluginSet};
use haptic_plugin_loader::PluginState;
use serde::Serialize;

/// A builder for plugin statuses that tracks the last transition time of each condition.
#[derive(Default)]
pub struct PluginStatuses {
    known: BTreeMap<ConditionKey, (ConditionStatus, Timestamp)>,
}

/// A plugin's namespace and name, and a condition type.
type ConditionKey = (Arc<str>, Arc<str>, PluginConditionType);

/// The status of a plugin's newest object, with the details of the active plugin of that name, which may be older.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PluginStatus {
    pub name: Arc<str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Arc<str>>,
    #[serde(flatten)]
    pub status: HAProxyPluginStatus,
    /// The resource usage of the active plugin.
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    cost: Option<PluginCost>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct PluginCost {
    filters: Vec<String>,
    from_cache: bool,
    compile_milliseconds: u128,
    load_milliseconds: u128,
    calls: u64,
    failures: u64,
    timeouts: u64,
    memory_denials: u64,
    memory_peak_bytes: u64,
    traps: u64,
    dropped_notes: u64,
    total_microseconds: u64,
}

// === impl PluginStatuses ===

impl PluginStatuses {
    /// Lists the plugins of the newest configuration in order, followed by any other active plugins.
    pub fn list(&mut self, states: &[PluginState], active: Option<&PluginSet>, now: Timestamp) -> Vec<PluginStatus> {
        let in_use = |name: &str| active.and_then(|set| set.plugins().find(|plugin| **plugin.name() == *name));
        let mut known = BTreeMap::new();
        let mut list = Vec::new();
        for state in states {
            let mut status = HAProxyPluginStatus {
                observed_generation: state.generation,
                ..Default::default()
            };
            for found in state.conditions() {
                let key = (state.namespace.clone(), state.name.clone(), found.kind);
                let since = match self.known.get(&key) {
                    Some((before, since)) if *before == found.status => *since,
                    _ => now,
                };
                known.insert(key, (found.status, since));
                let kind = found.kind.to_string();
                let reason = found.reason.to_string();
                status.conditions.push(condition(
                    &kind,
                    found.status,
                    &reason,
                    found.message,
                    since.0,
                    state.generation,
                ));
            }
            let plugin = in_use(&state.name);
            list.push(PluginStatus::new(&state.name, Some(&state.namespace), status, plugin));
        }
        let others = active.into_iter().flat_map(PluginSet::plugins);
        for plugin in others.filter(|plugin| states.iter().all(|state| state.name != *plugin.name())) {
            list.push(PluginStatus::new(
                plugin.name(),
                None,
                HAProxyPluginStatus::default(),
                Some(plugin),
            ));
        }
        self.known = known;
        list
    }
}

// === impl PluginStatus ===

impl PluginStatus {
    fn new(
        name: &Arc<str>,
        namespace: Option<&Arc<str>>,
        mut status: HAProxyPluginStatus,
        active: Option<&Arc<LoadedPlugin>>,
    ) -> Self {
        if let Some(plugin) = active {
            let counter = plugin.counter();
            // Use the serialized name of the contract, such as `auxiliary-file`.
            let contract_name = |contract| Some(serde_json::to_value(contract).ok()?.as_str()?.to_owned());
            status.contracts = plugin.contracts().into_iter().filter_map(contract_name).collect();
            status.version = plugin.version().map(str::to_owned);
            status.wit_generation = Some(plugin.generation().to_owned());
            status.sha256 = Some(plugin.digest().to_string());
            status.mean_call_nanos = counter
                .nanos
                .checked_div(counter.calls)
                .and_then(|mean| i64::try_from(mean).ok());
        }
        let cost = active.map(|plugin| PluginCost::from_plugin(plugin));
        Self {
            name: name.clone(),
            namespace: namespace.cloned(),
            status,
            cost,
        }
    }
}

// === impl PluginCost ===

impl PluginCost {
    fn from_plugin(plugin: &LoadedPlugin) -> Self {
        let counter = plugin.counter();
        Self {
            filters: plugin.filters().iter().map(|filter| filter.name.clone()).collect(),
            from_cache: plugin.from_cache(),
            compile_milliseconds: plugin.compile_time().as_millis(),
            load_milliseconds: plugin.load_time().as_millis(),
            calls: counter.calls,
            failures: counter.failures,
            timeouts: counter.timeouts,
            memory_denials: counter.memory_denials,
            memory_peak_bytes: counter.memory_peak_bytes,
            traps: counter.traps,
            dropped_notes: counter.dropped_notes,
            total_microseconds: counter.nanos / 1_000,
        }
    }
}
