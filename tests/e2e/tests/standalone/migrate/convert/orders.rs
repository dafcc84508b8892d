//! Converts generated Ingresses, and applies and deletes the objects in random orders.

use std::fs;

use anyhow::{Context as _, Result};
use fastrand::Rng;
use haptic_e2e::{is_long_run, seed};
use haptic_explain::{EffectCache, Explainer};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{super::Annotations, convert, ingress, items, own, with_tls};
use crate::offline::{OfflineRender, render};

/// A scheme and a host, a path, and a header.
pub(super) type Request = (String, &'static str, Option<&'static str>);

/// haptic in place of ingress-nginx, with the Gateway `haptic/haptic` on the same address.
pub(super) struct Installation {
    pub(super) objects: Vec<Value>,
}

/// The fields of `haptic_explain::Effects` that the test compares.
#[derive(Deserialize)]
struct Decision {
    backend: Option<String>,
    status: Option<u16>,
}

const NAMESPACES: [&str; 2] = ["shop", "team"];
const PATHS: [(&str, &str); 8] = [
    ("/", "Prefix"),
    ("/", "Prefix"),
    ("/admin", "Prefix"),
    ("/admin", "ImplementationSpecific"),
    ("/admin/docs", "Prefix"),
    ("/api", "Exact"),
    ("/api/(.*)", "ImplementationSpecific"),
    ("/api/(admin.*)", "ImplementationSpecific"),
];
const ACCESS: [Annotations<'static>; 8] = [
    &[],
    &[],
    &[],
    &[("allowlist-source-range", "10.0.0.0/8")],
    &[("allowlist-source-range", "10.0.0.0/8")],
    &[("denylist-source-range", "203.0.113.0/24")],
    &[("configuration-snippet", "if ($http_x_bot) { return 403; }")],
    &[("server-snippet", "location ^~ /admin/metrics { deny all; }")],
];
const REQUEST_PATHS: [&str; 9] = [
    "/",
    "/admin",
    "/adminx",
    "/admin/docs/a",
    "/admin/metrics",
    "/api",
    "/api/a",
    "/api/admin/users",
    "/API/ADMIN",
];
const HEADERS: [Option<&str>; 3] = [None, Some("x-canary: always"), Some("x-bot: 1")];
const LONG_RUN_HOSTS: usize = 60;
const MAX_INGRESSES: usize = 4;

