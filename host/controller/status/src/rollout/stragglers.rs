//! The pods that miss changes which other pods run.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use haptic_model::PlanId;
use tokio::time::Instant;

use super::{OutOfSyncReason, PodRecord, Rollout};

/// The time after which the statuses of other objects no longer wait for a pod that does not respond.
const SILENT_AFTER: Duration = Duration::from_secs(5);
/// The time after which a pod that misses a change leaves the Service.
const OUT_OF_DATE_AFTER: Duration = Duration::from_secs(30);

impl Rollout {
    /// Returns whether some pod runs the plan, and all others are unreachable.
    pub(crate) fn is_run_by_reachable_pods(&self, plan: PlanId) -> bool {
        let is_awaited = |record: &PodRecord| match record.out_of_sync(plan) {
            None => false,
            Some(OutOfSyncReason::Scheduled) => true,
            Some(OutOfSyncReason::NoReport) => !record.has_missed_for(SILENT_AFTER),
            Some(_) => !record.is_unreachable && !record.has_missed_for(OUT_OF_DATE_AFTER),
        };
        self.rejected().next().is_none()
            && self.all().any(|(_, record)| record.out_of_sync(plan).is_none())
            && !self.all().any(|(_, record)| is_awaited(record))
    }

    /// Returns the pods that should leave the Service, given those that have left it.
    ///
    /// They never outnumber the pods that take changes, because the controller itself may be the one that is cut off.
    pub(crate) fn out_of_date(&self, marked: &BTreeSet<Arc<str>>) -> BTreeSet<Arc<str>> {
        let is_working = |record: &PodRecord| {
            record
                .status
                .as_ref()
                .is_some_and(|status| status.consecutive_errors == 0)
        };
        let (mut stale, others): (Vec<_>, Vec<_>) = self.all().partition(|(name, record)| {
            record.has_missed_for(OUT_OF_DATE_AFTER) || marked.contains(*name) && !is_working(record)
        });
        stale.sort_by_key(|(name, _)| !marked.contains(*name));
        stale.truncate(
            others
                .iter()
                .filter(|(_, record)| record.status.is_none() || is_working(record))
                .count(),
        );
        stale.into_iter().map(|(name, _)| name.clone()).collect()
    }

    /// Returns when the results of the methods above change without an event.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let starts = self.all().filter_map(|(_, record)| record.missing_since);
        let deadlines = starts.flat_map(|since| [since + SILENT_AFTER, since + OUT_OF_DATE_AFTER]);
        deadlines.filter(|deadline| *deadline > Instant::now()).min()
    }

    pub(super) fn record_served(&mut self, seq: u64, plan: PlanId) {
        if self.served.is_some_and(|(newest, _)| newest > seq) {
            return;
        }
        self.served = Some((seq, plan));
        for record in self.pods.values_mut() {
            let has_plan = record
                .status
                .as_ref()
                .is_some_and(|status| status.applied_plan == Some(plan));
            if has_plan || record.out_of_sync(plan).is_none() {
                record.missing_since = None;
            } else {
                record.missing_since.get_or_insert_with(Instant::now);
            }
        }
    }
}

impl PodRecord {
    fn has_missed_for(&self, duration: Duration) -> bool {
        self.missing_since.is_some_and(|since| since.elapsed() >= duration)
    }
}
