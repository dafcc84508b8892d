//! Fixtures for the tests of this crate and of the crates above it.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, LazyLock},
    time::Duration,
};

pub use haptic_config::testing::raw;
use haptic_config::{Candidate, ConfigObjects};
use haptic_http_sources::FirstFetches;
use haptic_model::{
    CONFIG_PATH, Digest, File, FileKind, FilePath, FileRecord, FileSet, MinorVersion, PLAN_SCHEMA_VERSION, Plan,
    Rendered, SectionKind, SectionRecord, SourceMap,
};
use haptic_plugin_fetch::{FetchBackoff, Fetcher, Limits, Modules, Transport};
use haptic_plugin_host::{EmbeddedModule, PluginHost, PluginSet};
use haptic_plugin_loader::PluginLoader;
use haptic_render::{Memo, Renderer};
use haptic_store::Store;
use haptic_test_support::modules;
use parking_lot::Mutex;
use serde_json::json;

use crate::{
    clock::WallClock,
    compiled::CompiledConfig,
    config_check::{Cancellation, ConfigCheck, ConfigCheckMessage, ConfigCheckRequest, ConfigCheckResult},
    execute::Pipeline,
    load_gate::LoadContext,
};

/// A loader with the built-in plugins and the translator.
pub static LOADER: LazyLock<PluginLoader> = LazyLock::new(|| {
    let plugins = modules::builtin_plugins();
    let modules = plugins
        .iter()
        .map(|plugin| (plugin.name.to_owned(), plugin.module.into()));
    let images = plugins.iter().map(|plugin| EmbeddedModule {
        name: plugin.name,
        module: plugin.module,
        image: plugin.image,
    });
    let host = PluginHost::new(None).unwrap().with_embedded(images.collect());
    PluginLoader::new(
        Arc::new(host),
        modules.collect(),
        passing_gate().loader.modules().clone(),
    )
    .with_translator(Arc::new(haptic_translator::BundledTranslator))
});

/// Compiles a configuration that has the main template `text`, watches Services and has no plugins.
pub fn compile(text: &str) -> CompiledConfig {
    compile_candidate(&candidate(text))
}

/// Compiles a candidate, without plugins and with an empty store.
pub fn compile_candidate(candidate: &Candidate) -> CompiledConfig {
    let plugins = Arc::new(PluginSet::new(Vec::new()).unwrap());
    let renderer = Renderer::compile(candidate.templates.clone(), plugins.clone()).unwrap();
    CompiledConfig {
        name: candidate.name.clone(),
        pipeline: Pipeline::new(Arc::new(renderer), plugins.clone(), candidate.settings.check_budget),
        plugins,
        memo: Mutex::new(Memo::default()),
        store: Mutex::new(Store::new(candidate.resources().unwrap())),
        http_sources: candidate.http_sources.clone(),
        first_fetches: FirstFetches::default(),
        settings: candidate.settings,
        reporting: candidate.reporting.clone(),
        sources: candidate.sources.clone(),
        template_warnings: Vec::new(),
    }
}

pub fn candidate(text: &str) -> Candidate {
    let config = json!({
        "apiVersion": "haptic.rs/v1alpha1",
        "kind": "HAProxyTemplateConfig",
        "metadata": { "namespace": "default", "name": "test" },
        "spec": {
            "watchedResources": { "services": { "apiVersion": "v1", "resources": "services" } },
            "haproxyConfig": { "template": text },
        },
    });
    ConfigObjects::select([raw(&config)]).candidate().unwrap()
}

/// A checker that returns scripted results in order and repeats the last one.
pub struct ScriptedChecker(Mutex<VecDeque<ConfigCheckResult>>);

impl ScriptedChecker {
    pub fn new(results: impl IntoIterator<Item = ConfigCheckResult>) -> Arc<Self> {
        Arc::new(Self(Mutex::new(results.into_iter().collect())))
    }
}

