#![allow(clippy::unwrap_used, reason = "tests")]

mod states;

use std::sync::Arc;

use haptic_config::ConfigObjects;
use haptic_model::{MinorVersion, Rendered};
use haptic_pipeline::testing::LOADER;
use haptic_render::{Inputs, Memo, Quarantined, Renderer};
use haptic_store::{DirectorySource, RawChange, Snapshot, Store};
use haptic_test_support::repository_path;

mod origins;

use super::*;
use crate::route::{Action, MatchKind, Trace};

/// A render of the bundled libraries with a test configuration and objects.
struct Fixture {
    rendered: Rendered,
    snapshot: Arc<Snapshot>,
    renderer: Renderer,
    sources: TemplateSources,
}

const CONFIG: &str = r#"
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata: {name: shop, namespace: default}
spec:
  podSelector: {matchLabels: {app: haproxy}}
  credentialsSecretRef: {name: credentials}
  libraryRefs:
    - {name: base, revision: "1"}
    - {name: ssl, revision: "1"}
    - {name: ingress, revision: "1"}
  templateSnippets:
    sections/10-people:
      template: |
        userlist people
          user bob insecure-password hunter2
"#;

const OBJECTS: &str = r"
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: haptic}
spec: {controller: haptic.rs/ingress}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web-1, namespace: shop, labels: {kubernetes.io/service-name: web}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints: [{addresses: [192.0.2.1], conditions: {ready: true}, targetRef: {kind: Pod, name: web-a}}]
---
apiVersion: v1
kind: Secret
metadata: {name: tls, namespace: shop}
stringData:
  tls.crt: CERTIFICATE
  tls.key: KEY
";

fn ingress(name: &str, rules: &str) -> String {
    format!(
        "---\napiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {{name: {name}, namespace: shop}}\nspec:\n  \
         ingressClassName: haptic\n  tls: [{{hosts: [shop.example], secretName: tls}}]\n{rules}"
    )
}

/// Builds an Ingress rule for `host`. Each path's backend is named after its port number.
fn rule(host: &str, paths: &[(&str, &str, u16)]) -> String {
    let mut text = if host.is_empty() {
        "    - http:\n".to_owned()
    } else {
        format!("    - host: \"{host}\"\n      http:\n")
    };
    text.push_str("        paths:\n");
    for (path, kind, port) in paths {
        text.push_str(&format!(
            "          - {{path: {path}, pathType: {kind}, backend: {{service: {{name: web, port: {{number: {port}}}}}}}}}\n"
        ));
    }
    text
}

fn routes() -> String {
    let rules = [
        rule(
            "shop.example",
            &[("/", "Prefix", 80), ("/cart", "Prefix", 81), ("/cart/pay", "Exact", 82)],
        ),
        rule("*.example", &[("/", "Prefix", 83)]),
        rule("", &[("/any", "Prefix", 84)]),
    ];
    ingress("web", &format!("  rules:\n{}", rules.concat()))
}

impl Fixture {
    fn new(config: &str, objects: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("config.yaml"), config).unwrap();
        let pair = rcgen::generate_simple_self_signed(["shop.example".to_owned()]).unwrap();
        let objects = objects
            .replace("crt: CERTIFICATE", &format!("crt: {:?}", pair.cert.pem()))
            .replace("key: KEY", &format!("key: {:?}", pair.signing_key.serialize_pem()));
        std::fs::write(directory.path().join("objects.yaml"), objects).unwrap();
        let libraries = repository_path("charts/libraries");
        let mut source = DirectorySource::open([libraries, directory.path().to_owned()]).unwrap();
        let scan = source.scan();
        assert_eq!(scan.findings, [], "the manifests are valid");
        let objects = scan.changes.iter().filter_map(|change| match change {
            RawChange::Upsert(object) => Some(Arc::clone(object)),
            RawChange::Delete(_) => None,
        });
        let candidate = ConfigObjects::select(objects).candidate().unwrap();
        let renderer = Renderer::compile(candidate.templates.clone(), LOADER.load(&candidate).set.unwrap()).unwrap();
        let mut store = Store::new(candidate.resources().unwrap());
        store.sync(&scan.changes);
        let snapshot = store.snapshot();
        let inputs = Inputs {
            snapshot: snapshot.clone(),
            quarantined: Quarantined::default(),
            haproxy: MinorVersion::new(3, 4),
        };
        let rendered = renderer.render(&inputs, &mut Memo::default()).unwrap();
        Self {
            rendered,
            snapshot,
            renderer,
            sources: candidate.sources,
        }
    }

    fn shop() -> Self {
        Self::new(CONFIG, &format!("{OBJECTS}{}", routes()))
    }

    fn explainer(&self) -> Explainer<'_> {
        Explainer {
            rendered: &self.rendered,
            snapshot: &self.snapshot,
            renderer: &self.renderer,
            sources: &self.sources,
        }
    }

    fn config(&self) -> String {
        String::from_utf8(self.rendered.files[haptic_model::CONFIG_PATH].content.to_vec()).unwrap()
    }

    /// Returns the number of the first line that contains `text`.
    fn find_line(&self, text: &str) -> usize {
        self.config()
            .lines()
            .position(|line| line.contains(text))
            .expect("a line with the text")
            + 1
    }

    fn route(&self, host: &str, path: &str) -> Trace {
        self.result(host, path).trace
    }

    fn result(&self, host: &str, path: &str) -> RouteResult {
        self.explainer().route(&RouteQuery::new(host, path))
    }
}