#[test]
#[ignore = "make test-proxy"]
fn no_order_of_applying_and_deleting_admits_a_denied_request() -> Result<()> {
    let mut rng = Rng::with_seed(seed()?);
    let installation = Installation::new()?;
    let (host_count, order_count) = if is_long_run() { (LONG_RUN_HOSTS, 6) } else { (12, 2) };
    let hosts: Vec<_> = (0..host_count).map(|number| format!("h{number}.example")).collect();
    let by_host: Vec<_> = hosts.iter().map(|host| generate(host, &mut rng)).collect();
    let ingresses = by_host.concat();
    let all = requests_for(&hosts, &mut rng);
    let mut served = Vec::new();
    let mut denied = Vec::new();
    for (decision, request) in installation.decide(&ingresses, &all)?.into_iter().zip(all) {
        match decision.status {
            Some(401 | 403) => denied.push(request),
            _ if decision.reaches_service() => served.push(request),
            _ => {}
        }
    }

    let output = convert(&[&installation.objects[..], &ingresses].concat(), &["--output", "json"])?;
    let document: Value = serde_json::from_str(&output.out).context(output.err)?;
    let mut routes: Vec<_> = items(&document["converted"])
        .flat_map(|converted| items(&converted["objects"]))
        .cloned()
        .collect();
    let is_converted = |ingress: &Value| {
        let name = |field: &str| ingress["metadata"][field].as_str().unwrap_or_default();
        let source = format!("Ingress {}/{}", name("namespace"), name("name"));
        items(&document["converted"]).any(|converted| converted["source"] == source && converted["kept"] == false)
    };
    let count = ingresses.iter().filter(|ingress| is_converted(ingress)).count();
    assert!(
        count * 3 > ingresses.len() && denied.len() > host_count,
        "{count} converted, {} denied",
        denied.len()
    );

    let expect_closed = |objects: &[Value]| -> Result<()> {
        let passed = denied
            .iter()
            .zip(installation.forwards(objects, &denied)?)
            .find(|(_, passes)| *passes);
        let state = |host: &str| {
            let names = [host.to_owned(), host.replace(".example", "-")];
            objects
                .iter()
                .filter(|object| names.iter().any(|name| object.to_string().contains(name)))
                .cloned()
                .collect::<Value>()
        };
        let Some(((url, path, header), _)) = passed else {
            return Ok(());
        };
        panic!(
            "{url}{path} with {header:?} passes in {}",
            state(url.rsplit('/').next().unwrap_or_default())
        );
    };
    for _ in 0..order_count {
        // The order of applying decides the age of the routes.
        rng.shuffle(&mut routes);
        for (index, route) in routes.iter_mut().enumerate() {
            route["metadata"]["creationTimestamp"] =
                json!(format!("2026-02-01T00:{:02}:{:02}Z", index / 60, index % 60));
        }
        expect_closed(&[&ingresses[..], &routes[..rng.usize(..routes.len())]].concat())?;
        let mut remaining = by_host.clone();
        for host_ingresses in &mut remaining {
            rng.shuffle(host_ingresses);
        }
        for _ in 0..=MAX_INGRESSES {
            expect_closed(&[remaining.concat(), routes.clone()].concat())?;
            for host_ingresses in &mut remaining {
                if let Some(position) = host_ingresses.iter().position(is_converted) {
                    host_ingresses.remove(position);
                }
            }
        }
        let moved = [remaining.concat(), routes.clone()].concat();
        expect_closed(&moved)?;
        let lost = served
            .iter()
            .zip(installation.forwards(&moved, &served)?)
            .find(|(_, passes)| !passes);
        assert_eq!(lost, None, "a request that the Ingresses served fails after the move");
    }
    Ok(())
}

/// Returns the Ingresses of one host, and perhaps a canary for the last one.
fn generate(host: &str, rng: &mut Rng) -> Vec<Value> {
    let mut all = Vec::new();
    let has_tls = rng.bool();
    let is_mixed = rng.u8(..4) == 0;
    let count = rng.usize(2..=MAX_INGRESSES);
    for number in 0..count {
        let (path, path_type) = PATHS[rng.usize(..PATHS.len())];
        let mut annotations = ACCESS[rng.usize(..ACCESS.len())].to_vec();
        annotations.extend(path.contains('(').then_some(("rewrite-target", "/$1")));
        let namespace = NAMESPACES[usize::from(is_mixed && rng.bool())];
        let create = |suffix: &str, annotations: Annotations<'_>| {
            let mut object = ingress(
                &host.replace(".example", &format!("-{number}{suffix}")),
                host,
                path,
                annotations,
            );
            object["metadata"]["namespace"] = json!(namespace);
            object["metadata"]["creationTimestamp"] = json!(format!("2026-01-01T00:00:0{number}Z"));
            object["spec"]["rules"][0]["http"]["paths"][0]["pathType"] = json!(path_type);
            if has_tls { with_tls(object, host) } else { object }
        };
        all.push(create("", &annotations));
        if number == count - 1 && rng.u8(..3) == 0 {
            all.push(create(
                "-canary",
                &[("canary", "true"), ("canary-by-header", "X-Canary")],
            ));
        }
    }
    all
}

fn requests_for(hosts: &[String], rng: &mut Rng) -> Vec<Request> {
    let mut requests = Vec::new();
    for host in hosts {
        for path in REQUEST_PATHS {
            let scheme = if rng.u8(..4) == 0 { "http" } else { "https" };
            requests.extend(HEADERS.map(|header| (format!("{scheme}://{host}"), path, header)));
        }
    }
    requests
}

// === impl Installation ===

