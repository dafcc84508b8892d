//! Tests the order and effect of validators on the strict path and the reconcile path, with a real HAProxy.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::{sync::Arc, time::Duration};

use haptic_haproxy::config_check::{ConfigCheckLimits, ConfigChecker};
use haptic_model::{
    CONFIG_PATH, Digest, FileSet, FindingCode, MinorVersion,
    traits::{Contract, Diagnostic, FailurePolicy, Now, OutputValidators, PluginReport},
};
use haptic_pipeline::{
    clock::WallClock,
    compiled::{ActiveConfig, CompiledConfig},
    config_check::{Cancellation, ConfigCheck, ConfigCheckRequest, ConfigCheckResult, ConfigCheckers},
    execute::{Output, Phase, PipelineError},
    testing::compile,
};
use haptic_render::Memo;
use haptic_test_support::tools;
use parking_lot::Mutex;

use crate::{
    bus::EventBus,
    coordinator::Coordinator,
    events::{Event, EventKind},
    scheduler::DeploymentScheduler,
    testing::{next, pod, trigger},
};

const VERSIONS: [MinorVersion; 2] = [MinorVersion::new(3, 0), MinorVersion::new(3, 4)];
/// No unit writes any of this text, so an error in it cannot be quarantined.
const VALID: &str = "defaults\n  mode http\n  timeout connect 1s\n  timeout client 1s\n  timeout server 1s\n\
    frontend web\n  {{ bind('web', 18080, address='127.0.0.1') }}\n";

/// A stand-in for both kinds of validator and for `haproxy -c` that records their calls.
#[derive(Default)]
struct Recorder {
    haproxy: ConfigCheckers,
    /// Each call with the digest of the haproxy.cfg that it received.
    calls: Mutex<Vec<(Phase, Digest)>>,
    rejects: Mutex<Option<Phase>>,
    cancels_after_exit: bool,
}

impl Recorder {
    fn with_haproxy(version: MinorVersion) -> Self {
        let checker = ConfigChecker::new(tools::haproxy(version), ConfigCheckLimits::STANDARD);
        Self {
            haproxy: ConfigCheckers::new([checker.unwrap()]),
            ..Self::default()
        }
    }

    fn compiled(self: &Arc<Self>, template: &str) -> CompiledConfig {
        let mut compiled = compile(template);
        compiled.pipeline.validators = self.clone();
        compiled
    }

    fn strict(
        &self,
        compiled: &CompiledConfig,
        version: MinorVersion,
        memo: &mut Memo,
    ) -> Result<Output, PipelineError> {
        let snapshot = compiled.store.lock().snapshot();
        compiled
            .pipeline
            .execute_strict(&snapshot, version, self, Now(0), memo, &Cancellation::new())
    }

    fn take_phases(&self) -> Vec<Phase> {
        self.calls.lock().drain(..).map(|(phase, _)| phase).collect()
    }

    fn validate(&self, phase: Phase, contract: Contract, files: &FileSet) -> Vec<PluginReport> {
        self.calls.lock().push((phase, files[CONFIG_PATH].digest));
        let error = Diagnostic {
            path: CONFIG_PATH.to_owned(),
            line: 2,
            column: 0,
            message: "not allowed".to_owned(),
        };
        vec![PluginReport {
            plugin: "recorder".into(),
            contract,
            path: CONFIG_PATH.to_owned(),
            warnings: Vec::new(),
            errors: (*self.rejects.lock() == Some(phase))
                .then_some(error)
                .into_iter()
                .collect(),
            failure: None,
            failure_policy: FailurePolicy::Fail,
            elapsed: Duration::ZERO,
        }]
    }
}

impl OutputValidators for Recorder {
    fn validate_auxiliary(&self, files: &FileSet, _: Now) -> Vec<PluginReport> {
        self.validate(Phase::Auxiliary, Contract::AuxiliaryFile, files)
    }

    fn validate_output(&self, files: &FileSet, _: Now) -> Vec<PluginReport> {
        self.validate(Phase::External, Contract::RenderedOutput, files)
    }
}

impl ConfigCheck for Recorder {
    fn check(&self, files: &FileSet, request: ConfigCheckRequest, cancelled: &Cancellation) -> ConfigCheckResult {
        self.calls.lock().push((Phase::Semantic, files[CONFIG_PATH].digest));
        let result = self.haproxy.check(files, request, cancelled);
        if self.cancels_after_exit {
            assert!(matches!(result, ConfigCheckResult::Passed { .. }), "{result:?}");
            cancelled.cancel();
        }
        result
    }
}

