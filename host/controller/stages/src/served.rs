//! Records the newest render that a pod has acknowledged, whose routes the load gate protects.

use std::sync::Arc;

use haptic_pipeline::load_gate::{Evidence, LastServed};

use crate::{
    bus::{EventBus, Subscription},
    events::{Event, EventKind},
    pod::PodOutcome,
};

pub(crate) struct ServedRecorder {
    events: Subscription,
    last_served: LastServed,
}

impl ServedRecorder {
    pub(crate) fn new(bus: &Arc<EventBus>, last_served: LastServed) -> Self {
        Self {
            events: bus.subscribe("ServedRecorder", &[EventKind::DeploymentCompleted]),
            last_served,
        }
    }

    /// Runs until the bus is closed.
    pub(crate) async fn run(mut self) {
        let mut recorded = None;
        while let Some(event) = self.events.next().await {
            let Event::DeploymentCompleted { render, reports, .. } = event else {
                continue;
            };
            // A slow pod may still report an older render.
            let is_served = reports
                .iter()
                .any(|report| report.outcome == PodOutcome::Serving && report.plan == render.plan());
            if is_served && Some(render.seq) > recorded {
                recorded = Some(render.seq);
                self.last_served
                    .record(&render.snapshot, &render.output, Evidence::Acknowledged);
            }
        }
    }
}
