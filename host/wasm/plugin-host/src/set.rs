//! The plugins of one accepted configuration.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

use haptic_model::{
    CHANGED_ROUTES_PATH, CONFIG_PATH, FileSet, ROUTES_PATH, RuleExceptions, RuleModes, ValidatorRules,
    traits::{
        Enforcement, FailurePolicy, FilterDeclaration, FilterSession, Now, OutputValidators, PluginCounters,
        PluginReport, RequestChecks, RouteListOptions, TemplateFilters,
    },
    translation::Translator,
};
use thiserror::Error;

use crate::{
    globs::Globs,
    plugin::LoadedPlugin,
    session::{FilterEntry, FilterIndex, Session},
    validate::ValidatorRequest,
};

/// Maximum concurrent calls per validation pass, regardless of the number of cores.
const MAX_PARALLEL_CALLS: usize = 8;

/// A plugin and its validator scopes. Its filters are always available.
#[derive(Clone, Debug)]
pub struct PluginUse {
    pub plugin: Arc<LoadedPlugin>,
    /// One scope per entry in the configuration's `validators` that names the plugin. Empty if only its filters are
    /// used.
    pub validators: Vec<ValidatorScope>,
}

/// The files that one `validators` entry passes to its plugin. Globs match whole paths. `*` and `?` do not match `/`,
/// but `**` does.
#[derive(Clone, Debug, Default)]
pub struct ValidatorScope {
    /// The files that an auxiliary-file validator checks, with one request each. Never matches `haproxy.cfg`. A
    /// rendered-output validator ignores this and receives all files.
    pub files: Vec<String>,
    /// The data files sent with each request. A file that matches both lists is data, as in protocol v1.
    pub data_files: Vec<String>,
    /// Whether a rendered-output validator also receives the route list.
    pub reads_routes: bool,
    /// The labels that it needs in the route list, or `None` for all.
    pub labels: Option<Vec<String>>,
    /// The annotations that it needs there.
    pub annotations: Vec<String>,
    pub modes: RuleModes,
    /// The exceptions of all entries that name the plugin.
    pub exceptions: Arc<RuleExceptions>,
}

/// The immutable plugins of one accepted configuration. Changing a plugin or its config creates a new set.
#[derive(Clone)]
pub struct PluginSet {
    plugins: Arc<[ScopedPlugin]>,
    filters: Arc<FilterIndex>,
    request_checks: Option<Arc<dyn RequestChecks>>,
    translator: Option<Arc<dyn Translator>>,
}

#[derive(Debug, Error)]
pub enum InvalidPluginSet {
    #[error("plugin `{plugin}`: `{glob}` is not a glob: {source}")]
    Glob {
        plugin: Arc<str>,
        glob: String,
        source: globset::Error,
    },
    #[error("plugins `{first}` and `{second}` both provide the filter `{filter}`; remove one of them")]
    DuplicateFilter {
        filter: String,
        first: Arc<str>,
        second: Arc<str>,
    },
    #[error("plugin `{plugin}` is listed twice; list it once with all its validators")]
    DuplicatePlugin { plugin: Arc<str> },
    #[error("plugin `{plugin}` is named in `validators` but exports no validator")]
    NoValidator { plugin: Arc<str> },
    #[error("plugin `{plugin}` has `routes` in `validators`, but exports no rendered-output validator")]
    NoRouteReader { plugin: Arc<str> },
    #[error(
        "plugin `{plugin}` validates the whole output in one call, so its entries in `validators` need the same modes"
    )]
    MixedModes { plugin: Arc<str> },
}

struct ScopedPlugin {
    plugin: Arc<LoadedPlugin>,
    scopes: Vec<CompiledScope>,
}

struct CompiledScope {
    checked: Globs,
    data: Globs,
    entry: ValidatorScope,
}

struct ValidatorCall<'a> {
    plugin: &'a LoadedPlugin,
    request: ValidatorRequest<'a>,
    is_audit: bool,
    secret_texts: Arc<[Arc<str>]>,
}

// === impl PluginSet ===

