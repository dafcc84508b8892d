#![allow(clippy::unwrap_used, reason = "tests")]

use std::{net::SocketAddr, sync::Arc, time::Duration};

use haptic_pipeline::clock::WallClock;
use haptic_stages::{
    bus::EventBus,
    events::{Correlation, Event, EventKind},
    telemetry::commentator::{Commentator, History},
};
use parking_lot::RwLock;
use prometheus_client::{metrics::counter::Counter, registry::Registry};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::advance,
};
use tokio_util::sync::CancellationToken;

use super::*;

const MINUTE: Duration = Duration::from_mins(1);

/// Returns the results of `/healthz`, `/readyz` and `/livez`.
fn probe_results(health: &Health) -> (bool, bool, bool) {
    (health.healthz().ok, health.readyz().ok, health.livez().ok)
}

async fn get(address: SocketAddr, path: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream
        .write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes())
        .await
        .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

fn parse_json((status, body): (u16, String)) -> (u16, Value) {
    (status, serde_json::from_str(&body).unwrap())
}

#[test]
fn stage_names_match_the_log() {
    let labels: Vec<_> = Stage::ALL.iter().map(ToString::to_string).collect();
    assert_eq!(labels[0], "Stage 1: Creating config management components");
    assert_eq!(
        labels[7],
        "Stage 8: Registering debug variables and updating health checker"
    );
    for (index, stage) in Stage::ALL.into_iter().enumerate() {
        assert_eq!(usize::from(stage.number()), index + 1);
        assert!(labels[index].starts_with(&format!("Stage {}: ", index + 1)));
    }
}

#[tokio::test(start_paused = true)]
async fn startup_has_one_grace_period_that_retries_do_not_reset() {
    let health = Health::default();
    assert_eq!(probe_results(&health), (true, false, true));
    for number in 1..=4 {
        let iteration = health.iteration(number);
        iteration.stage(Stage::AcceptedConfig);
        assert_eq!(probe_results(&health), (true, false, true), "attempt {number}");
        advance(MINUTE).await;
        iteration.failed("the API server rejected the request");
    }
    let iteration = health.iteration(5);
    advance(MINUTE).await;
    assert!(health.healthz().ok, "healthy exactly at the end of the grace period");
    advance(Duration::from_secs(1)).await;
    assert_eq!(
        probe_results(&health),
        (false, false, true),
        "a restart would not help a failing startup"
    );
    iteration.serving();
    assert_eq!(probe_results(&health), (true, true, true));
}

#[tokio::test(start_paused = true)]
async fn failing_reloads_keep_the_active_iteration_healthy() {
    let health = Health::default();
    health.iteration(1).serving();
    for number in 2..40 {
        let reload = health.iteration(number);
        reload.stage(Stage::ResourceWatchers);
        advance(MINUTE * 4).await;
        assert_eq!(probe_results(&health), (true, true, true), "during the reload");
        reload.failed("a template does not compile");
        assert_eq!(probe_results(&health), (true, true, true), "after it failed");
    }
    let report = health.healthz();
    assert_eq!(
        report.iterations[&39],
        "failed in Stage 3: Waiting for resource watchers: a template does not compile"
    );
    assert_eq!(report.iterations[&1], "serving");
    advance(MINUTE * 60).await;
    assert_eq!(probe_results(&health), (true, true, true));
}

#[tokio::test(start_paused = true)]
async fn hanging_reload_fails_healthz_but_not_readyz_or_livez() {
    let health = Health::default();
    health.iteration(1).serving();
    let second = health.iteration(2);
    advance(MINUTE * 3).await;
    // A newer candidate replaces the reload without restarting the grace period.
    let third = health.iteration(3);
    second.retired();
    third.stage(Stage::ResourceWatchers);
    advance(MINUTE * 3).await;
    assert_eq!(probe_results(&health), (false, true, true));
    let report = health.healthz();
    assert_eq!(report.iteration, Some(3));
    assert_eq!(report.stage, Some(Stage::ResourceWatchers));
    third.serving();
    health.iteration(4);
    assert_eq!(
        probe_results(&health),
        (true, true, true),
        "the next reload gets its own grace period"
    );
}

