#![allow(clippy::unwrap_used, reason = "tests")]

use std::{sync::Arc, time::Duration};

use haptic_model::{Finding, FindingCode};
use haptic_pipeline::execute::{Phase, PipelineError};
use tokio::time::Instant;

use crate::{
    bus::EventBus,
    events::{Correlation, Event, EventKind},
    reconciler::Reconciler,
    testing::{change, index_updated, next, render, trigger},
};

#[tokio::test(start_paused = true)]
async fn triggers_immediately_except_during_initial_sync() {
    let bus = EventBus::new();
    let mut triggers = bus.subscribe("test", &[EventKind::ReconciliationTriggered]);
    let reconciler = tokio::spawn(Reconciler::new(&bus).run());
    bus.start();
    let started = Instant::now();

    let mut initial = change("services", "a");
    initial.initial_sync = true;
    bus.publish(Event::ResourceIndexUpdated {
        correlation: Correlation(1),
        change: initial,
    });
    bus.publish(Event::IndexSynchronized {
        correlation: Correlation(2),
    });
    let first = next(&mut triggers).await;
    assert_eq!(
        first.correlation(),
        Correlation(2),
        "changes during the initial sync do not trigger"
    );

    for correlation in 3..=5 {
        bus.publish(match correlation {
            3 => index_updated(3, "services", "b"),
            4 => Event::DriftPreventionTriggered {
                correlation: Correlation(4),
            },
            _ => Event::BecameLeader {
                correlation: Correlation(5),
                epoch: 1,
            },
        });
        assert_eq!(next(&mut triggers).await.correlation(), Correlation(correlation));
    }
    assert_eq!(started.elapsed(), Duration::ZERO, "there is no second debounce");
    bus.close();
    reconciler.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn retries_api_read_failure_with_backoff_until_rendered() {
    let bus = EventBus::new();
    let mut triggers = bus.subscribe("test", &[EventKind::ReconciliationTriggered]);
    let reconciler = tokio::spawn(Reconciler::new(&bus).run());
    bus.start();
    let fail = |code| {
        let error = PipelineError {
            phase: Phase::Render,
            findings: vec![Finding::error(code, "no answer")],
        };
        let correlation = Correlation(7);
        let error = Arc::new(error);
        bus.publish(Event::ReconciliationFailed {
            correlation,
            error,
            trigger: trigger(),
        });
    };
    let mut delays = Vec::new();
    for _ in 0..4 {
        let failed = Instant::now();
        fail(FindingCode::ReadFailed);
        assert_eq!(next(&mut triggers).await.correlation(), Correlation(7));
        delays.push(failed.elapsed());
    }
    assert!(delays[0] > Duration::ZERO && delays[0] < delays[3], "{delays:?}");

    for rendered in [true, false] {
        fail(FindingCode::ReadFailed);
        if rendered {
            bus.publish(Event::TemplateRendered {
                correlation: Correlation(8),
                render: render(1, "global"),
            });
        } else {
            fail(FindingCode::TemplateFailed);
        }
        let more = tokio::time::timeout(Duration::from_hours(1), triggers.next()).await;
        assert!(more.is_err(), "no retry is pending: {more:?}");
    }
    bus.close();
    reconciler.await.unwrap();
}
