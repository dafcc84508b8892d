//! Counts the checks of a large output. HAProxy is real, but on the paused clock a full check takes a fixed time.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use haptic_admission::scope;
use haptic_config::{ConfigCheckBudget, ConfigObjects};
use haptic_model::{CONFIG_PATH, FileSet, MinorVersion, Mode, Reason, ReasonCode};
use haptic_pipeline::{
    clock::WallClock,
    compiled::ActiveConfig,
    config_check::{Cancellation, ConfigCheck, ConfigCheckRequest, ConfigCheckResult, ConfigCheckers},
    quarantine::Quarantine,
    testing::{compile_candidate, raw},
};
use haptic_store::RawChange;
use parking_lot::Mutex;
use serde_json::json;
use tokio::{
    runtime::Handle,
    time::{Instant, advance, sleep},
};
use tokio_util::sync::CancellationToken;

use super::file_tests::real_checker;
use crate::{
    bus::{EventBus, Subscription},
    coordinator::render_once,
    events::{Correlation, Event, EventKind, GateOutcome, GateVerdict, Render},
    pod::{Pod, PodOutcome, PodReport},
    render_gate::RenderGate,
    testing::{next, pod, pod_report, trigger},
};

const SECOND: Duration = Duration::from_secs(1);
const SITES: usize = 40;
/// The number of files that make an output large.
const LARGE: usize = 250;

const TEMPLATE: &str = "defaults base
  mode http
  timeout connect 1s
  timeout client 1s
  timeout server 1s
frontend entry from base
  {{ bind('entry', 18080, address='127.0.0.1') }}
{{ render_each('site', resources.services.list()) }}
";

const SITE: &str = r"{% for index in range(item.spec.certificates) %}
{% set _ = certificate(index ~ '.pem', item.spec.crt, item.spec.key) %}
{% endfor %}
{% call backend(item.metadata.name, from='base') %}
  description keeps the rules out of the profile
  {% if item.spec.keyword == 'peer' %}
  http-request deny if { nbsrv(site-3\x30) eq 0 }
  {% elif item.spec.keyword == 'server' %}
  server {{ item.spec.value }} 127.0.0.1:1 check
  {% elif item.spec.keyword == 'track' %}
  server own 127.0.0.1:1 track {{ item.spec.value }}
  {% else %}
  {{ item.spec.keyword }} {{ item.spec.value }}
  {% endif %}
{% endcall %}
";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConfigCheckKind {
    Full,
    Scoped,
}

struct CountingChecker {
    haproxy: ConfigCheckers,
    full_duration: Duration,
    /// Whether full checks produce no verdict.
    times_out: AtomicBool,
    checks: Mutex<Vec<ConfigCheckKind>>,
}

struct Fixture {
    bus: Arc<EventBus>,
    verdicts: Subscription,
    compiled: ActiveConfig,
    quarantine: Arc<Quarantine>,
    checker: Arc<CountingChecker>,
    haproxy: MinorVersion,
    seq: u64,
}

#[tokio::test(start_paused = true)]
#[ignore = "make test"]
async fn checks_changes_each_second_and_promotes_only_after_the_pause() {
    let mut fixture = Fixture::new(LARGE, SECOND / 4).await;
    // Five changes a second, through two pauses of 5 s.
    for round in 0..70 {
        fixture.change("site-10", "retries", &round.to_string());
        sleep(SECOND / 5).await;
    }
    let checks = fixture.checks();
    let count = |kind| checks.iter().filter(|check| **check == kind).count();
    assert!(
        count(ConfigCheckKind::Full) == 2 && (10..=13).contains(&count(ConfigCheckKind::Scoped)),
        "{checks:?}"
    );
    for _ in 0..2 {
        assert_eq!(fixture.verdict().await.verdict, GateVerdict::Passed);
    }
    assert!(fixture.verdicts.try_next().is_none(), "a scoped check has no verdict");

    let last = fixture.verdict().await;
    assert_eq!((last.seq, &last.verdict), (fixture.seq, &GateVerdict::Passed));
    assert_eq!(fixture.checks().last(), Some(&ConfigCheckKind::Full));
    sleep(SECOND * 100).await;
    assert_eq!(fixture.checks(), []);
}