#[tokio::test(start_paused = true)]
async fn hand_over_does_not_affect_the_probes() {
    let health = Health::default();
    let first = health.iteration(1);
    first.serving();
    let second = health.iteration(2);
    assert_eq!(health.readyz().iteration, Some(1));
    second.serving();
    assert_eq!(health.readyz().iteration, Some(2));
    first.retired();
    assert_eq!(probe_results(&health), (true, true, true));
    assert!(!health.healthz().iterations.contains_key(&1));
    first.serving();
    assert!(
        !health.healthz().iterations.contains_key(&1),
        "updates from a retired iteration are ignored"
    );
}

#[tokio::test(start_paused = true)]
async fn failed_iteration_fails_readiness_at_once_and_liveness_after_the_grace_period() {
    let health = Health::default();
    let first = health.iteration(1);
    first.serving();
    advance(MINUTE * 60).await;
    first.failed("the stage Deployer ended early");
    first.retired();
    assert_eq!(probe_results(&health), (true, false, true));
    assert!(health.healthz().reason.contains("the stage Deployer ended early"));
    let second = health.iteration(2);
    advance(MINUTE * 4).await;
    second.failed("again");
    health.iteration(3);
    assert_eq!(probe_results(&health), (true, false, true));
    advance(MINUTE * 2).await;
    assert_eq!(probe_results(&health), (false, false, false));
}

#[tokio::test(start_paused = true)]
async fn unmet_requirement_fails_readiness_but_not_liveness() {
    let health = Health::default();
    health.require("door", Some("the key is missing".to_owned()));
    health.iteration(1).serving();
    let report = health.readyz();
    assert!(!report.ok && report.reason == "door: the key is missing", "{report:?}");
    assert!(health.livez().ok && health.healthz().ok);
    health.require("door", None);
    assert!(health.readyz().ok);
}

#[tokio::test(start_paused = true)]
async fn shutdown_fails_readiness_but_not_liveness() {
    let health = Health::default();
    let iteration = health.iteration(1);
    iteration.serving();
    health.stop();
    assert_eq!(probe_results(&health), (true, false, true));
    iteration.retired();
    advance(MINUTE * 10).await;
    assert!(health.livez().ok, "a restart would interrupt the graceful shutdown");
}

#[tokio::test]
async fn probes_report_the_stage_and_reasons() {
    let health = Health::default();
    let server = ProbeServer::bind(([127, 0, 0, 1], 0).into(), health.clone())
        .await
        .unwrap();
    let address = server.address();
    let shutdown = CancellationToken::new();
    let serving = tokio::spawn(server.run(shutdown.clone()));

    assert_eq!(parse_json(get(address, "/healthz").await).0, 200);
    let iteration = health.iteration(3);
    iteration.stage(Stage::ResourceWatchers);
    iteration.component("ResourceWatcher", Some("waiting for ingresses".to_owned()));
    let (status, body) = parse_json(get(address, "/readyz").await);
    assert_eq!(status, 503);
    let expected = json!({
        "status": "unavailable",
        "reason": "no iteration is active",
        "iteration": 3,
        "stage": "Stage 3: Waiting for resource watchers",
        "components": { "ResourceWatcher": "waiting for ingresses" },
        "iterations": { "3": "starting, Stage 3: Waiting for resource watchers" },
    });
    assert_eq!(body, expected);
    iteration.component("ResourceWatcher", None);
    iteration.serving();
    let (status, body) = parse_json(get(address, "/readyz").await);
    assert_eq!((status, &body["status"]), (200, &json!("ok")));
    assert_eq!(body.get("components"), None);
    assert_eq!(parse_json(get(address, "/livez").await).0, 200);
    assert_eq!(get(address, "/debug/vars").await.0, 404);

    shutdown.cancel();
    serving.await.unwrap();
    assert!(TcpStream::connect(address).await.is_err());
}

