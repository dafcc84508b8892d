//! Loads the plugins of a candidate. Remote modules are fetched by background tasks ([`Modules`]). A load verifies and
//! uses the modules that are available, and reports the missing ones. It blocks, but never on the network.

mod data;
mod described;
mod module;
pub mod request_checks;
mod state;
mod unpack;

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use haptic_api as api;
use haptic_config::{Candidate, NamedPlugin};
use haptic_model::translation::Translator;
use haptic_model::{Digest, Finding, FindingCode, traits::Contract};
use haptic_model::{RuleExceptions, RuleModes, traits::Enforcement};
use haptic_plugin_fetch::{
    Cache, CacheError, DataSlot, FetchBackoff, Fetcher, ModuleRequest, ModuleState, Modules, Transport, TransportError,
};
use haptic_plugin_host::{InvalidPluginSet, LoadedPlugin, PluginHost, PluginSet, PluginUse, Purity, ValidatorScope};
use haptic_plugin_metadata::Metadata;
use haptic_store::RawObject;
use thiserror::Error;
use tokio::{sync::watch, time::Instant};

use crate::{
    data::DataFiles,
    described::{Requirements, Shortfall},
    module::Module,
    request_checks::{CheckCatalog, RequestPlugin, Trials, validate_request},
};
pub use data::DataState;
pub use state::{PluginCondition, PluginError, PluginState, Verification};

/// How long a candidate waits for its plugin modules before it is validated without the missing ones.
pub const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// The name of a built-in plugin without a module, which a stored configuration or library may have.
const EXPLAIN_PLUGIN: &str = "explain";

/// The channel that publishes the state of each plugin of the newest configuration.
pub type PluginStates = watch::Sender<Arc<Vec<PluginState>>>;

#[derive(Clone)]
pub struct PluginLoader {
    host: Arc<PluginHost>,
    /// The modules embedded in the binary.
    builtin: Arc<BTreeMap<String, Bytes>>,
    modules: Arc<Modules>,
    trials: Arc<Trials>,
    translator: Option<Arc<dyn Translator>>,
}

/// The result of loading a candidate's plugins.
pub struct LoadedPlugins {
    /// The loaded plugins, or the errors that block the candidate.
    pub set: Result<Arc<PluginSet>, Vec<Finding>>,
    /// Warnings for plugins that failed to load and are skipped because their `failurePolicy` is `Ignore`.
    pub warnings: Vec<Finding>,
    pub states: Vec<PluginState>,
}

struct LoadedModule {
    plugin: Arc<LoadedPlugin>,
    bytes: Bytes,
    data: DataFiles,
    metadata: Metadata,
}

