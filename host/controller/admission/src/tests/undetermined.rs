//! Tests that an unavailable validator or API server neither allows nor denies a write.

use haptic_model::{
    FindingCode,
    traits::{Contract, FailurePolicy, Now, OutputValidators, PluginFailure, PluginFailureKind, PluginReport},
};

use super::*;

/// A validator that always times out, as on an overloaded machine.
struct TimeoutValidator(FailurePolicy);

impl OutputValidators for TimeoutValidator {
    fn validate_auxiliary(&self, _: &FileSet, _: Now) -> Vec<PluginReport> {
        Vec::new()
    }

    fn validate_output(&self, _: &FileSet, _: Now) -> Vec<PluginReport> {
        vec![PluginReport {
            plugin: "policy".into(),
            contract: Contract::RenderedOutput,
            path: "haproxy.cfg".to_owned(),
            warnings: Vec::new(),
            errors: Vec::new(),
            failure: Some(PluginFailure {
                backtrace: haptic_model::traits::PluginBacktrace::default(),
                plugin: "policy".into(),
                kind: PluginFailureKind::Timeout { limit_ms: 5 },
            }),
            failure_policy: self.0,
            elapsed: std::time::Duration::ZERO,
        }]
    }
}

#[test]
#[ignore = "make test"]
fn validator_failing_on_both_states_allows_only_deletions() {
    let fixture = |policy| {
        let mut compiled = compiled(&[secret("key"), service("web", "deny")]);
        compiled.pipeline.validators = Arc::new(TimeoutValidator(policy));
        Fixture::from_config(compiled, FakeApiServer::default(), &[])
    };
    let decisions =
        fixture(FailurePolicy::Fail).review(&[write(&service("new", "deny")), delete(&service("web", "deny"))]);
    assert!(
        matches!(&decisions[0], AdmissionDecision::Undetermined(finding) if finding.code == FindingCode::PluginFailed),
        "{decisions:?}"
    );
    allowed(&decisions[1]);
    allowed(&fixture(FailurePolicy::Ignore).review_one(write(&service("new", "deny"))));
}

#[test]
#[ignore = "make test"]
fn unavailable_api_server_does_not_deny_write() {
    let fixture = Fixture::new(&[secret("key"), service("web", "deny")]);
    let decisions = fixture.review(&[
        write(&with(service("new", "deny"), "/spec/secret", "throttled")),
        write(&service("good", "deny")),
        write(&service("bad", "nonsense")),
    ]);
    assert!(
        matches!(&decisions[0], AdmissionDecision::Undetermined(finding) if finding.code == FindingCode::ReadFailed),
        "{decisions:?}"
    );
    allowed(&decisions[1]);
    denied(&decisions[2]);
}

/// A validator that traps on the backend of the Service `odd`.
struct TrappingValidator;

impl OutputValidators for TrappingValidator {
    fn validate_auxiliary(&self, _: &FileSet, _: Now) -> Vec<PluginReport> {
        Vec::new()
    }

    fn validate_output(&self, files: &FileSet, now: Now) -> Vec<PluginReport> {
        let mut reports = TimeoutValidator(FailurePolicy::Fail).validate_output(files, now);
        let traps = files
            .values()
            .any(|file| String::from_utf8_lossy(&file.content).contains("odd"));
        let kind = PluginFailureKind::Trap {
            message: "unreachable".to_owned(),
        };
        reports[0].failure = traps.then(|| PluginFailure {
            backtrace: haptic_model::traits::PluginBacktrace::default(),
            plugin: "policy".into(),
            kind,
        });
        reports
    }
}

#[test]
#[ignore = "make test"]
fn trap_on_an_existing_object_blocks_no_other_write() {
    let mut compiled = compiled(&[secret("key"), service("web", "deny"), service("odd", "deny")]);
    compiled.pipeline.validators = Arc::new(TrappingValidator);
    let fixture = Fixture::from_config(compiled, FakeApiServer::default(), &[]);
    allowed(&fixture.review_one(write(&service("new", "deny"))));
    let decision = fixture.review_one(write(&service("odd-too", "deny")));
    assert!(matches!(decision, AdmissionDecision::Denied { .. }), "{decision:?}");
}
