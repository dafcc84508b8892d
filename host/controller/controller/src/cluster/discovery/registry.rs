//! Tracks candidate pods and their probe results, and derives the fleet from them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use haptic_certificates::remaining_delivery_time;
use haptic_kubernetes::Update;
use haptic_model::MinorVersion;
use haptic_pipeline::clock::WallClock;
use haptic_stages::{
    agent::Connect,
    pod::{Endpoint, Pod},
};
use haptic_status::fleet::{RejectedPod, RejectionKind};
use haptic_store::{RawChange, RawObject};
use tokio::{
    sync::{mpsc, watch},
    task::{AbortHandle, JoinError, JoinSet},
    time::Instant,
};

use crate::cluster::discovery::{
    candidate::{Candidate, Lifecycle},
    metrics::{DiscoveryMetrics, RejectionReason},
    probe::{AgentInfo, AgentProbe, ProbeError, ProbeResult},
    rejection::Rejection,
};

/// How long to wait for a pod's response before adding it to the fleet without an HAProxy version.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct PodRegistry {
    agent_port: u16,
    connect: Connect,
    metrics: DiscoveryMetrics,
    min_haproxy: Option<MinorVersion>,
    requested_round: watch::Sender<u64>,
    results: mpsc::Sender<ProbeResult>,
    probes: JoinSet<()>,
    next_probe_id: u64,
    pods: BTreeMap<Arc<str>, PodEntry>,
    /// Pods from the initial list that are still pending. `None` until that list completes.
    initial_pending: Option<BTreeSet<Arc<str>>>,
    seen_epoch: u64,
}

struct PodEntry {
    candidate: Candidate,
    probe: u64,
    task: AbortHandle,
    /// The newest round in which a probe succeeded or failed.
    round: u64,
    state: PodState,
    /// Until when the kubelet may still be delivering a new certificate.
    certificate_due: Option<Instant>,
}

enum PodState {
    Pending {
        time_out: Instant,
        error: Option<ProbeError>,
    },
    /// The agent cannot be reached, and its certificate has only just been issued.
    AwaitsCertificate {
        time_out: Instant,
        error: ProbeError,
    },
    TimedOut,
    Admitted {
        haproxy: Option<MinorVersion>,
    },
    Rejected(Rejection),
    /// The pod is terminating, and its agent is gone or runs no HAProxy. An apply must not start one.
    Stopped,
}

// === impl PodRegistry ===

impl PodRegistry {
    pub(super) fn new(
        agent_port: u16,
        connect: Connect,
        metrics: DiscoveryMetrics,
        min_haproxy: Option<MinorVersion>,
        requested_round: watch::Sender<u64>,
        results: mpsc::Sender<ProbeResult>,
    ) -> Self {
        Self {
            agent_port,
            connect,
            metrics,
            min_haproxy,
            requested_round,
            results,
            probes: JoinSet::new(),
            next_probe_id: 0,
            pods: BTreeMap::new(),
            initial_pending: None,
            seen_epoch: 0,
        }
    }

    pub(super) fn apply_update(&mut self, update: &Update) {
        for (change, _) in &update.changes {
            match change {
                RawChange::Upsert(pod) => self.upsert(pod),
                RawChange::Delete(key) => self.remove(&key.name),
            }
        }
        if update.synced {
            let pending = self.pods.iter().filter(|(_, entry)| entry.is_pending());
            self.initial_pending = Some(pending.map(|(name, _)| name.clone()).collect());
        }
    }

    pub(super) fn record_result(&mut self, result: ProbeResult) {
        let Some(entry) = self
            .pods
            .get_mut(&result.pod)
            .filter(|entry| entry.probe == result.probe_id)
        else {
            return;
        };
        entry.round = entry.round.max(result.round);
        if let Ok(info) = &result.outcome {
            self.seen_epoch = self.seen_epoch.max(info.leader_epoch);
        }
        let is_down = result
            .outcome
            .as_ref()
            .map_or_else(ProbeError::is_unreachable, |info| !info.is_complete());
        if is_down && entry.candidate.lifecycle == Lifecycle::Terminating {
            entry.stop();
            return self.settled(&result.pod);
        }
        match result.outcome {
            Ok(info) => {
                if let Some(rejection) = entry.admit_or_reject(&info) {
                    self.metrics.rejected(match rejection {
                        Rejection::OldHaproxy(_) | Rejection::OldHaproxyForLibraries { .. } => {
                            RejectionReason::HaproxyVersion
                        }
                        Rejection::OtherApi(_) => RejectionReason::ApiVersion,
                    });
                }
                self.settled(&result.pod);
            }
            Err(probe_error) => {
                tracing::debug!(pod = %result.pod, error = %probe_error, "failed to probe the pod's agent");
                if entry.await_certificate(&probe_error) {
                    self.settled(&result.pod);
                } else if let PodState::Pending { error, .. } = &mut entry.state {
                    *error = Some(probe_error);
                }
            }
        }
    }

