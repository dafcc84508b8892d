//! Offline loading and rendering of manifest directories, shared by `validate`, `render`, `diff` and `explain`.

pub mod example;
pub mod ignored;
pub mod route_policies;

use std::{
    env,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
    thread,
    time::{SystemTime, UNIX_EPOCH},
};

use anyhow::Context as _;
use bytes::Bytes;
use clap::Args;
use haptic_config::{Candidate, ConfigCheckBudget, ConfigObjects};
use haptic_haproxy::{
    config_check::{ConfigCheckLimits, ConfigChecker, Starter},
    version::{DYNAMIC_BACKENDS, HaproxyBinary, Search},
};
use haptic_http_sources::HttpSources;
use haptic_model::{Finding, FindingCode, MinorVersion, Rendered, Severity, traits::Now};
pub use haptic_pipeline::failed_call::CapturedCase;
use haptic_pipeline::{
    config_check::{Cancellation, ConfigCheck, ConfigCheckers},
    content_review::ContentReview,
    execute::Pipeline,
    quarantine::Exclusions,
    rules::Violation,
};
use haptic_plugin_fetch::{FetchBackoff, Fetcher, Limits, Modules, Transport};
use haptic_plugin_host::PluginSet;
use haptic_plugin_loader::PluginLoader;
use haptic_render::{LastGood, Memo, Renderer};
use haptic_store::{RawChange, RawObject, Store, WatchedResource};

pub use crate::diagnostics::print as print_findings;
use crate::{
    builtin, failure, ignored_class, input, output, plugin_host,
    stand_ins::{self, StandIns},
};

#[derive(Args, Debug)]
pub struct Manifests {
    /// Directory or file of manifests, or `-` for standard input; the first definition of an object wins
    #[arg(
        required_unless_present = "standalone",
        conflicts_with = "standalone",
        value_name = "PATH"
    )]
    paths: Vec<PathBuf>,
    /// Same as PATH; can be repeated
    #[arg(long, value_name = "PATH")]
    standalone: Vec<PathBuf>,
}

#[derive(Args, Debug)]
pub struct HaproxyChoice {
    /// HAProxy binary [default: 3.2 or newer in PATH, or else the newest in HAPTIC_HAPROXY_DIR or PATH]
    #[arg(long, value_name = "PATH")]
    haproxy: Option<PathBuf>,
}

/// The objects read from the directories, and the configuration built from them.
pub struct Loaded {
    pub objects: Vec<RawChange>,
    pub candidate: Candidate,
    /// Findings from reading the files.
    pub findings: Vec<Finding>,
    /// The owners of hosts from an earlier render, against which the objects are newcomers.
    pub decisions: LastGood,
}

/// Compiled templates, loaded plugins and a populated store.
pub struct Prepared {
    pub renderer: Arc<Renderer>,
    pub plugins: Arc<PluginSet>,
    pub resources: Vec<WatchedResource>,
    pub store: Store,
    /// The findings of the plugins.
    pub warnings: Vec<Finding>,
    /// The decisions from which the next render starts. [`Loaded::render`] replaces them with its own.
    pub decisions: LastGood,
    check_budget: ConfigCheckBudget,
    http_sources: Arc<HttpSources>,
}

/// The objects of the manifests, and the resources that the configuration watches.
pub struct Objects<'a> {
    changes: &'a [RawChange],
    resources: &'a [WatchedResource],
}

// === impl Manifests ===

impl Manifests {
    pub fn new(paths: Vec<PathBuf>) -> Self {
        Self {
            paths,
            standalone: Vec::new(),
        }
    }

    /// Reads the directories. Without a valid configuration, it returns the findings of all files.
    pub fn load(&self) -> anyhow::Result<Result<Loaded, Vec<Finding>>> {
        let paths = [&self.paths[..], &self.standalone].concat();
        // Standard input may be a terminal, so it is read before the progress is shown.
        input::open(&paths);
        let _progress = output::progress("reading the manifests");
        let scan = input::scan(&paths)?;
        let mut findings = scan.findings.clone();
        findings.extend(haptic_config::decode_errors(scan.objects.values()));
        let objects = ConfigObjects::select(scan.objects.values().cloned());
        Ok(match objects.candidate() {
            // The configuration is probably in the invalid file, so reporting it as missing would mislead.
            Err(_) if objects.configs.is_empty() && findings.iter().any(is_invalid_manifest) => Err(findings),
            Ok(candidate) => {
                // `prepare` reports the errors of the watched resources.
                let resources = candidate.resources().unwrap_or_default();
                let stand_ins = StandIns::new(&resources, &candidate.templates.extra_context).update(&scan);
                Ok(Loaded {
                    objects: [scan.changes, stand_ins].concat(),
                    candidate,
                    findings,
                    decisions: LastGood::default(),
                })
            }
            Err(errors) => Err(merged(findings, errors)),
        })
    }

