//! The Reconciler: immediately triggers a reconciliation for every event that can change the render. The only
//! debouncing is in the watcher. A reconciliation that failed on an API server read is retried with backoff.

use std::sync::Arc;

use haptic_pipeline::clock::sleep_until_due;
use haptic_util::{Backoff, BackoffState, Jitter};
use tokio::time::Instant;

use crate::{
    bus::{EventBus, Subscription},
    events::{Cause, Event, EventKind, Trigger},
};

pub struct Reconciler {
    bus: Arc<EventBus>,
    events: Subscription,
    backoff: BackoffState,
    /// The pending retry and its due time.
    retry: Option<(Instant, Event)>,
}

// === impl Reconciler ===

impl Reconciler {
    pub fn new(bus: &Arc<EventBus>) -> Self {
        let events = bus.subscribe(
            "Reconciler",
            &[
                EventKind::ResourceIndexUpdated,
                EventKind::HTTPResourceUpdated,
                EventKind::IndexSynchronized,
                EventKind::BecameLeader,
                EventKind::DriftPreventionTriggered,
                EventKind::ConfigValidated,
                EventKind::RenderGateCompleted,
                EventKind::TemplateRendered,
                EventKind::ReconciliationFailed,
            ],
        );
        let backoff = BackoffState::new(Backoff::default(), Jitter::random());
        Self {
            bus: bus.clone(),
            events,
            backoff,
            retry: None,
        }
    }

    /// Runs until the bus is closed.
    pub async fn run(mut self) {
        loop {
            let due = self.retry.as_ref().map(|(due, _)| *due);
            tokio::select! {
                event = self.events.next() => match event {
                    Some(event) => self.handle(&event),
                    None => return,
                },
                () = sleep_until_due(due) => self.bus.publish(self.retry.take().expect("a retry is due").1),
            }
        }
    }

    fn handle(&mut self, event: &Event) {
        let correlation = event.correlation();
        match event {
            Event::ReconciliationFailed { error, trigger, .. } if error.is_transient() => {
                let due = Instant::now() + self.backoff.next_delay(None);
                self.retry = Some((
                    due,
                    Event::ReconciliationTriggered {
                        correlation,
                        trigger: trigger.clone(),
                    },
                ));
            }
            Event::ReconciliationFailed { .. } | Event::TemplateRendered { .. } => {
                self.backoff.reset();
                self.retry = None;
            }
            _ => {
                if let Some(trigger) = trigger_for(event) {
                    self.bus
                        .publish(Event::ReconciliationTriggered { correlation, trigger });
                }
            }
        }
    }
}

/// Returns the trigger for an event. Changes during the initial sync have none, because `IndexSynchronized` follows.
/// Neither do verdicts that leave the render's inputs unchanged.
fn trigger_for(event: &Event) -> Option<Trigger> {
    let now = Instant::now();
    let trigger = match event {
        Event::ResourceIndexUpdated { change, .. } if change.initial_sync => return None,
        Event::ResourceIndexUpdated { change, .. } => Trigger::new(Cause::Resource(change.clone()), change.since),
        Event::HTTPResourceUpdated { .. } => Trigger::new(Cause::HttpContent, now),
        Event::IndexSynchronized { .. } => Trigger::new(Cause::Synchronized, now),
        Event::BecameLeader { epoch, .. } => Trigger::new(Cause::Leadership { epoch: *epoch }, now),
        Event::DriftPreventionTriggered { .. } => Trigger::new(Cause::Drift, now),
        Event::ConfigValidated { name, .. } => Trigger::new(Cause::Config { name: name.clone() }, now),
        Event::RenderGateCompleted { outcome, .. } if outcome.quarantined > 0 => Trigger::new(
            Cause::Quarantined {
                units: outcome.quarantined,
            },
            now,
        ),
        _ => return None,
    };
    Some(trigger)
}

#[cfg(test)]
mod tests;