    /// Starts a new round of probes.
    pub(super) fn probe_all(&self) {
        self.requested_round
            .send_modify(|requested_round| *requested_round += 1);
    }

    /// Returns when the next pending pod times out.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let deadlines = self.pods.values().filter_map(|entry| match &entry.state {
            PodState::Pending { time_out, .. } | PodState::AwaitsCertificate { time_out, .. } => Some(*time_out),
            _ => None,
        });
        deadlines.min()
    }

    pub(super) fn time_out(&mut self, now: Instant) {
        let late: Vec<_> = self
            .pods
            .iter_mut()
            .filter_map(|(name, entry)| entry.time_out(now).then(|| name.clone()))
            .collect();
        for name in late {
            self.settled(&name);
        }
    }

    /// Returns every pod to deploy to, sorted by name, or `None` before the initial list.
    pub(super) fn fleet(&self) -> Option<Vec<Pod>> {
        self.initial_pending.as_ref()?;
        Some(self.pods.values().filter_map(PodEntry::pod).collect())
    }

    pub(super) fn rejected(&self) -> Vec<RejectedPod> {
        let rejected = self.pods.values().filter_map(|entry| match &entry.state {
            PodState::Rejected(reason) => Some(RejectedPod {
                name: entry.candidate.name.clone(),
                reason: reason.to_string().into(),
                kind: RejectionKind::Incompatible,
            }),
            PodState::AwaitsCertificate { .. } => Some(RejectedPod {
                name: entry.candidate.name.clone(),
                reason: "it is waiting for the kubelet to deliver its certificate".into(),
                kind: RejectionKind::AwaitsCertificate,
            }),
            _ => None,
        });
        rejected.collect()
    }

    /// Returns the agents of the terminating pods.
    pub(super) fn terminating(&self) -> Vec<Endpoint> {
        let candidates = self.pods.values().map(|entry| &entry.candidate);
        let terminating = candidates.filter(|candidate| candidate.lifecycle == Lifecycle::Terminating);
        terminating
            .map(|candidate| Endpoint::Tls(candidate.identity.agent))
            .collect()
    }

    /// Returns whether any pod is still pending.
    pub(super) fn is_waiting(&self) -> bool {
        self.pods.values().any(PodEntry::is_pending)
    }

    /// Returns whether the initial list completed and each of its pods responded or timed out.
    pub(super) fn is_synced(&self) -> bool {
        self.initial_pending.as_ref().is_some_and(BTreeSet::is_empty)
    }

    /// Returns the newest round that has completed for every pod.
    pub(super) fn settled_round(&self) -> u64 {
        if self.initial_pending.is_none() {
            return 0;
        }
        self.pods
            .values()
            .map(|entry| entry.round)
            .min()
            .unwrap_or_else(|| *self.requested_round.borrow())
    }

    pub(super) fn seen_epoch(&self) -> u64 {
        self.seen_epoch
    }

    /// Returns whether a pod's certificate may be about to change.
    pub(super) fn expects_certificate(&self) -> bool {
        self.pods.values().any(|entry| entry.certificate_deadline().is_some())
    }

    /// Reaps finished probe tasks and updates the gauges. A probe only finishes when it is aborted.
    pub(super) fn reap(&mut self) -> Result<(), JoinError> {
        while let Some(ended) = self.probes.try_join_next() {
            if let Err(error) = ended
                && !error.is_cancelled()
            {
                return Err(error);
            }
        }
        let count = |is: fn(&PodState) -> bool| self.pods.values().filter(|entry| is(&entry.state)).count();
        self.metrics
            .admitted
            .set(count(|state| matches!(state, PodState::Admitted { .. })) as u64);
        self.metrics.silent.set(count(|state| {
            matches!(
                state,
                PodState::Pending { .. } | PodState::AwaitsCertificate { .. } | PodState::TimedOut
            )
        }) as u64);
        self.metrics
            .rejected_pods
            .set(count(|state| matches!(state, PodState::Rejected(_))) as u64);
        Ok(())
    }

    fn upsert(&mut self, pod: &RawObject) {
        let Some(candidate) = Candidate::from_pod(pod, self.agent_port) else {
            self.remove(&pod.name);
            return;
        };
        let mut round = 0;
        let mut state = None;
        if let Some(entry) = self.pods.get_mut(&candidate.name) {
            if entry.candidate == candidate {
                return;
            }
            entry.task.abort();
            if entry.candidate.identity == candidate.identity {
                // A container restarted, a certificate was issued, or the pod was deleted. Keep the known state until
                // the next probe result.
                round = entry.round;
                state = Some(std::mem::replace(&mut entry.state, PodState::TimedOut));
            }
        }
        let pending = || PodState::Pending {
            time_out: Instant::now() + RESPONSE_TIMEOUT,
            error: None,
        };
        let state = state.unwrap_or_else(pending);
        let certificate_due = certificate_due(&candidate);
        let (probe, task) = self.spawn_probe(&candidate);
        self.pods.insert(
            candidate.name.clone(),
            PodEntry {
                candidate,
                probe,
                task,
                round,
                state,
                certificate_due,
            },
        );
    }

    fn spawn_probe(&mut self, candidate: &Candidate) -> (u64, AbortHandle) {
        self.next_probe_id += 1;
        let probe = AgentProbe {
            pod: candidate.name.clone(),
            number: self.next_probe_id,
            agent: (self.connect)(&Endpoint::Tls(candidate.identity.agent)),
            lifecycle: candidate.lifecycle,
            min_haproxy: self.min_haproxy,
            requested_round: self.requested_round.subscribe(),
            results: self.results.clone(),
        };
        (self.next_probe_id, self.probes.spawn(probe.run()))
    }

    fn remove(&mut self, name: &str) {
        if let Some(mut entry) = self.pods.remove(name) {
            entry.task.abort();
            entry.stop();
        }
        self.settled(name);
    }

    /// Stops waiting for this pod.
    fn settled(&mut self, name: &str) {
        if let Some(initial_pending) = &mut self.initial_pending {
            initial_pending.remove(name);
        }
    }
}