/// Asserts that the manifest line reported for a template contains `expected`.
fn assert_in_manifest(template: &TemplateLine, expected: &str) {
    let (file, line) = template.at.as_deref().unwrap().rsplit_once(':').unwrap();
    let text = std::fs::read_to_string(repository_path(file.replace("<bundled>", "charts/libraries"))).unwrap();
    let line = text.lines().nth(line.parse::<usize>().unwrap() - 1).unwrap();
    assert!(
        line.contains(expected),
        "{} is `{line}`",
        template.at.as_deref().unwrap()
    );
}

#[test]
fn attributes_server_line_to_object_and_server_calls() {
    let fixture = Fixture::shop();
    let result = fixture
        .explainer()
        .lines(&fixture.find_line("server web-a").to_string());
    let [found] = result.matches.as_slice() else {
        panic!("{result:?}")
    };
    assert_eq!(found.text, "server web-a 192.0.2.1:8080 weight 100");
    assert_eq!(
        found.section.as_deref().unwrap().split(' ').nth(1),
        Some("shop_web_web_80")
    );
    assert_eq!(found.author.object.as_deref(), Some("Ingress shop/web"));
    assert!(
        found.author.object_at.as_deref().unwrap().contains("objects.yaml:"),
        "{found:?}"
    );
    let [template] = found.author.templates.as_slice() else {
        panic!("{found:?}")
    };
    assert!(template.template.ends_with("snippet ingress"), "{template:?}");
    assert_in_manifest(template, "haptic:ingress");
}

#[test]
fn main_template_line_has_no_object() {
    let fixture = Fixture::shop();
    let result = fixture
        .explainer()
        .lines(&fixture.find_line("option redispatch").to_string());
    let author = &result.matches[0].author;
    assert_eq!(author.object, None);
    assert_in_manifest(&author.templates[0], "option redispatch");
}

#[test]
fn searches_configuration_and_maps_case_insensitively() {
    let fixture = Fixture::shop();
    let result = fixture.explainer().lines("SHOP.example/cart");
    let places: Vec<_> = result
        .matches
        .iter()
        .map(|found| format!("{}: {}", found.file, found.text))
        .collect();
    assert_eq!(
        places,
        [
            "maps/path-exact.map: shop.example/cart/pay shop_web_web_82",
            "maps/path-prefix-exact.map: shop.example/cart shop_web_web_81",
            "maps/path-prefix.map: shop.example/cart/ shop_web_web_81",
        ]
    );
    for found in &result.matches {
        assert_eq!(found.author.object.as_deref(), Some("Ingress shop/web"));
        assert_in_manifest(&found.author.templates[0], "haptic:ingress");
    }
    let numbered = fixture.explainer().lines("maps/path-prefix.map:1");
    assert_eq!(numbered.total, 1);
    assert_eq!(
        fixture.explainer().lines("192.0.2.1:8080").total,
        1,
        "an address with a port is searched as text"
    );
    assert_eq!(fixture.explainer().lines("nothing has this").total, 0);
    assert_eq!(fixture.explainer().lines("  ").total, 0);
}

#[test]
fn limits_matches_but_counts_all() {
    let paths: Vec<String> = (0..200).map(|number| format!("/p{number}")).collect();
    let paths: Vec<_> = paths.iter().map(|path| (path.as_str(), "Exact", 80)).collect();
    let rules = format!("  rules:\n{}", rule("shop.example", &paths));
    let fixture = Fixture::new(CONFIG, &format!("{OBJECTS}{}", ingress("web", &rules)));
    let result = fixture.explainer().lines("shop.example/p");
    assert_eq!((result.total, result.matches.len()), (200, MAX_MATCHES));
}

