//! The ResourceWatcher: debounces the changes to each resource's index and publishes `ResourceIndexUpdated`. The index
//! itself is updated immediately. This is the only debounce in the controller.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::{
    bus::EventBus,
    events::{ChangedObject, Event, ResourceChange},
};

/// Maximum delay for a continuous burst, in debounce intervals.
const MAX_WINDOWS: u32 = 5;

/// The debounce windows of all watched resources.
#[derive(Debug, Default)]
pub struct ResourceWatcher {
    windows: BTreeMap<Arc<str>, Window>,
}

/// The debounce state of one resource. The first change after a quiet interval is published immediately. Later ones
/// coalesce until the resource has been quiet for one interval, for at most five intervals.
#[derive(Debug)]
struct Window {
    interval: Duration,
    last: Option<Instant>,
    pending: Option<ResourceChange>,
}

// === impl ResourceWatcher ===

impl ResourceWatcher {
    /// Sets the debounce intervals and keeps pending changes. An interval of zero disables debouncing.
    pub fn configure(&mut self, intervals: impl IntoIterator<Item = (Arc<str>, Duration)>) {
        let mut earlier = std::mem::take(&mut self.windows);
        for (resource, interval) in intervals {
            let window = match earlier.remove(&resource) {
                Some(window) => Window { interval, ..window },
                None => Window {
                    interval,
                    last: None,
                    pending: None,
                },
            };
            self.windows.insert(resource, window);
        }
    }

    /// Reports a change that was applied to the index. It is published now or by [`Self::publish_due`].
    pub fn changed(&mut self, bus: &EventBus, resource: &Arc<str>, object: ChangedObject) {
        let change = ResourceChange::one(resource.clone(), object, Instant::now());
        let ready = match self.windows.get_mut(resource) {
            Some(window) => window.debounce(change),
            None => Some(change),
        };
        if let Some(change) = ready {
            publish(bus, change);
        }
    }

    /// Returns when [`Self::publish_due`] should next be called.
    pub fn due(&self) -> Option<Instant> {
        self.windows.values().filter_map(Window::due).min()
    }

    pub fn publish_due(&mut self, bus: &EventBus) {
        let now = Instant::now();
        for window in self
            .windows
            .values_mut()
            .filter(|window| window.due().is_some_and(|due| due <= now))
        {
            if let Some(change) = window.pending.take() {
                publish(bus, change);
            }
        }
    }
}

// === impl Window ===

impl Window {
    fn debounce(&mut self, mut change: ResourceChange) -> Option<ResourceChange> {
        let now = change.since;
        let quiet = self.last.is_none_or(|last| now >= last + self.interval);
        self.last = Some(now);
        if quiet && self.pending.is_none() {
            return Some(change);
        }
        if let Some(older) = self.pending.take() {
            change.absorb(older);
        }
        self.pending = Some(change);
        None
    }

    fn due(&self) -> Option<Instant> {
        let pending = self.pending.as_ref()?;
        let quiet = self.last? + self.interval;
        Some(quiet.min(pending.since + self.interval * MAX_WINDOWS))
    }
}

fn publish(bus: &EventBus, change: ResourceChange) {
    bus.publish(Event::ResourceIndexUpdated {
        correlation: bus.correlate(),
        change,
    });
}

#[cfg(test)]
mod tests;