#[tokio::test(start_paused = true)]
#[ignore = "make test"]
async fn pause_ends_after_30_seconds() {
    let mut fixture = Fixture::new(LARGE, SECOND * 10).await;
    let started = Instant::now();
    fixture.change("site-10", "retries", "2");
    assert_eq!(fixture.verdict().await.seq, 2);
    assert_eq!(started.elapsed().as_secs(), 30 + 10);
    assert_eq!(fixture.checks(), [ConfigCheckKind::Scoped, ConfigCheckKind::Full]);
}

#[tokio::test(start_paused = true)]
#[ignore = "make test"]
async fn small_output_always_gets_a_full_check() {
    let mut fixture = Fixture::new(1, SECOND).await;
    fixture.change("site-10", "retries", "2");
    assert_eq!(fixture.verdict().await.seq, 2);
    assert_eq!(fixture.checks(), [ConfigCheckKind::Full]);
}

#[tokio::test(start_paused = true)]
#[ignore = "make test"]
async fn scoped_rejection_quarantines_without_a_full_check() {
    let mut fixture = Fixture::new(LARGE, SECOND).await;
    fixture.change("site-10", "retries", "2");
    sleep(SECOND * 2).await;
    assert_eq!(fixture.checks(), [ConfigCheckKind::Scoped]);

    let started = Instant::now();
    fixture.change("site-20", "http-request", "nonsense");
    let bad = fixture.verdict().await;
    assert_eq!((bad.seq, bad.quarantined, started.elapsed().as_secs()), (3, 1, 0));
    assert_eq!(fixture.checks(), [ConfigCheckKind::Scoped, ConfigCheckKind::Scoped]);
    let mut full = Fixture::new(1, SECOND).await;
    full.change("site-20", "http-request", "nonsense");
    assert_eq!(bad.verdict, full.verdict().await.verdict);

    // Only a full check opens the latch.
    fixture.render();
    assert_eq!(fixture.verdict().await.verdict, GateVerdict::Passed);
    assert_eq!(fixture.checks(), [ConfigCheckKind::Full]);
}

#[tokio::test(start_paused = true)]
#[ignore = "make test"]
async fn error_that_the_scope_causes_rejects_nothing() {
    let mut fixture = Fixture::new(LARGE, SECOND).await;
    // An escape sequence hides the reference to `site-30` from the scope.
    fixture.change("site-10", "peer", "");
    assert_eq!(fixture.verdict().await.verdict, GateVerdict::Passed);
    assert_eq!(fixture.checks(), [ConfigCheckKind::Scoped, ConfigCheckKind::Full]);
}

