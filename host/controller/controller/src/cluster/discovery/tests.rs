#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::HashMap, net::SocketAddr, time::Duration};

use haptic_agent_api::{API_VERSION, HaproxyState, RequestEngine};
use haptic_kubernetes::{Effect, Jitter};
use haptic_pipeline::{clock::WallClock, testing::raw};
use haptic_stages::{
    agent::{Agent, StateQuery},
    events::Correlation,
    pod::Endpoint,
    testing::{FakeAgent, ResponseMode, next},
};
use haptic_status::fleet::RejectionKind;
use haptic_store::{RawChange, RawKey, RawObject};
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::*;

const PORT: u16 = 8443;

/// Scripted pod updates. The real source is tested against a real API server.
struct Scripted(mpsc::Receiver<Update>);

impl PodUpdates for Scripted {
    async fn next(&mut self) -> Result<Update, WatchTaskFailed> {
        match self.0.recv().await {
            Some(update) => Ok(update),
            // Simulates an unavailable API server.
            None => std::future::pending().await,
        }
    }
}

/// A running discovery, with an agent for every address.
struct World {
    bus: Arc<EventBus>,
    events: Subscription,
    fleet: Fleet,
    updates: mpsc::Sender<Update>,
    agents: Arc<Mutex<HashMap<String, FakeAgent>>>,
    registry: Registry,
    stop: CancellationToken,
    task: JoinHandle<Result<(), DiscoveryError>>,
}

impl World {
    async fn start() -> Self {
        Self::with_min_haproxy(None).await
    }

    async fn with_min_haproxy(min_haproxy: Option<MinorVersion>) -> Self {
        let bus = EventBus::new();
        let events = bus.subscribe("test", &[EventKind::HAProxyPodsDiscovered]);
        bus.start();
        let agents: Arc<Mutex<HashMap<String, FakeAgent>>> = Arc::default();
        let known = agents.clone();
        let connect: Connect = Arc::new(move |endpoint: &Endpoint| {
            let Endpoint::Tls(address) = endpoint else {
                unreachable!("pods are probed over TLS")
            };
            let agent = known.lock().entry(address.to_string()).or_default().clone();
            Arc::new(agent) as Arc<dyn Agent>
        });
        let mut registry = Registry::default();
        let labels = BTreeMap::from([("app".to_owned(), "haproxy".to_owned())]);
        let source = SourceSettings::new(Jitter::new(|| 0.0));
        let metrics = DiscoveryMetrics::register(&mut registry);
        let settings = DiscoverySettings::new("shop", &labels, PORT, source, metrics, min_haproxy).unwrap();
        // The client never connects, because the updates are scripted.
        let access = haptic_kubernetes::ClusterAccess::Plain {
            url: "http://127.0.0.1:1".to_owned(),
        };
        let client = haptic_kubernetes::connect(&access, Duration::from_secs(1))
            .await
            .unwrap();
        let api = Api::new(client, haptic_kubernetes::Limits::default());
        let stop = CancellationToken::new();
        let (discovery, fleet) = Discovery::new(&bus, api, settings, connect, stop.clone());
        let (updates, scripted) = mpsc::channel(8);
        let task = tokio::spawn(discovery.run_with(Scripted(scripted)));
        Self {
            bus,
            events,
            fleet,
            updates,
            agents,
            registry,
            stop,
            task,
        }
    }

    /// Returns the agent at `10.0.0.{last}`.
    fn agent(&self, last: u8) -> FakeAgent {
        let address = SocketAddr::from(([10, 0, 0, last], PORT));
        self.agents.lock().entry(address.to_string()).or_default().clone()
    }

    async fn send_update(&self, changes: Vec<RawChange>, synced: bool) {
        let changes = changes.into_iter().map(|change| (change, Effect::Changed)).collect();
        let update = Update {
            resource: "spec.podSelector".into(),
            changes,
            listed: synced,
            synced,
        };
        self.updates.send(update).await.unwrap();
    }

    async fn list(&self, pods: &[Value]) {
        self.send_update(pods.iter().map(upsert).collect(), true).await;
    }

    async fn change(&self, pod: &Value) {
        self.send_update(vec![upsert(pod)], false).await;
    }

