#![allow(clippy::unwrap_used, reason = "tests")]

use std::{sync::Arc, time::Duration};

use haptic_model::ObjectRef;
use tokio::time::{Instant, advance};

use crate::{
    bus::{EventBus, Subscription},
    events::{Change, ChangedObject, Event, EventKind},
    watcher::ResourceWatcher,
};

const WINDOW: Duration = Duration::from_millis(100);

struct Fixture {
    bus: Arc<EventBus>,
    events: Subscription,
    watcher: ResourceWatcher,
}

#[tokio::test(start_paused = true)]
async fn first_change_passes_immediately_and_later_ones_coalesce() {
    let mut fixture = Fixture::with_window(WINDOW);
    fixture.change("a");
    assert_eq!(fixture.published(), Some(1));
    fixture.wait(10).await;
    fixture.change("b");
    fixture.wait(50).await;
    fixture.change("c");
    assert_eq!(fixture.published(), None);
    // The event is published 100 ms after the last change.
    fixture.wait(99).await;
    assert_eq!(fixture.published(), None);
    fixture.wait(1).await;
    assert_eq!(fixture.published(), Some(2));
}

#[tokio::test(start_paused = true)]
async fn burst_is_delayed_at_most_five_windows() {
    let mut fixture = Fixture::with_window(WINDOW);
    fixture.change("a");
    assert_eq!(fixture.published(), Some(1));
    let started = Instant::now();
    let mut published = None;
    while published.is_none() {
        fixture.wait(20).await;
        published = fixture.published();
        fixture.change("b");
    }
    // The first delayed change arrives 20 ms after the one that was published.
    assert_eq!(started.elapsed(), Duration::from_millis(20) + 5 * WINDOW);
}

#[tokio::test(start_paused = true)]
async fn zero_interval_disables_debouncing() {
    let mut fixture = Fixture::with_window(Duration::ZERO);
    for name in ["a", "b", "c"] {
        fixture.change(name);
        assert_eq!(fixture.published(), Some(1));
    }
    assert_eq!(fixture.watcher.due(), None);
}

#[tokio::test(start_paused = true)]
async fn debounces_each_resource_separately() {
    let mut fixture = Fixture::with_window(WINDOW);
    fixture.change("a");
    assert_eq!(fixture.published(), Some(1));
    fixture.change_object("ingresses", "b");
    assert_eq!(fixture.published(), Some(1), "the other resource has its own window");
}

impl Fixture {
    fn with_window(window: Duration) -> Self {
        let bus = EventBus::new();
        let events = bus.subscribe("test", &[EventKind::ResourceIndexUpdated]);
        bus.start();
        let mut watcher = ResourceWatcher::default();
        watcher.configure([("services".into(), window), ("ingresses".into(), window)]);
        Self { bus, events, watcher }
    }

    fn change(&mut self, name: &str) {
        self.change_object("services", name);
    }

    fn change_object(&mut self, resource: &str, name: &str) {
        let object = ChangedObject {
            object: ObjectRef::new("Service", "shop", name),
            change: Change::Changed,
        };
        self.watcher.changed(&self.bus, &resource.into(), object);
    }

    async fn wait(&mut self, millis: u64) {
        advance(Duration::from_millis(millis)).await;
        self.watcher.publish_due(&self.bus);
    }

    /// Returns the number of changes in the next published event.
    fn published(&mut self) -> Option<usize> {
        (self.events.depth() > 0).then(|| {
            let Some(Event::ResourceIndexUpdated { change, .. }) = self.events.try_next() else {
                unreachable!()
            };
            change.total
        })
    }
}
