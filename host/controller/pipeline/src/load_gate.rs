//! The load gate: the validation that a configuration candidate must pass before it becomes active.
//!
//! A [`ConfigValidationRequest`] goes to the Basic, Template, JSONPath and validationTests validators by scatter-gather
//! on the event bus, so one attempt reports every error. A candidate that passes then goes through strict validation
//! with the current objects. It is rejected if it would drop or close a route that is served now, or
//! replace a working request handler with one that fails.

mod context;
mod handlers;
mod served;
mod validators;

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use haptic_config::{Candidate, LineChange};
use haptic_haproxy::engine;
use haptic_http_sources::FirstFetches;
use haptic_model::{
    Finding, FindingCode, MinorVersion, ObjectRef, Rendered, Severity,
    traits::{Now, TemplateFilters as _},
};
use haptic_plugin_host::PluginSet;
pub use haptic_render::LastGood;
use haptic_render::{Inputs, LineBreaks, Memo, Quarantined, Renderer};
use haptic_store::{Store, WatchedResource};
use parking_lot::Mutex;

use crate::{
    compiled::{CompiledConfig, fingerprint, general_findings},
    config_check::{Cancellation, ConfigCheck},
    content_review::ContentReview,
    execute::{Output, Pipeline},
    quarantine::{Quarantine, RejectedUnit},
};
pub use context::LoadContext;
use served::RenderView;
pub use served::{Evidence, LastServed};
pub use validators::ConfigValidator;

/// A candidate and the inputs of its validation.
pub struct ConfigValidationRequest {
    pub candidate: Candidate,
    plugins: Arc<PluginSet>,
    checker: Arc<dyn ConfigCheck>,
    haproxy: MinorVersion,
    now: Now,
    last_served: LastServed,
    cancelled: Cancellation,
    /// Compiled once, by the first validator that needs it.
    renderer: OnceLock<Result<Arc<Renderer>, Vec<Finding>>>,
    resources: OnceLock<Result<Vec<WatchedResource>, Vec<Finding>>>,
}

/// A configuration that passed the load gate and is ready to become active.
pub struct AcceptedConfig {
    pub compiled: CompiledConfig,
    /// The warnings about the configuration. See [`CompiledConfig::current_warnings`].
    pub warnings: Vec<Finding>,
    /// Units that HAProxy currently rejects.
    pub rejected: Vec<RejectedUnit>,
    /// Whether any backend has an enabled server from an object.
    pub has_servers: bool,
}

/// The active configuration, for comparison: a candidate must not drop or close a route that it serves.
pub struct ActiveState {
    /// The current quarantine.
    pub quarantined: Quarantined,
    pub compiled: Arc<CompiledConfig>,
    pub haproxy: MinorVersion,
}

/// A candidate that passed the validators but has not been validated against the current objects yet.
pub struct ValidatedConfig {
    pub renderer: Arc<Renderer>,
    pub resources: Vec<WatchedResource>,
    pub plugins: Arc<PluginSet>,
    pub inheritance: Inheritance,
}

/// What a candidate takes over from an earlier process while there is no active configuration.
#[derive(Clone, Default)]
pub struct Inheritance {
    pub last_good: LastGood,
    /// The candidate was the active configuration there, so it drops no object.
    pub was_active: bool,
    /// What release 0.6 has tolerated stays tolerated, because the candidate is the active configuration or there is none.
    pub keeps_tolerances: bool,
    /// Warnings about the stored state that could not be taken over.
    pub losses: Vec<Finding>,
}

// === impl AcceptedConfig ===

impl AcceptedConfig {
    /// Replaces the contents of `quarantine` with the units that the load gate excluded.
    pub fn fill_quarantine(&mut self, quarantine: &Quarantine) {
        let snapshot = self.compiled.store.lock().snapshot();
        quarantine.clear();
        quarantine.add(std::mem::take(&mut self.rejected), |object| {
            fingerprint(&snapshot, object)
        });
    }
}

// === impl ValidatedConfig ===