#[test]
fn secrets_are_neither_shown_nor_searchable() {
    let fixture = Fixture::shop();
    assert!(
        fixture.config().contains("hunter2"),
        "the password is in the configuration"
    );
    let bob = fixture.explainer().lines("user bob");
    assert_eq!(bob.matches[0].text, "user bob insecure-password ***");
    let by_number = fixture.explainer().lines(&fixture.find_line("hunter2").to_string());
    assert_eq!(by_number.matches[0].text, "user bob insecure-password ***");
    // The base64 of the key starts with `MIG`, and that of the certificate with `MIIB`.
    for secret in ["hunter2", "hunter", "h", "password h", "MIG", "PRIVATE KEY", "MIIB"] {
        let result = fixture.explainer().lines(secret);
        let shown = serde_json::to_string(&result.matches).unwrap();
        assert!(
            !shown.contains("hunter2") && !shown.contains("MIIB") && !shown.contains("MIG"),
            "{secret}: {shown}"
        );
        assert!(
            result
                .matches
                .iter()
                .all(|found| !found.text.contains("***") || secret == "h"),
            "{secret}: {shown}"
        );
    }
    let key = fixture
        .rendered
        .files
        .keys()
        .find(|path| path.as_str().ends_with("shop_tls.pem"))
        .expect("a certificate");
    assert_eq!(fixture.explainer().lines(&format!("{key}:2")).total, 0);
}

#[test]
fn route_matches_frontend_lookup_order() {
    let fixture = Fixture::shop();
    let cases = [
        ("shop.example", "/", "80", MatchKind::Prefix),
        ("shop.example", "/cart", "81", MatchKind::PrefixItself),
        ("shop.example", "/cart/", "81", MatchKind::Prefix),
        ("shop.example", "/cart/pay", "82", MatchKind::Exact),
        ("shop.example", "/x/..//%63art/pay", "82", MatchKind::Exact),
        ("shop.example", "/cart/pay/now", "81", MatchKind::Prefix),
        ("shop.example", "/cartoon", "80", MatchKind::Prefix),
        ("SHOP.example.:8080", "/cart?x=/cart/pay", "81", MatchKind::PrefixItself),
        ("http://shop.example:80/cart/pay#top", "", "82", MatchKind::Exact),
        ("other.example", "/cart", "83", MatchKind::Prefix),
        ("deep.other.example", "/any", "84", MatchKind::PrefixItself),
        ("elsewhere", "any/thing", "84", MatchKind::Prefix),
    ];
    for (host, path, port, by) in cases {
        let result = fixture.route(host, path);
        let entry = result
            .entry
            .as_ref()
            .unwrap_or_else(|| panic!("{host}{path}: {result:?}"));
        assert_eq!(entry.value, format!("shop_web_web_{port}"), "{host}{path}");
        assert_eq!(result.tried.last().unwrap().by, by, "{host}{path}");
        assert_eq!(entry.author.object.as_deref(), Some("Ingress shop/web"), "{host}{path}");
        let file = &fixture.rendered.files[entry.map.as_str()];
        let text = String::from_utf8(file.content.to_vec()).unwrap();
        let line = text.lines().nth(entry.line as usize - 1).unwrap();
        assert_eq!(
            line,
            format!("{} {}", entry.key, entry.value),
            "the reported line holds the entry"
        );
    }
    let result = fixture.route("shop.example", "/");
    let backend = result.backend.unwrap();
    assert_eq!(
        (backend.servers[0].name.as_str(), backend.servers[0].address.as_str()),
        ("web-a", "192.0.2.1:8080")
    );
    // The Service only has port 80.
    assert!(
        fixture
            .route("shop.example", "/cart")
            .summary
            .contains("has no servers, so clients get 503")
    );
}

#[test]
fn unrouted_request_gets_default_backend() {
    let result = Fixture::shop().route("elsewhere", "/");
    assert!(
        result.entry.is_none() && result.summary.contains("no route"),
        "{result:?}"
    );
    assert_eq!(result.tried.len(), 12, "every map is tried for every host form");
    assert!(result.tried.iter().all(|lookup| !lookup.found));
}

