//! The plugins of one accepted configuration.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

use haptic_model::{
    CONFIG_PATH, FileSet,
    traits::{
        FilterDeclaration, FilterSession, Now, OutputValidators, PluginCounters, PluginReport, RequestChecks,
        TemplateFilters,
    },
};
use thiserror::Error;

use crate::{
    globs::Globs,
    plugin::LoadedPlugin,
    session::{FilterEntry, FilterIndex, Session},
    validate::{ValidatorRequest, run_validator},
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
}

/// The immutable plugins of one accepted configuration. Changing a plugin or its config creates a new set.
pub struct PluginSet {
    plugins: Vec<Scoped>,
    filters: Arc<FilterIndex>,
    request_checks: Option<Arc<dyn RequestChecks>>,
}

#[derive(Debug, Error)]
pub enum InvalidPluginSet {
    #[error("plugin `{plugin}`: `{glob}` is not a glob: {source}")]
    Glob { plugin: Arc<str>, glob: String, source: globset::Error },
    #[error("plugins `{first}` and `{second}` both provide the filter `{filter}`; remove one of them")]
    DuplicateFilter { filter: String, first: Arc<str>, second: Arc<str> },
    #[error("plugin `{plugin}` is listed twice; list it once with all its validators")]
    DuplicatePlugin { plugin: Arc<str> },
    #[error("plugin `{plugin}` is named in `validators` but exports no validator")]
    NoValidator { plugin: Arc<str> },
}

struct Scoped {
    plugin: Arc<LoadedPlugin>,
    scopes: Vec<(Globs, Globs)>,
}

// === impl PluginSet ===

impl PluginSet {
    /// Builds a set. Reports are ordered by plugin, then scope, then path.
    pub fn new(uses: Vec<PluginUse>) -> Result<Self, InvalidPluginSet> {
        let mut plugins: Vec<Scoped> = Vec::with_capacity(uses.len());
        let mut filters = FilterIndex::default();
        for PluginUse { plugin, validators } in uses {
            let name = plugin.name();
            if plugins.iter().any(|other| other.plugin.name() == name) {
                return Err(InvalidPluginSet::DuplicatePlugin { plugin: Arc::clone(name) });
            }
            let exports = &plugin.exports;
            if !validators.is_empty() && exports.auxiliary_file.is_none() && exports.rendered_output.is_none() {
                return Err(InvalidPluginSet::NoValidator { plugin: Arc::clone(name) });
            }
            for declared in plugin.filters() {
                let number = u32::try_from(filters.len()).expect("the number of filters is limited");
                let entry = FilterEntry { plugin: Arc::clone(&plugin), slot: plugins.len(), number };
                if let Some(first) = filters.insert(declared.name.clone(), entry) {
                    let (first, second) = (Arc::clone(first.plugin.name()), Arc::clone(name));
                    return Err(InvalidPluginSet::DuplicateFilter { filter: declared.name.clone(), first, second });
                }
            }
            let scopes = validators
                .iter()
                .map(|scope| Ok((Globs::new(name, &scope.files)?, Globs::new(name, &scope.data_files)?)))
                .collect::<Result<_, _>>()?;
            plugins.push(Scoped { plugin, scopes });
        }
        Ok(Self { plugins, filters: Arc::new(filters), request_checks: None })
    }

    /// Lets templates declare request checks.
    #[must_use]
    pub fn with_request_checks(self, checks: Arc<dyn RequestChecks>) -> Self {
        Self { request_checks: Some(checks), ..self }
    }

    /// Returns the plugins in their original order.
    pub fn plugins(&self) -> impl Iterator<Item = &Arc<LoadedPlugin>> {
        self.plugins.iter().map(|scoped| &scoped.plugin)
    }

    /// Returns the call totals of each plugin.
    pub fn counters(&self) -> PluginCounters {
        self.plugins().map(|plugin| (Arc::clone(plugin.name()), plugin.counter())).collect()
    }
}

impl TemplateFilters for PluginSet {
    fn declared(&self) -> Vec<FilterDeclaration> {
        self.plugins().flat_map(|plugin| plugin.filters().iter().cloned()).collect()
    }

    fn session(&self) -> Box<dyn FilterSession> {
        Box::new(Session::new(Arc::clone(&self.filters)))
    }

    fn request_checks(&self) -> Option<Arc<dyn RequestChecks>> {
        self.request_checks.clone()
    }
}

impl OutputValidators for PluginSet {
    fn validate_auxiliary(&self, files: &FileSet, now: Now) -> Vec<PluginReport> {
        let mut calls = Vec::new();
        for scoped in &self.plugins {
            if scoped.plugin.exports.auxiliary_file.is_none() {
                continue;
            }
            for (checked, data) in &scoped.scopes {
                let data_files = data.select(files);
                let selected = checked.select(files).into_iter();
                for file in selected.filter(|file| file.path.as_str() != CONFIG_PATH && !data.matches(file)) {
                    let request = ValidatorRequest::AuxiliaryFile { file, data_files: data_files.clone(), now };
                    calls.push((&*scoped.plugin, request));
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
        let calls: Vec<_> =
            selected.map(|scoped| (&*scoped.plugin, ValidatorRequest::RenderedOutput { files, now })).collect();
        validate_all(&calls)
    }
}

/// Runs the calls in parallel and returns their reports in the original order.
fn validate_all(calls: &[(&LoadedPlugin, ValidatorRequest<'_>)]) -> Vec<PluginReport> {
    let workers = calls.len().min(haptic_util::cgroup::threads()).min(MAX_PARALLEL_CALLS);
    if workers <= 1 {
        return calls.iter().map(|(plugin, request)| run_validator(plugin, request)).collect();
    }
    let next = AtomicUsize::new(0);
    let reports: Vec<OnceLock<PluginReport>> = calls.iter().map(|_| OnceLock::new()).collect();
    let work = || {
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let (Some((plugin, request)), Some(report)) = (calls.get(index), reports.get(index)) else { return };
            report.get_or_init(|| run_validator(plugin, request));
        }
    };
    thread::scope(|scope| {
        for _ in 1..workers {
            scope.spawn(work);
        }
        work();
    });
    reports.into_iter().map(|report| report.into_inner().expect("every call produced a report")).collect()
}