    /// Renders with every validator, but without `haproxy -c`.
    ///
    /// An invalid or unreadable manifest fails the render. The output would lack its objects, while a controller keeps their last
    /// valid version.
    pub fn render(&self, haproxy: MinorVersion) -> anyhow::Result<Result<Rendered, Vec<Finding>>> {
        Ok(self.render_with(haproxy, |_| {})?.map(|(rendered, _)| rendered))
    }

    /// Renders like [`Self::render`], after `adjust` has changed the input.
    pub fn render_with(
        &self,
        haproxy: MinorVersion,
        adjust: impl FnOnce(&mut Loaded),
    ) -> anyhow::Result<Result<(Rendered, Prepared), Vec<Finding>>> {
        let rendered = match self.load()? {
            Ok(mut loaded) => {
                adjust(&mut loaded);
                loaded.render(haproxy)?.map(|(rendered, prepared)| {
                    let ignored = ignored_class::findings(&prepared.renderer, &prepared.store.snapshot(), &rendered);
                    let ignored = prepared.store.locate(ignored);
                    (
                        Rendered {
                            findings: merged(rendered.findings, ignored),
                            ..rendered
                        },
                        prepared,
                    )
                })
            }
            Err(findings) => Err(findings),
        };
        Ok(rendered.and_then(|(rendered, prepared)| {
            if rendered.findings.iter().any(is_invalid_manifest) {
                Err(rendered.findings)
            } else {
                Ok((rendered, prepared))
            }
        }))
    }
}

// === impl Loaded ===

impl Loaded {
    /// Loads the plugins, compiles the templates and populates a store.
    pub fn prepare(&self, loader: &PluginLoader) -> Result<Prepared, Vec<Finding>> {
        let candidate = &self.candidate;
        let located = |findings| candidate.sources.all_in_manifests(findings);
        let basics = candidate.check_basics();
        if !basics.is_empty() {
            return Err(located(basics));
        }
        let _progress = output::progress("loading the plugins and templates");
        fetch_once(loader, candidate).map_err(|error| {
            vec![Finding::error(
                FindingCode::PluginFailed,
                format!("fetching plugin modules: {error:#}"),
            )]
        })?;
        let loading = loader.load(candidate);
        let warnings = loading.warnings;
        let plugins = loading.set;
        let plugins = plugins.map_err(|errors| merged(errors, warnings.clone()))?;
        let renderer = Renderer::compile(candidate.templates.clone(), plugins.clone()).map_err(located)?;
        let resources = candidate.resources().map_err(located)?;
        let mut store = Store::new(resources.clone());
        store.sync(&self.objects);
        let check_budget = candidate.settings.check_budget;
        let http_sources = candidate.http_sources.clone();
        Ok(Prepared {
            renderer: Arc::new(renderer),
            plugins,
            resources,
            store,
            warnings,
            decisions: self.decisions.clone(),
            check_budget,
            http_sources,
        })
    }

    /// Adds the findings of the files and the store to those of a render, and points all of them at manifests.
    pub fn complete_findings(&self, prepared: &Prepared, findings: Vec<Finding>) -> Vec<Finding> {
        let mut findings = prepared.store.locate(self.candidate.sources.all_in_manifests(findings));
        findings.extend(prepared.store.findings());
        findings.extend(self.candidate.warnings.iter().chain(&prepared.warnings).cloned());
        route_policies::check(&self.objects_for(prepared), &mut findings);
        stand_ins::without_repetitions(merged(self.findings.clone(), findings))
    }

    pub fn objects_for<'a>(&'a self, prepared: &'a Prepared) -> Objects<'a> {
        Objects {
            changes: &self.objects,
            resources: &prepared.resources,
        }
    }

