//! The decisions of checks, which are read from the agents for each request of the page.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use haptic_stages::{agent::Connect, pod::Pod};
use serde::Serialize;
use tokio::{task::JoinSet, time::timeout};

use crate::overview::document::MAX_PODS;

/// Time after which a pod is left out of the totals.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of checks listed.
const MAX_CHECKS: usize = 100;

#[derive(Debug, Serialize)]
pub struct RequestChecks {
    /// The number of pods that the totals include.
    pods: usize,
    total: usize,
    /// The checks with the most requests.
    shown: Vec<CheckEntry>,
}

#[derive(Debug, Default, Serialize)]
struct CheckEntry {
    namespace: String,
    check: String,
    requests: u64,
    outcomes: BTreeMap<String, u64>,
    seconds: f64,
}

// === impl RequestChecks ===

impl RequestChecks {
    pub(super) async fn read(pods: &[Pod], connect: &Connect) -> Self {
        let mut reads = JoinSet::new();
        for agent in pods.iter().take(MAX_PODS).map(|pod| connect(&pod.endpoint)) {
            reads.spawn(async move { timeout(READ_TIMEOUT, agent.check_totals()).await.ok()?.ok() });
        }
        let responses: Vec<_> = reads.join_all().await.into_iter().flatten().collect();
        let mut entries = BTreeMap::new();
        for totals in responses.iter().flatten() {
            let entry = entries
                .entry((&totals.namespace, &totals.check))
                .or_insert_with(|| CheckEntry {
                    namespace: totals.namespace.clone(),
                    check: totals.check.clone(),
                    ..CheckEntry::default()
                });
            entry.seconds += totals.seconds;
            for (outcome, count) in &totals.outcomes {
                entry.requests = entry.requests.saturating_add(*count);
                let sum = entry.outcomes.entry(outcome.clone()).or_default();
                *sum = sum.saturating_add(*count);
            }
        }
        let mut shown: Vec<_> = entries.into_values().filter(|entry| entry.requests > 0).collect();
        let total = shown.len();
        shown.sort_by_key(|entry| Reverse(entry.requests));
        shown.truncate(MAX_CHECKS);
        Self {
            pods: responses.len(),
            total,
            shown,
        }
    }
}
