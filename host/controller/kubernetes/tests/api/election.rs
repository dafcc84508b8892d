//! Tests with concurrent candidates for one Lease on a real API server.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, SystemTime},
};

use anyhow::{Context as _, Result, ensure};
use haptic_kubernetes::{
    Api, Candidate, Election, ElectionClock, ElectionExit, ElectionSettings, FENCING_EPOCH, Jitter, Leadership, Limits,
    StopMode,
};
use haptic_store::RawObject;
use http::{Method, StatusCode};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{task::JoinHandle, time::timeout};

use crate::{
    cluster::{TestEnv, settings},
    fault_proxy::{Fault, FaultProxy},
    test_source::{TIMEOUT, TestSource, spec, watch_request},
};

struct Running {
    identity: &'static str,
    candidate: Candidate,
    task: JoinHandle<ElectionExit>,
}

const RETRY_PERIOD: Duration = Duration::from_millis(400);

fn election(api: Api, env: &TestEnv, identity: &'static str) -> (Election, Candidate) {
    let settings = ElectionSettings {
        lease_duration: Duration::from_secs(3),
        renew_deadline: Duration::from_secs(2),
        retry_period: RETRY_PERIOD,
        ..ElectionSettings::new(&*env.namespace, "haptic", identity)
    };
    Election::new(api, settings, ElectionClock::new(SystemTime::now), Jitter::random())
}

fn start_candidate(api: Api, env: &TestEnv, identity: &'static str) -> Running {
    let (election, candidate) = election(api, env, identity);
    Running {
        identity,
        candidate,
        task: tokio::spawn(election.run()),
    }
}

impl Running {
    /// Waits until this candidate leads with an epoch above `epoch`.
    async fn leads_after(&self, epoch: u64) -> Result<u64> {
        let higher = |leadership: &Leadership| matches!(leadership, Leadership::Leader { epoch: own } if *own > epoch);
        match self.becomes(higher).await? {
            Leadership::Leader { epoch } => Ok(epoch),
            Leadership::Follower { .. } => unreachable!("the condition matches only a leader"),
        }
    }

    async fn follows(&self, holder: Option<&str>) -> Result<()> {
        let expected = Leadership::Follower {
            holder: holder.map(Arc::from),
        };
        self.becomes(|leadership| *leadership == expected).await.map(|_| ())
    }

    async fn becomes(&self, condition: impl FnMut(&Leadership) -> bool) -> Result<Leadership> {
        let mut leadership = self.candidate.leadership();
        // `wait_for` returns a read guard. A second borrow while it is held deadlocks with a waiting sender.
        let found = timeout(TIMEOUT, leadership.wait_for(condition)).await;
        let still = || {
            format!(
                "`{}` is still {:?}",
                self.identity,
                *self.candidate.leadership().borrow()
            )
        };
        Ok(found.with_context(still)??.clone())
    }

    fn epoch(&self) -> Option<u64> {
        match *self.candidate.leadership().borrow() {
            Leadership::Leader { epoch } => Some(epoch),
            Leadership::Follower { .. } => None,
        }
    }

    async fn stop(self, stop_mode: StopMode) -> Result<()> {
        self.candidate.end(stop_mode);
        ensure!(
            timeout(TIMEOUT, self.task)
                .await
                .context("the election did not stop")??
                == ElectionExit::Stopped(stop_mode)
        );
        Ok(())
    }
}

/// Waits for a candidate that leads with an epoch above `epoch`, and returns its index and epoch.
async fn next_leader(candidates: &[Running], epoch: u64) -> Result<(usize, u64)> {
    let leads = async {
        loop {
            let leading = candidates
                .iter()
                .position(|running| running.epoch().is_some_and(|own| own > epoch));
            if let Some(index) = leading {
                return index;
            }
            tokio::task::yield_now().await;
        }
    };
    let index = timeout(TIMEOUT, leads).await.context("no candidate became leader")?;
    Ok((index, candidates[index].leads_after(epoch).await?))
}

fn path(env: &TestEnv) -> String {
    format!("{}/haptic", env.path("apis/coordination.k8s.io/v1", "leases"))
}