impl Installation {
    pub(super) fn new() -> Result<Self> {
        let libraries = ["base", "ssl", "ingress", "annotations", "ingress-nginx", "gateway"];
        let shared_hosts: Value = (0..LONG_RUN_HOSTS)
            .map(|number| (format!("h{number}.example"), json!(NAMESPACES)))
            .collect();
        let config = json!({
            "libraryRefs": libraries.map(|name| json!({ "name": name, "bundled": true })),
            "plugins": [{ "name": "nginx" }],
            "extraContext": {
                "shared_gateways": ["haptic/haptic"], "shared_hosts": shared_hosts,
                "request_checks": { "allowed_urls": ["https://id.example"] },
            },
        });
        let class = |group: &str, kind: &str, name: &str, spec: Value| json!({ "apiVersion": format!("{group}/v1"), "kind": kind, "metadata": { "name": name }, "spec": spec });
        let mut objects = vec![
            own("HAProxyTemplateConfig", "haptic", config),
            own(
                "HAProxyPlugin",
                "nginx",
                json!({ "module": { "builtin": { "name": "nginx" } } }),
            ),
            class(
                "networking.k8s.io",
                "IngressClass",
                "nginx",
                json!({ "controller": "haptic.rs/ingress" }),
            ),
            class(
                "gateway.networking.k8s.io",
                "GatewayClass",
                "haptic",
                json!({ "controllerName": "haptic.rs/gateway" }),
            ),
        ];
        for namespace in NAMESPACES {
            let metadata = json!({ "name": namespace, "labels": { "kubernetes.io/metadata.name": namespace } });
            objects.push(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata }));
            objects.push(super::service(namespace, "web"));
            let certificate = haptic_e2e::Certificate::issue("unused.example")?;
            let mut secret: Value = serde_norway::from_str(&certificate.manifest("tls"))?;
            secret["metadata"]["namespace"] = json!(namespace);
            objects.push(secret);
        }
        // The first render registers the built-in plugins.
        render_objects(&objects)?;
        Ok(Self { objects })
    }

    /// Returns for each request whether it goes to the backend of a Service.
    pub(super) fn forwards(&self, objects: &[Value], requests: &[Request]) -> Result<Vec<bool>> {
        Ok(self
            .decide(objects, requests)?
            .iter()
            .map(Decision::reaches_service)
            .collect())
    }

    fn decide(&self, objects: &[Value], requests: &[Request]) -> Result<Vec<Decision>> {
        let OfflineRender {
            loaded,
            prepared,
            rendered,
        } = &render_objects(&[&self.objects, objects].concat())?;
        let snapshot = &prepared.store.snapshot();
        let sources = &loaded.candidate.sources;
        let explainer = Explainer {
            rendered,
            snapshot,
            renderer: &prepared.renderer,
            sources,
        };
        let batches: Vec<Vec<Value>> = requests
            .chunks(16)
            .map(|batch| batch.iter().map(probe).collect())
            .collect();
        // A cold render and an empty cache keep this result independent of the converter's shortcuts.
        let effects = explainer.effects(serde_json::from_value(json!(batches))?, &mut EffectCache::default())?;
        Ok(serde_json::from_value(json!(effects))?)
    }
}

// === impl Decision ===

impl Decision {
    fn reaches_service(&self) -> bool {
        self.backend.as_ref().is_some_and(|backend| backend.contains("web"))
    }
}

fn probe((url, path, header): &Request) -> Value {
    let (scheme, host) = url.split_once("://").unwrap_or_default();
    let headers = Vec::from_iter(header.and_then(|line| line.split_once(": ")));
    json!({
        "request": {
            "method": "GET", "isHttps": scheme == "https", "authority": host, "host": host, "path": path, "query": "",
            "headers": headers, "client": "203.0.113.1",
        },
        "scenario": { "draw": 500, "auth_status": 401, "has_certificate": false },
    })
}

fn render_objects(objects: &[Value]) -> Result<OfflineRender> {
    let file = tempfile::Builder::new().suffix(".json").tempfile()?;
    fs::write(
        &file,
        json!({ "apiVersion": "v1", "kind": "List", "items": objects }).to_string(),
    )?;
    render(vec![file.path().to_owned()])
}
