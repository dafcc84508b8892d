#![allow(clippy::unwrap_used, reason = "tests")]

mod cost;
mod lenient;
mod scoped;
mod split;
mod undetermined;

use std::sync::atomic::{AtomicUsize, Ordering};

use haptic_config::ConfigObjects;
use haptic_haproxy::config_check::{ConfigCheckLimits, ConfigChecker};
use haptic_model::{FileSet, MinorVersion};
use haptic_pipeline::{
    compiled::CompiledConfig,
    config_check::{ConfigCheckRequest, ConfigCheckResult, ConfigCheckers},
    quarantine::RejectedUnit,
    testing::{compile_candidate, raw},
};
use haptic_store::{RawObject, Read};
use haptic_test_support::tools;
use serde_json::{Value, json};

use super::*;

const TEMPLATE: &str = "defaults
  mode http
  timeout connect 1s
  timeout client 1s
  timeout server 1s
frontend entry
  {{ bind('entry', 18080, address='127.0.0.1') }}
{{ render_each('app', resources.services.list()) }}
";

/// `action` is validated by HAProxy, and `secret` by the template.
const UNIT: &str = "{% set secret = resources.secrets.get_single(item.metadata.namespace, item.spec.secret) %}
listen {{ item.metadata.name }}
  http-request {{ item.spec.action }}
  # {{ secret.spec.action }}
{% if item.spec.note %}{{ warn(item.spec.note) }}{% endif %}
{% if secret.spec.next %}# {{ resources.secrets.get_single('shop', secret.spec.next).spec.action }}{% endif %}
{% for n in range((item.spec.files or 0) | int) %}{{ map_entry('m' ~ n ~ '.map', key='k', value='v') }}{% endfor %}
";

/// A real HAProxy checker that counts its calls.
struct CountingChecker {
    checker: ConfigCheckers,
    calls: AtomicUsize,
}

/// A fake API server with objects that the store lacks. Reading `throttled` fails.
#[derive(Default)]
struct FakeApiServer(Vec<Arc<RawObject>>);

struct Fixture {
    admission: Admission,
    checker: Arc<CountingChecker>,
}

// === impl Fixture ===

impl Fixture {
    /// Creates a fixture with these objects in the store.
    fn new(objects: &[Value]) -> Self {
        Self::with(objects, FakeApiServer::default(), &[])
    }

    fn with(objects: &[Value], api_server: FakeApiServer, quarantined: &[&str]) -> Self {
        Self::from_config(compiled(objects), api_server, quarantined)
    }

    fn from_config(compiled: CompiledConfig, api_server: FakeApiServer, quarantined: &[&str]) -> Self {
        let (checker, haproxy) = real_checker();
        let checker = Arc::new(CountingChecker {
            checker,
            calls: AtomicUsize::new(0),
        });
        let quarantine = Arc::new(Quarantine::default());
        let snapshot = compiled.store.lock().snapshot();
        for name in quarantined {
            let object = ObjectRef::new("Service", "shop", name);
            let finding = Finding::error(haptic_model::FindingCode::RefusedByHAProxy, "refused");
            let unit = format!("app/Service/shop/{name}").into();
            let unit = RejectedUnit {
                unit,
                object: Some(object),
                finding,
                file: None,
                output: None,
            };
            quarantine.add([unit], |object| {
                haptic_pipeline::compiled::fingerprint(&snapshot, object)
            });
        }
        let active = ActiveConfig::new(Arc::new(compiled));
        let admission = Admission::new(
            active,
            quarantine,
            checker.clone(),
            WallClock::fixed(0),
            move || haproxy,
            Arc::new(api_server),
        );
        Self { admission, checker }
    }

    fn review(&self, proposals: &[Proposal]) -> Vec<AdmissionDecision> {
        self.admission.review(proposals, &Cancellation::new())
    }

    fn review_one(&self, proposal: Proposal) -> AdmissionDecision {
        self.review(&[proposal]).remove(0)
    }

    fn checks(&self) -> usize {
        self.checker.calls.load(Ordering::SeqCst)
    }
}

impl ConfigCheck for CountingChecker {
    fn check(&self, files: &FileSet, request: ConfigCheckRequest, cancelled: &Cancellation) -> ConfigCheckResult {
        self.calls.fetch_add(1, Ordering::SeqCst);
        self.checker.check(files, request, cancelled)
    }
}