    /// Returns the names and versions in the next published event.
    async fn discovered(&mut self) -> Vec<(String, Option<MinorVersion>)> {
        let Event::HAProxyPodsDiscovered { pods, .. } = next(&mut self.events).await else {
            unreachable!()
        };
        assert_eq!(
            pods,
            *self.fleet.pods().borrow(),
            "the event and the Fleet handle agree"
        );
        pods.iter().map(|pod| (pod.name.to_string(), pod.haproxy)).collect()
    }

    /// Probes every pod again and asserts that nothing was published.
    async fn assert_unchanged(&mut self) {
        self.fleet.probe_all().completed().await;
        assert!(self.events.try_next().is_none());
    }

    fn metrics(&self) -> String {
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &self.registry).unwrap();
        text
    }
}

fn pod(name: &str, last: u8) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": { "namespace": "shop", "name": name, "uid": format!("{name}-{last}") },
        "spec": { "containers": [
            { "name": "haproxy", "ports": [{ "containerPort": 80 }] },
            { "name": "agent", "ports": [{ "containerPort": PORT }] },
        ] },
        "status": {
            "phase": "Running",
            "podIP": format!("10.0.0.{last}"),
            "containerStatuses": [status("haproxy", 0), status("agent", 0)],
        },
    })
}

fn status(container: &str, restarts: u64) -> Value {
    let id = format!("containerd://{container}-{restarts}");
    json!({ "name": container, "containerID": id, "restartCount": restarts, "state": { "running": {} } })
}

fn with(mut pod: Value, pointer: &str, value: Value) -> Value {
    *pod.pointer_mut(pointer).unwrap() = value;
    pod
}