#[tokio::test]
async fn hanging_client_is_evicted_and_cannot_block_a_probe() {
    let hour = Duration::from_hours(1);
    let limits = server::Limits {
        connections: 3,
        head: hour,
        connection: hour,
    };
    let server = ProbeServer::bind_with_limits(limits, ([127, 0, 0, 1], 0).into(), Health::default())
        .await
        .unwrap();
    let address = server.address();
    let shutdown = CancellationToken::new();
    let serving = tokio::spawn(server.run(shutdown.clone()));
    let mut hanging = Vec::new();
    for _ in 0..3 {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"GET /healthz").await.unwrap();
        hanging.push(stream);
    }
    assert_eq!(get(address, "/livez").await.0, 200);
    closed(&mut hanging[0]).await;
    // The other connections still get a response.
    hanging[1]
        .write_all(b" HTTP/1.1\r\nHost: localhost\r\n\r\n")
        .await
        .unwrap();
    let mut response = String::new();
    hanging[1].read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
    shutdown.cancel();
    serving.await.unwrap();
}

#[tokio::test]
async fn closes_connections_that_send_no_request() {
    let moment = Duration::from_millis(1);
    for limits in [
        server::Limits {
            head: moment,
            connection: Duration::from_hours(1),
            connections: 1,
        },
        server::Limits {
            head: Duration::from_hours(1),
            connection: moment,
            connections: 1,
        },
    ] {
        let server = ProbeServer::bind_with_limits(limits, ([127, 0, 0, 1], 0).into(), Health::default())
            .await
            .unwrap();
        let mut stream = TcpStream::connect(server.address()).await.unwrap();
        let shutdown = CancellationToken::new();
        let serving = tokio::spawn(server.run(shutdown.clone()));
        closed(&mut stream).await;
        shutdown.cancel();
        serving.await.unwrap();
    }
}

/// Waits until the server has closed the connection.
async fn closed(stream: &mut TcpStream) {
    let mut rest = Vec::new();
    let read = tokio::time::timeout(MINUTE, stream.read_to_end(&mut rest))
        .await
        .expect("closed in time");
    assert!(
        read.is_err() || !rest.starts_with(b"HTTP/1.1 200"),
        "{}",
        String::from_utf8_lossy(&rest)
    );
}

#[tokio::test]
async fn debug_server_binds_only_to_loopback() {
    let registry = Arc::new(RwLock::new(Registry::default()));
    let bind = |address: &str| {
        let address: SocketAddr = address.parse().unwrap();
        DebugServer::bind(
            address,
            Health::default(),
            History::default(),
            DebugState::default(),
            registry.clone(),
        )
    };
    for address in ["0.0.0.0:0", "[::]:0", "10.0.0.1:0"] {
        let error = bind(address).await.err().unwrap().to_string();
        assert!(
            error.contains("is not a loopback address; use one such as 127.0.0.1:6060"),
            "{error}"
        );
    }
    assert!(bind("127.0.0.1:0").await.is_ok());
}

#[tokio::test]
async fn probes_on_the_unspecified_ipv6_address_serve_both_families() {
    let server = ProbeServer::bind("[::]:0".parse().unwrap(), Health::default())
        .await
        .unwrap();
    let port = server.address().port();
    let shutdown = CancellationToken::new();
    let serving = tokio::spawn(server.run(shutdown.clone()));
    for ip in ["127.0.0.1", "::1"] {
        assert_eq!(
            get(SocketAddr::new(ip.parse().unwrap(), port), "/livez").await.0,
            200,
            "{ip}"
        );
    }
    shutdown.cancel();
    serving.await.unwrap();
}

#[tokio::test]
async fn bind_error_names_the_address() {
    let taken = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = taken.local_addr().unwrap();
    let error = ProbeServer::bind(address, Health::default())
        .await
        .err()
        .unwrap()
        .to_string();
    assert!(
        error.contains(&address.to_string()) && error.contains("its port is free"),
        "{error}"
    );
}

