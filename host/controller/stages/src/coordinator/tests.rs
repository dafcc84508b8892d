#![allow(clippy::unwrap_used, reason = "tests")]

use std::{sync::Arc, time::Duration};

use haptic_model::{CONFIG_PATH, MinorVersion, Mode, Reason, ReasonCode};
use haptic_pipeline::{
    clock::WallClock,
    compiled::{ActiveConfig, CompiledConfig},
    deferral::NAMESPACE_BUDGET,
    execute::Phase,
    quarantine::{Exclusions, Quarantine},
    testing::{candidate, compile, compile_candidate, raw},
};
use haptic_render::{Memo, Template};
use haptic_store::RawChange;
use serde_json::json;

use crate::{
    bus::{EventBus, Subscription},
    coordinator::Coordinator,
    events::{Cause, Correlation, Event, EventKind, Render, Trigger},
    pod::{Pod, PodOutcome, PodReport},
    telemetry::commentator::describe_result,
    testing::{change, next, pod, pod_report, trigger},
};

const COUNT: &str = "# {{ resources.services.list() | length }} services\nglobal\n";

#[tokio::test]
async fn defers_trigger_until_leader() {
    let (bus, mut events, _) = fixture(COUNT);
    bus.publish(triggered(1, trigger()));
    bus.publish(Event::DriftPreventionTriggered {
        correlation: Correlation(9),
    });
    tokio::task::yield_now().await;
    assert_eq!(events.depth(), 0);
    bus.publish(Event::BecameLeader {
        correlation: Correlation(2),
        epoch: 1,
    });
    assert!(matches!(
        next(&mut events).await,
        Event::ReconciliationStarted {
            correlation: Correlation(1)
        }
    ));
    let Event::TemplateRendered { render, .. } = next(&mut events).await else {
        panic!()
    };
    assert_eq!((render.seq, render.correlation), (1, Correlation(1)));
}

#[tokio::test]
async fn renders_again_when_the_lowest_version_changes() {
    let (bus, mut events, _) = fixture("# {{ haproxy.at_least(3, 4) }}\nglobal\n");
    let discover = |minors: &[_]| {
        let pods = minors.iter().map(|&minor| Pod {
            haproxy: Some(MinorVersion::new(3, minor)),
            ..pod("a")
        });
        bus.publish(Event::HAProxyPodsDiscovered {
            correlation: Correlation(1),
            pods: pods.collect(),
        });
    };
    let mut next_render = async || loop {
        if let Event::TemplateRendered { render, .. } = next(&mut events).await {
            break render;
        }
    };

    discover(&[4]);
    bus.publish(Event::BecameLeader {
        correlation: Correlation(1),
        epoch: 1,
    });
    bus.publish(triggered(2, trigger()));
    let first = next_render().await;

    discover(&[4, 4]);
    discover(&[4, 2]);
    let older = next_render().await;
    assert_eq!(older.trigger.to_string(), "the oldest HAProxy is now 3.2");
    assert_ne!(older.plan(), first.plan());

    discover(&[4]);
    assert_eq!(next_render().await.plan(), first.plan());
}

#[tokio::test]
async fn reports_phase_of_failed_render_and_recovers() {
    let text = "global\n{{ resources.services.get_single('shop') .nothing.here }}\n";
    let (bus, mut events, compiled) = fixture(text);
    bus.publish(Event::BecameLeader {
        correlation: Correlation(1),
        epoch: 1,
    });
    bus.publish(triggered(2, trigger()));
    assert!(matches!(next(&mut events).await, Event::ReconciliationStarted { .. }));
    let Event::ReconciliationFailed { error, .. } = next(&mut events).await else {
        panic!()
    };
    assert_eq!(error.phase, Phase::Render);
    assert!(error.to_string().starts_with("render: "), "{error}");
    compiled.replace(Arc::new(haptic_pipeline::testing::compile(COUNT)));
    bus.publish(triggered(3, trigger()));
    assert!(matches!(next(&mut events).await, Event::ReconciliationStarted { .. }));
    assert!(matches!(next(&mut events).await, Event::TemplateRendered { .. }));
}