fn deleted(mut pod: Value) -> Value {
    pod["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    pod
}

fn upsert(pod: &Value) -> RawChange {
    RawChange::Upsert(raw(pod))
}

fn gone(name: &str) -> RawChange {
    RawChange::Delete(RawKey {
        group: "".into(),
        kind: "Pod".into(),
        namespace: "shop".into(),
        name: name.into(),
    })
}

fn known(name: &str) -> (String, Option<MinorVersion>) {
    (name.to_owned(), Some(MinorVersion::new(3, 2)))
}

fn unknown(name: &str) -> (String, Option<MinorVersion>) {
    (name.to_owned(), None)
}

fn haproxy(minor: MinorVersion) -> HaproxyState {
    let worker = haptic_agent_api::WorkerIdentity { pid: 1, start_ticks: 1 };
    HaproxyState {
        version: format!("{minor}.1"),
        minor,
        worker,
    }
}

fn is_candidate(pod: &Value) -> bool {
    candidate::Candidate::from_pod(&raw(pod) as &RawObject, PORT).is_some()
}

#[tokio::test]
async fn pod_with_an_ipv6_address_is_probed_at_that_address() {
    let mut world = World::start().await;
    world
        .list(&[with(pod("a", 1), "/status/podIP", json!("fd00::1"))])
        .await;
    assert_eq!(world.discovered().await.len(), 1);
    assert_eq!(world.agents.lock().keys().collect::<Vec<_>>(), ["[fd00::1]:8443"]);
}

#[test]
fn pod_is_a_candidate_once_it_has_an_ip_and_a_running_agent() {
    let good = pod("a", 1);
    assert!(is_candidate(&good));
    let ready = json!([{ "type": "Ready", "status": "False" }]);
    let mut not_ready = good.clone();
    not_ready["status"]["conditions"] = ready;
    assert!(is_candidate(&not_ready), "a pod only becomes ready after a deployment");
    for phase in ["Failed", "Succeeded"] {
        assert!(
            !is_candidate(&with(good.clone(), "/status/phase", json!(phase))),
            "{phase}"
        );
    }
    assert!(!is_candidate(&with(good.clone(), "/status/podIP", json!(""))));
    assert!(
        !is_candidate(&with(good.clone(), "/spec/containers", json!(7))),
        "a malformed pod is skipped"
    );
    assert!(is_candidate(&deleted(good.clone())));
    let waiting = json!({ "waiting": { "reason": "CrashLoopBackOff" } });
    assert!(!is_candidate(&with(
        good.clone(),
        "/status/containerStatuses/1/state",
        waiting.clone()
    )));
    assert!(is_candidate(&with(
        good.clone(),
        "/status/containerStatuses/0/state",
        waiting.clone()
    )));

    let mut sidecar = good.clone();
    sidecar["spec"]["containers"].as_array_mut().unwrap().pop();
    sidecar["spec"]["initContainers"] = json!([{ "name": "agent", "ports": [{ "containerPort": PORT }] }]);
    sidecar["status"]["containerStatuses"] = json!([status("haproxy", 0)]);
    assert!(!is_candidate(&sidecar));
    sidecar["status"]["initContainerStatuses"] = json!([status("agent", 0)]);
    assert!(is_candidate(&sidecar));

    let undeclared = with(good, "/spec/containers/1/ports", json!([]));
    assert!(is_candidate(&undeclared), "the probe decides");
    let undeclared = with(undeclared, "/status/containerStatuses/1/state", waiting.clone());
    assert!(is_candidate(&undeclared));
    assert!(!is_candidate(&with(
        undeclared,
        "/status/containerStatuses/0/state",
        waiting
    )));
}

#[test]
fn requires_valid_labels() {
    let settings = |labels: &[(&str, &str)]| {
        let labels = labels
            .iter()
            .map(|(label, value)| ((*label).to_owned(), (*value).to_owned()))
            .collect();
        let metrics = DiscoveryMetrics::register(&mut Registry::default());
        DiscoverySettings::new(
            "shop",
            &labels,
            PORT,
            SourceSettings::new(Jitter::new(|| 0.0)),
            metrics,
            None,
        )
    };
    let findings = settings(&[]).unwrap_err();
    assert!(findings[0].to_string().contains("matchLabels is empty"), "{findings:?}");
    assert!(findings[0].hint.is_some());
    assert!(
        settings(&[("app", "a b,c!")]).is_err(),
        "an invalid label would change the selector"
    );
    assert!(settings(&[("app.kubernetes.io/name", "haproxy"), ("tier", "edge")]).is_ok());
}

#[tokio::test(start_paused = true)]
async fn publishes_pods_sorted_by_name_with_their_versions() {
    let mut world = World::start().await;
    world
        .agent(2)
        .modify_state(|state| state.haproxy = Some(haproxy(MinorVersion::new(3, 4))));
    world.list(&[pod("b", 2), pod("a", 1)]).await;
    assert_eq!(
        world.discovered().await,
        [known("a"), ("b".to_owned(), Some(MinorVersion::new(3, 4)))]
    );
    let pods = world.fleet.pods().borrow().clone();
    assert_eq!(&*pods[1].uid, "b-2");
    assert_eq!(pods[1].endpoint, Endpoint::Tls(([10, 0, 0, 2], PORT).into()));
    world.fleet.synced().wait_for(|synced| *synced).await.unwrap();

    // An irrelevant change publishes nothing.
    world
        .change(&with(pod("a", 1), "/status/phase", json!("Pending")))
        .await;
    world.assert_unchanged().await;
    world.send_update(vec![gone("a")], false).await;
    assert_eq!(
        world.discovered().await,
        [("b".to_owned(), Some(MinorVersion::new(3, 4)))]
    );
    world.send_update(vec![gone("b")], false).await;
    assert_eq!(world.discovered().await, []);
}

#[tokio::test(start_paused = true)]
async fn publishes_nothing_before_the_initial_list_completes() {
    let mut world = World::start().await;
    world.send_update(vec![upsert(&pod("a", 1))], false).await;
    let round = tokio::time::timeout(Duration::from_mins(5), world.fleet.probe_all().completed());
    assert!(
        round.await.is_err(),
        "a pod that is not listed yet may have seen a higher epoch"
    );
    assert!(world.events.try_next().is_none());
    assert!(!*world.fleet.synced().borrow());
    world.list(&[]).await;
    assert_eq!(world.discovered().await, [known("a")]);
}

#[tokio::test(start_paused = true)]
async fn publishes_an_empty_fleet() {
    let mut world = World::start().await;
    world.list(&[]).await;
    assert_eq!(world.discovered().await, []);
    world.fleet.synced().wait_for(|synced| *synced).await.unwrap();
    world.assert_unchanged().await;
}

#[tokio::test(start_paused = true)]
async fn unresponsive_pod_delays_no_other_and_is_published_after_the_timeout() {
    let mut world = World::start().await;
    world.agent(2).set_response_mode(ResponseMode::Hang);
    let before = Instant::now();
    world.list(&[pod("a", 1), pod("b", 2)]).await;
    assert_eq!(world.discovered().await, [known("a")]);
    assert!(before.elapsed() < Duration::from_secs(1));
    assert!(!*world.fleet.synced().borrow());

    assert_eq!(world.discovered().await, [known("a"), unknown("b")]);
    assert_eq!(before.elapsed().as_secs(), registry::RESPONSE_TIMEOUT.as_secs());
    assert!(*world.fleet.synced().borrow());
    assert!(
        world.metrics().contains(r#"haptic_haproxy_pods{state="silent"} 1"#),
        "{}",
        world.metrics()
    );

    world.agent(2).set_response_mode(ResponseMode::Normal);
    assert_eq!(world.discovered().await, [known("a"), known("b")]);
}

#[tokio::test(start_paused = true)]
async fn pod_with_a_new_certificate_waits_for_two_minutes_before_it_fails() {
    let mut world = World::start().await;
    let issued = WallClock::system().timestamp().to_string();
    let mut pods = [pod("a", 1), pod("b", 2)];
    for pod in &mut pods {
        pod["metadata"]["annotations"][haptic_certificates::ISSUED_ANNOTATION] = issued.clone().into();
    }
    world.agent(1).set_response_mode(ResponseMode::Hang);
    world.agent(2).set_response_mode(ResponseMode::RefuseConnection);

    let before = Instant::now();
    world.list(&pods).await;
    assert_eq!(world.discovered().await, []);
    let waiting = world.fleet.rejected().borrow().clone();
    assert_eq!(waiting.len(), 2);
    assert!(waiting.iter().all(|pod| pod.kind == RejectionKind::AwaitsCertificate));

    world.agent(1).set_response_mode(ResponseMode::Normal);
    assert_eq!(world.discovered().await, [known("a")]);

    tokio::time::sleep_until(before + Duration::from_secs(110)).await;
    assert!(world.events.try_next().is_none());
    assert_eq!(world.discovered().await, [known("a"), unknown("b")]);
    assert!(world.fleet.rejected().borrow().is_empty());
}

#[tokio::test(start_paused = true)]
async fn failed_probe_is_retried_with_exponential_backoff() {
    let mut world = World::start().await;
    world.agent(1).set_response_mode(ResponseMode::RefuseConnection);
    world.list(&[pod("a", 1)]).await;
    assert_eq!(world.discovered().await, [unknown("a")]);
    // Probes at 0, 0.2, 0.6, 1.4, 3 and 6.2 s.
    assert_eq!(world.agent(1).state_requests(), 6);
    world.agent(1).set_response_mode(ResponseMode::Normal);
    let before = Instant::now();
    assert_eq!(world.discovered().await, [known("a")]);
    assert!(before.elapsed() <= Duration::from_secs(10));
}

#[tokio::test(start_paused = true)]
async fn admitted_pod_stays_while_its_agent_is_unavailable() {
    let mut world = World::start().await;
    world.list(&[pod("a", 1)]).await;
    assert_eq!(world.discovered().await, [known("a")]);
    world.agent(1).set_response_mode(ResponseMode::RefuseConnection);
    world.assert_unchanged().await;
    world.agent(1).set_response_mode(ResponseMode::Normal);
    world.agent(1).modify_state(|state| state.haproxy = None);
    world.assert_unchanged().await;
}

#[tokio::test(start_paused = true)]
async fn terminating_pod_is_in_the_fleet_only_while_it_runs_haproxy() {
    let mut world = World::start().await;
    world.agent(2).modify_state(|state| state.haproxy = None);
    world
        .list(&[pod("a", 1), deleted(pod("b", 2)), deleted(pod("c", 3))])
        .await;
    assert_eq!(world.discovered().await, [known("a"), known("c")]);
    assert!(*world.fleet.synced().borrow());
    world.change(&deleted(pod("a", 1))).await;
    world.assert_unchanged().await;

    // An agent that is busy with a long reload still has a worker that takes requests.
    world.agent(3).set_response_mode(ResponseMode::Hang);
    world.assert_unchanged().await;
    world.agent(1).modify_state(|state| state.haproxy = None);
    let before = Instant::now();
    assert_eq!(world.discovered().await, [known("c")]);
    assert!(before.elapsed() < terminating::ERROR_DELAY);
}

#[tokio::test(start_paused = true)]
async fn only_errors_of_terminating_pods_are_delayed() {
    let mut world = World::start().await;
    world.list(&[pod("a", 1), deleted(pod("b", 2))]).await;
    assert_eq!(world.discovered().await, [known("a"), known("b")]);
    let failing = FakeAgent::new();
    failing.set_response_mode(ResponseMode::RefuseConnection);
    let connect = delay_shutdown_errors(failing.connect(), &world.fleet);
    for (last, delay) in [(1, Duration::ZERO), (2, terminating::ERROR_DELAY)] {
        let agent = connect(&Endpoint::Tls(([10, 0, 0, last], PORT).into()));
        let before = Instant::now();
        assert!(agent.state(StateQuery::Recorded).await.is_err());
        assert_eq!(before.elapsed(), delay);
    }
}

#[tokio::test(start_paused = true)]
async fn pod_with_the_same_name_and_a_new_uid_is_a_new_pod() {
    let mut world = World::start().await;
    world.list(&[pod("a", 1)]).await;
    assert_eq!(world.discovered().await, [known("a")]);
    world.agent(2).set_response_mode(ResponseMode::Hang);
    world.change(&pod("a", 2)).await;
    assert_eq!(world.discovered().await, [], "the old pod's state does not carry over");
    assert_eq!(world.discovered().await, [unknown("a")]);
    world.agent(2).set_response_mode(ResponseMode::Normal);
    assert_eq!(world.discovered().await, [known("a")]);
    assert_eq!(&*world.fleet.pods().borrow()[0].uid, "a-2");
}

#[tokio::test(start_paused = true)]
async fn restarted_container_is_probed_again_and_stays_in_the_fleet() {
    let mut world = World::start().await;
    world.list(&[pod("a", 1)]).await;
    assert_eq!(world.discovered().await, [known("a")]);
    world
        .agent(1)
        .modify_state(|state| state.haproxy = Some(haproxy(MinorVersion::new(3, 4))));
    world
        .change(&with(pod("a", 1), "/status/containerStatuses/0", status("haproxy", 1)))
        .await;
    assert_eq!(
        world.discovered().await,
        [("a".to_owned(), Some(MinorVersion::new(3, 4)))]
    );
}

#[tokio::test(start_paused = true)]
async fn every_drift_check_probes_again() {
    let mut world = World::start().await;
    world.list(&[pod("a", 1)]).await;
    assert_eq!(world.discovered().await, [known("a")]);
    world
        .agent(1)
        .modify_state(|state| state.haproxy = Some(haproxy(MinorVersion::new(3, 4))));
    world.bus.publish(Event::DriftPreventionTriggered {
        correlation: Correlation(1),
    });
    assert_eq!(
        world.discovered().await,
        [("a".to_owned(), Some(MinorVersion::new(3, 4)))]
    );
}

#[tokio::test(start_paused = true)]
async fn a_pod_joins_with_its_version_before_haproxy_runs() {
    let mut world = World::start().await;
    world.agent(1).modify_state(|state| {
        state.haproxy = None;
        state.haproxy_binary = Some(MinorVersion::new(3, 2));
    });

    world.list(&[pod("a", 1)]).await;
    assert_eq!(world.discovered().await, [known("a")]);
    assert!(*world.fleet.synced().borrow(), "the agent responded");
}

#[tokio::test(start_paused = true)]
async fn unsupported_haproxy_or_api_version_is_rejected_once() {
    let mut world = World::start().await;
    world
        .agent(1)
        .modify_state(|state| state.haproxy = Some(haproxy(MinorVersion::new(2, 8))));
    world.agent(2).modify_state(|state| state.api_version = API_VERSION + 1);
    world.list(&[pod("a", 1), pod("b", 2), pod("c", 3)]).await;
    assert_eq!(world.discovered().await, [known("c")]);
    world.assert_unchanged().await;
    let metrics = world.metrics();
    for reason in ["haproxy_version", "api_version"] {
        assert!(
            metrics.contains(&format!(r#"rejected_total{{reason="{reason}"}} 1"#)),
            "{metrics}"
        );
    }
    let rejected: Vec<_> = world
        .fleet
        .rejected()
        .borrow()
        .iter()
        .map(|pod| pod.name.to_string())
        .collect();
    assert_eq!(rejected, ["a", "b"]);
    // The same pod restarts with a newer image.
    world
        .agent(1)
        .modify_state(|state| state.haproxy = Some(haproxy(MinorVersion::new(3, 0))));
    world
        .change(&with(pod("a", 1), "/status/containerStatuses/0", status("haproxy", 1)))
        .await;
    assert_eq!(
        world.discovered().await,
        [("a".to_owned(), Some(MinorVersion::new(3, 0))), known("c")]
    );
    assert_eq!(world.fleet.rejected().borrow().len(), 1);
}

#[test]
fn rejection_explains_the_fix() {
    let old = Rejection::OldHaproxy(MinorVersion::new(2, 8));
    assert_eq!(
        old.to_string(),
        "it runs HAProxy 2.8, but haptic requires 3.0 or later; use a newer HAProxy image"
    );
    let other = Rejection::OtherApi(2).to_string();
    assert!(
        other.contains("run the same release of agent and controller"),
        "{other}"
    );
}

#[tokio::test(start_paused = true)]
async fn highest_epoch_is_refreshed_on_demand_and_never_decreases() {
    let mut world = World::start().await;
    world.agent(1).modify_state(|state| state.token.leader_epoch = 7);
    world.list(&[pod("a", 1), pod("b", 2)]).await;
    assert_eq!(world.discovered().await, [known("a"), known("b")]);
    assert_eq!(*world.fleet.seen_epoch().borrow(), 7);

    world.agent(2).modify_state(|state| state.token.leader_epoch = 9);
    world.agent(1).set_response_mode(ResponseMode::Hang);
    world.fleet.probe_all().completed().await;
    assert_eq!(*world.fleet.seen_epoch().borrow(), 9, "even while another pod hangs");
    world.agent(2).modify_state(|state| state.token.leader_epoch = 3);
    world.fleet.probe_all().completed().await;
    assert_eq!(*world.fleet.seen_epoch().borrow(), 9);
}

#[tokio::test(start_paused = true)]
async fn keeps_pods_while_the_api_server_is_unavailable() {
    let mut world = World::start().await;
    world.list(&[pod("a", 1)]).await;
    assert_eq!(world.discovered().await, [known("a")]);
    drop(std::mem::replace(&mut world.updates, mpsc::channel(1).0));
    world.assert_unchanged().await;
    assert_eq!(world.fleet.pods().borrow().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn stops_on_cancellation_or_when_the_bus_closes() {
    let world = World::start().await;
    world.stop.cancel();
    world.task.await.unwrap().unwrap();
    // A round does not hang after discovery has stopped.
    world.fleet.probe_all().completed().await;

    let world = World::start().await;
    world.bus.close();
    world.task.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn agent_whose_engine_does_not_load_is_admitted() {
    let mut world = World::start().await;
    world
        .agent(1)
        .modify_state(|state| state.request_engine = Some(RequestEngine::Error("no Lua".to_owned())));

    world.list(&[pod("a", 1)]).await;
    assert_eq!(world.discovered().await, [known("a")]);
}

#[tokio::test(start_paused = true)]
async fn haproxy_that_is_too_old_for_the_libraries_is_rejected_also_before_its_start() {
    let mut world = World::with_min_haproxy(Some(MinorVersion::new(3, 2))).await;
    world
        .agent(1)
        .modify_state(|state| state.haproxy = Some(haproxy(MinorVersion::new(3, 0))));
    world.agent(2).modify_state(|state| {
        state.haproxy = None;
        state.haproxy_binary = Some(MinorVersion::new(3, 0));
    });

    world.list(&[pod("a", 1), pod("b", 2), pod("c", 3)]).await;
    assert_eq!(world.discovered().await, [known("c")]);
    world.assert_unchanged().await;

    let rejected = world.fleet.rejected().borrow().clone();
    assert_eq!(rejected.iter().map(|pod| &*pod.name).collect::<Vec<_>>(), ["a", "b"]);
    assert!(
        rejected.iter().all(|pod| pod.reason.contains("libraries need 3.2")),
        "{rejected:?}"
    );
    assert!(
        world
            .metrics()
            .contains(r#"rejected_total{reason="haproxy_version"} 2"#),
        "{}",
        world.metrics()
    );
}