impl PluginSet {
    /// Builds a set. Reports are ordered by plugin, then scope, then path.
    pub fn new(uses: Vec<PluginUse>) -> Result<Self, InvalidPluginSet> {
        let mut plugins: Vec<ScopedPlugin> = Vec::with_capacity(uses.len());
        let mut filters = FilterIndex::default();
        for PluginUse { plugin, validators } in uses {
            let name = plugin.name();
            if plugins.iter().any(|other| other.plugin.name() == name) {
                return Err(InvalidPluginSet::DuplicatePlugin {
                    plugin: Arc::clone(name),
                });
            }
            let exports = &plugin.exports;
            if !validators.is_empty() && exports.auxiliary_file.is_none() && exports.rendered_output.is_none() {
                return Err(InvalidPluginSet::NoValidator {
                    plugin: Arc::clone(name),
                });
            }
            if validators.iter().any(|scope| scope.reads_routes) && exports.rendered_output.is_none() {
                return Err(InvalidPluginSet::NoRouteReader {
                    plugin: Arc::clone(name),
                });
            }
            if exports.rendered_output.is_some() && validators.windows(2).any(|pair| pair[0].modes != pair[1].modes) {
                return Err(InvalidPluginSet::MixedModes {
                    plugin: Arc::clone(name),
                });
            }
            for declared in plugin.filters() {
                let entry = FilterEntry {
                    plugin: Arc::clone(&plugin),
                    slot: plugins.len(),
                };
                if let Some(first) = filters.insert(declared.name.clone(), entry) {
                    let first = Arc::clone(first.plugin.name());
                    let second = Arc::clone(name);
                    return Err(InvalidPluginSet::DuplicateFilter {
                        filter: declared.name.clone(),
                        first,
                        second,
                    });
                }
            }
            let scopes = validators
                .iter()
                .map(|scope| CompiledScope::new(name, scope))
                .collect::<Result<_, _>>()?;
            plugins.push(ScopedPlugin { plugin, scopes });
        }
        Ok(Self {
            plugins: plugins.into(),
            filters: Arc::new(filters),
            request_checks: None,
            translator: None,
        })
    }

    /// Lets templates declare request checks.
    #[must_use]
    pub fn with_request_checks(self, checks: Arc<dyn RequestChecks>) -> Self {
        Self {
            request_checks: Some(checks),
            ..self
        }
    }

    #[must_use]
    pub fn with_translator(self, translator: Option<Arc<dyn Translator>>) -> Self {
        Self { translator, ..self }
    }

    /// Returns the plugins in their original order.
    pub fn plugins(&self) -> impl Iterator<Item = &Arc<LoadedPlugin>> {
        self.plugins.iter().map(|scoped| &scoped.plugin)
    }

    /// Returns the call totals of each plugin.
    pub fn counters(&self) -> PluginCounters {
        self.plugins()
            .map(|plugin| (Arc::clone(plugin.name()), plugin.counter()))
            .collect()
    }
}

impl TemplateFilters for PluginSet {
    fn declared(&self) -> Vec<FilterDeclaration> {
        self.plugins()
            .flat_map(|plugin| plugin.filters().iter().cloned())
            .collect()
    }

    fn session(&self) -> Box<dyn FilterSession> {
        Box::new(Session::new(Arc::clone(&self.filters)))
    }

    fn request_checks(&self) -> Option<Arc<dyn RequestChecks>> {
        self.request_checks.clone()
    }

    fn translator(&self) -> Option<Arc<dyn Translator>> {
        self.translator.clone()
    }
}

impl OutputValidators for PluginSet {
    fn validate_auxiliary(&self, files: &FileSet, now: Now) -> Vec<PluginReport> {
        let mut calls = Vec::new();
        for scoped in self.plugins.iter() {
            if scoped.plugin.exports.auxiliary_file.is_none() {
                continue;
            }
            for CompiledScope { checked, data, entry } in &scoped.scopes {
                let data_files = data.select(files);
                let selected = checked.select(files).into_iter();
                for file in selected.filter(|file| file.path.as_str() != CONFIG_PATH && !data.matches(file)) {
                    let request = ValidatorRequest::AuxiliaryFile {
                        file,
                        data_files: data_files.clone(),
                        now,
                    };
                    calls.push(ValidatorCall {
                        plugin: &scoped.plugin,
                        request,
                        is_audit: entry.modes.default == Enforcement::Audit,
                        secret_texts: secret_texts(files),
                    });
                }
            }
        }
        validate_all(&calls)
    }

