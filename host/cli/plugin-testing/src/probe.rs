//! Loads and calls the plugin under test.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_model::traits::{Contract, FilterCall, FilterError, PluginFailureKind};
use haptic_plugin_host::{
    DirectFilters, HostError, Inspection, Limits, LoadError, LoadErrorReason, LoadedPlugin, PluginHost, PluginSettings,
    ProbeResult, ValidatorRequest,
};
use parking_lot::Mutex;
use serde_json::Value;

use crate::{
    CheckInput, Project,
    retry::{self, TimedResult},
};

/// Number of attempts to load the plugin. A busy machine can make its start miss the wall-clock deadline.
const TRIES: usize = 3;

/// Number of calls per measurement. The fastest one counts.
const MEASURES: usize = 3;

/// The component under test, loaded once per config in a shared host.
pub(crate) struct PluginUnderTest<'p> {
    pub(crate) project: &'p Project,
    pub(crate) bytes: Vec<u8>,
    /// An error if the component does not compile.
    pub(crate) inspection: Result<Inspection, LoadErrorReason>,
    host: PluginHost,
    cache_dir: Option<PathBuf>,
    loaded: Mutex<BTreeMap<String, LoadResult>>,
    /// The case of the last request on which the handler was stopped.
    pub(crate) failed_request: Mutex<Option<Value>>,
}

/// A loaded plugin and its config.
pub(crate) struct ConfiguredPlugin<'p> {
    pub(crate) config: &'p Value,
    pub(crate) plugin: Arc<LoadedPlugin>,
}

pub(crate) type LoadResult = Result<Arc<LoadedPlugin>, Arc<LoadError>>;

// === impl PluginUnderTest ===

impl<'p> PluginUnderTest<'p> {
    pub(crate) fn new(project: &'p Project, bytes: Vec<u8>, cache_dir: Option<PathBuf>) -> Result<Self, HostError> {
        let host = project.create_host(cache_dir.clone())?;
        let mut probe = Self {
            project,
            bytes,
            inspection: Err(LoadErrorReason::CoreModule),
            host,
            cache_dir,
            loaded: Mutex::default(),
            failed_request: Mutex::default(),
        };
        // Load first: the map keeps the compiled module alive, so the inspection does not compile it again.
        let _ = probe.load(&project.config);
        probe.inspection = probe.host.inspect(&probe.bytes);
        Ok(probe)
    }

    /// Loads the plugin with `config`, or returns the cached result.
    pub(crate) fn load(&self, config: &Value) -> LoadResult {
        let key = config.to_string();
        if let Some(loaded) = self.loaded.lock().get(&key) {
            return loaded.clone();
        }
        let loaded = self.load_in(&self.host, config).map_err(Arc::new);
        self.loaded.lock().entry(key).or_insert(loaded).clone()
    }

    /// Loads the plugin with the project's config, falling back to the configs of the cases. If none is accepted,
    /// returns the error for the project's config.
    pub(crate) fn base(&self) -> Result<ConfiguredPlugin<'p>, Arc<LoadError>> {
        let with = |config: &'p Value| self.load(config).map(|plugin| ConfiguredPlugin { config, plugin });
        with(&self.project.config).or_else(|error| {
            let mut configs = self.project.cases.iter().filter_map(crate::Case::config);
            configs.find_map(|config| with(config).ok()).ok_or(error)
        })
    }

    /// Loads the plugin with `config` in a new host.
    pub(crate) fn load_in_new_host(&self, config: &Value) -> Result<Arc<LoadedPlugin>, String> {
        let host = self
            .project
            .create_host(self.cache_dir.clone())
            .map_err(|error| error.to_string())?;
        self.load_in(&host, config).map_err(|error| error.to_string())
    }

    pub(crate) fn load_in(&self, host: &PluginHost, config: &Value) -> Result<Arc<LoadedPlugin>, LoadError> {
        let settings = PluginSettings {
            config: config.clone(),
            limits: self.project.limits,
            purity: self.project.purity,
            ..PluginSettings::default()
        };
        let load = || host.load(&self.project.name, &self.bytes, None, &settings);
        let timed_out = |loaded: &Result<_, LoadError>| match loaded {
            Err(error) => matches!(
                error.reason,
                LoadErrorReason::Start(PluginFailureKind::Timeout { .. }, _)
            ),
            Ok(_) => false,
        };
        let mut loaded = load();
        for _ in 1..TRIES {
            if !timed_out(&loaded) {
                break;
            }
            loaded = load();
        }
        loaded
    }

    /// Returns the exported contracts, or none if the module is not a valid component.
    pub(crate) fn contracts(&self) -> Vec<Contract> {
        self.inspection
            .as_ref()
            .map_or_default(|inspection| inspection.contracts.clone())
    }

    /// Returns the input of the last call that failed, and forgets it.
    pub(crate) fn take_failed_input(&self) -> Option<CheckInput> {
        let call = self.host.last_failure(&self.project.name.as_str().into()).take();
        let request = self.failed_request.lock().take();
        call.map(CheckInput::Call).or(request.map(CheckInput::Request))
    }

    pub(crate) fn limits(&self) -> Limits {
        self.project.limits
    }
}

/// Calls the validator within its limits, retrying on a timeout.
pub(crate) fn validate(plugin: &LoadedPlugin, validator_request: &ValidatorRequest<'_>) -> ProbeResult {
    let limits = plugin.limits();
    let call = |timeout| plugin.probe(validator_request, Limits { timeout, ..limits });
    let TimedResult { mut result, elapsed } = retry::within(limits.timeout, call, timed_out);
    result.report.elapsed = result.report.elapsed.min(elapsed);
    result
}

/// Calls the validator several times and returns the fastest call.
pub(crate) fn measure(plugin: &LoadedPlugin, validator_request: &ValidatorRequest<'_>) -> ProbeResult {
    let mut fastest = validate(plugin, validator_request);
    for _ in 1..MEASURES {
        let result = validate(plugin, validator_request);
        if result.report.elapsed < fastest.report.elapsed {
            fastest = result;
        }
    }
    fastest
}

/// Calls a filter and times the call. A timeout destroys the instance, so each retry gets a new one.
pub(crate) fn call(filters: &mut DirectFilters, call: FilterCall<'_>) -> (Result<String, FilterError>, Duration) {
    let timed_out = |response: &Result<String, FilterError>| match response {
        Err(FilterError::Failed(failure)) => matches!(failure.kind, PluginFailureKind::Timeout { .. }),
        _ => false,
    };
    let TimedResult { result, elapsed } = retry::within(
        filters.timeout(),
        |timeout| filters.call_within(call, timeout),
        timed_out,
    );
    (result, elapsed)
}

pub(crate) fn time<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let started = Instant::now();
    let result = work();
    (result, started.elapsed())
}

fn timed_out(result: &ProbeResult) -> bool {
    let failure = result.report.failure.as_ref();
    failure.is_some_and(|failure| matches!(failure.kind, PluginFailureKind::Timeout { .. }))
}