#[test]
fn global_https_redirect_depends_on_the_scheme() {
    let settings = "  extraContext: {https_redirect: true, public_https_port: 8443}\n  templateSnippets:";
    let fixture = Fixture::new(
        &CONFIG.replace("  templateSnippets:", settings),
        &format!("{OBJECTS}{}", routes()),
    );
    let action = |url| fixture.route(url, "").decision.unwrap().action;
    let location = Some("https://shop.example:8443/a?b".to_owned());
    assert_eq!(
        action("http://shop.example:8080/a?b#c"),
        Action::Reply { status: 308, location }
    );
    assert!(matches!(action("https://shop.example/a?b"), Action::Forward { .. }));
}

#[test]
fn invalid_parts_of_a_request_are_rejected() {
    let with = |method, client, header| RouteQuery::new("shop.example", "/").with(method, client, ["", header]);
    assert_eq!(with("", "", "").unwrap(), RouteQuery::new("shop.example", "/"));
    assert!(with("PUT", "2001:db8::1", "X-A: b: c").is_ok());
    assert!(matches!(with("P T", "", ""), Err(InvalidRequest::Method)));
    assert!(matches!(with("", "192.0.2.0/24", ""), Err(InvalidRequest::Client(_))));
    assert!(matches!(with("", "", "Host: other"), Err(InvalidRequest::HostHeader)));
    for header in ["X-A", "X A: b", "X-A: b\nX-B: c"] {
        assert!(
            matches!(with("", "", header), Err(InvalidRequest::Header(2))),
            "{header}"
        );
    }
}

#[test]
fn reports_missing_route_maps() {
    let config = CONFIG.split("  libraryRefs").next().unwrap().to_owned()
        + "  haproxyConfig: {template: \"global\\n\"}\n  watchedResources: {services: {apiVersion: v1, resources: services}}\n";
    let result = Fixture::new(&config, OBJECTS).route("shop.example", "/");
    assert!(
        result.summary.contains("none of the route maps") && result.tried.is_empty(),
        "{result:?}"
    );
}

#[test]
fn formats_results_for_terminal() {
    let fixture = Fixture::shop();
    let route = fixture.result("shop.example", "/cart/pay").to_string();
    for expected in [
        "shop.example/cart/pay goes to backend shop_web_web_82",
        "entry     maps/path-exact.map:1  shop.example/cart/pay shop_web_web_82",
        "object    Ingress shop/web (",
        "template  HAProxyTemplateLibrary default/ingress, snippet ingress (",
        "by        the exact path",
    ] {
        assert!(route.contains(expected), "{expected}:\n{route}");
    }
    let line = fixture.explainer().lines("server web-a").to_string();
    assert!(line.contains("  in        backend shop_web_web_80"), "{line}");
    assert!(
        fixture
            .explainer()
            .lines("none of it")
            .to_string()
            .starts_with("no line contains `none of it`")
    );
}

#[test]
fn route_shows_patterns_policies_and_why_an_object_has_no_effect() {
    let libraries = [
        "routing",
        "route-policies",
        "route-access",
        "route-rules",
        "annotation-routes",
        "annotations",
    ]
    .map(|name| format!("    - {{name: {name}, revision: \"1\"}}\n"));
    let config = CONFIG.replace(
        "  templateSnippets:",
        &format!("{}  templateSnippets:", libraries.concat()),
    );
    let annotated = |name: &str, annotation: &str, rule: String| {
        ingress(name, &format!("  rules:\n{rule}")).replace(
            "namespace: shop}",
            &format!("namespace: shop, annotations: {{{annotation}}}}}"),
        )
    };
    let listed = annotated(
        "listed",
        "haptic.rs/allow-list: 192.0.2.0/24",
        rule("shop.example", &[("/", "Prefix", 80)]),
    );
    let regex = rule("shop.example", &[("'/items/[0-9]+'", "ImplementationSpecific", 80)]);
    let regex = annotated("regex", "haptic.rs/use-regex: 'true'", regex);
    let closed = annotated(
        "closed",
        "haptic.rs/basic-auth-secret: gone",
        rule("shop.example", &[("/admin", "Prefix", 80)]),
    );
    let foreign = annotated("foreign", "", rule("shop.example", &[("/x", "Exact", 80)])).replace(": haptic", ": other");
    let fixture = Fixture::new(&config, &format!("{OBJECTS}{listed}{regex}{closed}{foreign}"));

    let plain = fixture.route("shop.example", "/cart");
    assert_eq!(
        (plain.backend.unwrap().total, plain.pattern),
        (1, None),
        "{}",
        plain.summary
    );
    assert_eq!(
        plain.policies,
        ["allows clients in 192.0.2.0/24", "denies all other clients"]
    );
    let matched = fixture.route("shop.example", "/items/7");
    assert_eq!(
        matched.entry.unwrap().author.object.as_deref(),
        Some("Ingress shop/regex")
    );
    assert!(matched.pattern.unwrap().contains("/items/[0-9]+"));

    let result = fixture.result("shop.example", "/admin/x");
    assert!(result.trace.summary.contains("closed"), "{result}");
    assert!(
        result
            .notes
            .iter()
            .any(|note| note.object == "Ingress shop/closed" && note.message.contains("shop/gone")),
        "{result}"
    );
    let ignored: Vec<_> = result.notes.iter().filter(|note| note.kind == "ignored").collect();
    assert!(
        ignored.len() == 1 && ignored[0].object.ends_with("foreign") && ignored[0].message.contains("other"),
        "{result}"
    );
}

