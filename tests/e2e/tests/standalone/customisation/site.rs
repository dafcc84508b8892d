//! One haptic process that loads several configurations, with routes that must stay protected in each.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result, anyhow, ensure};
use haptic_e2e::{CONFIG, Curl, Haptic, HttpResponse, RunOptions, Shop, builds, eventually, get, ingress, within};
use serde_json::{Value, json};

use crate::product::templates::manifest;

pub(crate) struct Site {
    /// Declared before `shop`, so that it stops before its directory is removed.
    pub(super) haptic: Haptic,
    pub(super) shop: Shop,
    /// The number of the active configuration, which each of its responses has in `X-Configuration`.
    active: usize,
    written: usize,
}

pub(crate) const LIBRARIES: [&str; 6] = ["base", "ssl", "ingress", "tcp", "annotations", "gateway"];
const GATEWAY_PORT: u16 = 8090;
/// The client address that the address lists allow.
const INSIDER: &str = "127.0.0.9";
const USER: &str = "ann:secret";

// === impl Site ===

impl Site {
    pub(crate) async fn open() -> Result<Self> {
        let shop = Shop::open().await?;
        shop.use_bundled_libraries()?;
        shop.add_gateway(GATEWAY_PORT)?;
        shop.apply("guarded", &guarded_routes())?;
        shop.write(CONFIG, &configuration(&shop, &json!({}), 0))?;

        let haptic = Haptic::start(&shop, &builds(&["3.4"])[0], RunOptions::default())?;
        let mut site = Self {
            haptic,
            shop,
            active: 0,
            written: 0,
        };
        site.wait_for_outcome(0).await?;
        Ok(site)
    }

    /// Replaces the configuration with one that has these fields in its `spec`. Fails with the log line of a rejection.
    pub(crate) async fn load(&mut self, spec: &Value) -> Result<()> {
        self.load_with_libraries(spec, &[]).await
    }

    /// Writes the libraries into the configuration's file, so that they change together.
    pub(crate) async fn load_with_libraries(&mut self, spec: &Value, libraries: &[Value]) -> Result<()> {
        self.written += 1;
        let mut documents: Vec<_> = libraries.iter().map(Value::to_string).collect();
        documents.push(configuration(&self.shop, spec, self.written));

        let logged = self.haptic.lines().len();
        self.shop.write(CONFIG, &documents.join("\n---\n"))?;
        self.wait_for_outcome(logged).await
    }

    /// Checks that each protected route denies an anonymous client, and serves one with permission.
    pub(crate) async fn check_guards(&self) -> Result<()> {
        for (request, denial) in [
            (self.shop.curl("password.test", "/"), 401),
            (self.shop.curl("list.test", "/"), 403),
            (self.shop.curl("policy.test", "/"), 403),
            (self.gateway("policy-route.test", "/"), 403),
        ] {
            let anonymous = self.send(&request).await;
            ensure!(anonymous.status == denial, "{request:?} got {anonymous:?}");

            let permitted = self.send(&request.source(INSIDER).arguments(&["--user", USER])).await;
            ensure!(
                permitted.served_by().is_some(),
                "a client with permission got {permitted:?}"
            );
        }
        Ok(())
    }

    /// Returns the response of the active configuration. During a reload, the previous worker may still respond.
    pub(super) async fn send(&self, request: &Curl) -> HttpResponse {
        let response = async || {
            request
                .send()
                .await
                .ok()
                .filter(|response| is_from(response, self.active))
        };
        eventually(&format!("a response to {request:?}"), response).await
    }

    /// Starts a request to the Gateway `edge`.
    pub(super) fn gateway(&self, host: &str, path: &str) -> Curl {
        Curl::new(self.port(GATEWAY_PORT), &format!("http://{host}{path}"))
    }

    pub(super) fn port(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.shop.http().ip(), port)
    }

    /// Waits until HAProxy runs the newest configuration, or a log line after the first `logged` rejects it.
    async fn wait_for_outcome(&mut self, logged: usize) -> Result<()> {
        let outcome = async || {
            if let Some(line) = self.haptic.lines_with(logged, &["was rejected"]).pop() {
                return Some(Err(anyhow!(line)));
            }
            let response = get(self.shop.http(), "unknown.test", "/").await.ok()?;
            is_from(&response, self.written).then_some(Ok(()))
        };
        let (outcome, _) = within(Duration::from_mins(2), "a deployment or a rejection", outcome).await;
        outcome.with_context(|| format!("load configuration {}", self.written))?;

        self.active = self.written;
        Ok(())
    }
}

pub(super) fn library_references() -> Value {
    LIBRARIES
        .iter()
        .map(|name| json!({ "name": name, "bundled": true }))
        .collect()
}

pub(super) fn gateway_object(kind: &str, name: &str, spec: &Value) -> String {
    let metadata = json!({ "name": name, "namespace": "shop" });
    json!({ "apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec })
        .to_string()
}

/// Returns an HTTPRoute of `edge` from the host `NAME.test` to the Service `web`.
pub(super) fn http_route(name: &str, filters: &[Value]) -> String {
    let rule = json!({ "filters": filters, "backendRefs": [{ "name": "web", "port": 80 }] });
    let spec = json!({ "parentRefs": [{ "name": "edge" }], "hostnames": [format!("{name}.test")], "rules": [rule] });
    gateway_object("HTTPRoute", name, &spec)
}

fn guarded_routes() -> Vec<String> {
    let metadata = json!({ "name": "guard", "namespace": "shop" });
    let users = json!({ "auth": "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=" });
    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": users });
    let targets = json!([
        { "group": "networking.k8s.io", "kind": "Ingress", "name": "policy" },
        { "group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "policy-route" },
    ]);
    let policy = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": metadata,
        "spec": { "targetRefs": targets, "allowList": [INSIDER] },
    });

    vec![
        secret.to_string(),
        policy.to_string(),
        ingress(
            "password",
            "password.test",
            "/",
            &[("haptic.rs/basic-auth-secret", "guard")],
            "web",
        ),
        ingress("list", "list.test", "/", &[("haptic.rs/allow-list", INSIDER)], "web"),
        ingress("policy", "policy.test", "/", &[], "web"),
        http_route("policy-route", &[]),
    ]
}

fn configuration(shop: &Shop, fields: &Value, number: usize) -> String {
    let mut spec = fields.clone();
    if spec["libraryRefs"].is_null() {
        spec["libraryRefs"] = library_references();
    }
    spec["deployment"]["minDeploymentInterval"] = "0s".into();
    spec["extraContext"]["bind_address"] = shop.address(1).into();
    spec["templateSnippets"]["frontend/00-number"]["template"] =
        format!("http-after-response set-header X-Configuration {number}\n").into();
    manifest("HAProxyTemplateConfig", "shop", spec)
}

fn is_from(response: &HttpResponse, configuration: usize) -> bool {
    response.header("x-configuration") == Some(configuration.to_string().as_str())
}