impl FreshObjects for FakeApiServer {
    fn read(&self, missing: &[Read]) -> Result<Vec<(Arc<str>, RawChange)>, Box<Finding>> {
        if missing
            .iter()
            .any(|read| matches!(read, Read::Fetch { keys, .. } if *keys[1] == *"throttled"))
        {
            return Err(Box::new(Finding::error(
                haptic_model::FindingCode::ReadFailed,
                "too many requests",
            )));
        }
        let requested = |object: &&Arc<RawObject>| {
            missing.iter().any(|read| {
                let Read::Fetch { resource, keys } = read else {
                    return false;
                };
                **resource == *"secrets" && keys[..] == [object.namespace.clone(), object.name.clone()]
            })
        };
        Ok(self
            .0
            .iter()
            .filter(requested)
            .map(|object| ("secrets".into(), RawChange::Upsert(object.clone())))
            .collect())
    }
}

fn compiled(objects: &[Value]) -> CompiledConfig {
    compiled_from(TEMPLATE, UNIT, objects)
}

fn compiled_from(main: &str, unit: &str, objects: &[Value]) -> CompiledConfig {
    let config = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig",
        "metadata": { "namespace": "default", "name": "test" },
        "spec": {
            "watchedResources": {
                "services": { "apiVersion": "v1", "resources": "services", "enableValidationWebhook": true },
                "secrets": { "apiVersion": "v1", "resources": "secrets" },
            },
            "haproxyConfig": { "template": main },
            "templateSnippets": { "app": { "template": unit } },
        },
    });
    let compiled = compile_candidate(&ConfigObjects::select([raw(&config)]).candidate().unwrap());
    let changes: Vec<_> = objects.iter().map(|object| RawChange::Upsert(raw(object))).collect();
    compiled.store.lock().sync(&changes);
    compiled
}

fn real_checker() -> (ConfigCheckers, MinorVersion) {
    let checker = ConfigChecker::new(tools::haproxy("3.2"), ConfigCheckLimits::STANDARD).unwrap();
    let version = checker.minor();
    (ConfigCheckers::new([checker]), version)
}

fn service(name: &str, action: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "namespace": "shop", "name": name },
        "spec": { "action": action, "secret": "key" },
    })
}

fn secret(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "namespace": "shop", "name": name },
        "spec": { "action": "x" },
    })
}

fn with(mut object: Value, field: &str, value: &str) -> Value {
    let (parent, name) = field.rsplit_once('/').unwrap();
    object.pointer_mut(parent).unwrap()[name] = value.into();
    object
}

fn write(object: &Value) -> Proposal {
    let object = raw(object);
    let resource = if &*object.kind == "Secret" {
        "secrets"
    } else {
        "services"
    };
    Proposal {
        object: object.reference(),
        changes: vec![(resource.into(), RawChange::Upsert(object))],
        lenient: None,
    }
}

fn delete(object: &Value) -> Proposal {
    let object = raw(object);
    let resource = if &*object.kind == "Secret" {
        "secrets"
    } else {
        "services"
    };
    let changes = vec![(resource.into(), RawChange::Delete(object.key()))];
    Proposal {
        object: object.reference(),
        changes,
        lenient: None,
    }
}

fn allowed(decision: &AdmissionDecision) -> &[Finding] {
    match decision {
        AdmissionDecision::Allowed { warnings } => warnings,
        other => panic!("expected the write to be allowed: {other:?}"),
    }
}

fn denied(decision: &AdmissionDecision) -> String {
    match decision {
        AdmissionDecision::Denied { causes } => causes.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"),
        other => panic!("expected the write to be denied: {other:?}"),
    }
}

#[test]
#[ignore = "make test"]
fn denial_for_haproxy_error_names_object_template_line_and_hint() {
    let fixture = Fixture::new(&[secret("key"), service("web", "deny")]);
    let reason = denied(&fixture.review_one(write(&service("bad", "nonsense"))));
    for expected in [
        "Service shop/bad",
        "nonsense",
        "snippet app, line 3",
        "next step: fix Service shop/bad",
    ] {
        assert!(reason.contains(expected), "{expected} is not in: {reason}");
    }
    assert_eq!(allowed(&fixture.review_one(write(&service("good", "deny")))), []);
}