#[tokio::test(start_paused = true)]
#[ignore = "make test"]
async fn full_check_rejects_a_conflict_that_the_scopes_miss() {
    let mut fixture = Fixture::new(LARGE, SECOND).await;
    for name in ["site-10", "site-20"] {
        fixture.change(name, "id", "1000");
        sleep(SECOND * 2).await;
    }
    let outcome = fixture.verdict().await;
    assert_eq!((outcome.seq, outcome.quarantined), (3, 1), "{outcome:?}");
    assert_eq!(
        fixture.checks(),
        [ConfigCheckKind::Scoped, ConfigCheckKind::Scoped, ConfigCheckKind::Full]
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "make test"]
async fn scoped_check_covers_every_user_of_a_changed_backend() {
    let fixture = Fixture::new(LARGE, SECOND).await;
    let set = |name: &str, keyword: &str, value: &str| {
        fixture.put(name, &json!({ "certificates": 0, "keyword": keyword, "value": value }));
    };
    set("site-9", "server", "one");
    // Only the last of twenty backends that mention it breaks.
    for number in 20..39 {
        set(&format!("site-{number}"), "server", "site-9");
    }
    set("site-39", "track", "site-9/one");
    let before = fixture.rendered();
    set("site-9", "server", "two");
    let after = fixture.rendered();
    let request = ConfigCheckRequest {
        haproxy: fixture.haproxy,
        budget: ConfigCheckBudget::default(),
    };
    let check = |files: &FileSet| fixture.checker.haproxy.check(files, request, &Cancellation::new());
    let renderer = &fixture.compiled.get().pipeline.renderer;
    let result = scope::check_change(&before.output.rendered, &after.output.rendered, renderer, check);
    assert!(matches!(
        check(&before.output.rendered.files),
        ConfigCheckResult::Passed { .. }
    ));
    assert!(!matches!(result, Some(ConfigCheckResult::Passed { .. })), "{result:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "make test"]
async fn rejected_reload_quarantines_at_once_or_else_ends_the_pause() {
    for (is_attributed, expected) in [(true, vec![]), (false, vec![ConfigCheckKind::Full])] {
        let mut fixture = Fixture::new(LARGE, SECOND).await;
        for name in ["site-10", "site-20"] {
            fixture.change(name, "id", "1000");
            sleep(SECOND * 2).await;
        }
        assert_eq!(fixture.checks(), [ConfigCheckKind::Scoped, ConfigCheckKind::Scoped]);
        let render = fixture.rendered();
        let config = String::from_utf8_lossy(&render.output.rendered.files[CONFIG_PATH].content).into_owned();
        let line = config[..config.rfind("id 1000").unwrap()].matches('\n').count() + 1;
        let place = if is_attributed {
            format!("parsing [/etc/haproxy/haproxy.cfg:{line}] : ")
        } else {
            String::new()
        };
        let error = Some(format!(
            "[ALERT]    (7) : config : {place}'id' : backend 'site-20' reuses same custom id"
        ));
        let report = PodReport {
            mode: Some(Mode::Rejected),
            error,
            ..pod_report("a", render.plan(), PodOutcome::Failed)
        };
        let started = Instant::now();
        fixture.bus.publish(Event::DeploymentCompleted {
            correlation: Correlation(0),
            render,
            reports: [report].into(),
        });
        assert_eq!((fixture.verdict().await.quarantined, fixture.checks()), (1, expected));
        assert!(started.elapsed() <= SECOND);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "make test"]
async fn changes_get_scoped_checks_while_full_checks_do_not_finish() {
    let mut fixture = Fixture::new(LARGE, SECOND).await;
    fixture.checker.times_out.store(true, Ordering::Relaxed);
    fixture.change("site-10", "retries", "2");
    assert!(matches!(
        fixture.verdict().await.verdict,
        GateVerdict::Unfinished { .. }
    ));
    fixture.checks();
    fixture.change("site-20", "http-request", "nonsense");
    assert_eq!(fixture.verdict().await.quarantined, 1);
    assert_eq!(fixture.checks(), [ConfigCheckKind::Scoped, ConfigCheckKind::Scoped]);
}

#[tokio::test(start_paused = true)]
#[ignore = "make test"]
async fn new_haproxy_version_ends_the_pause() {
    let mut fixture = Fixture::new(LARGE, SECOND).await;
    let pods = [Pod {
        haproxy: Some(MinorVersion::new(3, 0)),
        ..pod("b")
    }]
    .into();
    fixture.bus.publish(Event::HAProxyPodsDiscovered {
        correlation: Correlation(0),
        pods,
    });
    let started = Instant::now();
    fixture.verdict().await;
    assert_eq!(
        (fixture.checks(), started.elapsed().as_secs()),
        (vec![ConfigCheckKind::Full], 1)
    );
}

impl ConfigCheck for CountingChecker {
    fn check(&self, files: &FileSet, request: ConfigCheckRequest, cancelled: &Cancellation) -> ConfigCheckResult {
        let is_full = String::from_utf8_lossy(&files[CONFIG_PATH].content)
            .matches("\nbackend ")
            .count()
            >= SITES;
        let result = self.haproxy.check(files, request, cancelled);
        self.checks.lock().push(if is_full {
            ConfigCheckKind::Full
        } else {
            ConfigCheckKind::Scoped
        });
        if is_full {
            Handle::current().block_on(advance(self.full_duration));
        }
        if is_full && self.times_out.load(Ordering::Relaxed) {
            return ConfigCheckResult::Unfinished {
                reason: Reason::new(ReasonCode::Note, "timed out"),
            };
        }
        result
    }
}

// === impl Fixture ===

impl Fixture {
    /// Starts a gate and waits until the first render has passed.
    async fn new(certificates: usize, full_duration: Duration) -> Self {
        let config = json!({
            "apiVersion": "haptic.rs/v1alpha1",
            "kind": "HAProxyTemplateConfig",
            "metadata": { "namespace": "default", "name": "test" },
            "spec": {
                "watchedResources": { "services": { "apiVersion": "v1", "resources": "services" } },
                "haproxyConfig": { "template": TEMPLATE },
                "templateSnippets": { "site": { "template": SITE } },
            },
        });
        let compiled = compile_candidate(&ConfigObjects::select([raw(&config)]).candidate().unwrap());
        let bus = EventBus::new();
        let compiled = ActiveConfig::new(Arc::new(compiled));
        let (checkers, haproxy) = real_checker("3.4");
        let checker = Arc::new(CountingChecker {
            haproxy: checkers,
            full_duration,
            times_out: AtomicBool::new(false),
            checks: Mutex::default(),
        });
        let quarantine = Arc::new(Quarantine::default());
        let stop = CancellationToken::new();
        let verdicts = bus.observe("test", &[EventKind::RenderGateCompleted]);
        tokio::spawn(
            RenderGate::new(
                &bus,
                compiled.clone(),
                checker.clone(),
                quarantine.clone(),
                haproxy,
                stop,
            )
            .run(),
        );
        bus.start();
        let mut fixture = Self {
            bus,
            verdicts,
            compiled,
            quarantine,
            checker,
            haproxy,
            seq: 0,
        };

        let issued = rcgen::generate_simple_self_signed(["site.example".to_owned()]).unwrap();
        let crt = issued.cert.pem();
        let key = issued.signing_key.serialize_pem();
        fixture.put(
            "tls",
            &json!({ "certificates": certificates, "crt": crt, "key": key, "keyword": "retries", "value": "1" }),
        );
        for number in 0..SITES {
            fixture.put(
                &format!("site-{number}"),
                &json!({ "certificates": 0, "keyword": "retries", "value": "1" }),
            );
        }
        fixture.render();
        assert_eq!(fixture.verdict().await.verdict, GateVerdict::Passed);
        assert_eq!(fixture.checks(), [ConfigCheckKind::Full]);
        fixture
    }

    fn put(&self, name: &str, spec: &serde_json::Value) {
        let metadata = json!({ "namespace": "shop", "name": name });
        let service = raw(&json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec }));
        self.compiled.get().store.lock().sync(&[RawChange::Upsert(service)]);
    }

    /// Sets one line of a site's backend and renders.
    fn change(&mut self, name: &str, keyword: &str, value: &str) {
        self.put(name, &json!({ "certificates": 0, "keyword": keyword, "value": value }));
        self.render();
    }

    fn render(&mut self) {
        self.seq += 1;
        let render = self.rendered();
        self.bus.publish(Event::TemplateRendered {
            correlation: render.correlation,
            render,
        });
    }

    fn rendered(&self) -> Arc<Render> {
        let compiled = self.compiled.get();
        let quarantine = self.quarantine.clone();
        let correlation = Correlation(self.seq);
        let clock = WallClock::fixed(0);
        Arc::new(
            render_once(
                compiled,
                quarantine,
                clock,
                self.seq,
                self.haproxy,
                correlation,
                trigger(),
            )()
            .unwrap(),
        )
    }

    async fn verdict(&mut self) -> Arc<GateOutcome> {
        let Event::RenderGateCompleted { outcome, .. } = next(&mut self.verdicts).await else {
            panic!()
        };
        outcome
    }

    /// Returns the checks since the last call.
    fn checks(&self) -> Vec<ConfigCheckKind> {
        std::mem::take(&mut self.checker.checks.lock())
    }
}