async fn lease(env: &TestEnv) -> Result<(Option<String>, u64, u64)> {
    let lease = env.send(Method::GET, &path(env), &Value::Null).await?;
    read(&lease)
}

/// Returns the holder, the epoch and the number of transitions.
fn read(lease: &Value) -> Result<(Option<String>, u64, u64)> {
    let epoch = lease["metadata"]["annotations"][FENCING_EPOCH]
        .as_str()
        .context("the Lease has no epoch")?;
    let holder = lease["spec"]["holderIdentity"]
        .as_str()
        .filter(|holder| !holder.is_empty());
    let transitions = lease["spec"]["leaseTransitions"].as_u64().unwrap_or(0);
    Ok((holder.map(str::to_owned), epoch.parse()?, transitions))
}

/// A recording of every state of the Lease.
struct History {
    states: Arc<Mutex<Vec<Arc<RawObject>>>>,
    task: JoinHandle<()>,
}

impl History {
    async fn start(env: &TestEnv) -> Result<Self> {
        let leases = watch_request(&spec("coordination.k8s.io/v1", "leases", &env.namespace));
        let mut watched = TestSource::synced(env.api(), vec![leases], settings()).await?;
        let states = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&states);
        let task = tokio::spawn(async move {
            while let Ok(update) = watched.source.next().await {
                for (change, _) in update.changes {
                    if let haptic_store::RawChange::Upsert(object) = change {
                        recorded.lock().push(object);
                    }
                }
            }
        });
        Ok(Self { states, task })
    }

    /// Waits until the Lease has reached `epoch`, and returns all states so far.
    async fn until(&self, epoch: u64) -> Result<Vec<(Option<String>, u64, u64)>> {
        let wait = async {
            loop {
                let states: Vec<_> = self.states.lock().iter().map(|object| read(&object.value())).collect();
                let states: Vec<_> = states.into_iter().collect::<Result<_>>()?;
                if states.iter().any(|(_, own, _)| *own >= epoch) {
                    return Ok(states);
                }
                tokio::task::yield_now().await;
            }
        };
        timeout(TIMEOUT, wait)
            .await
            .context("the Lease never reached this epoch")?
    }
}