    /// Renders the valid objects with every validator, but without `haproxy -c`.
    pub fn render(&self, haproxy: MinorVersion) -> anyhow::Result<Result<(Rendered, Prepared), Vec<Finding>>> {
        if let Err(errors) = self.candidate.check_haproxy_version(haproxy) {
            return Ok(Err(merged(self.findings.clone(), errors)));
        }

        let loader = plugin_loader()?;
        let prepared = self
            .prepare(&loader)
            .map_err(|errors| merged(self.findings.clone(), errors));
        Ok(prepared.and_then(|prepared| self.render_prepared(prepared, haproxy)))
    }

    /// Renders the objects of a store like [`Self::render`].
    pub fn render_prepared(
        &self,
        mut prepared: Prepared,
        haproxy: MinorVersion,
    ) -> Result<(Rendered, Prepared), Vec<Finding>> {
        let _progress = output::progress("rendering");
        let mut memo = prepared.fetch_urls(haproxy, None);
        let snapshot = prepared.store.snapshot();
        let output = prepared
            .pipeline()
            .execute(&snapshot, haproxy, Exclusions::default(), &mut memo, now());
        let output = output.map_err(|error| self.complete_findings(&prepared, error.findings))?;

        prepared.decisions = output.last_good.only_decisions();
        let rendered = Rendered {
            findings: self.complete_findings(&prepared, output.findings),
            ..output.rendered
        };
        Ok((rendered, prepared))
    }

    /// Makes the render keep what the route list needs.
    pub fn request_route_list(&mut self) {
        self.candidate.templates.extra_context[haptic_model::LISTS_ROUTES_SETTING] = true.into();
    }
}

// === impl Objects ===

impl<'a> Objects<'a> {
    /// Returns the objects that the user has written.
    pub fn all(&self) -> impl Iterator<Item = &'a RawObject> + use<'a> {
        self.changes.iter().filter_map(|change| match change {
            RawChange::Upsert(object) if !stand_ins::is_stand_in(&object.name) => Some(&**object),
            RawChange::Upsert(_) | RawChange::Delete(_) => None,
        })
    }

    /// Returns whether the object's kind is watched in any version. The store reports a wrong version.
    pub fn is_watched(&self, object: &RawObject) -> bool {
        self.resources.iter().any(|resource| {
            resource.matches_resource(object.group(), &resource.resources) && resource.is_kind(&object.kind)
        })
    }
}

// === impl Prepared ===

impl Prepared {
    pub fn pipeline(&self) -> Pipeline {
        Pipeline::new(Arc::clone(&self.renderer), self.plugins.clone(), self.check_budget)
    }

    /// Returns the violations that need an exception.
    pub fn violations(&mut self, haproxy: MinorVersion) -> Result<Vec<Violation>, Vec<Finding>> {
        let mut memo = self.fetch_urls(haproxy, None);
        *memo.rollback_record() = self.decisions.rollback.clone();
        let snapshot = self.store.snapshot();
        let violations = self.pipeline().violations(&snapshot, haproxy, &mut memo, now());
        violations.map_err(|error| error.findings)
    }

    /// Fetches and validates the URLs that the templates read. Returns the memo for the render that follows.
    pub fn fetch_urls(&mut self, haproxy: MinorVersion, checker: Option<&dyn ConfigCheck>) -> Memo {
        let pipeline = &self.pipeline();
        let cancelled = &Cancellation::default();
        let mut memo = Memo::restore(self.decisions.clone());
        // What release 0.6 has tolerated needs an exception now.
        memo.rollback_record().has_tolerances = false;
        let review = ContentReview {
            pipeline,
            sources: &self.http_sources,
            haproxy,
            checker,
            now: now(),
            cancelled,
        };
        review.load(&mut self.store, None, &mut memo);
        memo
    }
}

// === impl HaproxyChoice ===

impl HaproxyChoice {
    pub fn any() -> Self {
        Self { haproxy: None }
    }

    pub fn from_path(haproxy: PathBuf) -> Self {
        Self { haproxy: Some(haproxy) }
    }

    pub fn find(&self) -> anyhow::Result<HaproxyBinary> {
        let path = env::var_os("PATH");
        let directory = haproxy_directory();
        let search = Search {
            explicit: self.haproxy.as_deref(),
            search_path: path.as_deref(),
            directory: directory.as_deref(),
        };
        Ok(HaproxyBinary::find(search)?)
    }

