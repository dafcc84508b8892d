#![allow(clippy::unwrap_used, reason = "tests")]

use std::{sync::Arc, time::Duration};

use haptic_config::ConfigObjects;
use haptic_haproxy::config_check::{ConfigCheckLimits, ConfigChecker};
use haptic_model::{Finding, MinorVersion, Rendered, traits::Now};
use haptic_pipeline::{
    clock::WallClock,
    compiled::{ActiveConfig, CompiledConfig},
    config_check::{Cancellation, ConfigCheckers},
    quarantine::Quarantine,
    testing::{compile_candidate, raw},
};
use haptic_render::Memo;
use haptic_store::RawChange;
use haptic_test_support::tools;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::{
    bus::{EventBus, Subscription},
    coordinator::render_once,
    events::{Correlation, Event, EventKind, GateOutcome, GateVerdict, Render},
    pod::Pod,
    render_gate::RenderGate,
    testing::{next, pod, trigger},
};

const VERSIONS: [&str; 3] = ["3.0", "3.2", "3.4"];

const TEMPLATE: &str = "global
  default-path config
defaults
  mode http
  timeout connect 1s
  timeout client 1s
  timeout server 1s
frontend secure
  {{ bind('secure', 18443, address='127.0.0.1', ssl=true, strict_sni=true, crt_list=crt_list_file('all.crtlist')) }}
  http-request set-header x-group %[src,map_ip({{ map_file('groups.map') }})]
{{ render_each('site', resources.services.list()) }}
";

const SITE: &str = "{% set secret = resources.secrets.get_single(item.metadata.namespace, item.spec.secret) %}
{% set pem = certificate(item.spec.secret ~ '.pem', secret.stringData.crt, secret.stringData.key) %}
{{ crt_list_entry('all.crtlist', pem, sni=[item.metadata.name ~ '.example'], options=item.spec.options or '') }}
{% if item.spec.group %}{{ map_entry('groups.map', key=item.spec.group, value='x') }}{% endif %}
{% call backend(item.metadata.name) %}
{% if secret.stringData.ca %}{% set ca = ca_file(item.spec.secret ~ '.ca', secret.stringData.ca) %}
{{ server('a', '127.0.0.1', 1, ssl=true, verify='required', ca_file=ca) }}{% endif %}
{% endcall %}
";

/// A certificate and its key.
type Pair = (String, String);

fn pair() -> Pair {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    (
        CertificateParams::new(vec!["a.example".to_owned()])
            .unwrap()
            .self_signed(&key)
            .unwrap()
            .pem(),
        key.serialize_pem(),
    )
}

/// Returns a pair that only a TLS library rejects: the public point in the key is not on its curve.
fn off_curve() -> Pair {
    let (certificate, key) = pair();
    (certificate, edited(&key, |der| *der.last_mut().unwrap() ^= 1))
}

fn edited(text: &str, edit: impl FnOnce(&mut Vec<u8>)) -> String {
    let block = pem::parse(text).unwrap();
    let mut der = block.contents().to_vec();
    edit(&mut der);
    pem::encode(&pem::Pem::new(block.tag(), der))
}

fn expired() -> Pair {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut params = CertificateParams::new(vec!["a.example".to_owned()]).unwrap();
    params.not_before = date_time_ymd(2020, 1, 1);
    params.not_after = date_time_ymd(2021, 1, 1);
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

fn secret(name: &str, (certificate, key): &Pair) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "namespace": "shop", "name": name },
        "stringData": { "crt": certificate, "key": key },
    })
}

/// Adds a CA for verifying backend servers.
fn with_ca(mut secret: Value, ca: &str) -> Value {
    secret["stringData"]["ca"] = ca.into();
    secret
}

fn site(name: &str, secret: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "namespace": "shop", "name": name },
        "spec": { "secret": secret },
    })
}

fn compiled(objects: &[Value]) -> CompiledConfig {
    let config = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig",
        "metadata": { "namespace": "default", "name": "test" },
        "spec": {
            "watchedResources": {
                "services": { "apiVersion": "v1", "resources": "services" },
                "secrets": { "apiVersion": "v1", "resources": "secrets" },
            },
            "haproxyConfig": { "template": TEMPLATE },
            "templateSnippets": { "site": { "template": SITE } },
        },
    });
    let mut compiled = compile_candidate(&ConfigObjects::select([raw(&config)]).candidate().unwrap());
    compiled.settings.gate_interval = Duration::ZERO;
    put(&compiled, objects);
    compiled
}

fn put(compiled: &CompiledConfig, objects: &[Value]) {
    let changes: Vec<_> = objects.iter().map(|object| RawChange::Upsert(raw(object))).collect();
    compiled.store.lock().sync(&changes);
}

pub(super) fn real_checker(version: &str) -> (ConfigCheckers, MinorVersion) {
    let checker = ConfigChecker::new(tools::haproxy(version), ConfigCheckLimits::STANDARD).unwrap();
    let version = checker.minor();
    (ConfigCheckers::new([checker]), version)
}

