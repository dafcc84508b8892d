use haptic_model::{Rendered, Severity};
use haptic_render::Memo;
use serde_json::{Value, json};

use super::{Fixture, findings, text};

pub(super) const SHOP: &str = r"
ingressclasses: [{metadata: {name: haptic}, spec: {controller: haptic.rs/ingress}}]
services:
- {metadata: {name: web, namespace: shop}, spec: {ports: [{name: http, port: 80, targetPort: 8080}]}}
endpointslices:
- metadata: {name: web-1, namespace: shop, labels: {kubernetes.io/service-name: web}}
  addressType: IPv4
  ports: [{name: http, port: 9001}, {name: admin, port: 9}, {name: other, port: null}]
  endpoints:
  - {addresses: [10.0.0.1], conditions: {ready: true}, targetRef: {name: pod-a}}
  - {addresses: [10.0.0.2]}
  - {addresses: [10.0.0.3], conditions: {ready: false, serving: true, terminating: true}}
  - {addresses: [10.0.0.4], conditions: {ready: false}}
";

pub(super) fn ingress(name: &str, spec: &str) -> String {
    format!("- {{metadata: {{name: {name}, namespace: shop}}, spec: {{ingressClassName: haptic, {spec}}}}}\n")
}

pub(super) fn rule(host: &str, path: &str, path_type: &str) -> String {
    let backend = "backend: {service: {name: web, port: {name: http}}}";
    format!("rules: [{{host: '{host}', http: {{paths: [{{path: '{path}', pathType: {path_type}, {backend}}}]}}}}]")
}

#[test]
fn ingress_produces_backend_servers_and_map_entries() {
    let rendered = Fixture::libraries().render(&format!(
        "{SHOP}ingresses:\n{}",
        ingress("web", &rule("shop.localhost", "/foo/", "Prefix"))
    ));
    assert_eq!(findings(&rendered), [] as [&str; 0]);
    let config = text(&rendered, "haproxy.cfg");
    let backend = config
        .split("backend shop_web_web_http from ")
        .nth(1)
        .expect("the backend is rendered");
    let servers: Vec<_> = backend
        .lines()
        .skip(1)
        .map(str::trim)
        .take_while(|line| !line.is_empty())
        .collect();
    assert_eq!(
        servers,
        [
            "server pod-a 10.0.0.1:9001 weight 100",
            "server 10.0.0.2-9001 10.0.0.2:9001 weight 100",
            "server 10.0.0.3-9001 10.0.0.3:9001 weight 100 disabled",
        ]
    );
    assert_eq!(
        text(&rendered, "maps/path-prefix-exact.map"),
        "shop.localhost/foo shop_web_web_http\n"
    );
    assert_eq!(
        text(&rendered, "maps/path-prefix.map"),
        "shop.localhost/foo/ shop_web_web_http\n"
    );
    assert_eq!(text(&rendered, "maps/path-exact.map"), "");
    assert!(
        rendered.plan.backends["shop_web_web_http"].body.is_empty(),
        "an empty body allows creating the backend at runtime"
    );
}

#[test]
fn pod_in_several_slices_becomes_one_server() {
    let slice = |name: &str, family: &str, address: &str, conditions: &str| {
        format!(
            "- {{metadata: {{name: {name}, namespace: shop, labels: {{kubernetes.io/service-name: web}}}}, \
             addressType: {family}, ports: [{{name: http, port: 9001}}], \
             endpoints: [{{addresses: ['{address}'], conditions: {{{conditions}}}, targetRef: {{name: pod-a}}}}]}}\n"
        )
    };
    for (families, other, address) in [
        (
            "IPv4, IPv6",
            slice("web-0", "IPv6", "fd00::1", "ready: true"),
            "10.0.0.1",
        ),
        (
            "IPv6, IPv4",
            slice("web-2", "IPv6", "fd00::1", "ready: true"),
            "[fd00::1]",
        ),
        // The previous pod of the same name in a StatefulSet.
        (
            "IPv4",
            slice("web-0", "IPv4", "10.0.0.9", "ready: false, terminating: true"),
            "10.0.0.1",
        ),
    ] {
        let shop = SHOP.replace("spec: {ports:", &format!("spec: {{ipFamilies: [{families}], ports:"));
        let web = ingress("web", &rule("a.b", "/", "Prefix"));
        let rendered = Fixture::libraries().render(&format!("{shop}{other}ingresses:\n{web}"));
        assert_eq!(findings(&rendered), [] as [&str; 0]);
        let config = text(&rendered, "haproxy.cfg");
        let servers: Vec<_> = config
            .lines()
            .filter(|line| line.contains("pod-a"))
            .map(str::trim)
            .collect();
        assert_eq!(
            servers,
            [format!("server pod-a {address}:9001 weight 100")],
            "{families}"
        );
    }
}

