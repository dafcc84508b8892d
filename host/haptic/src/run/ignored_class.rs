//! Logs the Ingresses that a running controller skips because of their class.

use std::time::Duration;

use haptic_admin::overview::Overview;
use haptic_command::ignored_class::IgnoredIngressTracker;
use tokio::{task::block_in_place, time::sleep};
use tokio_util::sync::CancellationToken;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The minimum time between two groups of log lines.
const QUIET_TIME: Duration = Duration::from_secs(5);
/// The maximum number of classes in one group of log lines.
const MAX_LISTED: usize = 5;

/// Logs each Ingress once when it becomes ignored, until `stop` is cancelled.
pub(super) async fn log(overview: Overview, stop: CancellationToken) {
    let mut tracker = IgnoredIngressTracker::default();
    let mut interval = POLL_INTERVAL;
    loop {
        // The last pass covers a run that is shorter than the interval.
        let is_last = stop.run_until_cancelled(sleep(interval)).await.is_none();
        let ignored = block_in_place(|| {
            overview.explain(|pipeline| tracker.update(pipeline.renderer, pipeline.snapshot, pipeline.rendered))
        });
        let ignored = ignored.unwrap_or_default();
        let (listed, others) = ignored.split_at(ignored.len().min(MAX_LISTED));
        for class in listed {
            tracing::info!(target: "haptic::ignored_class", "{}", class.summary());
        }
        if !others.is_empty() {
            let ingresses: usize = others.iter().map(|class| class.objects.len()).sum();
            tracing::info!(target: "haptic::ignored_class", ingresses, classes = others.len(), "more Ingresses are ignored because of their class");
        }
        if is_last {
            return;
        }
        interval = if ignored.is_empty() { POLL_INTERVAL } else { QUIET_TIME };
    }
}
