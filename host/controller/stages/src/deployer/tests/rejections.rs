//! What pods run after a rejection, and the repair of drift meanwhile.

use haptic_model::{CONFIG_PATH, Finding, FindingCode, ObjectRef};

use super::*;
use crate::testing::rejected_verdict;

const VERSION: MinorVersion = MinorVersion::new(3, 2);

/// Builds a render with a map of these keys, and a file that no worker reads.
fn routes(seq: u64, keys: &[(&str, bool)], note: &str) -> Arc<Render> {
    let mut render = Render::clone(&with_map(seq, &FilePath::new("maps/a.map").unwrap(), keys));
    let rendered = &mut render.output.rendered;
    let noted = with_note(seq, "a", note).output.rendered.clone();
    let plan = Arc::make_mut(&mut rendered.plan);
    let path = FilePath::new("general/note").unwrap();
    plan.files.insert(path.clone(), noted.plan.files[&path].clone());
    plan.id = Plan::identify(&plan.files);
    Arc::make_mut(&mut rendered.files).insert(path.clone(), noted.files[&path].clone());
    Arc::new(render)
}

/// Deploys a verified render, and then one that protects a route, deletes another and has a bad file.
async fn with_bad_render() -> (Fixture, [Arc<Render>; 2]) {
    let mut fixture = Fixture::new();
    fixture
        .agent
        .modify_state(|state| state.inventory.maps.push(FilePath::new("maps/a.map").unwrap()));
    let renders = [
        routes(1, &[("/a", false), ("/b", false)], "good"),
        routes(2, &[("/c", true)], "bad"),
    ];
    fixture.deploy_all(&renders).await;
    (fixture, renders)
}

fn drifted() -> WorkerAudit {
    WorkerAudit {
        differing: vec![FilePath::new(CONFIG_PATH).unwrap()],
        ..WorkerAudit::default()
    }
}

#[tokio::test(start_paused = true)]
async fn revert_keeps_the_acknowledged_maps_also_for_a_new_pod() {
    let (mut fixture, [good, bad]) = with_bad_render().await;
    let reverted = routes(2, &[("/c", true)], "good").plan();
    fixture.publish_verdict(&bad, rejected_verdict(), VERSION);
    assert_eq!(fixture.report().await.running_plan, Some(reverted));
    assert_eq!(fixture.agent.state_now().reloads, 1);
    fixture.schedule_to(&good, &["new"]);
    assert_eq!(fixture.report().await.plan, reverted);

    let fixed = routes(3, &[("/c", true)], "fixed");
    fixture.publish_verdict(&fixed, GateVerdict::Passed, VERSION);
    fixture.deploy_all(std::slice::from_ref(&fixed)).await;
    assert_eq!(fixture.agent.state_now().running_plan, Some(fixed.plan()));
}

#[tokio::test(start_paused = true)]
async fn rejection_of_an_object_reverts_only_a_pod_that_cannot_load_the_render() {
    let (mut fixture, [_, bad]) = with_bad_render().await;
    let finding = Finding::error(FindingCode::RefusedByHAProxy, "bad").about(Some(ObjectRef::new("Ingress", "a", "b")));
    fixture.publish_verdict(
        &bad,
        GateVerdict::Rejected {
            findings: vec![finding],
        },
        VERSION,
    );
    assert_eq!(fixture.report().await.running_plan, Some(bad.plan()));

    fixture.agent.modify_state(|state| state.audit = Some(drifted()));
    fixture.agent.fail_next(Fault::RejectReload("[ALERT] bad"));
    fixture.agent.fail_next(Fault::RejectReload("[ALERT] bad"));
    fixture.bus.publish(Event::DriftPreventionTriggered {
        correlation: Correlation(0),
    });
    assert_eq!(fixture.report().await.outcome, PodOutcome::Failed);
    assert_eq!(
        fixture.report().await.running_plan,
        Some(routes(2, &[("/c", true)], "good").plan())
    );
}

#[tokio::test(start_paused = true)]
async fn render_that_a_pod_has_loaded_is_never_reverted() {
    let mut fixture = Fixture::new();
    let renders = [render(1, "a"), render(2, "b")];
    fixture.deploy_all(&renders).await;
    fixture.publish_verdict(&renders[1], rejected_verdict(), VERSION);
    assert!(fixture.no_apply_after(2).await);
    assert_eq!(fixture.agent.state_now().running_plan, Some(renders[1].plan()));
}