#[test]
#[ignore = "make test"]
fn denies_failing_unit_without_running_haproxy() {
    let fixture = Fixture::new(&[secret("key"), service("web", "deny")]);
    let reason = denied(&fixture.review_one(write(&with(service("bad", "deny"), "/spec/secret", "absent"))));
    for expected in ["Service shop/bad", "snippet app, line 4", "next step"] {
        assert!(reason.contains(expected), "{expected} is not in: {reason}");
    }
    assert_eq!(fixture.checks(), 0);
}

#[test]
#[ignore = "make test"]
fn fetches_objects_missing_from_store() {
    let api_server = FakeApiServer(vec![
        raw(&with(secret("late"), "/spec/next", "later")),
        raw(&secret("later")),
    ]);
    let fixture = Fixture::with(&[secret("key"), service("web", "deny")], api_server, &[]);
    let late = with(service("bad", "deny"), "/spec/secret", "late");
    assert_eq!(allowed(&fixture.review_one(write(&late))), []);
    let absent = with(service("bad", "deny"), "/spec/secret", "absent");
    denied(&fixture.review_one(write(&absent)));
}

#[test]
#[ignore = "make test"]
fn denial_names_other_object_that_the_change_breaks() {
    let fixture = Fixture::new(&[secret("key"), secret("unused"), service("web", "deny")]);
    let reason = denied(&fixture.review_one(delete(&secret("key"))));
    assert!(reason.contains("Service shop/web"), "{reason}");
    assert_eq!(allowed(&fixture.review_one(delete(&secret("unused")))), []);
    assert_eq!(allowed(&fixture.review_one(delete(&service("web", "deny")))), []);
}

#[test]
#[ignore = "make test"]
fn existing_errors_do_not_deny_other_writes() {
    for quarantined in [&["bad"][..], &[]] {
        let objects = [
            secret("key"),
            service("bad", "nonsense"),
            with(service("failing", "deny"), "/spec/secret", "absent"),
            service("web", "deny"),
        ];
        let fixture = Fixture::with(&objects, FakeApiServer::default(), quarantined);
        assert_eq!(allowed(&fixture.review_one(write(&service("good", "deny")))), []);
        denied(&fixture.review_one(write(&service("good", "rubbish"))));
        // Fixing or deleting a broken object is allowed.
        assert_eq!(allowed(&fixture.review_one(write(&service("bad", "deny")))), []);
        assert_eq!(allowed(&fixture.review_one(delete(&service("bad", "nonsense")))), []);
        assert_eq!(
            allowed(&fixture.review_one(delete(&with(service("failing", ""), "/spec/secret", "absent")))),
            []
        );
    }
}

#[test]
#[ignore = "make test"]
fn broken_object_accepts_only_changes_that_add_no_error() {
    let failing = with(service("failing", "deny"), "/spec/secret", "absent");
    for quarantined in [&["bad"][..], &[]] {
        let objects = [secret("key"), service("bad", "nonsense"), failing.clone()];
        let fixture = Fixture::with(&objects, FakeApiServer::default(), quarantined);
        let labelled = with(service("bad", "nonsense"), "/metadata/uid", "7");
        allowed(&fixture.review_one(write(&labelled)));
        let reason = denied(&fixture.review_one(write(&service("bad", "rubbish"))));
        assert!(reason.contains("rubbish"), "different output is a new error: {reason}");
        let reported = fixture.review_one(write(&with(failing.clone(), "/metadata/uid", "7")));
        assert!(
            allowed(&reported)
                .iter()
                .any(|warning| warning.message.contains("undefined")),
            "{reported:?}"
        );
    }
}

#[test]
#[ignore = "make test"]
fn allows_change_invisible_to_templates_without_checks() {
    let fixture = Fixture::new(&[secret("key"), service("web", "deny")]);
    let managed = with(service("web", "deny"), "/metadata/resourceVersion", "8");
    assert_eq!(allowed(&fixture.review_one(write(&managed))), []);
    assert!(
        allowed(&fixture.review_one(write(&secret("unused")))).is_empty(),
        "the output is identical"
    );
    assert_eq!(fixture.checks(), 0);
}

#[test]
#[ignore = "make test"]
fn returns_warnings_to_the_proposal_that_causes_them() {
    let fixture = Fixture::new(&[secret("key"), with(service("web", "deny"), "/spec/note", "an old one")]);
    let decisions = fixture.review(&[
        write(&with(service("a", "deny"), "/spec/note", "first")),
        write(&service("b", "deny")),
        write(&with(service("c", "deny"), "/spec/note", "third")),
    ]);
    let reported: Vec<Vec<&str>> = decisions
        .iter()
        .map(|decision| allowed(decision).iter().map(|warning| &*warning.message).collect())
        .collect();
    assert_eq!(reported, [vec!["first"], vec![], vec!["third"]]);
    assert_eq!(fixture.checks(), 1, "the proposals are reviewed as one batch");
}

