//! Passes the keys of identity providers between the pods, so that a new one has them during a provider's outage.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};

use haptic_agent_api::{AgentClient, ClientError, KeyRing};
use parking_lot::Mutex;
use tokio::{task::JoinSet, time::timeout};

use crate::pod::Endpoint;

/// The time for which a new pod waits for the keys of other pods, some of which may be unreachable.
const COLLECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The newest keys of all pods for which a client exists.
///
/// That includes the pods that discovery is still probing, so a new leader cannot miss the old pods' keys because a new
/// pod has responded first.
#[derive(Default)]
pub(super) struct FleetKeys {
    ring: Mutex<KeyRing>,
    clients: Mutex<Vec<(Endpoint, Weak<AgentClient>)>>,
}

// === impl FleetKeys ===

impl FleetKeys {
    pub(super) fn register(&self, endpoint: &Endpoint, client: &Arc<AgentClient>) {
        let mut clients = self.clients.lock();
        clients.retain(|(_, client)| client.strong_count() > 0);
        clients.push((endpoint.clone(), Arc::downgrade(client)));
    }

    /// Exchanges keys with every pod.
    pub(super) async fn collect(self: &Arc<Self>) {
        let registered = self.clients.lock().clone();
        let live = registered
            .into_iter()
            .filter_map(|(endpoint, client)| Some((endpoint, client.upgrade()?)));
        let mut exchanges = JoinSet::new();
        for (pod, client) in live.collect::<HashMap<_, _>>() {
            let fleet = self.clone();
            exchanges.spawn(async move {
                if !matches!(timeout(COLLECT_TIMEOUT, fleet.exchange(&client)).await, Ok(Ok(()))) {
                    tracing::debug!(%pod, "could not read a pod's keys of identity providers");
                }
            });
        }
        exchanges.join_all().await;
    }

    /// Reads a pod's newer keys, and gives it those of the sources for which it has none. A pod that has keys gets newer
    /// ones only from the provider.
    pub(super) async fn exchange(&self, client: &AgentClient) -> Result<(), ClientError> {
        let mut request = self.ring.lock().message(|_| false);
        while let Some(response) = client.exchange_keys(&request).await? {
            let mut ring = self.ring.lock();
            let has_changed = ring.merge(response.keys);
            let next = ring.message(|keys| !response.known.contains_key(&keys.source));
            // A pod whose clock differs can discard the same keys every time.
            if !has_changed && (next.keys.is_empty() || next.keys == request.keys) {
                break;
            }
            request = next;
        }
        Ok(())
    }
}
