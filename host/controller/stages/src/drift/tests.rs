use std::time::Duration;

use haptic_pipeline::testing::compile;

use super::*;

/// Counts the drift triggers in ten minutes, with a new configuration every five seconds.
async fn count_triggers(interval: Duration) -> usize {
    let bus = EventBus::new();
    let mut seen = bus.observe("test", &[EventKind::DriftPreventionTriggered]);
    bus.start();
    let mut compiled = compile("global");
    compiled.settings.drift_prevention_interval = interval;
    let monitor = DriftPreventionMonitor::new(&bus, ActiveConfig::new(Arc::new(compiled)));
    tokio::spawn(async move {
        let mut ticks = tokio::time::interval(Duration::from_secs(5));
        loop {
            ticks.tick().await;
            bus.publish(Event::ConfigValidated {
                correlation: bus.correlate(),
                name: "a".into(),
                warnings: [].into(),
            });
        }
    });
    let ended = tokio::time::timeout(Duration::from_mins(10), monitor.run()).await;
    assert!(ended.is_err(), "the monitor runs until the bus is closed");
    std::iter::from_fn(|| seen.try_next()).count()
}

#[tokio::test(start_paused = true)]
async fn triggers_once_per_interval() {
    let count = count_triggers(Duration::from_mins(1)).await;
    assert!((9..=10).contains(&count), "{count}");
}

#[tokio::test(start_paused = true)]
async fn zero_interval_disables_trigger() {
    assert_eq!(count_triggers(Duration::ZERO).await, 0);
}