#[test]
#[ignore = "make test"]
fn strict_path_calls_every_validator_in_order_even_for_repeats() {
    for version in VERSIONS {
        let recorder = Arc::new(Recorder::with_haproxy(version));
        let compiled = recorder.compiled(VALID);
        let mut memo = Memo::default();
        let outputs = [(); 3].map(|()| recorder.strict(&compiled, version, &mut memo).unwrap());
        let digest = outputs[0].rendered.files[CONFIG_PATH].digest;
        let once = [Phase::Auxiliary, Phase::Semantic, Phase::External].map(|phase| (phase, digest));
        assert_eq!(*recorder.calls.lock(), once.repeat(3));

        *recorder.rejects.lock() = Some(Phase::External);
        let error = recorder.strict(&compiled, version, &mut memo).unwrap_err();
        assert_eq!(
            error.phase,
            Phase::External,
            "an earlier pass of the same output does not count"
        );
    }
}

#[test]
#[ignore = "make test"]
fn strict_path_skips_later_validators_after_rejection() {
    for version in VERSIONS {
        let recorder = Arc::new(Recorder::with_haproxy(version));
        let invalid = recorder.compiled(&format!("{VALID}  bogus keyword\n"));
        assert_eq!(
            recorder
                .strict(&invalid, version, &mut Memo::default())
                .unwrap_err()
                .phase,
            Phase::Semantic
        );
        assert_eq!(recorder.take_phases(), [Phase::Auxiliary, Phase::Semantic]);

        *recorder.rejects.lock() = Some(Phase::Auxiliary);
        let error = recorder
            .strict(&recorder.compiled(VALID), version, &mut Memo::default())
            .unwrap_err();
        assert_eq!(error.phase, Phase::Auxiliary);
        assert_eq!(recorder.take_phases(), [Phase::Auxiliary]);
    }
}

#[test]
#[ignore = "make test"]
fn cancellation_after_successful_haproxy_exit_prevents_result() {
    for version in VERSIONS {
        let recorder = Arc::new(Recorder {
            cancels_after_exit: true,
            ..Recorder::with_haproxy(version)
        });
        let error = recorder
            .strict(&recorder.compiled(VALID), version, &mut Memo::default())
            .unwrap_err();
        assert_eq!(error.phase, Phase::Semantic);
        assert!(error.to_string().contains("cancelled"), "{error}");
        assert_eq!(recorder.take_phases(), [Phase::Auxiliary, Phase::Semantic]);
    }
}

#[tokio::test]
async fn reconcile_path_publishes_no_render_until_validator_passes() {
    let recorder = Arc::new(Recorder::default());
    let compiled = ActiveConfig::new(Arc::new(recorder.compiled(VALID)));
    let bus = EventBus::new();
    let kinds = [
        EventKind::TemplateRendered,
        EventKind::ReconciliationFailed,
        EventKind::DeploymentScheduled,
    ];
    let mut events = bus.observe("test", &kinds);
    tokio::spawn(
        Coordinator::new(
            &bus,
            compiled,
            Arc::default(),
            WallClock::fixed(0),
            MinorVersion::new(3, 2),
        )
        .run(),
    );
    tokio::spawn(DeploymentScheduler::new(&bus).run());
    bus.publish(Event::BecameLeader {
        correlation: bus.correlate(),
        epoch: 1,
    });
    bus.publish(Event::HAProxyPodsDiscovered {
        correlation: bus.correlate(),
        pods: [pod("one")].into(),
    });
    bus.start();
    let reconcile = |rejects| {
        *recorder.rejects.lock() = rejects;
        bus.publish(Event::ReconciliationTriggered {
            correlation: bus.correlate(),
            trigger: trigger(),
        });
    };

    for (phase, calls) in [(Phase::Auxiliary, 1), (Phase::External, 2)] {
        reconcile(Some(phase));
        let Event::ReconciliationFailed { error, .. } = next(&mut events).await else {
            panic!("{phase} passed")
        };
        assert_eq!(
            (error.phase, error.findings[0].code),
            (phase, FindingCode::RefusedByValidator)
        );
        assert!(
            error.to_string().contains("recorder") && error.to_string().contains("not allowed"),
            "{error}"
        );
        assert_eq!(recorder.take_phases(), [Phase::Auxiliary, Phase::External][..calls]);
    }

    reconcile(None);
    let Event::TemplateRendered { render, .. } = next(&mut events).await else {
        panic!("the render was rejected")
    };
    assert_eq!(render.seq, 3, "the rejected runs published nothing");
    assert_eq!(recorder.take_phases(), [Phase::Auxiliary, Phase::External]);
}