impl ValidatedConfig {
    /// Runs strict validation with the objects in `store`. The candidate must not lose a route that `active` serves.
    ///
    /// # Errors
    /// Returns all errors, located in their manifests.
    pub fn validate_with_objects(
        self,
        request: &ConfigValidationRequest,
        mut store: Store,
        active: Option<&ActiveState>,
    ) -> Result<AcceptedConfig, Vec<Finding>> {
        let candidate = &request.candidate;
        let located = |findings| candidate.sources.all_in_manifests(findings);
        let separated_lines = separated_lines(candidate, active);
        if !separated_lines.is_empty() {
            return Err(located(separated_lines));
        }

        let check_budget = candidate.settings.check_budget;
        let pipeline = Pipeline::new(self.renderer, self.plugins.clone(), check_budget);
        // Keep the memo of this render, so that the first render after activation is warm.
        let Inheritance {
            last_good,
            was_active,
            keeps_tolerances,
            losses,
        } = self.inheritance;
        let (fetched, mut memo) = match active {
            Some(ActiveState { compiled, .. }) => {
                let fetched = compiled.store.lock().snapshot().http().clone();
                (fetched, compiled.memo.lock().for_successor())
            }
            None => (last_good.fetched.clone(), Memo::restore(last_good)),
        };
        memo.rollback_record().has_tolerances &= was_active || keeps_tolerances;
        let review = ContentReview {
            pipeline: &pipeline,
            sources: &candidate.http_sources,
            haproxy: request.haproxy,
            checker: Some(&*request.checker),
            now: request.now,
            cancelled: &request.cancelled,
        };
        review.load(&mut store, Some(&fetched), &mut memo);
        let snapshot = store.snapshot();
        let strict_output = pipeline
            .execute_strict(
                &snapshot,
                request.haproxy,
                &*request.checker,
                request.now,
                &mut memo,
                &request.cancelled,
            )
            .map_err(|error| located(suggest_exceptions(error.findings)))?;
        let takeover = test_handlers(candidate, &self.plugins, &strict_output, active);
        if !takeover.errors.is_empty() && !was_active {
            return Err(takeover.errors);
        }

        let lost_objects = served::check(
            RenderView {
                output: &strict_output,
                snapshot: &snapshot,
                renderer: &pipeline.renderer,
            },
            active,
            request,
            &takeover.failing_tenants,
        );
        if !lost_objects.is_empty() && !was_active {
            return Err(store.locate(located(suggest_exceptions(lost_objects))));
        }
        let compiled = CompiledConfig {
            name: candidate.name.clone(),
            pipeline,
            plugins: self.plugins,
            memo: Mutex::new(memo),
            store: Mutex::new(store),
            http_sources: candidate.http_sources.clone(),
            first_fetches: FirstFetches::default(),
            settings: candidate.settings,
            reporting: candidate.reporting.clone(),
            sources: candidate.sources.clone(),
            template_warnings: general_findings(&strict_output.rendered, &candidate.sources),
        };
        let mut warnings = compiled.store.lock().locate(located(strict_output.findings));
        // A finding about a watched object would outlast its cause. Every render reports it on that object.
        let is_watched = |object: &ObjectRef| self.resources.iter().any(|resource| resource.is_kind(&object.kind));
        warnings.retain(|finding| !finding.object.as_ref().is_some_and(is_watched));
        warnings.splice(0..0, losses);
        warnings.extend(candidate.warnings.iter().cloned());
        // Later renders log only their errors.
        warnings.extend(
            compiled
                .store
                .lock()
                .unmatched_resources()
                .filter(|finding| finding.severity == Severity::Warning)
                .cloned(),
        );
        let mut backends = strict_output.rendered.plan.backends.values();
        let has_servers = backends.any(|backend| backend.servers.iter().any(|server| !server.disabled));
        Ok(AcceptedConfig {
            compiled,
            warnings,
            rejected: strict_output.rejected,
            has_servers,
        })
    }
}

/// Checks that an HAProxy version can run the candidate's libraries. The first call may block.
///
/// # Errors
/// Returns a finding if that version is too old, or if its `haproxy -c` cannot load a request engine that is needed.
pub fn check_haproxy(
    candidate: &Candidate,
    haproxy: MinorVersion,
    checker: &dyn ConfigCheck,
) -> Result<(), Vec<Finding>> {
    candidate.check_haproxy_version(haproxy)?;

    let script = engine::SCRIPT_PATH.trim_start_matches("general/");
    if candidate.templates.files.contains_key(script)
        && let Some(reason) = checker.engine_failure(haproxy)
    {
        let message = format!(
            "{}: its libraries need the request engine, but {reason}",
            candidate.name
        );
        let hint = "use an HAProxy with Lua 5.4; `haptic docs binary#haproxy` shows where to get it";
        return Err(vec![Finding::error(FindingCode::ConfigInvalid, message).hint(hint)]);
    }
    Ok(())
}