#[test]
fn backend_without_annotations_uses_the_preloaded_profile() {
    let empty = Fixture::libraries().render(SHOP);
    let full = Fixture::libraries().render(&format!(
        "{SHOP}ingresses:\n{}",
        ingress("web", &rule("a.b", "/", "Prefix"))
    ));
    assert_eq!(empty.plan.profiles, full.plan.profiles);
    assert_eq!(empty.plan.profiles.len(), 33);
}

#[test]
fn malicious_objects_are_skipped_and_reported_without_injection() {
    let good = ingress("good", &rule("good.example", "/", "Prefix"));
    let config = |more: &str| {
        text(
            &Fixture::libraries().render(&format!("{SHOP}ingresses:\n{good}{more}")),
            "haproxy.cfg",
        )
    };
    let without_object = config("");
    let without_option = config(&ingress("evil", &rule("evil.example", "/", "Exact")));
    let options = [
        annotated("timeout-server", "30s\\n  http-request deny"),
        annotated("timeout-server", "30s # x"),
        annotated("load-balance", "roundrobin\\\""),
    ];
    let objects = [
        ingress("evil", &rule("good.example", r"/a b", "Exact")),
        ingress("evil", &rule("a.b c", "/", "Exact")),
        ingress("evil", &rule("A.b", "/", "Exact")),
        "- {metadata: {name: evil, namespace: shop}, spec: {ingressClassName: haptic, rules: [{host: \"a\\nb\"}]}}\n"
            .to_owned(),
        annotated("request-header", "x\\n  http-request deny"),
        annotated("backend-snippet", "retries 7"),
    ];
    for hostile in options.iter().chain(&objects) {
        let baseline = if options.contains(hostile) {
            &without_option
        } else {
            &without_object
        };
        let rendered = Fixture::libraries().render(&format!("{SHOP}ingresses:\n{good}{hostile}"));
        let findings = findings(&rendered);
        assert_eq!(findings.len(), 1, "{hostile}: {findings:?}");
        assert!(findings[0].starts_with("Ingress shop/evil: "), "{findings:?}");
        assert!(findings[0].contains("next step"), "{findings:?}");
        assert_eq!(text(&rendered, "haproxy.cfg"), *baseline, "{hostile}");
    }
}

#[test]
fn a_restricting_snippet_closes_its_route_without_raw_text() {
    let ingress = annotated("backend-snippet", "http-request deny");
    let rendered = Fixture::libraries().render(&format!("{SHOP}ingresses:\n{ingress}"));

    assert!(text(&rendered, "maps/path-exact.map").starts_with("evil.example/ haptic-closed"));
    assert!(rendered.plan.backends.is_empty());
}

fn annotated(name: &str, value: &str) -> String {
    let rule = rule("evil.example", "/", "Exact");
    format!(
        "- {{metadata: {{name: evil, namespace: shop, annotations: {{haptic.rs/{name}: \"{value}\"}}}}, \
         spec: {{ingressClassName: haptic, {rule}}}}}\n"
    )
}

#[test]
fn value_with_special_characters_stays_one_word() {
    let rendered = Fixture::libraries().render(&format!(
        "{SHOP}ingresses:\n{}",
        annotated("request-header", "a b#c%[env(HOME)]{")
    ));
    assert_eq!(findings(&rendered), [] as [&str; 0]);
    assert!(text(&rendered, "haproxy.cfg").contains(r"set-header X-Haptic-Note a\ b\#c%%[env(HOME)]{"));
}