#[derive(Debug, Error)]
pub enum FetcherSetupError {
    #[error("failed to create the client for fetching plugin modules")]
    Transport(#[from] TransportError),
    #[error("failed to open the plugin module cache")]
    Cache(#[from] CacheError),
}

/// Creates the module fetcher, with its cache in `state_dir`.
pub fn create_fetcher(state_dir: &Path) -> Result<Arc<Modules>, FetcherSetupError> {
    let cache = Cache::open(&state_dir.join("module-cache"))?;
    let transport = Transport::new(haptic_plugin_fetch::Limits::default())?;
    Ok(Modules::new(
        Fetcher::new(transport, Some(cache)),
        FetchBackoff::default(),
    ))
}

// === impl PluginLoader ===

impl PluginLoader {
    pub fn new(host: Arc<PluginHost>, builtin: BTreeMap<String, Bytes>, modules: Arc<Modules>) -> Self {
        Self {
            host,
            builtin: Arc::new(builtin),
            modules,
            trials: Arc::default(),
            translator: None,
        }
    }

    /// Registers the native translator, which every configuration's templates can then call.
    #[must_use]
    pub fn with_translator(self, translator: Arc<dyn Translator>) -> Self {
        Self {
            translator: Some(translator),
            ..self
        }
    }

    pub fn modules(&self) -> &Arc<Modules> {
        &self.modules
    }

    /// Replaces the set of modules to fetch with those of `candidate`. Waits until each has been attempted once, or
    /// until `deadline`. It does not wait for a refreshed data file that has a last good version.
    pub async fn request_modules(&self, candidate: &Candidate, deadline: Instant) {
        self.modules.want(Self::wanted(candidate));
        let mut awaited = Vec::new();
        for named in &candidate.plugins {
            let is_stored = |file: &api::PluginDataFile| {
                self.modules
                    .cache()
                    .is_some_and(|cache| cache.has_last_good(&data::slot(named, file)))
            };
            let can_start = data::files(named).filter(|file| file.refresh.is_some()).all(is_stored);
            let requests = module_requests(named, &candidate.attached).into_iter();
            awaited.extend(requests.filter(|request| request.refresh().is_none() || !can_start));
        }
        self.modules.settled(&awaited, deadline).await;
    }

    /// Fetches the modules of a candidate without retries, for one-shot commands.
    pub async fn fetch_once(&self, candidate: &Candidate) {
        self.modules.attempt(Self::wanted(candidate)).await;
    }

    /// Loads the candidate's plugins from the modules that are available now.
    pub fn load(&self, candidate: &Candidate) -> LoadedPlugins {
        let mut result = LoadedPlugins {
            set: Err(Vec::new()),
            warnings: Vec::new(),
            states: Vec::new(),
        };
        let mut uses = Vec::new();
        let mut errors = Vec::new();
        let mut checks = CheckCatalog::default();
        let requirements = Requirements {
            purity: if candidate.pure_plugins {
                Purity::Pure
            } else {
                Purity::Wasi
            },
            ceiling: candidate.plugin_limit_ceiling,
        };
        for named in &candidate.plugins {
            if self.is_native(named) {
                result.warnings.push(native_warning(named));
                result.states.push(PluginState::from_resource(named));
                continue;
            }

            let spec = &named.plugin.spec;
            let validators = scopes(candidate, &named.raw.name);
            let (mut state, module) = self.load_one(named, &candidate.attached, requirements);
            match (&state.progress, spec.failure_policy) {
                (Ok(()), _) => {
                    let requests = module_requests(named, &candidate.attached);
                    let faults = requests
                        .iter()
                        .filter_map(|request| self.modules.local_file_error(request));
                    result
                        .warnings
                        .extend(faults.map(|fault| stored_copy_warning(named, &fault.into())));
                    let rejections = state.data.iter().filter_map(|file| file.rejection.as_ref());
                    result
                        .warnings
                        .extend(rejections.map(|fault| stored_copy_warning(named, fault)));
                }
                (Err(fault), _) if validators.is_empty() && only_closes_routes(spec, &state) => {
                    result.warnings.push(closed_routes_warning(named, fault));
                }
                (Err(fault), api::FailurePolicy::Fail) => errors.push(load_error(named, fault)),
                (Err(fault), api::FailurePolicy::Ignore) => result.warnings.push(skip_warning(named, fault)),
            }
            if let Err(fault) = &state.progress {
                checks.add_failure(state.name.clone(), fault.reason);
            }
            if let Some(LoadedModule {
                plugin,
                bytes,
                data,
                metadata,
            }) = module
            {
                let shortfalls = described::shortfalls(spec, &metadata, requirements.ceiling);
                result.warnings.extend(
                    shortfalls
                        .into_iter()
                        .map(|shortfall| shortfall_warning(named, shortfall)),
                );

                if handles_requests(&plugin) {
                    // Each policy has its own trial, and its settings may need less than the defaults do.
                    if let Err(fault) = self
                        .trials
                        .check_handler(&plugin, spec, &data)
                        .map_err(PluginError::from)
                    {
                        result.warnings.push(trial_warning(named, &fault));
                        state.progress = Err(fault);
                    }
                    checks.add(RequestPlugin::new(
                        plugin.clone(),
                        bytes,
                        data,
                        spec,
                        metadata.settings_schema,
                        Arc::clone(&self.trials),
                    ));
                }
                let is_validator =
                    |contract: &Contract| matches!(contract, Contract::AuxiliaryFile | Contract::RenderedOutput);
                if validators.is_empty() && plugin.contracts().iter().all(is_validator) {
                    result.warnings.push(unused_warning(named));
                }
                uses.push(PluginUse { plugin, validators });
            }
            result.states.push(state);
        }
        for named in candidate.required_plugins.iter().filter(|named| !self.is_native(named)) {
            // `purePlugins` concerns the operator's plugins. These are as much a part of haptic as its libraries.
            match self.load_one(named, &[], Requirements::default()) {
                (
                    PluginState {
                        progress: Err(fault), ..
                    },
                    _,
                ) => {
                    let error = load_error(named, &fault);
                    // A built-in plugin fails to start only because of this machine.
                    errors.push(match fault.reason {
                        haptic_api::PluginReason::StartFailed => error,
                        _ => error.hint("fix spec.requires of the library, or upgrade haptic"),
                    });
                }
                (_, module) => {
                    uses.extend(module.map(|module| PluginUse {
                        plugin: module.plugin,
                        validators: Vec::new(),
                    }));
                }
            }
        }
        let set = if errors.is_empty() {
            result.build_set(candidate, uses, checks)
        } else {
            Err(errors)
        };
        let set = set.map(|set| set.with_translator(self.translator.clone()));
        result.set = set.map(Arc::new);
        result
    }

    /// Returns whether the controller or the translator does the work of this built-in plugin.
    fn is_native(&self, named: &NamedPlugin) -> bool {
        let Some(module) = &named.plugin.spec.module.builtin else {
            return false;
        };

        let translator = self.translator.as_ref();
        module.name == EXPLAIN_PLUGIN || translator.is_some_and(|translator| translator.replaces_plugin(&module.name))
    }

    /// Refreshes the states of plugins that await a fetch. Returns whether a module or a data file has arrived.
    pub fn refresh_states(&self, states: &mut [PluginState]) -> bool {
        let mut arrived = false;
        for state in states {
            for file in &mut state.data {
                arrived |= file.refresh(&self.modules);
            }
            if let Some(outage) = state.data.iter().find_map(DataState::outage_without_version) {
                state.progress = Err(outage);
            }
            let Some(wanted) = &state.missing else { continue };
            match self.modules.state(wanted) {
                ModuleState::Ready => arrived = true,
                ModuleState::Pending => {}
                ModuleState::Failed(error) => state.progress = Err(error.into()),
            }
        }
        arrived
    }

    /// Returns the modules and data files of a candidate that have to be fetched.
    pub fn wanted(candidate: &Candidate) -> Vec<ModuleRequest> {
        candidate
            .plugins
            .iter()
            .flat_map(|named| module_requests(named, &candidate.attached))
            .collect()
    }

    /// Returns where the last good version of each data file of a candidate is stored.
    pub fn data_slots(candidate: &Candidate) -> Vec<DataSlot> {
        candidate
            .plugins
            .iter()
            .flat_map(|named| data::files(named).map(move |file| data::slot(named, file)))
            .collect()
    }

    fn load_one(
        &self,
        named: &NamedPlugin,
        attached: &[Arc<RawObject>],
        requirements: Requirements,
    ) -> (PluginState, Option<LoadedModule>) {
        let mut state = PluginState {
            last_failure: self.host.last_failure(&named.raw.name),
            ..PluginState::from_resource(named)
        };
        let mut load = || {
            let bytes = self.open(Module::resolve(named, attached, &self.builtin)?, &mut state)?;
            let (plugin, metadata) = self.load_module(named, &bytes, requirements)?;
            if !handles_requests(&plugin) || data::files(named).next().is_none() {
                return Ok(LoadedModule {
                    plugin,
                    bytes,
                    data: DataFiles::new(),
                    metadata,
                });
            }
            let check = |files: &DataFiles| {
                self.trials
                    .check_handler(&plugin, &named.plugin.spec, files)
                    .map_err(PluginError::from)
            };
            let (files, states) = data::load(&self.modules, named, attached, check);
            state.data = states;
            Ok(LoadedModule {
                plugin,
                bytes,
                data: files?,
                metadata,
            })
        };
        let loaded: Result<_, PluginError> = load();
        match loaded {
            Ok(module) => (state, Some(module)),
            Err(fault) => {
                state.progress = Err(fault);
                (state, None)
            }
        }
    }

    /// Returns the content, or records in `state` that it is missing.
    fn open(&self, source: Module, state: &mut PluginState) -> Result<Bytes, PluginError> {
        match source {
            Module::Local(bytes) => Ok(bytes),
            Module::Remote(wanted) => self.modules.open(&wanted).ok_or_else(|| {
                let fault = match self.modules.state(&wanted) {
                    ModuleState::Failed(error) => error.into(),
                    ModuleState::Pending | ModuleState::Ready => PluginError::fetching(&wanted),
                };
                state.missing = Some(wanted);
                fault
            }),
        }
    }

    fn load_module(
        &self,
        named: &NamedPlugin,
        module: &Bytes,
        requirements: Requirements,
    ) -> Result<(Arc<LoadedPlugin>, Metadata), PluginError> {
        let spec = &named.plugin.spec;
        let pinned = spec.sha256.as_deref().and_then(|digest| digest.parse::<Digest>().ok());
        if pinned.is_some() {
            // Another module's schema would report the wrong cause.
            haptic_plugin_host::verify(module, pinned).map_err(|error| PluginError::from_error(&error))?;
        }

        let metadata = described::read(module)?;
        let settings = described::settings(spec, &metadata, requirements)?;
        let plugin = self.host.load(&named.raw.name, module, pinned, &settings);
        let plugin = plugin.map_err(|error| PluginError::from_error(&error.reason))?;

        let Some(request) = &spec.request else {
            return Ok((plugin, metadata));
        };
        if !handles_requests(&plugin) {
            let message = "spec.request is set, but the module exports no request handler".to_owned();
            return Err(PluginError::new(
                api::PluginReason::UseRefused,
                message,
                "remove spec.request",
            ));
        }
        validate_request(request)
            .map_err(|message| PluginError::new(api::PluginReason::ConfigRefused, message, "fix spec.request"))?;
        Ok((plugin, metadata))
    }
}

// === impl LoadedPlugins ===

impl LoadedPlugins {
    fn build_set(
        &mut self,
        candidate: &Candidate,
        uses: Vec<PluginUse>,
        checks: CheckCatalog,
    ) -> Result<PluginSet, Vec<Finding>> {
        PluginSet::new(uses)
            .map(|set| set.with_request_checks(Arc::new(checks)))
            .map_err(|error| {
                let culprit = match &error {
                    InvalidPluginSet::Glob { plugin, .. }
                    | InvalidPluginSet::DuplicatePlugin { plugin }
                    | InvalidPluginSet::MixedModes { plugin }
                    | InvalidPluginSet::NoRouteReader { plugin }
                    | InvalidPluginSet::NoValidator { plugin } => plugin,
                    InvalidPluginSet::DuplicateFilter { second, .. } => second,
                };
                if let Some(state) = self.states.iter_mut().find(|state| state.name == *culprit) {
                    state.progress = Err(PluginError::from_invalid_set(&error));
                }
                let finding = Finding::error(FindingCode::ConfigInvalid, format!("{}: {error}", candidate.name));
                vec![finding.hint("fix spec.plugins and spec.validators in the configuration")]
            })
    }
}

/// Returns the module and data files of a plugin that have to be fetched. The load reports invalid sources.
fn module_requests(named: &NamedPlugin, attached: &[Arc<RawObject>]) -> Vec<ModuleRequest> {
    let mut requests = Vec::new();
    requests.extend(Module::remote(named, attached).ok().flatten());
    for file in data::files(named) {
        if let Ok(Module::Remote(request)) = Module::from_data_file(named, file, attached) {
            requests.push(request);
        }
    }
    requests
}

fn stored_copy_warning(named: &NamedPlugin, fault: &PluginError) -> Finding {
    let message = format!(
        "plugin `{}` uses a stored copy ({}): {}",
        named.raw.name, fault.reason, fault.message
    );
    locate(named, Finding::warning(FindingCode::PluginFailed, message)).hint(fault.next_step.clone())
}

fn load_error(named: &NamedPlugin, fault: &PluginError) -> Finding {
    let message = format!(
        "plugin `{}` cannot be loaded ({}): {}",
        named.raw.name, fault.reason, fault.message
    );
    locate(named, Finding::error(FindingCode::PluginFailed, message)).hint(fault.next_step.clone())
}

fn skip_warning(named: &NamedPlugin, fault: &PluginError) -> Finding {
    let message = format!(
        "plugin `{}` is skipped, so its checks do not run ({}): {}",
        named.raw.name, fault.reason, fault.message
    );
    locate(named, Finding::warning(FindingCode::PluginFailed, message)).hint(fault.next_step.clone())
}

/// A failed fetch of the module follows `failurePolicy`, so that an outage of a registry does not close routes that work.
fn only_closes_routes(spec: &api::HAProxyPluginSpec, state: &PluginState) -> bool {
    let is_fetch_error = |fault: &PluginError| fault.condition() == api::PluginConditionType::Fetched;
    let awaits_module = state.missing.is_some() && state.progress.as_ref().is_err_and(is_fetch_error);
    spec.request.is_some() && (!awaits_module || spec.failure_policy == api::FailurePolicy::Ignore)
}

fn closed_routes_warning(named: &NamedPlugin, fault: &PluginError) -> Finding {
    let message = format!(
        "plugin `{}` cannot be loaded, so the routes that select it are closed ({}): {}",
        named.raw.name, fault.reason, fault.message
    );
    locate(named, Finding::warning(FindingCode::PluginFailed, message)).hint(fault.next_step.clone())
}

fn trial_warning(named: &NamedPlugin, fault: &PluginError) -> Finding {
    let message = format!("plugin `{}`: {}", named.raw.name, fault.message);
    locate(named, Finding::warning(FindingCode::PluginFailed, message)).hint(fault.next_step.clone())
}

fn shortfall_warning(named: &NamedPlugin, shortfall: Shortfall) -> Finding {
    let message = format!("plugin `{}` {}", named.raw.name, shortfall.message);
    locate(named, Finding::warning(FindingCode::ConfigInvalid, message)).hint(shortfall.hint)
}

fn native_warning(named: &NamedPlugin) -> Finding {
    let message = format!(
        "plugin `{}` has no effect, because haptic does its work natively",
        named.raw.name
    );
    locate(named, Finding::warning(FindingCode::ConfigInvalid, message)).hint("remove it from spec.plugins")
}

fn unused_warning(named: &NamedPlugin) -> Finding {
    let name = &named.raw.name;
    let message = format!("the validator `{name}` is never called, because it is in no entry of spec.validators");
    let hint =
        format!("add `{{plugin: {name}}}` to spec.validators of the configuration, with `files` if it checks files");
    locate(named, Finding::warning(FindingCode::ConfigInvalid, message)).hint(hint)
}

fn handles_requests(plugin: &LoadedPlugin) -> bool {
    plugin.contracts().contains(&Contract::Request)
}

fn locate(named: &NamedPlugin, finding: Finding) -> Finding {
    let source = &named.raw.source;
    finding
        .about(Some(named.raw.reference()))
        .at(source.file.clone(), source.line, 0)
}

fn scopes(candidate: &Candidate, plugin: &str) -> Vec<ValidatorScope> {
    let named = candidate
        .validators
        .iter()
        .filter(|validator| validator.plugin == plugin);
    let exceptions = Arc::new(RuleExceptions::new(candidate.exceptions(plugin)));
    named
        .map(|validator| ValidatorScope {
            files: validator.files.clone(),
            data_files: validator.data_files.clone(),
            reads_routes: validator.routes.is_some(),
            labels: validator.labels.clone(),
            annotations: validator.annotations.clone(),
            modes: rule_modes(validator),
            exceptions: Arc::clone(&exceptions),
        })
        .collect()
}

fn rule_modes(validator: &api::Validator) -> RuleModes {
    let enforcement = |mode| match mode {
        api::ValidatorMode::Enforce | api::ValidatorMode::DenyNew => Enforcement::Enforce,
        api::ValidatorMode::Audit => Enforcement::Audit,
    };
    let by_rule = validator
        .rules
        .iter()
        .map(|(rule, mode)| (rule.clone(), enforcement(*mode)));

    RuleModes {
        default: enforcement(validator.mode),
        by_rule: by_rule.collect(),
        is_stored_as_deny_new: validator.mode == api::ValidatorMode::DenyNew,
    }
}

#[cfg(test)]
mod tests;
