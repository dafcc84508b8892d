//! The compiled form of an accepted configuration: templates, validators, the store they read, and settings. It is
//! replaced atomically while the stages keep running.

use std::sync::Arc;

use haptic_config::{PipelineSettings, Reporting, TemplateSources};
use haptic_http_sources::{FirstFetches, HttpSources};
use haptic_model::{Finding, ObjectRef, Rendered};
use haptic_plugin_host::PluginSet;
use haptic_render::Memo;
use haptic_store::{Object, Snapshot, Store};
use parking_lot::{Mutex, RwLock};

use crate::{execute::Pipeline, quarantine::Fingerprint};

pub struct CompiledConfig {
    /// The display name, such as `HAProxyTemplateConfig default/shop`.
    pub name: Arc<str>,
    pub pipeline: Pipeline,
    pub plugins: Arc<PluginSet>,
    /// The memo for this configuration's renders. The lock also serializes them.
    pub memo: Mutex<Memo>,
    pub store: Mutex<Store>,
    pub http_sources: Arc<HttpSources>,
    pub first_fetches: FirstFetches,
    pub settings: PipelineSettings,
    pub reporting: Arc<Reporting>,
    pub sources: TemplateSources,
    /// The warnings without an object that templates gave in the load gate.
    pub template_warnings: Vec<Finding>,
}

/// A shared handle to the active configuration. Readers hold one version for the duration of a task.
#[derive(Clone)]
pub struct ActiveConfig(Arc<RwLock<Arc<CompiledConfig>>>);

/// Returns the object's version in a snapshot, or `None` if it does not exist.
pub fn fingerprint(snapshot: &Snapshot, object: &ObjectRef) -> Option<Fingerprint> {
    find(snapshot, object).map(|found| found.serial())
}

/// Looks up an object in a snapshot.
pub fn find(snapshot: &Snapshot, object: &ObjectRef) -> Option<Arc<Object>> {
    snapshot
        .objects_by_kind(&object.kind)
        .find(|candidate| candidate.reference() == object)
        .cloned()
}

// === impl CompiledConfig ===

impl CompiledConfig {
    /// Returns the warnings of the load gate as they are now. Each render repeats those of templates while their cause
    /// remains.
    pub fn current_warnings(&self, of_load_gate: &[Finding], newest: &Rendered) -> Vec<Finding> {
        let mut warnings = general_findings(newest, &self.sources);
        let lasting = of_load_gate
            .iter()
            .filter(|warning| !self.template_warnings.contains(warning));
        warnings.extend(lasting.cloned());
        warnings
    }
}

/// Returns the findings of a render's templates that are about no object.
pub(crate) fn general_findings(rendered: &Rendered, sources: &TemplateSources) -> Vec<Finding> {
    let general = rendered.findings.iter().filter(|finding| finding.object.is_none());
    sources.all_in_manifests(general.cloned().collect())
}

// === impl ActiveConfig ===

impl ActiveConfig {
    pub fn new(config: Arc<CompiledConfig>) -> Self {
        Self(Arc::new(RwLock::new(config)))
    }

    pub fn get(&self) -> Arc<CompiledConfig> {
        self.0.read().clone()
    }

    pub fn replace(&self, config: Arc<CompiledConfig>) {
        *self.0.write() = config;
    }
}