#[test]
fn ignores_ingress_of_another_class() {
    let other = ingress("web", &rule("a.b", "/", "Prefix")).replace("haptic,", "nginx,");
    assert!(
        Fixture::libraries()
            .render(&format!("{SHOP}ingresses:\n{other}"))
            .plan
            .backends
            .is_empty()
    );
}

#[test]
fn missing_service_or_port_yields_empty_backend_and_warning() {
    for (from, to) in [
        ("name: web, port", "name: gone, port"),
        ("{name: http}", "{number: 81}"),
    ] {
        let one = ingress("web", &rule("a.b", "/", "Prefix")).replace(from, to);
        let rendered = Fixture::libraries().render(&format!("{SHOP}ingresses:\n{one}"));
        assert_eq!(rendered.plan.backends.len(), 1);
        assert_eq!(rendered.plan.backends.values().next().unwrap().servers, []);
        assert!(
            findings(&rendered)[0].starts_with("Ingress shop/web: Service shop/"),
            "{:?}",
            rendered.findings
        );
    }
}

#[test]
fn uses_terminating_endpoints_when_none_are_ready() {
    let shop = SHOP
        .replace("ready: true", "ready: false")
        .replace("  - {addresses: [10.0.0.2]}\n", "");
    let rendered = Fixture::libraries().render(&format!(
        "{shop}ingresses:\n{}",
        ingress("web", &rule("a.b", "/", "Prefix"))
    ));
    let servers = &rendered.plan.backends["shop_web_web_http"].servers;
    assert_eq!(servers.len(), 1);
    assert!(!servers[0].disabled);
}

#[test]
fn tls_hosts_get_their_certificates_after_the_default_one() {
    let pair = rcgen::generate_simple_self_signed(["b.example".to_owned()]).unwrap();
    let pem = json!(pair.cert.pem());
    let key = json!(pair.signing_key.serialize_pem());
    let secret = |name: &str| {
        format!("- {{metadata: {{name: {name}, namespace: shop}}, stringData: {{tls.crt: {pem}, tls.key: {key}}}}}\n")
    };
    let tls = "tls: [{hosts: [b.example, '*.c.example'], secretName: one}, {hosts: [d.example], secretName: gone}]";
    let objects = format!(
        "{SHOP}secrets:\n{}{}ingresses:\n{}",
        secret("one"),
        secret("fallback"),
        ingress("web", &format!("{}, {tls}", rule("b.example", "/", "Prefix")))
    );
    let rendered = Fixture::libraries()
        .context(json!({"default_certificate": {"namespace": "shop", "name": "fallback"}}))
        .render(&objects);
    assert_eq!(
        text(&rendered, "ssl/https.crtlist"),
        "ssl/shop_one.pem *.c.example b.example\n"
    );
    let bind = "bind :8443 crt ssl/default.pem alpn h2,http/1.1 crt-list ssl/https.crtlist ssl\n";
    assert!(text(&rendered, "haproxy.cfg").contains(bind));
    assert!(findings(&rendered)[0].contains("Secret shop/gone does not exist"));
}

