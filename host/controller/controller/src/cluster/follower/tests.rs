#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeMap, pin::pin, sync::mpsc};

use futures_util::FutureExt as _;
use haptic_config::ConfigObjects;
use haptic_kubernetes::{Jitter, SourceSettings, testing::FakeApi};
use haptic_model::MinorVersion;
use haptic_pipeline::{
    execute::CacheState,
    testing::{compile_candidate, raw},
};
use haptic_stages::{
    agent::client,
    coordinator::Coordinator,
    testing::{next, trigger},
};
use haptic_store::RawChange;
use prometheus_client::registry::Registry;
use serde_json::json;
use tokio::{task::spawn_blocking, time};
use tokio_util::sync::CancellationToken;

use super::*;
use crate::cluster::discovery::{Discovery, DiscoveryMetrics, DiscoverySettings};

/// Returns a configuration that renders one unit for each of three Services.
fn three_units() -> ActiveConfig {
    let config = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig",
        "metadata": { "namespace": "default", "name": "test" },
        "spec": {
            "watchedResources": { "services": { "apiVersion": "v1", "resources": "services" } },
            "templateSnippets": { "service": { "template": "# {{ item.metadata.name }}\n" } },
            "haproxyConfig": { "template": "global\n{{ render_each('service', resources.services.list()) }}\n" },
        },
    });
    let compiled = compile_candidate(&ConfigObjects::select([raw(&config)]).candidate().unwrap());
    let service =
        |name| json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "namespace": "shop", "name": name } });
    compiled
        .store
        .lock()
        .sync(&["a", "b", "c"].map(|name| RawChange::Upsert(raw(&service(name)))));
    ActiveConfig::new(Arc::new(compiled))
}

/// Starts a successor's warmer with its initial trigger, as Stage 5 does.
async fn start_warmer(compiled: &ActiveConfig) -> watch::Receiver<bool> {
    let bus = EventBus::new();
    let labels = BTreeMap::from([("app".to_owned(), "haproxy".to_owned())]);
    let metrics = DiscoveryMetrics::register(&mut Registry::default());
    let settings = DiscoverySettings::new(
        "shop",
        &labels,
        5555,
        SourceSettings::new(Jitter::new(|| 0.0)),
        metrics,
        None,
    );
    let api = FakeApi::start().await.api;
    let connect = client::connect(None);
    let (_, fleet) = Discovery::new(&bus, api, settings.unwrap(), connect, CancellationToken::new());
    let (_, leads) = watch::channel(false);
    let (warmer, warm) = FollowerWarmer::new(
        &bus,
        compiled.clone(),
        Arc::default(),
        WallClock::fixed(0),
        fleet,
        MinorVersion::new(3, 2),
        leads,
    );
    tokio::spawn(warmer.run());
    bus.publish(Event::ReconciliationTriggered {
        correlation: bus.correlate(),
        trigger: trigger(),
    });
    bus.start();
    warm
}

async fn first_render_as_leader(compiled: &ActiveConfig) -> (CacheState, u64) {
    let bus = EventBus::new();
    let mut events = bus.observe("test", &[EventKind::TemplateRendered, EventKind::ReconciliationFailed]);
    tokio::spawn(
        Coordinator::new(
            &bus,
            compiled.clone(),
            Arc::default(),
            WallClock::fixed(0),
            MinorVersion::new(3, 2),
        )
        .run(),
    );
    bus.publish(Event::BecameLeader {
        correlation: bus.correlate(),
        epoch: 2,
    });
    bus.publish(Event::ReconciliationTriggered {
        correlation: bus.correlate(),
        trigger: trigger(),
    });
    bus.start();
    match next(&mut events).await {
        Event::TemplateRendered { render, .. } => {
            (render.output.timing.cache_state(), render.output.timing.units_rendered)
        }
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn first_render_as_leader_reuses_every_unit_from_the_warm_up() {
    assert_eq!(
        first_render_as_leader(&three_units()).await,
        (CacheState::Cold, 3),
        "without a warm-up"
    );

    let compiled = three_units();
    let warm = start_warmer(&compiled).await;
    warm_up(warm.clone()).await;
    assert!(*warm.borrow());
    assert_eq!(first_render_as_leader(&compiled).await, (CacheState::Replay, 0));
}

#[tokio::test]
async fn hand_over_waits_at_most_30_seconds_for_a_stuck_render() {
    // The render blocks on the memo until `release` is dropped.
    let compiled = three_units();
    let (release, released) = mpsc::channel::<()>();
    let (locked, is_locked) = tokio::sync::oneshot::channel();
    let held = compiled.get();
    spawn_blocking(move || {
        let _memo = held.memo.lock();
        locked.send(()).unwrap();
        released.recv().unwrap_err();
    });
    is_locked.await.unwrap();
    let mut warm = start_warmer(&compiled).await;

    time::pause();
    let mut waiting = pin!(warm_up(warm.clone()));
    assert!((&mut waiting).now_or_never().is_none());
    time::advance(Duration::from_millis(29_990)).await;
    assert!((&mut waiting).now_or_never().is_none(), "the limit is not reached");
    time::advance(Duration::from_millis(20)).await;
    assert!(waiting.now_or_never().is_some(), "the limit is reached");
    assert!(!*warm.borrow(), "the render is still stuck");

    drop(release);
    warm.wait_for(|warm| *warm).await.unwrap();
}

#[test]
fn renders_a_few_changes_at_once_and_a_long_burst_once_a_second() {
    let start = Instant::now();
    let mut budget = RenderBudget(start);
    let mut renders = |from: u64, changes: u64| {
        let times = (0..changes).map(|change| start + Duration::from_millis(from * 1000 + change * 100));
        times
            .filter(|now| (budget.next_render(*now) == *now).then(|| budget.spend(*now)).is_some())
            .count()
    };
    assert_eq!(renders(0, 10), 10);
    assert_eq!(renders(1, 600), 60);
    assert_eq!(renders(100, 10), 10, "after a quiet time");
}
