//! Reading and building Lease objects.

use std::time::Duration;

use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta},
};

use crate::election::ElectionSettings;

/// The annotation that holds the highest epoch so far.
pub const FENCING_EPOCH: &str = "haptic.rs/fencing-epoch";

/// A Lease to be written by its new or current holder, with the epoch.
pub(super) struct Claim {
    pub(super) lease: Lease,
    pub(super) epoch: u64,
}

/// Accessors for the election fields of a Lease.
pub(super) trait LeaseExt {
    fn holder(&self) -> Option<&str>;

    /// Returns the acquire time, which distinguishes terms of the same holder.
    fn acquired(&self) -> Option<&MicroTime>;

    /// Returns how long the Lease is valid without a renewal.
    fn duration(&self) -> Option<Duration>;

    /// Returns the highest epoch that any term may have used.
    fn epoch(&self) -> u64;

    fn set_epoch(&mut self, epoch: u64);
}

// === impl Claim ===

impl Claim {
    /// Builds the first write of a term. The write succeeds only if the Lease has not changed since it was read.
    pub(super) fn new(lease: Option<&Lease>, settings: &ElectionSettings, now: MicroTime, agent_epoch: u64) -> Self {
        let epoch = lease.map_or(0, LeaseExt::epoch).max(agent_epoch).saturating_add(1);
        let mut lease = lease.cloned().unwrap_or_else(|| Lease {
            metadata: ObjectMeta {
                namespace: Some(settings.namespace.clone()),
                name: Some(settings.name.clone()),
                ..ObjectMeta::default()
            },
            spec: None,
        });
        let transitions = lease.spec.as_ref().map(|spec| spec.lease_transitions.unwrap_or(0));
        let same_holder = lease.holder() == Some(&*settings.identity);
        let spec = lease.spec.get_or_insert_default();
        spec.holder_identity = Some(settings.identity.to_string());
        // Two terms never share an acquire time, even if the clock stalls or goes backwards.
        let acquire_time = spec
            .acquire_time
            .as_ref()
            .map_or(now.clone(), |before| now.clone().max(after(before)));
        spec.acquire_time = Some(acquire_time);
        spec.renew_time = Some(now);
        spec.lease_duration_seconds = Some(seconds(settings.lease_duration));
        spec.lease_transitions = Some(transitions.map_or(0, |count| if same_holder { count } else { count + 1 }));
        lease.set_epoch(epoch);
        Self { lease, epoch }
    }

    /// Builds a renewal of the current term.
    pub(super) fn renewed(lease: &Lease, settings: &ElectionSettings, now: MicroTime, epoch: u64) -> Self {
        let mut lease = lease.clone();
        let spec = lease.spec.get_or_insert_default();
        spec.renew_time = Some(now);
        spec.lease_duration_seconds = Some(seconds(settings.lease_duration));
        // The annotation may have been removed.
        lease.set_epoch(epoch);
        Self { lease, epoch }
    }

    /// Builds the release. The epoch is kept, so that the next term uses a higher one.
    pub(super) fn released(lease: &Lease, now: MicroTime, epoch: u64) -> Lease {
        let mut lease = lease.clone();
        lease.set_epoch(epoch);
        let spec = lease.spec.get_or_insert_default();
        let LeaseSpec {
            holder_identity,
            lease_duration_seconds,
            renew_time,
            ..
        } = spec;
        *holder_identity = None;
        *lease_duration_seconds = Some(1);
        *renew_time = Some(now);
        lease
    }

    /// Strips server-assigned metadata, so that a deleted Lease can be recreated in the same term.
    pub(super) fn for_recreation(mut self) -> Self {
        let ObjectMeta {
            namespace,
            name,
            annotations,
            labels,
            ..
        } = std::mem::take(&mut self.lease.metadata);
        self.lease.metadata = ObjectMeta {
            namespace,
            name,
            annotations,
            labels,
            ..ObjectMeta::default()
        };
        self
    }
}

// === impl Lease ===

impl LeaseExt for Lease {
    fn holder(&self) -> Option<&str> {
        self.spec
            .as_ref()?
            .holder_identity
            .as_deref()
            .filter(|holder| !holder.is_empty())
    }

    fn acquired(&self) -> Option<&MicroTime> {
        self.spec.as_ref()?.acquire_time.as_ref()
    }

    fn duration(&self) -> Option<Duration> {
        let seconds = self.spec.as_ref()?.lease_duration_seconds?;
        Some(Duration::from_secs(seconds.max(1).unsigned_abs().into()))
    }

    fn epoch(&self) -> u64 {
        let annotation = self
            .metadata
            .annotations
            .as_ref()
            .and_then(|annotations| annotations.get(FENCING_EPOCH));
        let stored = annotation.and_then(|text| text.parse().ok()).unwrap_or(0);
        let transitions = self.spec.as_ref().and_then(|spec| spec.lease_transitions).unwrap_or(0);
        u64::from(transitions.max(0).unsigned_abs()).max(stored)
    }

    fn set_epoch(&mut self, epoch: u64) {
        self.metadata
            .annotations
            .get_or_insert_default()
            .insert(FENCING_EPOCH.to_owned(), epoch.to_string());
    }
}

/// Returns the next timestamp that the API can distinguish from `time`.
fn after(time: &MicroTime) -> MicroTime {
    let next = time.0.checked_add(Duration::from_micros(1));
    MicroTime(next.unwrap_or(time.0))
}

/// Rounds up to whole seconds, as the API requires.
fn seconds(duration: Duration) -> i32 {
    let whole = duration.as_secs() + u64::from(duration.subsec_nanos() > 0);
    i32::try_from(whole.max(1)).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests;