#[tokio::test]
async fn debug_variables_come_from_the_last_registered_iteration() {
    let health = Health::default();
    let debug_state = DebugState::default();
    let bus = EventBus::new();
    let history = history_with(3).await;
    let mut registry = Registry::default();
    let counter = Counter::<u64>::default();
    registry.register("haptic_test", "A test", counter.clone());
    let registry = Arc::new(RwLock::new(registry));
    let address = ([127, 0, 0, 1], 0).into();
    let server = DebugServer::bind(
        address,
        health.clone(),
        history.clone(),
        debug_state.clone(),
        registry.clone(),
    );
    let server = server.await.unwrap();
    let address = server.address();
    let metrics = MetricsServer::bind(([127, 0, 0, 1], 0).into(), registry).await.unwrap();
    let metrics_address = metrics.address();
    let shutdown = CancellationToken::new();
    let servers = (
        tokio::spawn(server.run(shutdown.clone())),
        tokio::spawn(metrics.run(shutdown.clone())),
    );

    health.iteration(1).stage(Stage::ConfigWatchers);
    let stage = "Stage 4: Waiting for config and credentials watchers";
    let before = json!({ "stage": stage, "iterations": { "1": format!("starting, {stage}") } });
    assert_eq!(parse_json(get(address, "/debug/vars").await), (200, before));

    let _waiting = bus.subscribe("Deployer", &[EventKind::DriftPreventionTriggered]);
    bus.publish(Event::DriftPreventionTriggered {
        correlation: bus.correlate(),
    });
    bus.start();
    let (leadership, leadership_rx) =
        tokio::sync::watch::channel(haptic_kubernetes::Leadership::Follower { holder: None });
    let variables = Variables::default()
        .leadership(leadership_rx)
        .mailboxes(bus.clone())
        .reconciliations(history)
        .with("epoch", || json!(7));
    debug_state.register(1, variables);
    leadership.send_replace(haptic_kubernetes::Leadership::Leader { epoch: 7 });
    let (_, vars) = parse_json(get(address, "/debug/vars").await);
    assert_eq!(vars["iteration"], 1);
    assert_eq!(vars["epoch"], 7);
    assert_eq!(vars["leadership"], json!({ "leads": true, "epoch": 7 }));
    assert_eq!(vars["mailboxes"], json!({ "Deployer": 1 }));
    assert_eq!(vars["lastReconciliation"], Value::Null);

    debug_state.register(2, Variables::default());
    debug_state.withdraw(1);
    assert_eq!(parse_json(get(address, "/debug/vars").await).1["iteration"], 2);
    debug_state.withdraw(2);
    assert_eq!(parse_json(get(address, "/debug/vars").await).1.get("iteration"), None);

    let (status, events) = parse_json(get(address, "/debug/events").await);
    assert_eq!((status, events["events"].as_array().unwrap().len()), (200, 3));
    assert_eq!(events["events"][0]["event"], "BecameLeaderEvent");
    let one = parse_json(get(address, "/debug/events?correlation=r2").await).1;
    assert_eq!(one["events"].as_array().unwrap().len(), 1);
    assert_eq!(get(address, "/debug/events?correlation=x").await.0, 400);

    counter.inc();
    for address in [address, metrics_address] {
        let (status, text) = get(address, "/metrics").await;
        assert_eq!(status, 200);
        assert!(
            text.contains("haptic_test_total 1") && text.ends_with("# EOF\n"),
            "{text}"
        );
    }
    assert_eq!(get(metrics_address, "/debug/vars").await.0, 404);
    shutdown.cancel();
    servers.0.await.unwrap();
    servers.1.await.unwrap();
}

/// Returns the history of a bus on which `events` events were published.
async fn history_with(events: u64) -> History {
    let bus = EventBus::new();
    let history = History::default();
    let commentator = Commentator::new(&bus, WallClock::fixed(0), history.clone());
    for number in 1..=events {
        bus.publish(Event::BecameLeader {
            correlation: Correlation(number),
            epoch: number,
        });
        if number == 1 {
            bus.start();
        }
    }
    bus.close();
    commentator.run().await;
    history
}