#[test]
#[ignore = "make test"]
fn denies_only_invalid_proposals_in_batch_of_fifty() {
    let fixture = Fixture::new(&[secret("key"), service("web", "deny")]);
    let bad = |number: usize| number % 10 == 3;
    let proposals: Vec<_> = (0..50)
        .map(|number| {
            let good = service(&format!("app-{number}"), "deny");
            match number {
                _ if !bad(number) => write(&good),
                13 => write(&with(good, "/spec/secret", "absent")),
                _ => write(&service(&format!("app-{number}"), "nonsense")),
            }
        })
        .collect();
    let decisions = fixture.review(&proposals);
    for (number, decision) in decisions.iter().enumerate() {
        if bad(number) {
            let reason = denied(decision);
            assert!(reason.contains(&format!("Service shop/app-{number}:")), "{reason}");
        } else {
            assert!(allowed(decision).is_empty(), "{number}: {decision:?}");
        }
    }
    assert!(fixture.checks() < 16, "HAProxy ran {} times", fixture.checks());
}

#[test]
#[ignore = "make test"]
fn cancelled_review_is_undetermined() {
    let fixture = Fixture::new(&[secret("key"), service("web", "deny")]);
    let cancelled = Cancellation::new();
    cancelled.cancel();
    let decisions = fixture.admission.review(&[write(&service("good", "deny"))], &cancelled);
    assert!(
        matches!(decisions[0], AdmissionDecision::Undetermined(_)),
        "{decisions:?}"
    );
}

#[test]
#[ignore = "make test"]
fn review_without_matching_haproxy_is_undetermined() {
    let compiled = ActiveConfig::new(Arc::new(compiled(&[secret("key"), service("web", "deny")])));
    let checker = Arc::new(ConfigCheckers::default());
    let admission = Admission::new(
        compiled,
        Arc::default(),
        checker,
        WallClock::fixed(0),
        || MinorVersion::new(3, 2),
        Arc::new(FakeApiServer::default()),
    );
    let decisions = admission.review(&[write(&service("good", "deny"))], &Cancellation::new());
    let AdmissionDecision::Undetermined(finding) = &decisions[0] else {
        panic!("{decisions:?}")
    };
    assert!(
        finding.to_string().contains("NoCheckerForVersion") && finding.hint.is_some(),
        "{finding}"
    );
}

#[test]
#[ignore = "make test"]
fn review_does_not_modify_store() {
    let fixture = Fixture::new(&[secret("key"), service("web", "deny")]);
    let compiled = fixture.admission.compiled.get();
    let before = compiled.store.lock().snapshot();
    denied(&fixture.review_one(write(&service("bad", "nonsense"))));
    assert!(compiled.store.lock().snapshot().changes_since(&before).is_empty());
}

#[test]
#[ignore = "make test"]
fn denies_second_object_with_duplicate_name() {
    let fixture = Fixture::new(&[secret("key"), service("web", "deny")]);
    let reason = denied(&fixture.review_one(write(&service("entry", "deny"))));
    assert!(
        reason.contains("same name") && reason.contains("Service shop/entry"),
        "{reason}"
    );
    // If the duplicate is already stored, it does not deny other writes, even when they move its line.
    let fixture = Fixture::new(&[secret("key"), service("entry", "deny"), service("web", "deny")]);
    allowed(&fixture.review_one(write(&service("a", "deny"))));
    allowed(&fixture.review_one(write(&service("z", "deny"))));
    denied(&fixture.review_one(write(&service("z", "nonsense"))));
}

#[test]
#[ignore = "make test"]
fn denies_output_over_agent_file_limit() {
    let fixture = Fixture::new(&[secret("key"), service("web", "deny")]);
    let with_files = |count| fixture.review_one(write(&with(service("many", "deny"), "/spec/files", count)));
    allowed(&with_files("49999"));
    let reason = denied(&with_files("50000"));
    assert!(
        reason.contains("Service shop/many") && reason.contains("50001 files"),
        "{reason}"
    );
}
