#![allow(clippy::unwrap_used, reason = "tests")]

use std::{sync::Arc, time::Duration};

use haptic_model::{FilePath, MinorVersion, ObjectRef, Origin, SourceMap, SourceSpans};
use haptic_pipeline::{
    compiled::ActiveConfig,
    config_check::ConfigCheckResult,
    quarantine::Quarantine,
    testing::{ScriptedChecker, compile, passed, rejected_at},
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::{
    bus::{EventBus, Subscription},
    events::{Correlation, Event, EventKind, GateOutcome, GateVerdict, Render},
    render_gate::RenderGate,
    testing::{next, pod, render, test_render, trigger},
};

struct Fixture {
    bus: Arc<EventBus>,
    verdicts: Subscription,
    quarantine: Arc<Quarantine>,
}

#[tokio::test(start_paused = true)]
async fn checks_first_render_immediately_and_paces_later_ones() {
    let mut fixture = Fixture::new([passed()]);
    let started = Instant::now();
    fixture.render(&render(1, "a"));
    let first = fixture.verdict().await;
    assert_eq!((first.seq, started.elapsed()), (1, Duration::ZERO));
    assert_eq!(
        first.passed_by.iter().copied().collect::<Vec<_>>(),
        [MinorVersion::new(3, 2)]
    );
    for seq in 2..6 {
        fixture.render(&render(seq, &format!("text {seq}")));
    }
    let second = fixture.verdict().await;
    assert_eq!(second.seq, 5, "only the newest render is checked");
    assert!(started.elapsed() >= Duration::from_secs(1), "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn checks_next_render_immediately_after_rejection() {
    let mut fixture = Fixture::new([rejected_at(3), passed()]);
    fixture.render(&render(1, "bad"));
    let outcome = fixture.verdict().await;
    assert!(matches!(outcome.verdict, GateVerdict::Rejected { .. }));
    assert_eq!(outcome.quarantined, 0, "the line belongs to no unit");
    let started = Instant::now();
    fixture.render(&render(2, "good"));
    assert_eq!(fixture.verdict().await.verdict, GateVerdict::Passed);
    assert_eq!(started.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn quarantines_unit_of_rejected_line_and_names_object() {
    let mut fixture = Fixture::new([rejected_at(3)]);
    fixture.render(&Arc::new(with_unit(1)));
    let outcome = fixture.verdict().await;
    assert_eq!(outcome.quarantined, 1);
    let GateVerdict::Rejected { findings } = &outcome.verdict else {
        panic!("{outcome:?}")
    };
    assert!(findings[0].to_string().contains("Ingress shop/web"), "{}", findings[0]);
    assert!(
        findings[0].to_string().contains("unknown keyword `bogus`"),
        "{}",
        findings[0]
    );
    assert!(fixture.quarantine.all().units.contains("ingress/shop/web"));
}

#[tokio::test(start_paused = true)]
async fn verdict_is_unknown_without_checker() {
    let reason = haptic_model::Reason::new(haptic_model::ReasonCode::Note, "NoCheckerForVersion");
    let mut fixture = Fixture::new([ConfigCheckResult::Unavailable { reason }]);
    fixture.render(&render(1, "a"));
    let outcome = fixture.verdict().await;
    assert!(matches!(outcome.verdict, GateVerdict::Unknown { .. }));
    assert!(outcome.passed_by.is_empty(), "nothing is promoted");
}

impl Fixture {
    fn new(results: impl IntoIterator<Item = ConfigCheckResult>) -> Self {
        let bus = EventBus::new();
        let verdicts = bus.observe("test", &[EventKind::RenderGateCompleted]);
        let quarantine = Arc::new(Quarantine::default());
        let compiled = ActiveConfig::new(Arc::new(compile("global\n")));
        let checker = ScriptedChecker::new(results);
        let stop = CancellationToken::new();
        tokio::spawn(
            RenderGate::new(
                &bus,
                compiled,
                checker,
                quarantine.clone(),
                MinorVersion::new(3, 2),
                stop,
            )
            .run(),
        );
        bus.start();
        bus.publish(Event::HAProxyPodsDiscovered {
            correlation: Correlation(0),
            pods: [pod("a")].into(),
        });
        Self {
            bus,
            verdicts,
            quarantine,
        }
    }

    fn render(&self, render: &Arc<Render>) {
        self.bus.publish(Event::TemplateRendered {
            correlation: render.correlation,
            render: render.clone(),
        });
    }

    async fn verdict(&mut self) -> Arc<GateOutcome> {
        let Event::RenderGateCompleted { outcome, .. } = next(&mut self.verdicts).await else {
            panic!()
        };
        outcome
    }
}

/// Builds a render in which an Ingress unit wrote line 3.
fn with_unit(seq: u64) -> Render {
    let mut render = test_render(seq, "global\nbackend web\n  bogus\n", trigger());
    let origin = Origin {
        template: "config".into(),
        unit: Some("ingress/shop/web".into()),
        object: Some(ObjectRef::new("Ingress", "shop", "web")),
    };
    let mut spans = SourceSpans::default();
    spans.push(2, Arc::new(origin));
    let files = imbl::OrdMap::unit(FilePath::new("haproxy.cfg").unwrap(), Arc::new(spans));
    render.output.rendered.sources = Arc::new(SourceMap { files });
    render
}
