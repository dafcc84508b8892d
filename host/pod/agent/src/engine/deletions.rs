//! Deferred deletion of servers and backends that are still draining connections, and reuse of their names.
//!
//! A pod that is briefly unready returns under the name of its old server, which exists for as long as one long-lived
//! connection stays open. HAProxy rejects a duplicate server name, so the agent reuses the old server. The same holds
//! for a backend whose last route is removed and added again.

use std::{collections::HashMap, time::Duration};

use haptic_haproxy::runtime::{Deletion, DeletionState};
use haptic_model::{Keyword, Op, Reason, ReasonCode};
use tokio::time::Instant;
use tracing::{debug, warn};

use crate::{
    engine::{AgentTask, DELETE_BACKOFF},
    metrics::DeletionOutcome,
};

/// Under continuous change, deletions are batched for this long, because each batch opens two connections to the
/// worker.
const BATCH_WINDOW: Duration = Duration::from_millis(200);

// === impl AgentTask ===

impl AgentTask {
    /// Retries all pending deletions in one batch.
    pub(crate) async fn retry_deletions(&mut self) {
        self.delete_at = None;
        if self.deletions.is_empty() {
            return;
        }
        self.last_delete = Some(Instant::now());
        match self.runtime.try_delete(&self.deletions).await {
            Ok(states) => {
                let mut states = states.into_iter();
                let metrics = &self.config.metrics;
                self.deletions.retain(|deletion| match states.next() {
                    Some(DeletionState::Gone) => {
                        metrics.deleted(DeletionOutcome::Gone);
                        false
                    }
                    Some(DeletionState::Stuck) => {
                        metrics.deleted(DeletionOutcome::Stuck);
                        warn!(%deletion, "deletion postponed until the next reload: the configuration still references it");
                        false
                    }
                    Some(DeletionState::Waiting) | None => true,
                });
            }
            Err(error) => debug!(%error, "failed to retry pending deletions"),
        }
        self.config.metrics.set_pending_deletes(self.deletions.len());
        if !self.deletions.is_empty() {
            self.delete_at = Some(Instant::now() + self.delete_backoff);
            self.delete_backoff = DELETE_BACKOFF.after(self.delete_backoff);
        }
    }

    pub(crate) fn defer(&mut self, deletions: Vec<Deletion>) {
        if !deletions.is_empty() {
            self.deletions.extend(deletions);
            self.config.metrics.set_pending_deletes(self.deletions.len());
            self.delete_backoff = DELETE_BACKOFF.initial;
            let soon = Instant::now() + self.delete_backoff;
            let due = self.last_delete.map_or(soon, |last| soon.max(last + BATCH_WINDOW));
            // Never move the deadline back, or a steady stream of changes would postpone it forever.
            self.delete_at = Some(self.delete_at.map_or(due, |earlier| earlier.min(due)));
        }
    }

    /// Retries pending deletions if any of them holds a name that `ops` needs. Returns the reason for a reload if a
    /// conflict remains.
    pub(crate) async fn resolve_name_conflicts(&mut self, ops: &[Op]) -> Option<Reason> {
        self.release_lingering(ops).await;
        find_conflict(&self.deletions, ops)?;
        self.retry_deletions().await;
        find_conflict(&self.deletions, ops)
    }

    /// Rewrites `ops` so that adding a server that is pending deletion updates that server and cancels its deletion.
    /// The reused server is in maintenance mode, and a reused backend is unpublished, like newly added ones.
    pub(crate) fn reuse_pending(&mut self, ops: &[Op]) -> Vec<Op> {
        let pending = servers(&self.deletions);
        let pending_backends = backends(&self.deletions);
        let mut rewritten = Vec::with_capacity(ops.len());
        let mut reused = Vec::new();
        let mut kept = Vec::new();
        for op in ops {
            match op {
                Op::BackendAdd { name, profile, .. } if pending_backends.get(&**name) == Some(&Some(&**profile)) => {
                    kept.push(&**name);
                }
                Op::ServerAdd {
                    backend,
                    server,
                    address,
                    port,
                    weight,
                    ..
                } if pending.contains_key(&(backend, server)) => {
                    reused.push((&**backend, &**server));
                    let backend = || backend.clone();
                    let server = || server.clone();
                    rewritten.push(Op::ServerSetAddr {
                        backend: backend(),
                        server: server(),
                        address: *address,
                        port: *port,
                    });
                    rewritten.push(Op::ServerSetWeight {
                        backend: backend(),
                        server: server(),
                        weight: *weight,
                    });
                }
                op => rewritten.push(op.clone()),
            }
        }
        self.deletions.retain(|deletion| match deletion {
            Deletion::Server { backend, server, .. } => !reused.contains(&(backend, server)),
            Deletion::Backend { name, .. } => !kept.contains(&name.as_str()),
        });
        self.config.metrics.set_pending_deletes(self.deletions.len());
        rewritten
    }
}

/// Finds the first operation that adds a name still held by a server or backend that cannot be reused.
fn find_conflict(deletions: &[Deletion], ops: &[Op]) -> Option<Reason> {
    let pending = servers(deletions);
    let pending_backends = backends(deletions);
    ops.iter().find_map(|op| match op {
        Op::ServerAdd {
            backend,
            server,
            keywords,
            ..
        } if *pending.get(&(backend, server))? != Some(keywords) => {
            let message = format!(
                "server {backend}/{server}: a removed server with the same name and different settings is still \
                 draining connections"
            );
            Some(Reason::new(ReasonCode::ServerStructural, message))
        }
        Op::BackendAdd { name, profile, .. } if *pending_backends.get(&**name)? != Some(&**profile) => {
            let message = format!(
                "backend {name}: a removed backend with the same name and different settings is still draining \
                 connections"
            );
            Some(Reason::new(ReasonCode::BackendStructural, message))
        }
        _ => None,
    })
}

/// Returns the keywords of the servers that are pending deletion, keyed by backend and server name.
fn servers(deletions: &[Deletion]) -> HashMap<(&str, &str), Option<&[Keyword]>> {
    let servers = deletions.iter().filter_map(|deletion| match deletion {
        Deletion::Server {
            backend,
            server,
            keywords,
        } => Some(((&**backend, &**server), keywords.as_deref())),
        Deletion::Backend { .. } => None,
    });
    servers.collect()
}

/// Returns the profiles of the backends that are pending deletion, keyed by name.
fn backends(deletions: &[Deletion]) -> HashMap<&str, Option<&str>> {
    let backends = deletions.iter().filter_map(|deletion| match deletion {
        Deletion::Backend { name, profile } => Some((&**name, profile.as_deref())),
        Deletion::Server { .. } => None,
    });
    backends.collect()
}