/// Renders a wildcard certificate that has 100 further wildcards, above older hosts of another namespace with a client CA.
fn render_wildcard_above(older_hosts: &[String]) -> Rendered {
    let pair = rcgen::generate_simple_self_signed(["*.example.test".to_owned()]).unwrap();
    let secret = |namespace: &str| {
        let data = json!({ "tls.crt": pair.cert.pem(), "tls.key": pair.signing_key.serialize_pem(), "ca.crt": pair.cert.pem() });
        json!({ "metadata": { "name": "tls", "namespace": namespace }, "stringData": data })
    };
    let tls_ingress = |namespace: &str, year: u16, hosts: &[String], annotations: Value| {
        let rules = hosts.iter().map(|host| {
            let spec: Value = serde_norway::from_str(&rule(host, "/", "Prefix")).unwrap();
            spec["rules"][0].clone()
        });
        let tls = json!([{ "hosts": hosts, "secretName": "tls" }]);
        let spec = json!({ "ingressClassName": "haptic", "rules": Vec::from_iter(rules), "tls": tls });
        let created = format!("{year}-01-01T00:00:00Z");
        let metadata =
            json!({ "name": "web", "namespace": namespace, "creationTimestamp": created, "annotations": annotations });
        json!({ "metadata": metadata, "spec": spec })
    };
    let mut hosts = vec!["*.example.test".to_owned()];
    hosts.extend((0..100).map(|index| format!("*.host-{index}.test")));
    let client_ca = json!({ "haptic.rs/client-ca-secret": "tls" });
    let ingresses = json!([
        tls_ingress("shop", 2020, older_hosts, client_ca),
        tls_ingress("other", 2021, &hosts, json!({})),
    ]);
    let secrets = json!([secret("shop"), secret("other")]);

    let libraries = ["annotations", "ssl"].map(|name| json!({ "name": name, "bundled": true }));
    Fixture(json!({ "libraryRefs": libraries })).render(&format!("{SHOP}secrets: {secrets}\ningresses: {ingresses}\n"))
}

#[test]
fn wildcard_that_cannot_exclude_every_host_with_a_client_ca_gets_a_warning() {
    for (count, expected) in [(100, 0), (101, 1)] {
        let hosts: Vec<_> = (0..count).map(|index| format!("admin-{index}.example.test")).collect();
        let findings = findings(&render_wildcard_above(&hosts));
        let warnings = findings.iter().filter(|finding| {
            finding.contains("other/web") && finding.contains("*.example.test covers more than 100 hosts")
        });
        assert_eq!(warnings.count(), expected, "{findings:?}");
    }
}

#[test]
fn wildcard_among_many_excludes_every_older_host_with_a_client_ca() {
    let hosts: Vec<_> = (0..100).map(|index| format!("admin-{index}.example.test")).collect();
    let rendered = render_wildcard_above(&hosts);
    let list = text(&rendered, "ssl/https.crtlist");
    let entry = list.lines().find(|line| line.contains(" *.example.test")).unwrap();
    for host in hosts {
        assert!(entry.contains(&format!(" !{host}")), "{host} in {entry}");
    }
}

#[test]
fn hoisted_profile_line_is_attributed_to_its_object() {
    let annotated = |name: &str, host: &str| {
        ingress(name, &rule(host, "/", "Prefix")).replace(
            "namespace: shop}",
            "namespace: shop, annotations: {haptic.rs/timeout-server: 999999999d}}",
        )
    };
    let plain = ingress("plain", &rule("plain.localhost", "/", "Prefix"));
    let fixture = Fixture::libraries();
    let objects = format!(
        "{SHOP}ingresses:\n{plain}{}{}",
        annotated("late", "late.localhost"),
        annotated("early", "early.localhost"),
    );
    let mut inputs = fixture.inputs(&objects);
    // Simulate HAProxy rejecting the line: quarantine its owner, then the next owner, until the line is gone.
    for name in ["early", "late"] {
        let rendered = fixture.renderer().render(&inputs, &mut Memo::default()).unwrap();
        let config = text(&rendered, "haproxy.cfg");
        let line = 1 + config
            .lines()
            .position(|line| line.contains("999999999d"))
            .expect("the profile is rendered");
        let origin = rendered
            .sources
            .origin("haproxy.cfg", u32::try_from(line).unwrap())
            .expect("somebody's");
        let object = origin.object.as_ref().map(ToString::to_string);
        assert_eq!(object, Some(format!("Ingress shop/{name}")));
        inputs.quarantined.units.extend(origin.unit.clone());
    }
    let rendered = fixture.renderer().render(&inputs, &mut Memo::default()).unwrap();
    let config = text(&rendered, "haproxy.cfg");
    assert!(
        !config.contains("999999999d") && config.contains("backend shop_plain_web_http"),
        "{config}"
    );
}