fn certificate_due(candidate: &Candidate) -> Option<Instant> {
    let issued = candidate.certificate_issued.as_deref()?;
    let remaining = remaining_delivery_time(issued, WallClock::system().timestamp())?;
    Some(Instant::now() + remaining)
}

// === impl PodEntry ===

impl PodEntry {
    fn is_pending(&self) -> bool {
        matches!(self.state, PodState::Pending { .. })
    }

    fn certificate_deadline(&self) -> Option<Instant> {
        self.certificate_due.filter(|due| *due > Instant::now())
    }

    /// Marks the pod as waiting if a certificate on its way explains the error, and returns whether it did.
    fn await_certificate(&mut self, error: &ProbeError) -> bool {
        let Some(time_out) = self.certificate_deadline() else {
            return false;
        };
        match self.state {
            PodState::Rejected(_) | PodState::Stopped => return false,
            // An agent that is only slow still takes changes.
            PodState::Admitted { .. } if !error.is_failed_handshake() => return false,
            PodState::AwaitsCertificate { .. } => {}
            _ => tracing::info!(pod = %self.candidate.name, "waiting for the kubelet to deliver the pod's certificate"),
        }

        let error = error.clone();
        self.state = PodState::AwaitsCertificate { time_out, error };
        true
    }

    fn stop(&mut self) {
        if !matches!(std::mem::replace(&mut self.state, PodState::Stopped), PodState::Stopped) {
            tracing::info!(pod = %self.candidate.name, "pod left the fleet");
        }
    }

    /// Admits or rejects the pod. Returns the rejection if it is new.
    fn admit_or_reject(&mut self, info: &AgentInfo) -> Option<Rejection> {
        let name = &self.candidate.name;
        match info.rejection.clone() {
            Some(rejection) => {
                if matches!(&self.state, PodState::Rejected(entry) if *entry == rejection) {
                    return None;
                }
                tracing::warn!(pod = %name, "pod rejected and will receive no configuration: {rejection}");
                self.state = PodState::Rejected(rejection.clone());
                Some(rejection)
            }
            None => {
                let before = match &self.state {
                    PodState::Admitted { haproxy } => *haproxy,
                    _ => {
                        let haproxy = info.running.as_deref().unwrap_or("not running yet");
                        tracing::info!(pod = %name, agent = %self.candidate.identity.agent, haproxy, "pod joined the fleet");
                        None
                    }
                };
                // Keep the known version while HAProxy is down, because it restarts from the same image.
                let haproxy = info.haproxy.or(before);
                self.state = PodState::Admitted { haproxy };
                None
            }
        }
    }

    /// Changes the state if its deadline has passed, and returns whether it did.
    fn time_out(&mut self, now: Instant) -> bool {
        let reason = match &self.state {
            PodState::Pending { time_out, error } if *time_out <= now => error.clone().unwrap_or(ProbeError::TimedOut),
            PodState::AwaitsCertificate { time_out, error } if *time_out <= now => error.clone(),
            _ => return false,
        };
        if self.await_certificate(&reason) {
            return true;
        }

        tracing::warn!(
            pod = %self.candidate.name, agent = %self.candidate.identity.agent, error = %reason,
            "the pod's agent has not responded for {RESPONSE_TIMEOUT:?} and counts as failed until a retry succeeds; check \
             the agent's log, the certificates on both sides, and any NetworkPolicy between them"
        );
        self.state = PodState::TimedOut;
        true
    }

    fn pod(&self) -> Option<Pod> {
        let haproxy = match &self.state {
            PodState::Admitted { haproxy } => *haproxy,
            PodState::TimedOut => None,
            PodState::Pending { .. }
            | PodState::AwaitsCertificate { .. }
            | PodState::Rejected(_)
            | PodState::Stopped => return None,
        };
        let Candidate { name, identity, .. } = &self.candidate;
        Some(Pod {
            name: name.clone(),
            uid: identity.uid.clone(),
            endpoint: Endpoint::Tls(identity.agent),
            haproxy,
        })
    }
}
