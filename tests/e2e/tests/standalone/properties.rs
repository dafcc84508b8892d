//! Seeded property tests of access control and of tenant isolation, with generated objects and requests.
//!
//! `HAPTIC_SEED` sets the seed. It fixes the objects and the requests, but not their timing.

mod client;
mod gateways;
mod guards;
mod limits;
mod nesting;
mod sites;
mod slips;
mod spellings;
mod stalls;

use std::{net::SocketAddr, time::Duration};

use anyhow::Result;
use haptic_e2e::{CONFIG, Echo, HaproxyBuild, Haptic, RunOptions, Shop, get, seed, service, within};
use serde_json::{Value, json};

use crate::annotations::mock::Mocks;

/// haptic with the libraries for annotations and Gateway routes, and the servers of [`SERVICES`].
struct Stage {
    /// Declared before `shop`, so that it stops before its directory is removed.
    haptic: Haptic,
    shop: Shop,
    changes: u32,
    /// The plan that HAProxy runs.
    plan: Value,
    mocks: Mocks,
    _echoes: Vec<Echo>,
}

#[derive(Clone, Copy, Debug)]
enum Apply {
    AtRuntimeIfPossible,
    WithReload,
}

/// The Services of every namespace, with the last octet of their endpoint. `login` responds with 401 without a session.
const SERVICES: [(&str, u8); 3] = [("open", 41), ("guarded", 42), ("login", 43)];
const BACKEND_PORT: u16 = 9000;
const GATEWAY_PORT: u16 = 9200;
const DEPLOY_TIMEOUT: Duration = Duration::from_mins(3);

// === impl Stage ===

impl Stage {
    async fn open(haproxy: &HaproxyBuild, namespaces: &[String]) -> Result<Self> {
        Self::open_with(haproxy, namespaces, &json!({})).await
    }

    async fn open_with(haproxy: &HaproxyBuild, namespaces: &[String], settings: &Value) -> Result<Self> {
        let shop = Shop::open().await?;
        shop.edit(
            CONFIG,
            "\nspec:\n",
            "\nspec:\n  deployment: {minDeploymentInterval: 200ms}\n",
        )?;
        shop.add_libraries(&["gateway", "ingress-nginx"])?;
        shop.add_plugin("nginx")?;
        // With one thread, a request that stalls it stalls every tenant.
        shop.configure(&json!({ "threads": 1, "access_log": { "enabled": false } }))?;
        shop.configure(settings)?;
        shop.add_gateway(GATEWAY_PORT)?;
        let mut echoes = Vec::new();
        let mut mocks = Mocks::default();
        let mut services = Vec::new();
        for (name, last) in SERVICES {
            let address = SocketAddr::new(shop.address(last).parse()?, BACKEND_PORT);
            if name == "login" {
                mocks.start("auth", address).await?;
            } else {
                echoes.push(Echo::start(name, address).await?);
            }
            let manifest = service(name, address, None);
            let in_namespace = |namespace: &str| manifest.replace("\"shop\"", &format!("\"{namespace}\""));
            services.extend(
                namespaces
                    .iter()
                    .map(String::as_str)
                    .chain(["marker"])
                    .map(in_namespace),
            );
        }
        shop.apply("tenant-services", &services)?;
        let haptic = Haptic::start(&shop, haproxy, RunOptions::default())?;
        let mut stage = Self {
            haptic,
            shop,
            changes: 0,
            plan: Value::Null,
            mocks,
            _echoes: echoes,
        };
        stage.deploy(Vec::new(), Apply::AtRuntimeIfPossible).await?;
        Ok(stage)
    }

    /// Replaces the tenants' objects in one change, and waits until the status reports it as deployed.
    async fn deploy(&mut self, mut objects: Vec<Value>, apply: Apply) -> Result<()> {
        // The marker's host shows that the change has reached HAProxy, and its missing Secret that the status has it.
        self.changes += 1;
        let name = format!("change-{:05}", self.changes);
        let host = format!("{name}.marker.test");
        let mut marker = ingress(
            "marker",
            "marker",
            &host,
            &["/"],
            "open",
            json!({ "haptic.rs/https-redirect": "false" }),
        );
        marker["spec"]["tls"] = json!([{ "hosts": ["tls.marker.test"], "secretName": name }]);
        objects.push(marker);
        if matches!(apply, Apply::WithReload) {
            let timeout = json!({ "haptic.rs/timeout-server": format!("{}s", 60 + self.changes) });
            objects.push(ingress(
                "marker",
                "reload",
                "reload.marker.test",
                &["/"],
                "open",
                timeout,
            ));
        }
        self.shop.apply("tenants", &objects)?;
        let deployed = async || {
            let plan = Value::from(self.haptic.deployed_plan()?);
            let is_reported = plan != self.plan && self.haptic.status_text("objects").contains(&name);
            (is_reported && get(self.shop.http(), &host, "/").await.ok()?.status == 200).then_some(plan)
        };
        self.plan = within(DEPLOY_TIMEOUT, &format!("the deployment of {name}"), deployed)
            .await
            .0;
        Ok(())
    }
}

fn ingress(namespace: &str, name: &str, host: &str, paths: &[&str], service: &str, annotations: Value) -> Value {
    let is_pattern = annotations.get("haptic.rs/path-type").is_some();
    let backend = json!({ "service": { "name": service, "port": { "number": 80 } } });
    let path_type = if is_pattern { "ImplementationSpecific" } else { "Prefix" };
    let paths: Value = paths
        .iter()
        .map(|path| json!({ "path": path, "pathType": path_type, "backend": backend }))
        .collect();
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata(namespace, name, annotations),
        "spec": { "ingressClassName": "haptic", "rules": [{ "host": host, "http": { "paths": paths } }] },
    })
}

/// Makes the object named `open` the oldest, so that it wins every conflict with a protected one.
fn metadata(namespace: &str, name: &str, annotations: Value) -> Value {
    let created = if name == "open" {
        "2026-01-01T00:00:00Z"
    } else {
        "2026-02-01T00:00:00Z"
    };
    let mut metadata = json!({ "namespace": namespace, "name": name, "creationTimestamp": created });
    metadata["annotations"] = annotations;
    metadata
}

fn password_file(namespace: &str, name: &str, content: &str) -> Value {
    let metadata = json!({ "namespace": namespace, "name": name });
    json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "auth": content } })
}

fn pick<T: Copy>(random: &mut fastrand::Rng, items: &[T]) -> T {
    items[random.usize(..items.len())]
}
