//! The KeyRelay (leader-only): exchanges the keys of identity providers with each pod at an interval. The leader so has
//! them when all pods are replaced at once, and a pod that cannot reach a provider gets them from the others.

use std::{collections::HashMap, sync::Arc, time::Duration};

use tokio::{
    task::JoinSet,
    time::{MissedTickBehavior, interval},
};

use crate::{
    agent::{Agent, Connect},
    bus::{EventBus, Subscription},
    events::{Event, EventKind},
    pod::{Endpoint, Pod},
};

/// It is also the timeout of an exchange.
const INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct KeyRelay {
    events: Subscription,
    connect: Connect,
    agents: HashMap<Endpoint, Arc<dyn Agent>>,
}

// === impl KeyRelay ===

impl KeyRelay {
    pub(crate) fn new(bus: &Arc<EventBus>, connect: Connect) -> Self {
        Self {
            events: bus.subscribe("KeyRelay", &[EventKind::HAProxyPodsDiscovered]),
            connect,
            agents: HashMap::new(),
        }
    }

    /// Runs until the bus is closed.
    pub(crate) async fn run(mut self) {
        let mut ticks = interval(INTERVAL);
        let mut exchanges = JoinSet::new();
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                event = self.events.next() => match event {
                    Some(Event::HAProxyPodsDiscovered { pods, .. }) => self.update_agents(&pods),
                    Some(_) => {}
                    None => return,
                },
                _ = ticks.tick() => {}
            }
            exchanges.shutdown().await;
            for agent in self.agents.values() {
                let agent = agent.clone();
                exchanges.spawn(async move {
                    // The Deployer reports a pod that is unreachable.
                    if let Err(error) = agent.exchange_keys().await {
                        tracing::debug!(%error, "could not exchange the keys of identity providers");
                    }
                });
            }
        }
    }

    fn update_agents(&mut self, pods: &[Pod]) {
        let mut previous = std::mem::take(&mut self.agents);
        for Pod { endpoint, .. } in pods {
            let agent = previous.remove(endpoint).unwrap_or_else(|| (self.connect)(endpoint));
            self.agents.insert(endpoint.clone(), agent);
        }
    }
}
