//! Tests the conditions of the configuration object.

use std::sync::Arc;

use anyhow::Result;
use haptic_api::PluginReason;
use haptic_model::{Finding, FindingCode, ObjectRef};
use haptic_plugin_loader::{PluginError, PluginState, Verification};
use haptic_stages::pod::PodOutcome;
use haptic_status::{
    applier::{Reporter, report_config_state},
    config_state::{ActiveGeneration, ConfigState, RejectedGeneration},
    fleet::{RejectedPod, RejectionKind},
};
use http::Method;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::scene::{Fixture, eventually};

fn rejected_state(fixture: &Fixture, generation: i64) -> Arc<ConfigState> {
    let finding = Finding::error(FindingCode::RefusedByHAProxy, "unknown keyword `bogus`")
        .at("haproxyConfig", 3, 0)
        .hint("correct the line");
    Arc::new(ConfigState {
        owner: Some(fixture.owner.clone()),
        active: Some(ActiveGeneration {
            generation: 1,
            ..ActiveGeneration::default()
        }),
        rejected: Some(RejectedGeneration {
            generation,
            inputs: haptic_status::config_inputs::ConfigInputs::default(),
            findings: Arc::new([finding]),
        }),
        ..ConfigState::default()
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn reports_a_rejected_candidate_and_a_lagging_pod_until_they_are_resolved() -> Result<()> {
    let fixture = Fixture::new(json!({})).await?;
    let theirs = json!({
        "type": "Theirs", "status": "True", "reason": "Other", "message": "", "lastTransitionTime": "2020-01-01T00:00:00Z",
    });
    let path = format!(
        "{}/shop/status",
        fixture.room.path("apis/haptic.rs/v1alpha1", "haproxytemplateconfigs")
    );
    fixture
        .room
        .send(Method::PATCH, &path, &json!({ "status": { "conditions": [theirs] } }))
        .await?;
    let accepting = fixture.config_state.borrow().clone();

    let term = fixture.lead(&["a", "b"]);
    fixture.condition("Accepted", "True", "Accepted").await?;
    let first = fixture.render(1, &[]);
    term.rendered(&first);
    term.report_outcome(&first, &["a"], PodOutcome::Serving);
    fixture.condition("Deployed", "False", "Deploying").await?;
    term.report_outcome(&first, &["b"], PodOutcome::Failed);
    let failed = fixture.condition("Deployed", "False", "DeploymentFailed").await?;
    let message = failed["message"].as_str().unwrap_or_default();
    assert!(
        message.contains("pod b") && message.contains("does not respond") && message.contains("next step"),
        "{message}"
    );
    fixture.condition("Degraded", "False", "AllPodsAnswer").await?;
    eventually("pod b is reported as never having responded", || async {
        // Repeat the report, because queued reports about one pod are coalesced.
        term.report_outcome(&first, &["b"], PodOutcome::Failed);
        let config = fixture.config().await?;
        let degraded = config["status"]["conditions"]
            .as_array()
            .into_iter()
            .flatten()
            .find(|of| of["type"] == "Degraded");
        Ok(degraded
            .filter(|degraded| degraded["reason"] == "PodNeverAnswered")
            .map(|_| ()))
    })
    .await?;
    term.report_outcome(&first, &["b"], PodOutcome::Serving);
    let deployed = fixture.condition("Deployed", "True", "AllPodsServe").await?;
    fixture.condition("Degraded", "False", "AllPodsAnswer").await?;
    assert_eq!(deployed["observedGeneration"], 1);

    fixture.config_state.send_replace(rejected_state(&fixture, 2));
    let accepted = fixture
        .condition("Accepted", "False", "HAProxyValidationFailed")
        .await?;
    let message = accepted["message"].as_str().unwrap_or_default();
    assert!(
        message.contains("generation 1 stays active") && message.contains("haproxyConfig:3"),
        "{message}"
    );
    assert_eq!(
        (
            &accepted["observedGeneration"],
            &fixture.config().await?["status"]["observedGeneration"]
        ),
        (&json!(2), &json!(2))
    );
    term.end().await?;

    // The next leader overwrites the previous leader's status with its own state.
    fixture.config_state.send_replace(accepting);
    fixture.config_state.send_modify(|config_state| {
        let active = Some(ActiveGeneration {
            generation: 2,
            ..ActiveGeneration::default()
        });
        *config_state = Arc::new(ConfigState {
            active,
            ..(**config_state).clone()
        });
    });
    let term = fixture.lead(&["a", "b"]);
    let updated = fixture.condition("Accepted", "True", "Accepted").await?;
    assert_ne!(updated["observedGeneration"], 1);
    let config = fixture.config().await?;
    assert_eq!(
        config["status"]["conditions"][0], theirs,
        "foreign conditions are preserved"
    );
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn reports_a_rejected_pod_with_its_reason_until_it_is_deleted() -> Result<()> {
    let fixture = Fixture::new(json!({})).await?;
    let old = RejectedPod {
        kind: RejectionKind::Incompatible,
        name: "old".into(),
        reason: "its agent is from another release".into(),
    };
    fixture.rejected.send_replace([old].into());
    let term = fixture.lead(&["a"]);
    term.deploy(&fixture.render(1, &[]), &["a"]);
    let condition = fixture.condition("Deployed", "False", "PodRejected").await?;
    let message = condition["message"].as_str().unwrap_or_default();
    assert!(
        message.contains("pod old") && message.contains("another release"),
        "{message}"
    );
    eventually("the HAProxyCfg lists the rejected pod", || async {
        let all = fixture.published("haproxycfgs").await?;
        Ok(all
            .iter()
            .any(|cfg| cfg["status"]["deployedToPods"][1]["podName"] == "old")
            .then_some(()))
    })
    .await?;
    fixture.rejected.send_replace([].into());
    fixture.condition("Deployed", "True", "AllPodsServe").await?;
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn writes_only_on_change_and_restores_overwritten_conditions() -> Result<()> {
    let fixture = Fixture::new(json!({})).await?;
    // Without a grace period, a pass between a render and the pod's report would write `Deploying`.
    let term = fixture.lead_with_grace(&["a"]);
    let render = fixture.render(1, &[]);
    term.deploy(&render, &["a"]);
    fixture.condition("Deployed", "True", "AllPodsServe").await?;
    let version = |config: &Value| config["metadata"]["resourceVersion"].clone();
    let before = eventually("the status stops changing", || async {
        let first = version(&fixture.config().await?);
        fixture.condition("Degraded", "False", "AllPodsAnswer").await?;
        Ok((version(&fixture.config().await?) == first).then_some(first))
    })
    .await?;
    // A change that all pods apply normally.
    let web = fixture.ingress("web", "web.example").await?;
    let second = fixture.render(2, std::slice::from_ref(&web));
    term.deploy(&second, &["a"]);
    let plan = second.plan().to_string();
    eventually("the render is published", || async {
        Ok(fixture
            .published("haproxycfgs")
            .await?
            .into_iter()
            .find(|cfg| cfg["spec"]["plan"] == *plan))
    })
    .await?;
    assert_eq!(version(&fixture.config().await?), before);

    let path = format!(
        "{}/shop/status",
        fixture.room.path("apis/haptic.rs/v1alpha1", "haproxytemplateconfigs")
    );
    let written = fixture
        .room
        .send(Method::PATCH, &path, &json!({ "status": { "conditions": [] } }))
        .await?;
    assert_ne!(version(&written), before);
    term.resync();
    fixture.condition("Deployed", "True", "AllPodsServe").await?;
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn replicas_report_the_configuration_state_while_there_is_no_leader() -> Result<()> {
    let fixture = Fixture::new(json!({})).await?;
    let config_state = watch::Sender::new(Arc::new(ConfigState {
        active: None,
        ..(*rejected_state(&fixture, 1)).clone()
    }));
    let replicas: Vec<_> = (0..3)
        .map(|_| {
            tokio::spawn(report_config_state(
                fixture.api.clone(),
                config_state.subscribe(),
                watch::Sender::new(Arc::default()).subscribe(),
                fixture.own_writes.clone(),
                fixture.clock.clone(),
                Reporter::new("haptic-0"),
                Fixture::write_settings(),
            ))
        })
        .collect();
    let accepted = fixture
        .condition("Accepted", "False", "HAProxyValidationFailed")
        .await?;
    assert!(
        accepted["message"]
            .as_str()
            .unwrap_or_default()
            .contains("no configuration is active"),
        "{accepted}"
    );
    let config = fixture.config().await?;
    let conditions = config["status"]["conditions"].as_array().into_iter().flatten();
    let mut types: Vec<_> = conditions.filter_map(|condition| condition["type"].as_str()).collect();
    types.sort_unstable();
    assert_eq!(
        types,
        ["Accepted", "Reconciling", "Stalled"],
        "the other conditions are left to the leader"
    );
    // A lagging replica does not revert what another one wrote.
    let behind = Arc::new(ConfigState {
        owner: Some(fixture.owner.clone()),
        ..ConfigState::default()
    });
    config_state.send_replace(behind);
    config_state.send_replace(rejected_state(&fixture, 2));
    eventually("the newest generation is reported", || async {
        Ok((fixture.config().await?["status"]["observedGeneration"] == 2).then_some(()))
    })
    .await?;
    let missing = Finding::error(FindingCode::UnresolvedReference, "not found").about(Some(ObjectRef::new(
        "Secret",
        &fixture.room.namespace,
        "haptic-authority",
    )));
    config_state.send_modify(|config_state| Arc::make_mut(config_state).certificates = Arc::new([missing]));
    let events = eventually("an Event reports the certificate finding", || async {
        let events = fixture.list("apis/events.k8s.io/v1", "events").await?;
        Ok((!events.is_empty()).then_some(events))
    })
    .await?;
    assert_eq!(events.len(), 1, "all replicas share one Event: {events:?}");
    assert_eq!(events[0]["regarding"]["name"], "haptic-authority");
    replicas.iter().for_each(tokio::task::JoinHandle::abort);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn plugin_status_reports_progress_and_the_next_step() -> Result<()> {
    let fixture = Fixture::new(json!({})).await?;
    let object = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyPlugin", "metadata": { "name": "policy" },
        "spec": { "module": { "http": { "url": "https://modules.example/policy.wasm" } }, "sha256": "0".repeat(64) },
    });
    fixture
        .room
        .send(
            Method::POST,
            &fixture.room.path("apis/haptic.rs/v1alpha1", "haproxyplugins"),
            &object,
        )
        .await?;
    // Simulate the status written by a replica with an active iteration.
    let status = format!(
        "{}/policy/status",
        fixture.room.path("apis/haptic.rs/v1alpha1", "haproxyplugins")
    );
    let active_status = json!({ "sha256": "0".repeat(64), "witGeneration": "1.0.0", "meanCallNanos": 700 });
    fixture
        .room
        .send(Method::PATCH, &status, &json!({ "status": active_status }))
        .await?;
    let fault = PluginError {
        reason: PluginReason::NotFound,
        message: "https://modules.example/policy.wasm returned 404".to_owned(),
        next_step: "correct module.http.url".to_owned(),
    };
    let state = |generation, progress| PluginState {
        last_failure: haptic_plugin_host::LastFailure::default(),
        namespace: fixture.room.namespace.as_str().into(),
        name: "policy".into(),
        generation: Some(generation),
        verification: Verification::Pin,
        progress,
        missing: None,
        data: Vec::new(),
    };
    let plugins = watch::Sender::new(Arc::new(vec![state(1, Err(fault))]));
    let reporter = tokio::spawn(report_config_state(
        fixture.api.clone(),
        fixture.config_state.subscribe(),
        plugins.subscribe(),
        fixture.own_writes.clone(),
        fixture.clock.clone(),
        Reporter::new("haptic-0"),
        Fixture::write_settings(),
    ));
    let fetched = |status: &'static str, reason: &'static str, generation: i64| {
        let fixture = &fixture;
        async move {
            eventually(&format!("Fetched is {status} with reason {reason}"), || async {
                let plugin = fixture
                    .object("apis/haptic.rs/v1alpha1", "haproxyplugins", "policy")
                    .await?;
                let conditions = plugin["status"]["conditions"].as_array().cloned().unwrap_or_default();
                let found = conditions.into_iter().find(|condition| condition["type"] == "Fetched");
                let holds = |found: &Value| {
                    found["status"] == status
                        && found["reason"] == reason
                        && plugin["status"]["observedGeneration"] == generation
                };
                Ok(found.filter(holds))
            })
            .await
        }
    };
    let condition = fetched("False", "NotFound", 1).await?;
    let message = condition["message"].as_str().unwrap_or_default();
    assert!(
        message.contains("returned 404; next step: correct module.http.url"),
        "{message}"
    );
    // A status is written only for a generation that the object has reached.
    let corrected = json!({ "spec": { "module": { "http": { "url": "https://modules.example/policy-2.wasm" } } } });
    let path = format!(
        "{}/policy",
        fixture.room.path("apis/haptic.rs/v1alpha1", "haproxyplugins")
    );
    fixture.room.send(Method::PATCH, &path, &corrected).await?;
    plugins.send_replace(Arc::new(vec![state(2, Ok(()))]));
    fetched("True", "Succeeded", 2).await?;
    let plugin = fixture
        .object("apis/haptic.rs/v1alpha1", "haproxyplugins", "policy")
        .await?;
    for (field, value) in active_status.as_object().into_iter().flatten() {
        assert_eq!(
            plugin["status"][field], *value,
            "{field} from the other replica is preserved"
        );
    }
    reporter.abort();
    Ok(())
}