impl ConfigCheck for ScriptedChecker {
    fn check(&self, _: &FileSet, _: ConfigCheckRequest, _: &Cancellation) -> ConfigCheckResult {
        let mut results = self.0.lock();
        if results.len() > 1 {
            results.pop_front().unwrap()
        } else {
            results[0].clone()
        }
    }
}

pub fn passed() -> ConfigCheckResult {
    ConfigCheckResult::Passed {
        build: "3.2.26".to_owned(),
        warnings: Vec::new(),
    }
}

pub fn rejected_at(line: u32) -> ConfigCheckResult {
    let text = "unknown keyword `bogus`".to_owned();
    let message = ConfigCheckMessage {
        file: CONFIG_PATH.to_owned(),
        line,
        text,
        named: Vec::new(),
    };
    ConfigCheckResult::Rejected {
        build: "3.2.26".to_owned(),
        messages: vec![message],
    }
}

/// Returns a render whose only file is a configuration with this text. Equal texts give equal plans.
pub fn rendered(text: &str) -> Rendered {
    let path = FilePath::new(CONFIG_PATH).unwrap();
    let file = File::new(path.clone(), FileKind::Config, text.to_owned());
    let record = FileRecord {
        digest: file.digest,
        size: file.content.len() as u64,
        kind: FileKind::Config,
        reload_on_change: false,
        sensitive: false,
        entries: haptic_model::Entries::Opaque,
    };
    let sections = [SectionRecord {
        kind: SectionKind::Core,
        name: "global".into(),
        text: Digest::compute(text.as_bytes()),
    }]
    .into_iter()
    .collect();
    let records = imbl::OrdMap::unit(path.clone(), Arc::new(record));
    let plan = Plan {
        schema_version: PLAN_SCHEMA_VERSION,
        id: Plan::identify(&records),
        sections,
        profiles: BTreeMap::new(),
        backends: imbl::OrdMap::new(),
        binds: Vec::new(),
        files: records,
    };
    Rendered {
        plan: Arc::new(plan),
        files: Arc::new(FileSet::from_iter([(path, file)])),
        sources: Arc::new(SourceMap::default()),
        declarations: haptic_model::Declarations::default(),
        findings: Vec::new(),
        units: 0,
        failed_units: BTreeSet::new(),
        owners: None,
        modules: Arc::default(),
        reports: Vec::new(),
    }
}

/// Like [`rendered`], with a second file that HAProxy does not read.
pub fn rendered_with_note(text: &str, note: &str) -> Rendered {
    let mut rendered = rendered(text);
    let path = FilePath::new("general/note").unwrap();
    let file = File::new(path.clone(), FileKind::General, note.to_owned());
    let mut plan = (*rendered.plan).clone();
    let record = FileRecord {
        digest: file.digest,
        size: file.content.len() as u64,
        kind: FileKind::General,
        reload_on_change: false,
        sensitive: false,
        entries: haptic_model::Entries::Opaque,
    };
    plan.files.insert(path.clone(), Arc::new(record));
    plan.id = Plan::identify(&plan.files);
    let mut files = (*rendered.files).clone();
    files.insert(path, file);
    rendered.plan = Arc::new(plan);
    rendered.files = Arc::new(files);
    rendered
}

/// Returns the dependencies of a load gate whose `haproxy -c` passes everything.
pub fn passing_gate() -> LoadContext {
    let fetcher = Fetcher::new(Transport::new(Limits::default()).unwrap(), None);
    let modules = Modules::new(fetcher, FetchBackoff::default());
    LoadContext {
        checker: ScriptedChecker::new([passed()]),
        loader: PluginLoader::new(Arc::new(PluginHost::new(None).unwrap()), BTreeMap::new(), modules),
        haproxy: MinorVersion::new(3, 2),
        clock: WallClock::fixed(0),
        fetch_timeout: Duration::ZERO,
        plugins: Arc::default(),
        last_served: crate::load_gate::LastServed::default(),
    }
}