    fn validate_output(&self, files: &FileSet, now: Now) -> Vec<PluginReport> {
        let selected = self
            .plugins
            .iter()
            .filter(|scoped| scoped.plugin.exports.rendered_output.is_some() && !scoped.scopes.is_empty());
        let without_routes = files
            .contains_key(ROUTES_PATH)
            .then(|| files.without(ROUTES_PATH).without(CHANGED_ROUTES_PATH));
        let mut calls = Vec::new();
        for scoped in selected {
            let files = without_routes
                .as_ref()
                .filter(|_| !scoped.reads_routes())
                .unwrap_or(files);
            let is_audit = scoped.scopes[0].entry.modes.strongest() == Enforcement::Audit;
            calls.push(ValidatorCall {
                plugin: &scoped.plugin,
                request: ValidatorRequest::RenderedOutput { files, now },
                is_audit,
                secret_texts: secret_texts(files),
            });
        }
        validate_all(&calls)
    }

    fn reads_routes(&self) -> bool {
        self.plugins.iter().any(ScopedPlugin::reads_routes)
    }

    fn route_options(&self) -> RouteListOptions {
        let mut options = RouteListOptions::default();
        if !self.reads_routes() {
            return options;
        }
        let all_labels = std::mem::take(&mut options.labels);
        options.enforcement = Enforcement::Audit;
        for ScopedPlugin { plugin, scopes } in self.plugins.iter() {
            for entry in scopes
                .iter()
                .map(|scope| &scope.entry)
                .filter(|entry| entry.reads_routes)
            {
                options
                    .labels
                    .extend_from_slice(entry.labels.as_ref().unwrap_or(&all_labels));
                options.annotations.extend_from_slice(&entry.annotations);
                options.max_bytes = options.max_bytes.min(plugin.limits.input_bytes);
                options.enforcement = options.enforcement.max(entry.modes.strongest());
            }
        }
        options
    }

    fn rules(&self) -> Vec<ValidatorRules> {
        self.plugins.iter().filter_map(ScopedPlugin::rules).collect()
    }
}

// === impl ScopedPlugin ===

impl ScopedPlugin {
    fn rules(&self) -> Option<ValidatorRules> {
        // The entries of an auxiliary-file validator may differ, and only those that enforce return errors.
        let entries = self.scopes.iter().map(|scope| &scope.entry);
        let entry = entries.max_by_key(|entry| entry.modes.default)?;
        Some(ValidatorRules {
            plugin: Arc::clone(self.plugin.name()),
            modes: entry.modes.clone(),
            exceptions: Arc::clone(&entry.exceptions),
        })
    }

    fn reads_routes(&self) -> bool {
        self.scopes.iter().any(|scope| scope.entry.reads_routes)
    }
}

// === impl CompiledScope ===

impl CompiledScope {
    fn new(plugin: &Arc<str>, scope: &ValidatorScope) -> Result<Self, InvalidPluginSet> {
        let checked = Globs::new(plugin, &scope.files)?;
        let data = Globs::new(plugin, &scope.data_files)?;
        Ok(Self {
            checked,
            data,
            entry: scope.clone(),
        })
    }
}

/// Returns the texts that a render has taken from Secrets. Only some of its files list them.
fn secret_texts(files: &FileSet) -> Arc<[Arc<str>]> {
    files
        .get(CONFIG_PATH)
        .map_or_default(|config| Arc::clone(&config.secret_texts))
}

// === impl ValidatorCall ===

impl ValidatorCall<'_> {
    fn run(&self) -> PluginReport {
        let mut report = self.plugin.validate_render(&self.request, &self.secret_texts);
        if self.is_audit {
            report.failure_policy = FailurePolicy::Ignore;
        }
        // The pipeline applies the modes of a rendered-output validator, because each rule has its own.
        if self.is_audit && matches!(self.request, ValidatorRequest::AuxiliaryFile { .. }) {
            report.warnings.splice(..0, std::mem::take(&mut report.errors));
        }
        report
    }
}

/// Runs the calls in parallel and returns their reports in the original order.
fn validate_all(calls: &[ValidatorCall<'_>]) -> Vec<PluginReport> {
    let workers = calls.len().min(haptic_util::cgroup::threads()).min(MAX_PARALLEL_CALLS);
    if workers <= 1 {
        return calls.iter().map(ValidatorCall::run).collect();
    }
    let next = AtomicUsize::new(0);
    let reports: Vec<OnceLock<PluginReport>> = calls.iter().map(|_| OnceLock::new()).collect();
    let work = || {
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let (Some(call), Some(report)) = (calls.get(index), reports.get(index)) else {
                return;
            };
            report.get_or_init(|| call.run());
        }
    };
    thread::scope(|scope| {
        for _ in 1..workers {
            scope.spawn(work);
        }
        work();
    });
    reports
        .into_iter()
        .map(|report| report.into_inner().expect("every call produced a report"))
        .collect()
}
