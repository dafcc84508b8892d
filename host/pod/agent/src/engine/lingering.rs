//! Keeps a removed backend for the requests that had selected it.
//!
//! A request finds its backend in a map, and may then wait for authentication, its body or a retry before it connects.
//! An edit of a backend option replaces the backend, so such a request would find none, although its route still exists.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use haptic_haproxy::runtime::{Deletion, Executed, RuntimeError, WorkerStreams};
use haptic_model::Op;
use haptic_util::Backoff;
use tokio::time::{Instant, sleep};

use crate::engine::AgentTask;

/// How long an apply waits for those requests before it leaves the removal for later.
const APPLY_WAIT: Duration = Duration::from_millis(100);
/// The servers of such a backend get no updates, and their addresses may pass to other pods.
const MAX_LINGER: Duration = Duration::from_mins(1);
/// Each check lists all streams of the worker.
const CHECK_BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(10));

/// The backends that one change has removed from the maps.
pub(crate) struct LingeringBackends {
    /// The operations that remove them.
    ops: Vec<Op>,
    /// The epoch of the youngest request that may have selected one.
    epoch: u32,
    since: Instant,
    check_at: Instant,
    backoff: Duration,
}

/// Returns the backend from which an operation removes something.
fn removed_from(op: &Op) -> Option<&Arc<str>> {
    match op {
        Op::BackendUnpublish { name } | Op::BackendDel { name, .. } | Op::ServerDel { backend: name, .. } => Some(name),
        _ => None,
    }
}

fn changes_map(op: &Op) -> bool {
    matches!(
        op,
        Op::MapAdd { .. } | Op::MapSet { .. } | Op::MapDel { .. } | Op::MapReplace { .. } | Op::MapRetain { .. }
    )
}

impl AgentTask {
    /// Runs the operations, except for the removal of backends that a request may still need.
    pub(crate) async fn execute_gracefully(&mut self, ops: &[Op]) -> Result<Executed, RuntimeError> {
        let first_removal = ops.iter().position(|op| matches!(op, Op::BackendUnpublish { .. }));
        let Some(first_removal) = first_removal.filter(|first| ops[..*first].iter().any(changes_map)) else {
            return self.runtime.execute(ops, self.tree.base()).await;
        };

        let (switch, removal) = ops.split_at(first_removal);
        let switched = self.runtime.execute(switch, self.tree.base()).await?;

        let mut removal = removal.to_vec();
        if let Some(epoch) = self.wait_for_earlier_requests().await {
            self.linger(&mut removal, epoch);
        }
        let removed = self.runtime.execute(&removal, self.tree.base()).await?;
        Ok(Executed {
            ops: ops.len(),
            deferred: [switched.deferred, removed.deferred].concat(),
        })
    }

    /// Returns the epoch of the youngest request that began before this call and still waits afterwards.
    async fn wait_for_earlier_requests(&self) -> Option<u32> {
        let epoch = self.youngest_waiting(u32::MAX).await?;
        sleep(APPLY_WAIT).await;
        self.youngest_waiting(epoch).await
    }

    /// Returns the highest epoch up to `limit` of a request that still needs a server. Any may, if the worker does not
    /// respond.
    async fn youngest_waiting(&self, limit: u32) -> Option<u32> {
        let pid = self.running?.worker.pid;
        let worker = WorkerStreams::new(&self.launch.master_socket(), pid, self.config.runtime_timeout);
        let Ok(streams) = worker.list().await else {
            return Some(limit);
        };

        let waiting = streams.iter().filter(|stream| stream.needs_server);
        waiting.map(|stream| stream.epoch).filter(|epoch| *epoch <= limit).max()
    }

    /// Takes the operations that remove whole backends out of `removal`.
    fn linger(&mut self, removal: &mut Vec<Op>, epoch: u32) {
        let unpublishes = removal.iter().filter(|op| matches!(op, Op::BackendUnpublish { .. }));
        let backends: BTreeSet<_> = unpublishes.filter_map(removed_from).cloned().collect();
        let is_kept = |op: &mut Op| removed_from(op).is_some_and(|name| backends.contains(name));

        let now = Instant::now();
        self.lingering.push(LingeringBackends {
            ops: removal.extract_if(.., is_kept).collect(),
            epoch,
            since: now,
            check_at: now + CHECK_BACKOFF.initial,
            backoff: CHECK_BACKOFF.initial,
        });
    }

    pub(crate) fn lingering_check_at(&self) -> Option<Instant> {
        self.lingering.iter().map(|backends| backends.check_at).min()
    }

    /// Removes the backends whose requests have all connected or ended.
    pub(crate) async fn check_lingering(&mut self) {
        let now = Instant::now();
        let due: Vec<_> = self.lingering.extract_if(.., |kept| kept.check_at <= now).collect();
        for mut kept in due {
            let deadline = kept.since + MAX_LINGER;
            if now < deadline && self.youngest_waiting(kept.epoch).await.is_some() {
                kept.backoff = CHECK_BACKOFF.after(kept.backoff);
                kept.check_at = deadline.min(now + kept.backoff);
                self.lingering.push(kept);
            } else {
                self.remove_now(&kept.ops).await;
            }
        }
    }

    /// Removes the lingering backends that `ops` adds again, so that their names can be reused like those of any other.
    pub(crate) async fn release_lingering(&mut self, ops: &[Op]) {
        let added = ops.iter().filter_map(|op| match op {
            Op::BackendAdd { name, .. } => Some(name),
            _ => None,
        });
        let added: BTreeSet<_> = added.collect();

        let mut released = Vec::new();
        for kept in &mut self.lingering {
            let is_added = |op: &mut Op| removed_from(op).is_some_and(|name| added.contains(name));
            released.extend(kept.ops.extract_if(.., is_added));
        }
        if !released.is_empty() {
            self.remove_now(&released).await;
        }
    }

    async fn remove_now(&mut self, ops: &[Op]) {
        match self.runtime.execute(ops, self.tree.base()).await {
            Ok(executed) => self.defer(executed.deferred),
            Err(error) => {
                tracing::warn!(%error, "failed to remove a backend; reloading");
                self.inventory = None;
            }
        }
    }

    pub(crate) fn is_lingering(&self, backend: &str) -> bool {
        let mut ops = self.lingering.iter().flat_map(|kept| &kept.ops);
        ops.any(|op| matches!(op, Op::BackendUnpublish { name } if **name == *backend))
    }

    /// Returns the servers and backends that the worker still has, although the configuration lacks them.
    pub(crate) fn pending_deletions(&self) -> impl Iterator<Item = Deletion> {
        let lingering = self.lingering.iter().flat_map(|kept| &kept.ops);
        self.deletions
            .iter()
            .cloned()
            .chain(lingering.filter_map(Deletion::from_op))
    }
}