#[test]
fn unsupported_access_annotations_close_the_route_and_others_only_warn() {
    let nginx = "nginx.ingress.kubernetes.io";
    for (annotations, closed) in [
        (format!("{nginx}/auth-url: 'https://a.b/auth'"), true),
        (
            format!("{nginx}/auth-type: basic, haptic.rs/backend-protocol: nonsense"),
            true,
        ),
        (format!("{nginx}/auth-tls-secret: a/b"), true),
        (
            format!("{nginx}/auth-tls-secret: a/b, {nginx}/auth-tls-verify-client: 'off'"),
            false,
        ),
        (format!("{nginx}/whitelist-source-range: 10.0.0.0/8"), true),
        (format!("{nginx}/whitelist-source-range: '0.0.0.0/0,::/0'"), false),
        (
            format!("{nginx}/server-snippet: 'location /admin {{ deny all; }}'"),
            true,
        ),
        (
            format!("{nginx}/configuration-snippet: 'add_header X-Frame-Options DENY;'"),
            false,
        ),
        (
            format!("{nginx}/configuration-snippet: 'auth_request_set $groups admins;'"),
            true,
        ),
        (format!("{nginx}/enable-global-auth: 'false'"), false),
        (format!("{nginx}/proxy-body-size: 8m"), false),
        ("ingress.kubernetes.io/auth-secret: users".to_owned(), true),
        ("haproxy.org/deny-list: 10.0.0.0/8".to_owned(), true),
        (
            "haproxy.org/backend-config-snippet: 'http-request deny if TRUE'".to_owned(),
            true,
        ),
        ("haproxy-ingress.github.io/oauth: oauth2_proxy".to_owned(), true),
        ("haproxy-haptic.org/auth-secret: users".to_owned(), true),
        ("haproxy-haptic.org/jwt-secret: key".to_owned(), true),
        ("haproxy-haptic.org/request-id: 'true'".to_owned(), false),
        ("haptic.rs/server-timeout: 5s".to_owned(), false),
    ] {
        let web = ingress("web", &rule("a.b", "/", "Exact")).replace(
            "namespace: shop}",
            &format!("namespace: shop, annotations: {{{annotations}}}}}"),
        );
        let objects = format!("{SHOP}ingresses:\n{web}");
        let outcome = |fixture: Fixture| {
            let rendered = fixture.render(&objects);
            let (closures, causes): (Vec<_>, Vec<_>) = rendered
                .findings
                .iter()
                .partition(|finding| finding.reason() == "RouteClosed");
            let routes = text(&rendered, "maps/path-exact.map");
            assert_eq!(closures.len(), routes.matches("haptic-closed").count(), "{annotations}");
            (
                routes,
                causes.iter().map(|finding| finding.severity).collect::<Vec<_>>(),
            )
        };
        let open = ("a.b/ shop_web_web_http\n".to_owned(), vec![Severity::Warning]);
        let expected = if closed {
            ("a.b/ haptic-closed|shop/web\n".to_owned(), vec![Severity::Error])
        } else {
            open.clone()
        };
        assert_eq!(outcome(Fixture::libraries()), expected, "{annotations}");
        if annotations.contains(',') {
            continue;
        }
        let opted_out = Fixture::libraries().context(json!({ "unenforced_access_control": "serve" }));
        assert_eq!(outcome(opted_out), open, "{annotations}");
        let key = annotations.split(':').next().unwrap();
        let enforcing = Fixture::libraries().snippet("handled-annotations/50-own", key);
        assert_eq!(outcome(enforcing), (open.0, vec![]), "{annotations}");
    }
}

#[test]
fn timeout_without_unit_gets_warning_and_explicit_unit() {
    for (name, value, line) in [
        ("timeout-server", "600", "timeout server 600s\n"),
        ("timeout-server", "30000", "timeout server 30000ms\n"),
        ("timeout-connect", "500", "timeout connect 500ms\n"),
    ] {
        let rendered = Fixture::libraries().render(&format!("{SHOP}ingresses:\n{}", annotated(name, value)));
        assert!(text(&rendered, "haproxy.cfg").contains(line), "{line}");
        assert_eq!(
            rendered
                .findings
                .iter()
                .map(|finding| finding.severity)
                .collect::<Vec<_>>(),
            [Severity::Warning]
        );
    }
}