fn backend_names(rendered: &Rendered) -> Vec<&str> {
    rendered.plan.backends.keys().map(AsRef::as_ref).collect()
}

fn about<'a>(findings: &'a [Finding], object: &str) -> Vec<&'a Finding> {
    let is_it = |finding: &&Finding| finding.object.as_ref().is_some_and(|about| about.to_string() == object);
    findings.iter().filter(is_it).collect()
}

#[test]
#[ignore = "make test"]
fn strict_validation_excludes_only_users_of_bad_certificate() {
    let own = pair();
    let other = pair();
    let cut = own
        .0
        .lines()
        .enumerate()
        .filter(|(number, _)| *number != 3)
        .map(|(_, line)| format!("{line}\n"));
    let mangled = own.0.lines().map(|line| {
        if line.len() == 64 {
            line.replace('M', "!")
        } else {
            line.to_owned()
        }
    });
    let header = "PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00112233445566778899AABBCCDDEEFF\n\n";
    let encrypted = own.1.replacen("PRIVATE KEY-----\n", header, 1);
    let bad = [
        ("wrong-key", (own.0.clone(), other.1.clone())),
        ("cut", (cut.collect(), own.1.clone())),
        ("mangled", (mangled.map(|line| line + "\n").collect(), own.1.clone())),
        ("encrypted", (own.0.clone(), encrypted)),
        ("off-curve", off_curve()),
    ];
    let mut objects = vec![
        secret("good", &own),
        site("a-good", "good"),
        secret("old", &expired()),
        site("b-old", "old"),
    ];
    for (name, pair) in &bad {
        objects.extend([secret(name, pair), site(name, name), site(&format!("{name}-too"), name)]);
    }
    for version in VERSIONS {
        let compiled = compiled(&objects);
        let (checker, haproxy) = real_checker(version);
        let snapshot = compiled.store.lock().snapshot();
        let output = compiled
            .pipeline
            .execute_strict(
                &snapshot,
                haproxy,
                &checker,
                Now(0),
                &mut Memo::default(),
                &Cancellation::new(),
            )
            .unwrap_or_else(|error| panic!("{version}: {error}"));
        assert_eq!(
            backend_names(&output.rendered),
            ["a-good", "b-old"],
            "{version}: an expired certificate is accepted"
        );
        for name in bad
            .iter()
            .flat_map(|(name, _)| [(*name).to_owned(), format!("{name}-too")])
        {
            let reported = about(&output.findings, &format!("Service shop/{name}"));
            assert_eq!(reported.len(), 1, "{version} {name}: {reported:?}");
            let text = reported[0].to_string();
            let file = format!("ssl/{}.pem", name.trim_end_matches("-too"));
            assert!(
                text.contains(&file) && text.contains("next step: store a certificate"),
                "{version}: {text}"
            );
            let others = text.replace(&file, "");
            assert!(
                !others.contains("ssl/") && !others.contains("line "),
                "the finding mentions only its own file: {text}"
            );
        }
    }
}

#[test]
#[ignore = "make test"]
fn strict_validation_excludes_many_certificates_that_haproxy_rejects() {
    let mut objects = vec![secret("good", &pair()), site("good", "good")];
    for name in (0..200).map(|number| format!("bad{number}")) {
        objects.extend([secret(&name, &off_curve()), site(&name, &name)]);
    }
    let compiled = compiled(&objects);
    let (checker, haproxy) = real_checker("3.4");
    let snapshot = compiled.store.lock().snapshot();
    let output = compiled.pipeline.execute_strict(
        &snapshot,
        haproxy,
        &checker,
        Now(0),
        &mut Memo::default(),
        &Cancellation::new(),
    );
    let output = output.unwrap();
    assert_eq!(
        (backend_names(&output.rendered), output.rejected.len()),
        (vec!["good"], 200)
    );
}

#[test]
#[ignore = "make test"]
fn rejected_options_exclude_only_their_crt_list_entry() {
    for (version, options) in VERSIONS
        .into_iter()
        .flat_map(|version| [(version, "nonsense"), (version, "ciphers nonsense")])
    {
        let mut bad = site("bad", "good");
        bad["spec"]["options"] = options.into();
        let compiled = compiled(&[secret("good", &pair()), site("good", "good"), bad]);
        let (checker, haproxy) = real_checker(version);
        let snapshot = compiled.store.lock().snapshot();
        let output = compiled
            .pipeline
            .execute_strict(
                &snapshot,
                haproxy,
                &checker,
                Now(0),
                &mut Memo::default(),
                &Cancellation::new(),
            )
            .unwrap_or_else(|error| panic!("{version}: {error}"));
        assert_eq!(backend_names(&output.rendered), ["good"], "{version} {options}");
    }
}

