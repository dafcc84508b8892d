//! The HAProxy pods that the controller manages, as last discovered.

use std::sync::Arc;

use haptic_model::MinorVersion;
use haptic_stages::pod::{Endpoint, Pod};
use tokio::sync::watch;

/// A handle to discovery's results. Cheap to clone, and still readable after discovery has stopped.
#[derive(Clone, Debug)]
pub struct Fleet {
    pub pods: watch::Receiver<Arc<[Pod]>>,
    pub rejected: watch::Receiver<Arc<[RejectedPod]>>,
    /// The agents of the pods that are being deleted.
    pub terminating: watch::Receiver<Vec<Endpoint>>,
    pub seen_epoch: watch::Receiver<u64>,
    pub synced: watch::Receiver<bool>,
    pub wanted: watch::Sender<u64>,
    pub settled: watch::Receiver<u64>,
}

/// A pod that receives no configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedPod {
    pub name: Arc<str>,
    /// The reason, and how to fix it.
    pub reason: Arc<str>,
    pub kind: RejectionKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectionKind {
    /// The pod must be replaced.
    Incompatible,
    /// The kubelet has yet to deliver the pod's certificate, which is no failure.
    AwaitsCertificate,
}

/// One round of probes to every pod.
#[derive(Debug)]
#[must_use]
pub struct ProbeRound {
    number: u64,
    settled: watch::Receiver<u64>,
}

// === impl Fleet ===

impl Fleet {
    /// Returns the admitted pods, sorted by name. Empty before the initial list.
    pub fn pods(&self) -> watch::Receiver<Arc<[Pod]>> {
        self.pods.clone()
    }

    /// Returns the pods that receive no configuration, sorted by name.
    pub fn rejected(&self) -> watch::Receiver<Arc<[RejectedPod]>> {
        self.rejected.clone()
    }

    /// Returns the highest leader epoch that any agent has reported since discovery started. It never decreases.
    pub fn seen_epoch(&self) -> watch::Receiver<u64> {
        self.seen_epoch.clone()
    }

    /// Returns a flag that becomes true, permanently, once every pod in the initial list has responded or timed out.
    /// That takes at most 10 s after the list, which does not arrive while the API server is unavailable.
    pub fn synced(&self) -> watch::Receiver<bool> {
        self.synced.clone()
    }

    /// Probes every pod now, regardless of when it was last probed.
    pub fn probe_all(&self) -> ProbeRound {
        let mut number = 0;
        self.wanted.send_modify(|wanted| {
            *wanted += 1;
            number = *wanted;
        });
        ProbeRound {
            number,
            settled: self.settled.clone(),
        }
    }
}

// === impl ProbeRound ===

impl ProbeRound {
    /// Waits until a probe that started in this round has succeeded or failed for every pod, or until discovery stops.
    /// A hanging pod delays this by at most 10 s, but the wait for the initial pod list is unbounded.
    pub async fn completed(mut self) {
        // An error means that discovery has stopped, so no results will arrive.
        let _ = self.settled.wait_for(|settled| *settled >= self.number).await;
    }
}

/// Returns the lowest HAProxy version in the fleet, which templates are rendered for. `None` if no pod has reported
/// one.
pub fn lowest_version(fleet: &Fleet) -> Option<MinorVersion> {
    fleet.pods().borrow().iter().filter_map(|pod| pod.haproxy).min()
}