#[tokio::test]
async fn completes_once_for_deployment_and_superseded_renders() {
    let (bus, mut events, compiled) = fixture(COUNT);
    bus.publish(Event::BecameLeader {
        correlation: Correlation(1),
        epoch: 1,
    });
    let mut newest = None;
    for correlation in 2..4 {
        let service = json!({
            "apiVersion": "v1", "kind": "Service",
            "metadata": { "namespace": "shop", "name": format!("s{correlation}") },
        });
        compiled.get().store.lock().sync(&[RawChange::Upsert(raw(&service))]);
        bus.publish(triggered(correlation, trigger()));
        assert!(matches!(next(&mut events).await, Event::ReconciliationStarted { .. }));
        let Event::TemplateRendered { render, .. } = next(&mut events).await else {
            panic!()
        };
        newest = Some(render);
    }
    let render = newest.unwrap();
    for _ in 0..2 {
        let correlation = render.correlation;
        let render = render.clone();
        bus.publish(Event::DeploymentCompleted {
            correlation,
            render,
            reports: [].into(),
        });
    }
    let Event::ReconciliationCompleted { correlation, .. } = next(&mut events).await else {
        panic!()
    };
    assert_eq!(correlation, Correlation(3));
    bus.publish(triggered(4, trigger()));
    assert!(
        matches!(next(&mut events).await, Event::ReconciliationStarted { .. }),
        "the second completion is a retry and completes no reconciliation"
    );
}

#[tokio::test]
async fn a_reload_is_reported_with_all_of_its_objects_although_a_no_op_follows_at_once() {
    let (bus, mut events, compiled) = fixture(COUNT);
    bus.publish(Event::BecameLeader {
        correlation: Correlation(1),
        epoch: 1,
    });
    let mut render_for = async |trigger: Trigger| {
        bus.publish(triggered(2, trigger));
        assert!(matches!(next(&mut events).await, Event::ReconciliationStarted { .. }));
        let Event::TemplateRendered { render, .. } = next(&mut events).await else {
            panic!()
        };
        render
    };
    render_for(trigger()).await;

    // One save changes both objects in the store, and then each has its own event.
    let services = ["a", "b"].map(|name| {
        let metadata = json!({ "namespace": "shop", "name": name });
        RawChange::Upsert(raw(
            &json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata }),
        ))
    });
    compiled.get().store.lock().sync(&services);
    let event_about = |name| Trigger::new(Cause::Resource(change("services", name)), trigger().since);
    let first = render_for(event_about("a")).await;
    let second = render_for(event_about("b")).await;
    assert!(second.trigger.causes.is_empty(), "{}", second.trigger);

    // The Coordinator does not run in between, so its mailbox coalesces the two events.
    let reason = Reason::new(ReasonCode::ProfileAdded, "profile `p1` is new");
    for (render, mode, reasons) in [(first, Mode::Reload, vec![reason]), (second, Mode::Noop, Vec::new())] {
        let report = PodReport {
            mode: Some(mode),
            reasons,
            ..pod_report("one", render.plan(), PodOutcome::Serving)
        };
        bus.publish(Event::DeploymentCompleted {
            correlation: render.correlation,
            render,
            reports: [report].into(),
        });
    }
    let Event::ReconciliationCompleted { trigger, reports, .. } = next(&mut events).await else {
        panic!()
    };
    assert_eq!(describe_result(&reports), "reload because profile `p1` is new");
    assert_eq!(
        trigger.to_string(),
        "initial sync completed, Service shop/b added and 1 more of services"
    );
}

