//! Decides whether an iteration may start without watches that are forbidden, or whose CRD is gone.
//!
//! A running controller continues without them, so a new one does too. Their objects count as absent. If their absence
//! is unsafe, as for policies, all objects of that namespace are skipped.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use haptic_kubernetes::States;
use haptic_store::WatchedResource;
use tokio::{sync::watch, time::timeout};

use super::Predecessor;

/// How long the watches must stay blocked. A starting API server briefly forbids requests that it later allows.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The watches that existed before this iteration.
pub(super) enum EarlierWatches {
    /// The configuration has never been active.
    Nothing,
    /// The same configuration was active in an earlier iteration or process.
    SameConfig,
    Predecessor {
        resources: Vec<WatchedResource>,
        states: watch::Receiver<States>,
    },
}

/// The cost of starting without the blocked watches.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct BlockedWatches {
    /// The namespaces whose objects must be skipped.
    pub(super) unsafe_namespaces: BTreeSet<Arc<str>>,
    /// Whether some resource is blocked in all its namespaces.
    pub(super) has_unread_resource: bool,
}

impl EarlierWatches {
    pub(super) fn new(predecessor: Option<&Predecessor>, was_active: bool) -> Self {
        match predecessor {
            Some(Predecessor { compiled, states, .. }) => Self::Predecessor {
                resources: compiled.get().store.lock().resources().cloned().collect(),
                states: states.clone(),
            },
            None if was_active => Self::SameConfig,
            None => Self::Nothing,
        }
    }

    /// Waits until every resource has synced or is blocked in a way that does not prevent the start.
    pub(super) async fn wait_until_blocked(
        &self,
        resources: &[WatchedResource],
        mut states: watch::Receiver<States>,
    ) -> BlockedWatches {
        loop {
            if states
                .wait_for(|states| self.assess(resources, states).is_some())
                .await
                .is_err()
            {
                return std::future::pending().await;
            }
            _ = timeout(
                GRACE_PERIOD,
                states.wait_for(|states| self.assess(resources, states).is_none()),
            )
            .await;
            let blocked = self.assess(resources, &states.borrow());
            if let Some(blocked) = blocked {
                return blocked;
            }
        }
    }

    fn assess(&self, resources: &[WatchedResource], states: &States) -> Option<BlockedWatches> {
        let mut blocked = None::<BlockedWatches>;
        for resource in resources {
            let state = states.get(&resource.name)?;
            if state.is_synced() {
                continue;
            }
            let scopes = state.blocked_scopes()?;
            let blocked = blocked.get_or_insert_default();
            blocked.has_unread_resource |= scopes.len() >= resource.namespaces.len();
            for scope in scopes {
                if !self.tolerates(resource, scope.as_deref()) {
                    return None;
                }
                // Objects that were deleted with their CRD are restored from a Secret.
                if resource.retain_on_crd_deletion && !state.is_missing() {
                    blocked.unsafe_namespaces.insert(scope?);
                }
            }
        }
        blocked
    }

    /// A watch that a change adds must work, so that the change is rejected instead of having no effect.
    fn tolerates(&self, resource: &WatchedResource, namespace: Option<&str>) -> bool {
        match (self, namespace) {
            (Self::SameConfig, _) | (Self::Nothing, Some(_)) => true,
            (Self::Nothing, None) => false,
            (Self::Predecessor { resources, .. }, Some(namespace)) => resources.iter().any(|earlier| {
                earlier.name == resource.name && earlier.namespaces.iter().any(|name| **name == *namespace)
            }),
            (Self::Predecessor { states, .. }, None) => states
                .borrow()
                .get(&resource.name)
                .is_some_and(|state| state.blocked_scopes().is_some()),
        }
    }
}

/// Waits until a resource whose absence is unsafe can be read in one of the skipped namespaces.
pub(super) async fn wait_until_readable(
    resources: &[WatchedResource],
    skipped: &BTreeSet<Arc<str>>,
    mut states: watch::Receiver<States>,
) {
    let is_blocked = |states: &States, namespace: &Arc<str>| {
        let policies = resources.iter().filter(|resource| resource.retain_on_crd_deletion);
        policies
            .filter_map(|resource| states.get(&resource.name))
            .any(|state| state.awaits_list_of(namespace))
    };
    if states
        .wait_for(|states| skipped.iter().any(|namespace| !is_blocked(states, namespace)))
        .await
        .is_err()
    {
        std::future::pending::<()>().await;
    }
}