#[test]
fn a_deleted_class_is_named_as_the_cause() {
    let (_, without_class) = OBJECTS.split_once("---").unwrap();
    let fixture = Fixture::new(CONFIG, &format!("{without_class}{}", routes()));
    let result = fixture.result("shop.example", "/");
    assert!(matches!(
        result.trace.decision.as_ref().unwrap().action,
        Action::Reply { status: 404, .. }
    ));
    let [note] = result.notes.as_slice() else {
        panic!("{result}")
    };
    assert_eq!((note.kind, note.object.as_str()), ("ignored", "Ingress shop/web"));
    assert!(note.message.contains("IngressClass"), "{result}");
}

#[test]
fn own_rules_on_the_way_of_a_request_are_listed() {
    let snippets = r#"
    frontend/40-deny:
      template: '{% include "blocked" %}'
    blocked:
      template: |
        acl blocked path_beg /private
        http-request deny if blocked
    frontend/41-header:
      template: http-after-response set-header X-Site shop
    route-backend/10-limit:
      template: http-request deny if { method DELETE }
    default-backend/10-moved:
      template: http-request redirect location /
"#;
    let fixture = Fixture::new(&format!("{CONFIG}{snippets}"), &format!("{OBJECTS}{}", routes()));
    let rules = |host| -> Vec<_> {
        let result = fixture.result(host, "/");
        assert!(result.to_string().contains("snippet blocked, line 2"), "{result}");
        let snippet = |rule: &TemplateLine| rule.template.rsplit(' ').next().unwrap().to_owned();
        result.own_rules.iter().map(snippet).collect()
    };
    assert_eq!(rules("shop.example"), ["blocked", "route-backend/10-limit"]);
    assert_eq!(rules("elsewhere"), ["blocked", "default-backend/10-moved"]);
    assert_eq!(Fixture::shop().result("shop.example", "/").own_rules, []);
}

#[test]
fn effects_are_reused_until_a_lookup_of_the_request_changes() {
    let probe = serde_json::json!({
        "request": {
            "method": "GET", "isHttps": true, "authority": "shop.example", "host": "shop.example", "path": "/cart/new",
            "query": "", "headers": [], "client": "203.0.113.1",
        },
        "scenario": { "draw": 500, "auth_status": 401, "has_certificate": false },
    });
    let mut cache = EffectCache::default();
    // The first two hosts sort after and before that of the request, so its entries move.
    for (host, backend, runs) in [
        ("z.test", "web_web_81", 1),
        ("a.test", "web_web_81", 1),
        ("shop.example", "next_web_80", 2),
        ("z.test", "web_web_81", 2),
    ] {
        let next = ingress(
            "next",
            &format!("  rules:\n{}", rule(host, &[("/cart/new", "Prefix", 80)])),
        );
        let fixture = Fixture::new(CONFIG, &format!("{OBJECTS}{}{next}", routes()));
        let effects = fixture
            .explainer()
            .effects(vec![vec![serde_json::from_value(probe.clone()).unwrap()]], &mut cache)
            .unwrap();
        assert_eq!(
            serde_json::json!(effects[0])["backend"],
            format!("shop_{backend}"),
            "{host}"
        );
        assert_eq!(cache.run_count(), runs, "{host}");
    }
}

#[test]
fn a_configuration_that_names_the_built_in_plugin_explain_loads() {
    let plugin = "---\napiVersion: haptic.rs/v1alpha1\nkind: HAProxyPlugin\nmetadata: {name: explain, namespace: default}\n\
                  spec: {module: {builtin: {name: explain}}}\n";
    let config = CONFIG.replace(
        "  templateSnippets:",
        "  plugins: [{name: explain}]\n  templateSnippets:",
    );

    let fixture = Fixture::new(&format!("{config}{plugin}"), &format!("{OBJECTS}{}", routes()));

    assert!(fixture.route("shop.example", "/").entry.is_some());
}
