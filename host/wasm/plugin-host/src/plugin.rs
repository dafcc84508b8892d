//! A loaded plugin.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use haptic_model::{
    CompiledModule, Digest,
    traits::{Contract, FailurePolicy, FilterDeclaration, PluginCounter, PluginFailure},
};
use wasmtime::{
    Engine, Store,
    component::{Component, InstancePre},
};

use crate::{
    call::{self, Call},
    failure::CallFailure,
    limits::Limits,
    request::abi::HandlerIndices,
    snapshot::{Accessors, Snapshot},
    ticker::Ticker,
    totals::{AllTotals, HasVerdict, Totals},
    v1,
};

/// A verified, compiled and linked plugin with its config. Immutable except for its counters, and cheap to share.
pub struct LoadedPlugin {
    pub(crate) name: Arc<str>,
    pub(crate) digest: Digest,
    pub(crate) generation: String,
    /// The JSON text passed to the guest.
    pub(crate) config: String,
    /// Unlike `config`, it does not have the rules of a rule set.
    pub(crate) operator_config: serde_json::Value,
    pub(crate) version: Option<String>,
    pub(crate) reads_config_view: bool,
    pub(crate) limits: Limits,
    pub(crate) failure_policy: FailurePolicy,
    pub(crate) engine: Engine,
    pub(crate) ticker: Ticker,
    pub(crate) pre: InstancePre<Call>,
    pub(crate) exports: Exports,
    pub(crate) accessors: Option<Accessors>,
    pub(crate) snapshots: BTreeMap<Contract, Snapshot>,
    pub(crate) filters: Vec<FilterDeclaration>,
    pub(crate) compile_time: Duration,
    pub(crate) load_time: Duration,
    pub(crate) from_cache: bool,
    pub(crate) totals: Arc<Totals>,
    /// For the instances of a request handler, which have their own names.
    pub(crate) all_totals: AllTotals,
    /// Keeps the host's weak reference alive, so that other loads can reuse the compiled module.
    pub(crate) component: Arc<Component>,
}

/// The export indices of the component's contracts.
#[derive(Default)]
pub(crate) struct Exports {
    pub(crate) auxiliary_file: Option<v1::auxiliary_file_validator::GuestIndices>,
    pub(crate) rendered_output: Option<v1::rendered_output_validator::GuestIndices>,
    pub(crate) template_filters: Option<v1::template_filters::GuestIndices>,
    pub(crate) request: Option<HandlerIndices>,
}

// === impl LoadedPlugin ===

impl LoadedPlugin {
    /// Returns the name used in reports, failures, logs and metrics.
    pub fn name(&self) -> &Arc<str> {
        &self.name
    }

    /// Returns the module's digest.
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// Returns the `haptic:plugin` generation that the plugin targets.
    pub fn generation(&self) -> &str {
        &self.generation
    }

    /// Returns the version that the module states.
    pub fn version(&self) -> Option<&str> {
        self.version.as_deref()
    }

    /// Returns whether the instances of a contract start from a snapshot, instead of running `configure`.
    pub fn has_snapshot(&self, contract: Contract) -> bool {
        self.snapshots.contains_key(&contract)
    }

    /// Returns the JSON text that the plugin gets as its config.
    pub fn config(&self) -> &str {
        &self.config
    }

    /// Returns the exported contracts, in the order of [`Contract`]. Never empty.
    pub fn contracts(&self) -> Vec<Contract> {
        let Exports {
            auxiliary_file,
            rendered_output,
            template_filters,
            request,
        } = &self.exports;
        [
            auxiliary_file.as_ref().map(|_| Contract::AuxiliaryFile),
            rendered_output.as_ref().map(|_| Contract::RenderedOutput),
            template_filters.as_ref().map(|_| Contract::TemplateFilter),
            request.as_ref().map(|_| Contract::Request),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    /// Returns the filters that the plugin declares with this config.
    pub fn filters(&self) -> &[FilterDeclaration] {
        &self.filters
    }

    pub fn limits(&self) -> Limits {
        self.limits
    }

    /// Returns the time spent compiling, or reading and verifying the cached image.
    pub fn compile_time(&self) -> Duration {
        self.compile_time
    }

    /// Returns the total load time: hashing, compiling, linking and the trial run.
    pub fn load_time(&self) -> Duration {
        self.load_time
    }

    /// Returns whether the compiled module came from the binary, the cache or another loaded plugin.
    pub fn from_cache(&self) -> bool {
        self.from_cache
    }

    /// Returns the totals for this plugin name since the host started, across reloads. Cached filter results do not
    /// count as calls.
    pub fn counter(&self) -> PluginCounter {
        self.totals.counter()
    }

    /// Creates a store for one instance. Its deadline starts now.
    pub(crate) fn store(&self) -> Store<Call> {
        self.store_within(self.limits)
    }

    /// Creates a store with custom limits.
    pub(crate) fn store_within(&self, limits: Limits) -> Store<Call> {
        call::store(&self.engine, &self.totals, limits)
    }

    /// Records a call in the metrics, and attaches the plugin's name to a failure.
    pub(crate) fn count<T: HasVerdict>(
        &self,
        contract: Contract,
        elapsed: Duration,
        outcome: Result<T, CallFailure>,
    ) -> Result<T, PluginFailure> {
        let verdict = outcome.as_ref().map_err(|failure| &failure.kind);
        self.totals.count(contract, elapsed, verdict);

        outcome.map_err(|CallFailure { kind, backtrace }| {
            if self.totals.may_log_failure() {
                tracing::warn!(plugin = %self.name, failure = %format_args!("{kind}{backtrace}"), "plugin failed");
            }
            PluginFailure {
                plugin: Arc::clone(&self.name),
                kind,
                backtrace,
            }
        })
    }
}

impl CompiledModule for LoadedPlugin {
    fn image(&self) -> Option<Bytes> {
        self.component.serialize().ok().map(Bytes::from)
    }
}

impl std::fmt::Debug for LoadedPlugin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LoadedPlugin")
            .field("name", &self.name)
            .field("digest", &self.digest)
            .field("contracts", &self.contracts())
            .finish_non_exhaustive()
    }
}