#[tokio::test]
#[ignore = "make test"]
async fn gate_quarantines_users_of_bad_certificate_until_secret_is_fixed() {
    let own = pair();
    let other = pair();
    let wrong_key = secret("bad", &off_curve());
    // The version is no longer an INTEGER.
    let invalid_ca = with_ca(
        secret("bad", &other),
        &edited(&own.0, |der| {
            let version = der.windows(5).position(|bytes| bytes == [0xa0, 3, 2, 1, 2]).unwrap();
            der[version + 2] = 4;
        }),
    );
    for (version, bad) in VERSIONS
        .into_iter()
        .flat_map(|version| [(version, &wrong_key), (version, &invalid_ca)])
    {
        let objects = [
            secret("good", &own),
            bad.clone(),
            site("good", "good"),
            site("bad", "bad"),
        ];
        let mut fixture = Fixture::new(compiled(&objects), version);
        let (render, outcome) = fixture.render_and_check(1).await;
        assert_eq!(backend_names(&render.output.rendered), ["bad", "good"]);
        let GateVerdict::Rejected { findings } = &outcome.verdict else {
            panic!("{version}: {outcome:?}")
        };
        assert_eq!(
            (outcome.quarantined, about(findings, "Service shop/bad").len()),
            (1, 1),
            "{version}: {findings:?}"
        );

        let (render, outcome) = fixture.render_and_check(2).await;
        assert_eq!(outcome.verdict, GateVerdict::Passed, "{version}");
        assert_eq!(backend_names(&render.output.rendered), ["good"]);
        assert_eq!(
            about(&render.output.findings, "Service shop/bad").len(),
            1,
            "the quarantined object has a finding"
        );

        // Only the Secret changes, not the Service.
        put(&fixture.compiled.get(), &[with_ca(secret("bad", &other), &own.0)]);
        let (render, outcome) = fixture.render_and_check(3).await;
        assert_eq!(outcome.verdict, GateVerdict::Passed, "{version}");
        assert_eq!(backend_names(&render.output.rendered), ["bad", "good"]);
        assert_eq!(render.output.findings, []);
    }
}

#[tokio::test]
#[ignore = "make test"]
async fn gate_quarantines_unit_with_bad_map_entry() {
    let own = pair();
    let mut bad = site("bad", "good");
    // A path quoted from an entry must not implicate another unit.
    bad["spec"]["group"] = "'ssl/good.pem'".into();
    for version in VERSIONS {
        let mut fixture = Fixture::new(
            compiled(&[secret("good", &own), site("good", "good"), bad.clone()]),
            version,
        );
        let (_, outcome) = fixture.render_and_check(1).await;
        assert_eq!(outcome.quarantined, 1, "{version}: {outcome:?}");
        let (render, outcome) = fixture.render_and_check(2).await;
        assert_eq!(outcome.verdict, GateVerdict::Passed, "{version}");
        assert_eq!(backend_names(&render.output.rendered), ["good"]);
    }
}

struct Fixture {
    bus: Arc<EventBus>,
    verdicts: Subscription,
    compiled: ActiveConfig,
    quarantine: Arc<Quarantine>,
    haproxy: MinorVersion,
}

impl Fixture {
    fn new(compiled: CompiledConfig, version: &str) -> Self {
        let (checker, haproxy) = real_checker(version);
        let bus = EventBus::new();
        let compiled = ActiveConfig::new(Arc::new(compiled));
        let quarantine = Arc::new(Quarantine::default());
        let verdicts = bus.observe("test", &[EventKind::RenderGateCompleted]);
        let stop = CancellationToken::new();
        tokio::spawn(
            RenderGate::new(
                &bus,
                compiled.clone(),
                Arc::new(checker),
                quarantine.clone(),
                haproxy,
                stop,
            )
            .run(),
        );
        bus.start();
        let pods = [Pod {
            haproxy: Some(haproxy),
            ..pod("a")
        }]
        .into();
        bus.publish(Event::HAProxyPodsDiscovered {
            correlation: Correlation(0),
            pods,
        });
        Self {
            bus,
            verdicts,
            compiled,
            quarantine,
            haproxy,
        }
    }

    /// Renders the current state and returns the render with the gate's outcome.
    async fn render_and_check(&mut self, seq: u64) -> (Arc<Render>, Arc<GateOutcome>) {
        let compiled = self.compiled.get();
        let quarantine = self.quarantine.clone();
        let correlation = Correlation(seq);
        let render = render_once(
            compiled,
            quarantine,
            WallClock::fixed(0),
            seq,
            self.haproxy,
            correlation,
            trigger(),
        );
        let render = Arc::new(render().unwrap());
        self.bus.publish(Event::TemplateRendered {
            correlation,
            render: render.clone(),
        });
        let Event::RenderGateCompleted { outcome, .. } = next(&mut self.verdicts).await else {
            panic!()
        };
        (render, outcome)
    }
}
