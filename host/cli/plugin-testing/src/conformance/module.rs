//! Checks of the component itself: loading, imports, generation and case coverage.

use haptic_model::traits::Contract;
use haptic_plugin_host::{LoadErrorReason, Purity};

use crate::{conformance::CheckContext, report::TestOutcome};

pub(super) fn loads(ctx: &CheckContext<'_>) -> TestOutcome {
    let project = ctx.probe.project;
    let reason = match ctx.probe.load(&project.config) {
        Ok(plugin) => {
            let contracts: Vec<String> = plugin.contracts().iter().map(ToString::to_string).collect();
            return TestOutcome::pass(contracts.join(", "));
        }
        Err(error) => error,
    };
    match (&reason.reason, &ctx.loaded) {
        (LoadErrorReason::Config { message }, Ok(_)) => TestOutcome::pass(format!(
            "loaded with a config from the cases; the project's config ({}) was rejected: {message}",
            if project.config.is_null() {
                "none"
            } else {
                "in plugin.yaml"
            }
        )),
        (LoadErrorReason::Config { message }, Err(_)) => TestOutcome::fail(format!(
            "the plugin rejected its config: {message}; set a valid `config` in plugin.yaml or in a case"
        )),
        (reason, _) => TestOutcome::fail(reason.to_string()),
    }
}

pub(super) fn imports(ctx: &CheckContext<'_>) -> TestOutcome {
    let Ok(inspection) = &ctx.probe.inspection else {
        return TestOutcome::skip("the module is not a component");
    };
    if !inspection.refused_imports.is_empty() {
        let names = inspection.refused_imports.join("`, `");
        return TestOutcome::fail(format!(
            "the plugin imports `{names}`, which is not allowed; use only `haptic:plugin/*` and plain WASI"
        ));
    }
    match (inspection.pure, ctx.probe.project.purity) {
        (true, _) => TestOutcome::pass(
            "the plugin imports only haptic:plugin/*, so it can be used where pure plugins are required",
        ),
        (false, Purity::Wasi) => TestOutcome::pass(
            "the plugin imports WASI, which the host stubs unless it is granted; a config that requires pure plugins \
             will reject it",
        ),
        (false, Purity::Pure) => {
            let wasi: Vec<_> = inspection
                .imports
                .iter()
                .filter(|name| name.starts_with("wasi:"))
                .collect();
            TestOutcome::fail(format!(
                "plugin.yaml sets `pure: true`, but the plugin imports {} WASI interfaces, starting with `{}`; \
                 build it with `haptic plugin build`, which produces pure components, or remove `pure`",
                wasi.len(),
                wasi.first().map_or("", |name| name.as_str())
            ))
        }
    }
}

pub(super) fn generation(ctx: &CheckContext<'_>) -> TestOutcome {
    let Ok(inspection) = &ctx.probe.inspection else {
        return TestOutcome::skip("the module is not a component");
    };
    match &inspection.generation {
        Some(generation) if generation.starts_with("1.") => TestOutcome::pass(generation.clone()),
        Some(generation) => TestOutcome::fail(format!(
            "the plugin targets the unsupported generation {generation}; build it against wit/haptic-plugin-1.2.0"
        )),
        None => TestOutcome::fail(
            "the component exports no haptic:plugin contract; export a world from wit/haptic-plugin-1.2.0",
        ),
    }
}

pub(super) fn cases(ctx: &CheckContext<'_>) -> TestOutcome {
    let exported = ctx.probe.contracts();
    let covered: Vec<Contract> = ctx
        .probe
        .project
        .cases
        .iter()
        .filter_map(|case| case.contract(&exported).ok())
        .collect();
    let bare: Vec<String> = exported
        .iter()
        .filter(|contract| !covered.contains(contract))
        .map(ToString::to_string)
        .collect();
    if !bare.is_empty() {
        return TestOutcome::warn(format!(
            "no case covers the plugin's {}; add `cases/NAME/case.json`, because without cases the checks use only \
             generic input",
            bare.join(" and its ")
        ));
    }
    TestOutcome::pass(format!("{} cases", ctx.probe.project.cases.len()))
}
