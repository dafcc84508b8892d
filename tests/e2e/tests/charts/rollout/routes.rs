//! A route of every kind, and the request that uses its feature.

use anyhow::Result;
use haptic_e2e::{
    Certificate,
    cluster::{POD, TestEnv, condition},
    ingress,
    request_plugin::RequestPlugin,
};
use serde_json::{Value, json};

use super::request::{Body, Request};

/// More than HAProxy's buffer holds, so that a limit or a plugin needs a hop for the body.
pub(super) const LARGE_BYTES: usize = 100_000;
const SMALL_BYTES: usize = 1000;
/// The user `ann` with the password `secret`.
const PASSWORD_FILE: &str = "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=";
const CREDENTIALS: &str = "Basic YW5uOnNlY3JldA==";
/// A backend that reports the length of the body, in a short response that is never chunked.
const UPLOAD_CONFIG: &str = r#"global
    maxconn 200
    tune.bufsize 262144
    ssl-load-extra-del-ext
defaults
    mode http
    timeout client 5m
frontend uploads
    bind :8080
    bind :8443 ssl crt /tls/tls.crt
    option http-buffer-request
    http-request return content-type text/plain lf-string "received %[req.body_len] bytes"
"#;

/// An Ingress for the host `NAME.test`.
struct Route {
    name: &'static str,
    path: &'static str,
    service: &'static str,
    annotations: Vec<(&'static str, String)>,
    request: Request,
}

/// Creates the Ingresses, and returns a request for each.
pub(super) async fn add_ingresses(env: &TestEnv, plugin: &RequestPlugin) -> Result<Vec<Request>> {
    let api = format!("http://api.{}.svc", env.shop());
    let select = |settings: Value| plugin.select(&settings).to_string();
    let routes = [
        Route::get("plain"),
        Route::get("address-list").annotate("haptic.rs/deny-list", "203.0.113.0/24"),
        Route::get("password")
            .annotate("haptic.rs/basic-auth-secret", "users")
            .header("authorization", CREDENTIALS),
        Route::get("rewrite")
            .annotate("haptic.rs/use-regex", "true")
            .annotate("haptic.rs/rewrite-target", "/$2")
            .path("/app(/|$)(.*)")
            .expect_text(r#""path":"/items""#),
        Route::get("cors")
            .annotate("haptic.rs/cors", "true")
            .header("origin", "https://www.example.com"),
        Route::get("auth-url").annotate("haptic.rs/auth-url", &format!("{api}/check")),
        Route::get("timeout").annotate("haptic.rs/response-timeout", "20s"),
        Route::get("bandwidth").annotate("haptic.rs/bandwidth-limit", "1m"),
        Route::get("mirror").annotate("haptic.rs/mirror-url", &format!("{api}$request_uri")),
        Route::get("plugin")
            .annotate("haptic.rs/plugins", &select(json!({ "count": true })))
            .expect_text("X-Calls"),
        Route::get("response-phase").annotate("haptic.rs/plugins", &select(json!({ "on_response": {} }))),
        Route::post("plugin-body", "uploads", Body::Sized(LARGE_BYTES))
            .annotate("haptic.rs/plugins", &select(json!({ "steps": ["body"] }))),
        Route::post("metered", "uploads", Body::Streamed(LARGE_BYTES)).annotate("haptic.rs/max-body-size", "1m"),
        Route::post("post", "uploads", Body::Sized(SMALL_BYTES)),
        Route::post("tls-post", "tls-uploads", Body::Sized(SMALL_BYTES))
            .annotate("haptic.rs/backend-protocol", "https"),
    ];
    env.objects
        .apply(&object(
            env,
            "v1",
            "Secret",
            "users",
            "stringData",
            json!({ "auth": PASSWORD_FILE }),
        ))
        .await?;
    for route in &routes {
        let annotations: Vec<_> = route
            .annotations
            .iter()
            .map(|(key, value)| (*key, value.as_str()))
            .collect();
        env.apply_text(&ingress(
            route.name,
            &route.request.host,
            route.path,
            &annotations,
            route.service,
        ))
        .await?;
    }
    Ok(routes.into_iter().map(|route| route.request).collect())
}

/// Creates a Gateway and an HTTPRoute with a deadline, for which an Ingress has no annotation. Returns its request.
pub(super) async fn add_deadline_route(env: &TestEnv) -> Result<Request> {
    let Route {
        name, service, request, ..
    } = Route::get("deadline");
    env.apply_text(&Certificate::issue(&request.host)?.manifest(name))
        .await?;
    let listeners = json!([
        { "name": "http", "protocol": "HTTP", "port": 80 },
        { "name": "https", "protocol": "HTTPS", "port": 443, "tls": { "certificateRefs": [{ "name": name }] } },
    ]);
    let rule = json!({ "timeouts": { "request": "20s" }, "backendRefs": [{ "name": service, "port": 80 }] });
    let route = json!({ "parentRefs": [{ "name": name }], "hostnames": [request.host], "rules": [rule] });
    let version = "gateway.networking.k8s.io/v1";
    env.apply(&[
        object(
            env,
            version,
            "Gateway",
            name,
            "spec",
            json!({ "gatewayClassName": "haptic", "listeners": listeners }),
        ),
        object(env, version, "HTTPRoute", name, "spec", route),
    ])
    .await?;
    Ok(request)
}

/// Deploys the pod behind the Services `uploads` and `tls-uploads`, and waits until it is ready.
pub(super) async fn deploy_upload_backend(env: &TestEnv) -> Result<()> {
    let labels = json!({ "app": "uploads" });
    let container = json!({
        "name": "server", "image": "haptic-haproxy", "command": ["haproxy"], "args": ["-f", "/files/config"],
        "volumeMounts": [{ "name": "files", "mountPath": "/files" }, { "name": "tls", "mountPath": "/tls" }],
        "readinessProbe": { "tcpSocket": { "port": 8080 }, "periodSeconds": 1 },
    });
    let volumes = json!([
        { "name": "files", "configMap": { "name": "uploads" } },
        { "name": "tls", "secret": { "secretName": "uploads" } },
    ]);
    let mut pod = object(
        env,
        "v1",
        "Pod",
        "uploads",
        "spec",
        json!({ "containers": [container], "volumes": volumes }),
    );
    pod["metadata"]["labels"] = labels.clone();
    let service = |name: &str, port: u16| {
        let spec = json!({ "selector": labels, "ports": [{ "port": 80, "targetPort": port }] });
        object(env, "v1", "Service", name, "spec", spec)
    };
    env.apply_text(&Certificate::issue("uploads.test")?.manifest("uploads"))
        .await?;
    env.apply(&[
        object(
            env,
            "v1",
            "ConfigMap",
            "uploads",
            "data",
            json!({ "config": UPLOAD_CONFIG }),
        ),
        service("uploads", 8080),
        service("tls-uploads", 8443),
        pod,
    ])
    .await?;
    let ready = |pod: &Value| {
        condition(pod, "Ready")
            .is_some_and(|ready| ready["status"] == "True")
            .then_some(())
    };
    env.objects
        .until((POD, env.shop(), "uploads"), "the upload backend to be ready", ready)
        .await
}

fn object(env: &TestEnv, version: &str, kind: &str, name: &str, field: &str, content: Value) -> Value {
    let metadata = json!({ "name": name, "namespace": env.shop() });
    json!({ "apiVersion": version, "kind": kind, "metadata": metadata, field: content })
}

// === impl Route ===

impl Route {
    /// Creates a route to the shop's `web` pods, which echo the request.
    fn get(name: &'static str) -> Self {
        let host = format!("{name}.test");
        let expected = r#""pod":"web-"#.to_owned();
        let request = Request {
            host,
            path: "/app/items",
            header: None,
            body: Body::Empty,
            expected,
        };
        Self {
            name,
            path: "/",
            service: "web",
            annotations: Vec::new(),
            request,
        }
    }

    /// Creates a route to the upload backend, which must receive the whole body.
    fn post(name: &'static str, service: &'static str, body: Body) -> Self {
        let mut route = Self {
            service,
            ..Self::get(name)
        };
        route.request.body = body;
        route.expect_text(&format!("received {} bytes", body.content().len()))
    }

    fn annotate(mut self, key: &'static str, value: &str) -> Self {
        self.annotations.push((key, value.to_owned()));
        self
    }

    fn path(self, path: &'static str) -> Self {
        Self { path, ..self }
    }

    fn header(mut self, name: &'static str, value: &'static str) -> Self {
        self.request.header = Some((name, value));
        self
    }

    fn expect_text(mut self, text: &str) -> Self {
        text.clone_into(&mut self.request.expected);
        self
    }
}
