//! Servers and backends that are out of service and wait for their last connections, and what becomes of their names.
//!
//! A pod that is not ready for a moment comes back under the name that its old server still has, as long as one long
//! connection holds that. HAProxy refuses a second server of the name, so the old one serves again.

use std::{collections::HashMap, time::Duration};

use haptic_haproxy::runtime::{Deletion, DeletionState};
use haptic_model::{Keyword, Op, Reason, ReasonCode};
use tokio::time::Instant;
use tracing::{debug, warn};

use crate::{
    engine::{AgentTask, DELETE_PAUSE},
    metrics::Deferred,
};

/// Under steady change deletions are gathered for so long: each round costs the worker two connections.
const GATHER: Duration = Duration::from_millis(200);

// === impl AgentTask ===

impl AgentTask {
    /// Tries what waits to be deleted, all in one batch.
    pub(crate) async fn delete_round(&mut self) {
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
                        metrics.deleted(Deferred::Gone);
                        false
                    }
                    Some(DeletionState::Stuck) => {
                        metrics.deleted(Deferred::Stuck);
                        warn!(%deletion, "HAProxy keeps this until the next reload: its configuration refers to it");
                        false
                    }
                    Some(DeletionState::Waiting) | None => true,
                });
            }
            Err(error) => debug!(%error, "could not try the waiting deletions"),
        }
        self.config.metrics.waiting_deletes(self.deletions.len());
        if !self.deletions.is_empty() {
            self.delete_at = Some(Instant::now() + self.delete_pause);
            self.delete_pause = (self.delete_pause * 2).min(DELETE_PAUSE.1);
        }
    }

    pub(crate) fn defer(&mut self, deletions: Vec<Deletion>) {
        if !deletions.is_empty() {
            self.deletions.extend(deletions);
            self.config.metrics.waiting_deletes(self.deletions.len());
            self.delete_pause = DELETE_PAUSE.0;
            let soon = Instant::now() + self.delete_pause;
            let due = self.last_delete.map_or(soon, |last| soon.max(last + GATHER));
            // Never later than it was, or changes that keep coming would put it off for ever.
            self.delete_at = Some(self.delete_at.map_or(due, |earlier| earlier.min(due)));
        }
    }

    /// Deletions that are in the way of these operations get one more try. Says why a reload is needed if one stays.
    pub(crate) async fn make_room(&mut self, ops: &[Op]) -> Option<Reason> {
        obstacle(&self.deletions, ops)?;
        self.delete_round().await;
        obstacle(&self.deletions, ops)
    }

    /// The operations to run in place of these: a server that is to be added and still waits is set instead, and waits no
    /// more. It is in maintenance, as one that was just added.
    pub(crate) fn take_back(&mut self, ops: &[Op]) -> Vec<Op> {
        let waiting = servers(&self.deletions);
        let (mut instead, mut back) = (Vec::with_capacity(ops.len()), Vec::new());
        for op in ops {
            match op {
                Op::ServerAdd { backend, server, address, port, weight, .. }
                    if waiting.contains_key(&(backend, server)) =>
                {
                    back.push((&**backend, &**server));
                    let (backend, server) = (|| backend.clone(), || server.clone());
                    instead.push(Op::ServerSetAddr {
                        backend: backend(),
                        server: server(),
                        address: *address,
                        port: *port,
                    });
                    instead.push(Op::ServerSetWeight { backend: backend(), server: server(), weight: *weight });
                }
                op => instead.push(op.clone()),
            }
        }
        self.deletions.retain(|deletion| {
            !matches!(deletion, Deletion::Server { backend, server, .. } if back.contains(&(backend, server)))
        });
        self.config.metrics.waiting_deletes(self.deletions.len());
        instead
    }
}

/// The first name that is to be made, and is that of something which cannot serve in its place.
fn obstacle(deletions: &[Deletion], ops: &[Op]) -> Option<Reason> {
    let waiting = servers(deletions);
    ops.iter().find_map(|op| match op {
        Op::ServerAdd { backend, server, keywords, .. } if *waiting.get(&(backend, server))? != Some(keywords) => {
            let message = format!(
                "server {backend}/{server}: a removed server of this name, with other settings, still finishes its \
                 connections"
            );
            Some(Reason::new(ReasonCode::ServerStructural, message))
        }
        Op::BackendAdd { name, .. } if deletions.contains(&Deletion::Backend { name: name.to_string() }) => {
            let message = format!("backend {name}: a removed backend of this name still finishes its connections");
            Some(Reason::new(ReasonCode::BackendStructural, message))
        }
        _ => None,
    })
}

/// The keywords of the servers that wait, by backend and name.
fn servers(deletions: &[Deletion]) -> HashMap<(&str, &str), Option<&[Keyword]>> {
    let servers = deletions.iter().filter_map(|deletion| match deletion {
        Deletion::Server { backend, server, keywords } => Some(((&**backend, &**server), keywords.as_deref())),
        Deletion::Backend { .. } => None,
    });
    servers.collect()
}