#[tokio::test]
async fn changes_of_others_go_before_those_of_a_namespace_over_its_budget() {
    let mut candidate = candidate("global\n{{ hook('units') }}");
    for (name, source) in [
        (
            "units/1",
            "{{ render_each('offer', resources.services.select('metadata.name', ['a'])) }}",
        ),
        ("units/2", "{{ render_each('use', resources.services.list()) }}"),
        (
            "offer",
            "{{ emit('versions', key=[item.metadata.namespace], value=item.spec.version) }}",
        ),
        (
            "use",
            "# {{ item.metadata.name }} {{ collected('versions', item.metadata.namespace) | first or item.spec.version }}\n",
        ),
    ] {
        candidate.templates.snippets.insert(
            name.to_owned(),
            Template {
                name: name.into(),
                source: source.into(),
            },
        );
    }
    // Without a budget, a namespace may render one unit while others wait.
    let (bus, mut events, active) = fixture_with(compile_candidate(&candidate), Duration::ZERO);
    let compiled = active.get();
    let store = |services: &[(&str, &str, u32)]| {
        for (namespace, name, version) in services {
            let metadata = json!({ "namespace": namespace, "name": name });
            let service =
                json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": { "version": version } });
            compiled.store.lock().sync(&[RawChange::Upsert(raw(&service))]);
        }
        bus.publish(triggered(
            2,
            Trigger::new(Cause::Resource(change("services", "a")), trigger().since),
        ));
    };
    let mut rendered = async || -> (String, Arc<Render>) {
        assert!(matches!(next(&mut events).await, Event::ReconciliationStarted { .. }));
        let Event::TemplateRendered { render, .. } = next(&mut events).await else {
            panic!()
        };
        let haproxy = MinorVersion::new(3, 2);
        let now = WallClock::fixed(0).now();
        let cold = compiled.pipeline.execute(
            &render.snapshot,
            haproxy,
            Exclusions::default(),
            &mut Memo::default(),
            now,
        );
        assert_eq!(cold.unwrap().rendered.plan.id, render.plan());
        let text =
            String::from_utf8_lossy(&render.output.rendered.files.get(CONFIG_PATH).unwrap().content).into_owned();
        (
            text.split('#').skip(1).map(str::trim).collect::<Vec<_>>().join(", "),
            render,
        )
    };
    bus.publish(Event::BecameLeader {
        correlation: Correlation(1),
        epoch: 1,
    });
    store(&[("shop", "a", 1), ("shop", "b", 1), ("web", "x", 1)]);
    assert_eq!(rendered().await.0, "a 1, b 1, x 1");
    store(&[("shop", "a", 2)]);
    assert_eq!(rendered().await.0, "a 2, b 2, x 1", "nobody waits");

    store(&[("shop", "a", 3), ("shop", "c", 1), ("web", "x", 2)]);
    let (text, render) = rendered().await;
    assert_eq!(
        (text.as_str(), render.output.timing.units_rendered),
        ("a 2, b 2, x 2", 1)
    );
    assert_eq!(render.deferred.join(" "), "shop");
    assert_eq!(
        render.trigger.to_string(),
        "Service web/x changed, deferral of namespace shop"
    );
    let (text, render) = rendered().await;
    assert_eq!(
        (text.as_str(), render.output.timing.units_rendered),
        ("a 3, b 3, c 3, x 2", 0)
    );
    assert_eq!(render.deferred, [] as [Arc<str>; 0]);
    assert_eq!(
        render.trigger.to_string(),
        "Service shop/c added and 1 more of services, deferred changes of namespace shop"
    );
}

fn fixture(text: &str) -> (Arc<EventBus>, Subscription, ActiveConfig) {
    fixture_with(compile(text), NAMESPACE_BUDGET)
}

fn fixture_with(compiled: CompiledConfig, budget: Duration) -> (Arc<EventBus>, Subscription, ActiveConfig) {
    let bus = EventBus::new();
    let kinds = [
        EventKind::ReconciliationStarted,
        EventKind::TemplateRendered,
        EventKind::ReconciliationFailed,
        EventKind::ReconciliationCompleted,
    ];
    let events = bus.observe("test", &kinds);
    let compiled = ActiveConfig::new(Arc::new(compiled));
    let coordinator = Coordinator::new(
        &bus,
        compiled.clone(),
        Arc::new(Quarantine::default()),
        WallClock::fixed(0),
        MinorVersion::new(3, 2),
    );
    tokio::spawn(coordinator.with_namespace_budget(budget).run());
    bus.start();
    (bus, events, compiled)
}

fn triggered(correlation: u64, trigger: Trigger) -> Event {
    Event::ReconciliationTriggered {
        correlation: Correlation(correlation),
        trigger,
    }
}