#[tokio::test(start_paused = true)]
async fn rejection_ends_the_retries_of_a_reload_and_drift_is_still_repaired() {
    let mut fixture = Fixture::new();
    let loaded = render(1, "a");
    let bad = render(2, "b");
    fixture.deploy_all(std::slice::from_ref(&loaded)).await;
    fixture.agent.fail_next(Fault::RejectReload("[ALERT] bad"));
    fixture.schedule(&bad);
    assert_eq!(fixture.report().await.outcome, PodOutcome::Failed);
    fixture.publish_verdict(&bad, rejected_verdict(), VERSION);
    assert!(fixture.no_apply_after(2).await);

    fixture.agent.modify_state(|state| state.audit = Some(drifted()));
    fixture.bus.publish(Event::DriftPreventionTriggered {
        correlation: Correlation(0),
    });
    let repair = fixture.agent.applied(3).await.pop().unwrap();
    assert_eq!((repair.mode, repair.plan_id), (ApplyMode::Reload, loaded.plan()));
}

#[tokio::test(start_paused = true)]
async fn drift_is_repaired_while_only_the_pod_rejects_a_render() {
    let mut fixture = Fixture::new();
    let loaded = render(1, "a");
    fixture.deploy_all(std::slice::from_ref(&loaded)).await;
    fixture.agent.modify_state(|state| state.audit = Some(drifted()));
    fixture
        .agent
        .fail_next(Fault::RejectReload("[ALERT] cannot raise the limit"));
    fixture.bus.publish(Event::DriftPreventionTriggered {
        correlation: Correlation(0),
    });
    fixture.schedule(&render(2, "b"));
    assert_eq!(fixture.report().await.outcome, PodOutcome::Failed);
    let state = fixture.agent.state_now();
    assert_eq!((state.reloads, state.running_plan), (2, Some(loaded.plan())));
}

#[tokio::test(start_paused = true)]
async fn leader_without_a_render_repairs_drift_from_the_stored_plan() {
    let mut fixture = Fixture::new();
    let loaded = render(1, "a");
    fixture.deploy_all(std::slice::from_ref(&loaded)).await;
    fixture.bus.close();
    fixture.deployer.await.unwrap().unwrap();
    let successor = Fixture::with_agent(fixture.agent, 4);
    let correlation = Correlation(0);
    successor.bus.publish(Event::HAProxyPodsDiscovered {
        correlation,
        pods: [pod("local")].into(),
    });
    successor.bus.publish(Event::DriftPreventionTriggered { correlation });
    assert!(successor.no_apply_after(1).await);
    successor.agent.modify_state(|state| state.audit = Some(drifted()));
    successor.bus.publish(Event::DriftPreventionTriggered { correlation });
    let repair = successor.agent.applied(2).await.pop().unwrap();
    assert_eq!(
        (repair.mode, repair.plan_id, repair.parts.len()),
        (ApplyMode::Reload, loaded.plan(), 0)
    );
}

#[tokio::test(start_paused = true)]
async fn pod_waiting_for_permit_skips_render_rejected_meanwhile() {
    let mut fixture = Fixture::new();
    let pacing = Pacing {
        max_parallel: 1,
        ..Pacing::default()
    };
    let [first, second] = [render(1, "a"), render(2, "b")].map(|original| {
        Arc::new(Render {
            pacing,
            ..Render::clone(&original)
        })
    });
    let busy = fixture.agent.gate.clone().acquire_owned().await.unwrap();
    fixture.publish_verdict(&first, GateVerdict::Passed, VERSION);
    for render in [&first, &second] {
        fixture.schedule_to(render, &["x", "y"]);
        fixture.idle().await;
    }
    fixture.publish_verdict(&second, rejected_verdict(), VERSION);
    fixture.idle().await;
    drop(busy);
    assert_eq!(fixture.report().await.plan, first.plan());
    assert!(fixture.no_apply_after(2).await);
    assert!(
        fixture.agent.applies().iter().all(|apply| apply.token.render_seq == 1),
        "the second render is never sent"
    );
}