    pub fn checkers(&self) -> anyhow::Result<(HaproxyBinary, ConfigCheckers)> {
        let binary = self.find()?;
        let checker = checker(&binary.path)?;
        Ok((binary, ConfigCheckers::new([checker])))
    }
}

/// Creates a checker that starts checks through `/proc/self/exe`, which works even if the binary was replaced or
/// deleted.
pub fn checker(binary: &Path) -> anyhow::Result<ConfigChecker> {
    let checker = ConfigChecker::new(binary, ConfigCheckLimits::STANDARD)
        .with_context(|| format!("setting up configuration checks with {}", binary.display()))?
        .with_engine(builtin::request_engine());
    let program = PathBuf::from("/proc/self/exe");
    Ok(checker.with_starter(Starter::Process {
        program,
        arguments: vec!["check-jail".to_owned()],
    }))
}

/// Renders the manifests, and returns the last call of a plugin that failed in that render.
pub fn failed_call(manifests: &Manifests, plugin: &str) -> anyhow::Result<Result<Option<CapturedCase>, Vec<Finding>>> {
    let loaded = match manifests.load()? {
        Ok(loaded) => loaded,
        Err(findings) => return Ok(Err(findings)),
    };
    let mut prepared = match loaded.prepare(&plugin_loader()?) {
        Ok(prepared) => prepared,
        Err(findings) => return Ok(Err(findings)),
    };

    let haproxy = HaproxyChoice::any()
        .find()
        .map_or(DYNAMIC_BACKENDS, |binary| binary.minor);
    let mut memo = prepared.fetch_urls(haproxy, None);
    let snapshot = prepared.store.snapshot();
    let output = prepared
        .pipeline()
        .execute(&snapshot, haproxy, Exclusions::default(), &mut memo, now());

    let found = prepared.plugins.plugins().find(|loaded| **loaded.name() == *plugin);
    let found = found.with_context(|| format!("the configuration has no plugin `{plugin}`; name it with --plugin"))?;
    Ok(match (found.last_failure().get(), output) {
        (Some(call), _) => Ok(Some(CapturedCase::masked(&call, Some(&snapshot)))),
        (None, Ok(_)) => Ok(None),
        (None, Err(error)) => Err(loaded.complete_findings(&prepared, error.findings)),
    })
}

pub fn plugin_loader() -> anyhow::Result<PluginLoader> {
    let host = plugin_host::create()?;
    let modules = builtin::modules()
        .into_iter()
        .map(|(name, bytes)| (name, Bytes::from_static(bytes)))
        .collect();
    let fetcher = Fetcher::new(Transport::new(Limits::default())?, None);
    let loader = PluginLoader::new(Arc::new(host), modules, Modules::new(fetcher, FetchBackoff::default()));
    Ok(loader.with_translator(builtin::translator()))
}

/// Fetches plugin modules on a separate thread with its own runtime, because the caller may already be inside one.
fn fetch_once(loader: &PluginLoader, candidate: &Candidate) -> anyhow::Result<()> {
    let fetch = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime
            .context("starting a runtime")
            .map(|runtime| runtime.block_on(loader.fetch_once(candidate)))
    };
    thread::scope(|scope| scope.spawn(fetch).join()).map_err(|_| anyhow::anyhow!("the fetch thread panicked"))?
}

pub fn now() -> Now {
    Now(SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs()))
}

pub fn is_invalid_manifest(finding: &Finding) -> bool {
    finding.code == FindingCode::InvalidManifest && finding.severity == Severity::Error
}

/// Joins two lists of findings, sorted and without duplicates.
pub fn merged(mut findings: Vec<Finding>, more: Vec<Finding>) -> Vec<Finding> {
    findings.extend(more);
    findings.sort();
    findings.dedup();
    findings
}

/// Prints findings and returns the exit code for them, which is not 0 if any is an error.
pub fn report(findings: &[Finding]) -> ExitCode {
    print_findings(findings);
    failure::exit_code(findings, !failure::has_errors(findings))
}

pub fn haproxy_directory() -> Option<PathBuf> {
    env::var_os("HAPTIC_HAPROXY_DIR").map(PathBuf::from).or_else(|| {
        let home = env::var_os("HOME")?;
        Some(Path::new(&home).join(".cache/haptic/haproxy/bin"))
    })
}