/// Returns an error for each line that the active configuration joins with the next one, because release 0.6 has
/// retained it, and that the candidate would separate without saying so.
fn separated_lines(candidate: &Candidate, active: Option<&ActiveState>) -> Vec<Finding> {
    let Some(active) = active.filter(|_| candidate.templates.line_breaks == LineBreaks::Kept) else {
        return Vec::new();
    };

    let renderer = &active.compiled.pipeline.renderer;
    let lines = candidate.changed_lines.iter();
    lines
        .filter(|line| line.change == LineChange::Joined && renderer.drops_break_of(&line.text))
        .map(|line| Finding {
            severity: Severity::Error,
            ..line.warning()
        })
        .collect()
}

/// Names the command that accepts the existing violations of a new rule.
fn suggest_exceptions(mut findings: Vec<Finding>) -> Vec<Finding> {
    const HINT: &str = "to accept the existing violations, add the output of `haptic exceptions`";
    for finding in &mut findings {
        if finding.code == FindingCode::RefusedByValidator && finding.severity == Severity::Error {
            let own_hint = finding.hint.take();
            finding.hint = Some(own_hint.map_or_else(|| HINT.to_owned(), |own| format!("{own}; {HINT}")));
        }
    }
    findings
}

/// Returns the errors for request handlers that work in the active configuration and would fail in the candidate.
fn test_handlers(
    candidate: &Candidate,
    plugins: &PluginSet,
    strict_output: &Output,
    active: Option<&ActiveState>,
) -> handlers::Takeover {
    let has_handlers = |active: &&ActiveState| {
        active
            .compiled
            .plugins
            .request_checks()
            .is_some_and(|checks| !checks.modules().is_empty())
    };
    match (
        plugins.request_checks(),
        active.filter(has_handlers).and_then(ActiveState::render),
    ) {
        (Some(checks), Some(active)) => {
            handlers::test_takeover(candidate, &*checks, &strict_output.rendered.files, &active.files)
        }
        _ => handlers::Takeover::default(),
    }
}

// === impl ActiveState ===

impl ActiveState {
    /// Renders the active configuration with the current objects. Its memo makes this cheap.
    fn render(&self) -> Option<Rendered> {
        let snapshot = self.compiled.store.lock().snapshot();
        let inputs = Inputs {
            snapshot,
            quarantined: self.quarantined.clone(),
            haproxy: self.haproxy,
        };
        let renderer = &self.compiled.pipeline.renderer;
        let mut memo = self.compiled.memo.lock();
        memo.tentatively(|memo| renderer.render(&inputs, memo)).ok()
    }
}

// === impl ConfigValidationRequest ===

impl ConfigValidationRequest {
    pub fn new(
        gate: &LoadContext,
        candidate: Candidate,
        plugins: Arc<PluginSet>,
        cancelled: Cancellation,
    ) -> Arc<Self> {
        Arc::new(Self {
            candidate,
            plugins,
            checker: gate.checker.clone(),
            haproxy: gate.haproxy,
            now: gate.clock.now(),
            last_served: gate.last_served.clone(),
            cancelled,
            renderer: OnceLock::new(),
            resources: OnceLock::new(),
        })
    }

    /// Returns the compiled configuration once the validators have compiled it without errors.
    pub fn vetted(&self) -> Option<ValidatedConfig> {
        let renderer = self.renderer.get()?.as_ref().ok()?.clone();
        let resources = self.resources.get()?.as_ref().ok()?.clone();
        Some(ValidatedConfig {
            renderer,
            resources,
            plugins: self.plugins.clone(),
            inheritance: Inheritance::default(),
        })
    }

    pub fn is_cancelled(&self) -> bool {
        self.cancelled.is_cancelled()
    }

    /// Stops the `haproxy -c` processes of tests that still run.
    pub fn cancel(&self) {
        self.cancelled.cancel();
    }

    /// Compiles the templates on the first call. Blocks.
    fn renderer(&self) -> &Result<Arc<Renderer>, Vec<Finding>> {
        let compile = || Renderer::compile(self.candidate.templates.clone(), self.plugins.clone()).map(Arc::new);
        self.renderer.get_or_init(compile)
    }

    /// Parses the watched resources on the first call. Blocks.
    fn resources(&self) -> &Result<Vec<WatchedResource>, Vec<Finding>> {
        self.resources.get_or_init(|| self.candidate.resources())
    }
}

impl fmt::Debug for ConfigValidationRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConfigValidationRequest")
            .field("candidate", &self.candidate.name)
            .finish_non_exhaustive()
    }
}