impl Drop for History {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn next_leader_has_higher_epoch_after_release() -> Result<()> {
    let env = TestEnv::new().await?;
    let mut candidates: Vec<Running> = ["a", "b", "c", "d"]
        .into_iter()
        .map(|identity| start_candidate(env.api(), &env, identity))
        .collect();
    let mut epoch = 0;
    let mut transitions = None;
    while !candidates.is_empty() {
        let (index, own) = next_leader(&candidates, epoch).await?;
        let leader = candidates.remove(index);
        for other in &candidates {
            other.follows(Some(leader.identity)).await?;
        }
        let (holder, recorded, changes) = lease(&env).await?;
        assert_eq!(
            (holder.as_deref(), recorded),
            (Some(leader.identity), own),
            "the epoch is recorded before leadership is reported"
        );
        assert!(own > epoch && transitions.is_none_or(|before| changes > before));
        epoch = own;
        transitions = Some(changes);
        leader.stop(StopMode::Release).await?;
    }
    let (holder, recorded, _) = lease(&env).await?;
    assert_eq!((holder, recorded), (None, epoch), "a released Lease keeps its epoch");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn successor_with_same_identity_takes_over_without_a_gap() -> Result<()> {
    let env = TestEnv::new().await?;
    let history = History::start(&env).await?;
    let mut current = start_candidate(env.api(), &env, "a");
    let mut epoch = current.leads_after(0).await?;
    let other = start_candidate(env.api(), &env, "b");
    other.follows(Some("a")).await?;
    for _ in 0..5 {
        let successor = start_candidate(env.api(), &env, "a");
        let next = successor.leads_after(0).await?;
        assert_eq!(next, epoch + 1);
        assert_eq!(timeout(TIMEOUT, current.task).await??, ElectionExit::Superseded);
        current = successor;
        epoch = next;
    }
    // An election that stops with `Keep` leaves the Lease to its successor.
    current.stop(StopMode::Keep).await?;
    let successor = start_candidate(env.api(), &env, "a");
    let epoch = successor.leads_after(epoch).await?;
    let states = history.until(epoch).await?;
    assert!(
        states.iter().all(|(holder, ..)| holder.as_deref() == Some("a")),
        "{states:?}"
    );
    assert!(
        states.iter().all(|(.., transitions)| *transitions == 0),
        "the holder must never change: {states:?}"
    );
    assert!(other.epoch().is_none());
    successor.stop(StopMode::Release).await?;
    assert!(other.leads_after(epoch).await? > epoch);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn releases_kept_lease_that_was_never_taken_over() -> Result<()> {
    let env = TestEnv::new().await?;
    let predecessor = start_candidate(env.api(), &env, "a");
    let epoch = predecessor.leads_after(0).await?;
    predecessor.stop(StopMode::Keep).await?;
    assert_eq!(lease(&env).await?.0.as_deref(), Some("a"));
    for (identity, left) in [("b", Some("a")), ("a", None)] {
        let (election, candidate) = election(env.api(), &env, identity);
        candidate.end(StopMode::Release);
        assert_eq!(
            timeout(TIMEOUT, election.run()).await?,
            ElectionExit::Stopped(StopMode::Release)
        );
        let (holder, recorded, _) = lease(&env).await?;
        assert_eq!((holder.as_deref(), recorded), (left, epoch), "stopped by `{identity}`");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn holder_recreates_deleted_lease_with_same_epoch() -> Result<()> {
    let env = TestEnv::new().await?;
    let leader = start_candidate(env.api(), &env, "a");
    let epoch = leader.leads_after(0).await?;
    let other = start_candidate(env.api(), &env, "b");
    other.follows(Some("a")).await?;
    env.delete(&path(&env)).await?;
    let recreated = async { while lease(&env).await.is_err() {} };
    timeout(TIMEOUT, recreated)
        .await
        .context("the Lease was not recreated")?;
    let (holder, recorded, _) = lease(&env).await?;
    assert_eq!((holder.as_deref(), recorded), (Some("a"), epoch));
    assert_eq!(leader.epoch(), Some(epoch), "the term continues");
    leader.stop(StopMode::Release).await?;
    assert!(other.leads_after(0).await? > epoch);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn observed_epoch_is_not_reused_after_lease_deletion() -> Result<()> {
    let env = TestEnv::new().await?;
    // The holder is cut off from the API server. It will not recreate the Lease, but may still reach agents.
    let held = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": { "name": "haptic", "annotations": { FENCING_EPOCH: "7" } },
        "spec": { "holderIdentity": "a", "leaseDurationSeconds": 3600 },
    });
    env.send(Method::POST, &env.path("apis/coordination.k8s.io/v1", "leases"), &held)
        .await?;
    let other = start_candidate(env.api(), &env, "b");
    other.follows(Some("a")).await?;
    env.delete(&path(&env)).await?;
    assert_eq!(other.leads_after(0).await?, 8);
    other.stop(StopMode::Release).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn reports_missing_namespace() -> Result<()> {
    let env = TestEnv::new().await?;
    let settings = ElectionSettings::new("no such namespace", "haptic", "a");
    let clock = ElectionClock::new(SystemTime::now);
    let (election, candidate) = Election::new(env.api(), settings, clock, Jitter::random());
    let running = tokio::spawn(election.run());
    let mut lease_error = candidate.lease_error();
    timeout(TIMEOUT, lease_error.wait_for(Option::is_some))
        .await
        .context("no error was reported")??;
    candidate.end(StopMode::Release);
    ensure!(timeout(TIMEOUT, running).await?? == ElectionExit::Stopped(StopMode::Release));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn epoch_always_exceeds_the_agents_epoch() -> Result<()> {
    let env = TestEnv::new().await?;
    let settings = ElectionSettings::new(&*env.namespace, "haptic", "a");
    let clock = ElectionClock::new(SystemTime::now);
    let (election, candidate) = Election::new(env.api(), settings, clock, Jitter::random());
    candidate.observe_agent_epoch(41);
    candidate.observe_agent_epoch(7);
    let running = Running {
        identity: "a",
        candidate,
        task: tokio::spawn(election.run()),
    };
    assert_eq!(running.leads_after(0).await?, 42);
    // The Lease is new, but the agents remember higher epochs and report them.
    running.candidate.observe_agent_epoch(41);
    running.candidate.observe_agent_epoch(99);
    assert_eq!(running.leads_after(42).await?, 100);
    assert_eq!(lease(&env).await?, (Some("a".to_owned()), 100, 0));
    running.candidate.observe_agent_epoch(100);
    assert_eq!(running.leads_after(100).await?, 101);
    running.stop(StopMode::Release).await?;
    let next = start_candidate(env.api(), &env, "b");
    assert_eq!(
        next.leads_after(0).await?,
        102,
        "the next leader reads the epoch from the Lease"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn leader_that_cannot_renew_steps_down_before_failover() -> Result<()> {
    let faults: [fn() -> Fault; 3] = [
        || Fault::Silence,
        || Fault::Broken,
        || Fault::Status(StatusCode::INTERNAL_SERVER_ERROR, None),
    ];
    for fault in faults {
        let env = TestEnv::new().await?;
        let proxy = FaultProxy::start(env.client.clone()).await?;
        let cut_off = start_candidate(proxy.api(Limits::default()).await?, &env, "a");
        let epoch = cut_off.leads_after(0).await?;
        let other = start_candidate(env.api(), &env, "b");
        other.follows(Some("a")).await?;
        let mut leadership = cut_off.candidate.leadership();
        leadership.mark_unchanged();
        proxy.rule(move |_| Some(fault()));
        proxy.cut();
        let other_leads = other.leads_after(epoch);
        let reported = async {
            leadership.changed().await?;
            anyhow::Ok(leadership.borrow().clone())
        };
        tokio::pin!(other_leads);
        tokio::select! {
            biased;
            reported = reported => assert!(matches!(reported?, Leadership::Follower { .. })),
            _ = &mut other_leads => panic!("two leaders at the same time"),
        }
        assert!(cut_off.candidate.lease_error().borrow().is_some());
        other_leads.await?;
        proxy.heal();
        cut_off.follows(Some("b")).await?;
        cut_off.candidate.lease_error().wait_for(Option::is_none).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn fails_over_when_lease_of_killed_holder_expires() -> Result<()> {
    let env = TestEnv::new().await?;
    let killed = start_candidate(env.api(), &env, "a");
    let epoch = killed.leads_after(0).await?;
    killed.task.abort();
    let other = start_candidate(env.api(), &env, "b");
    other.follows(Some("a")).await?;
    assert_eq!(other.leads_after(epoch).await?, epoch + 1);
    assert_eq!(lease(&env).await?, (Some("b".to_owned()), epoch + 1, 1));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn reopens_immediately_closed_watch_after_a_delay() -> Result<()> {
    let env = TestEnv::new().await?;
    let held = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": { "name": "haptic" },
        "spec": { "holderIdentity": "a", "leaseDurationSeconds": 3600 },
    });
    env.send(Method::POST, &env.path("apis/coordination.k8s.io/v1", "leases"), &held)
        .await?;
    let proxy = FaultProxy::start(env.client.clone()).await?;
    proxy.rule(|request_line| {
        request_line
            .contains("watch=true")
            .then(|| Fault::Response(axum::body::Bytes::new()))
    });
    let follower = start_candidate(proxy.api(Limits::default()).await?, &env, "b");
    let watches = async {
        loop {
            let watches = proxy.recorded(&["watch=true"]);
            if watches.len() >= 4 {
                return watches;
            }
            tokio::task::yield_now().await;
        }
    };
    let watches = timeout(TIMEOUT, watches).await.context("the watch was not reopened")?;
    for pair in watches.windows(2) {
        assert!(pair[1].at - pair[0].at >= RETRY_PERIOD, "{:?}", pair[1].at - pair[0].at);
    }
    // Changes are still observed.
    let other = json!({ "spec": { "holderIdentity": "c" } });
    env.send(Method::PATCH, &path(&env), &other).await?;
    follower.follows(Some("c")).await?;
    follower.stop(StopMode::Release).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn tolerates_foreign_lease_writes_unless_the_holder_changes() -> Result<()> {
    let env = TestEnv::new().await?;
    let leader = start_candidate(env.api(), &env, "a");
    let epoch = leader.leads_after(0).await?;
    for round in 0..5 {
        let patch = json!({ "metadata": { "annotations": { FENCING_EPOCH: null, "round": round.to_string() } } });
        env.send(Method::PATCH, &path(&env), &patch).await?;
        leader.candidate.observe_agent_epoch(epoch + round);
        assert_eq!(leader.leads_after(epoch + round).await?, epoch + round + 1);
        let (_, recorded, _) = lease(&env).await?;
        assert_eq!(recorded, epoch + round + 1);
    }
    let patch = json!({ "spec": { "holderIdentity": "thief" } });
    env.send(Method::PATCH, &path(&env), &patch).await?;
    leader.follows(Some("thief")).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn reports_missing_permissions_and_recovers() -> Result<()> {
    let env = TestEnv::new().await?;
    let proxy = FaultProxy::start(env.client.clone()).await?;
    proxy.rule(|_| Some(Fault::Status(StatusCode::FORBIDDEN, None)));
    let running = start_candidate(proxy.api(Limits::default()).await?, &env, "a");
    let mut lease_error = running.candidate.lease_error();
    let reported = timeout(TIMEOUT, lease_error.wait_for(Option::is_some)).await??.clone();
    assert_eq!(
        reported.context("no error was reported")?.to_string(),
        "the API server rejected the request: 403: a fault"
    );
    proxy.heal();
    running.leads_after(0).await?;
    assert!(running.candidate.lease_error().borrow().is_none());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn epochs_increase_and_have_one_holder_under_faults() -> Result<()> {
    let env = TestEnv::new().await?;
    let history = History::start(&env).await?;
    let mut proxies = Vec::new();
    let mut candidates = Vec::new();
    for identity in ["a", "b", "c"] {
        let proxy = FaultProxy::start(env.client.clone()).await?;
        candidates.push(start_candidate(proxy.api(Limits::default()).await?, &env, identity));
        proxies.push(proxy);
    }
    let mut epoch = 0;
    for round in 0..6 {
        let (index, next) = next_leader(&candidates, epoch).await?;
        assert!(next > epoch);
        epoch = next;
        let mut count = 0;
        proxies[index].rule(move |request_line| {
            count += 1;
            match round % 3 {
                // Writes succeed, but the first responses are lost.
                0 => (request_line.starts_with("PUT") && count <= 4).then_some(Fault::CutAfter(0)),
                1 => Some(Fault::Broken),
                _ => (count % 2 == 0 || request_line.starts_with("PUT")).then_some(Fault::Silence),
            }
        });
        proxies[index].cut();
        if round % 3 == 0 {
            // A leader that loses only responses recognizes its own writes and keeps leading.
            candidates[index].candidate.observe_agent_epoch(epoch);
            epoch += 1;
            history.until(epoch).await?;
            candidates[index].leads_after(epoch - 1).await?;
            proxies[index].rule(|_| Some(Fault::Broken));
            proxies[index].cut();
        }
        candidates[index]
            .becomes(|leadership| matches!(leadership, Leadership::Follower { .. }))
            .await?;
        next_leader(&candidates, epoch).await?;
        proxies[index].heal();
    }
    let mut holders: BTreeMap<u64, String> = BTreeMap::new();
    let mut highest = 0;
    for (holder, epoch, _) in history.until(epoch).await? {
        assert!(epoch >= highest, "the epoch must never decrease");
        highest = epoch;
        let holder = holder.context("the Lease has no holder")?;
        assert_eq!(
            holders.entry(epoch).or_insert_with(|| holder.clone()),
            &holder,
            "an epoch has one holder"
        );
    }
    Ok(())
}
