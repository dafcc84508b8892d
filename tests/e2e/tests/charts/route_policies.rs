//! The recipe `docs/recipes/oauth2-proxy.md` with the real oauth2-proxy, and RoutePolicies in the API server.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path, time::Duration};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Curl, HttpResponse,
    cluster::{Kind, SERVICE, TestEnv, tool},
    within,
};
use serde_json::{Value, json};

use crate::{
    helm::{Helm, chart},
    release::Release,
};

const RECIPE: &str = include_str!("../../../../docs/recipes/oauth2-proxy.md");
const POLICY: Kind =
    Kind { group: "haptic.rs", version: "v1alpha1", kind: "RoutePolicy", plural: "routepolicies", namespaced: true };
/// The password is `secret`.
const USERS: &str = "alice:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recipe_puts_a_route_behind_oauth2_proxy() -> Result<()> {
    let users = tempfile::NamedTempFile::new()?;
    fs::write(&users, USERS)?;
    fs::set_permissions(&users, fs::Permissions::from_mode(0o644))?;
    let release = install(users.path()).await?;
    let env = &release.env;
    let manifests = block("yaml")?
        .replace("namespace: shop", &format!("namespace: {}", env.shop()))
        .replace(".shop.svc", &format!(".{}.svc", env.shop()));
    env.objects.apply(&settings(env)).await?;
    env.cluster().apply_text(&manifests).await?;
    status_is_written(env).await?;
    typing_errors_are_rejected(env).await?;

    let name = |all: &[&Value]| Some(all.first()?["metadata"]["name"].as_str()?.to_owned());
    let name = env.objects.until_all((SERVICE, env.system(), "haptic.rs/owner"), "the Gateway's Service", name).await?;
    let tunnel = env.service(&name, 443).await?;
    let curl = |url: &str| Curl::new(tunnel.address(), url);
    let orders = curl("https://shop.example/orders").header("X-Auth-Request-User: root");
    let sign_in = location(&until(&orders, 302).await)?;
    assert!(block("console")?.ends_with(&format!("\n302 {sign_in}\n")), "{sign_in}");
    let provider = location(&until(&curl(&sign_in), 302).await)?;
    assert!(provider.contains("/authorize?") && provider.contains("shop.example%2Foauth2%2Fcallback"), "{provider}");

    let (_, query) = sign_in.split_once('?').context("the redirect has no query")?;
    let form = |password: &str| {
        let fields = format!("username=alice&password={password}&{query}");
        curl("https://shop.example/oauth2/sign_in").arguments(&["--data", &fields])
    };
    assert_eq!(form("wrong").send().await?.status, 401);
    let login = form("secret").send().await?;
    assert_eq!(location(&login)?, "https://shop.example/orders");
    let session = login.header("set-cookie").and_then(|line| line.split(';').next()).context("no session")?;
    assert_eq!(orders.clone().header("Cookie: _oauth2_proxy=forged").send().await?.status, 302);
    let orders = orders.header(&format!("Cookie: {session}"));
    let served = orders.send().await?;
    assert!(served.pod().is_some_and(|pod| pod.starts_with("web-")), "{served:?}");
    let user = serde_json::from_str::<Value>(&served.body)?["headers"]["X-Auth-Request-User"].to_string();
    assert!(user.contains("alice") && !user.contains("root"), "{served:?}");

    env.objects.delete(POLICY, env.shop(), "login").await?;
    until(&orders, 500).await;
    release.env.close().await
}

/// Installs a release in a cluster of its own, which has the Gateway API and the recipe's image.
async fn install(users: &Path) -> Result<Release> {
    let binds = json!({ "/oauth2-proxy": tool("oauth2-proxy")?, "/users": users });
    let image = json!({ "entrypoint": ["/oauth2-proxy"], "user": 65532, "binds": binds });
    let images = [("quay.io/oauth2-proxy/oauth2-proxy".to_owned(), image)].into_iter().collect();
    let env = TestEnv::open_with_images("login", images).await?;
    let definitions = tool("gateway-conformance").context("run `make conformance-tools`")?.join("crds");
    for plural in ["gatewayclasses", "gateways", "httproutes"] {
        let file = definitions.join(format!("gateway.networking.k8s.io_{plural}.yaml"));
        env.cluster().kubectl(&["apply", "--server-side", "-f", &file.to_string_lossy()]).await?;
    }
    env.cluster().kubectl(&["wait", "--for=condition=Established", "crd", "--all"]).await?;
    let mut release = Release::prepare_in(env, Helm::three()?, &chart("haptic-crds")).await?;
    release.set(&json!({
        "controller": { "replicas": 1, "haproxyVersions": ["3.4"] }, "haproxy": { "replicas": 1, "preStopSeconds": 0 },
        "gateway": { "enabled": true, "service": { "type": "ClusterIP" } },
    }));
    release.deploy(&chart("haptic"), &json!({}))?;
    Ok(release)
}

/// Returns the recipe's Secret. The cluster has no identity provider, so its URLs lead to a demo pod, and the test logs in
/// with oauth2-proxy's password form.
fn settings(env: &TestEnv) -> Value {
    let provider = format!("http://api.{}.svc", env.shop());
    json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "oauth2-proxy", "namespace": env.shop() },
        "stringData": {
            "OAUTH2_PROXY_OIDC_ISSUER_URL": provider,
            "OAUTH2_PROXY_CLIENT_ID": "shop",
            "OAUTH2_PROXY_CLIENT_SECRET": "unused",
            "OAUTH2_PROXY_COOKIE_SECRET": "0123456789abcdef0123456789abcdef",
            "OAUTH2_PROXY_SKIP_OIDC_DISCOVERY": "true",
            "OAUTH2_PROXY_LOGIN_URL": format!("{provider}/authorize"),
            "OAUTH2_PROXY_REDEEM_URL": format!("{provider}/token"),
            "OAUTH2_PROXY_OIDC_JWKS_URL": format!("{provider}/keys"),
            "OAUTH2_PROXY_HTPASSWD_FILE": "/users",
        },
    })
}

async fn status_is_written(env: &TestEnv) -> Result<()> {
    let accepted = |policy: &Value| {
        let ancestor = &policy["status"]["ancestors"][0];
        let condition = ancestor["conditions"].as_array()?.iter().find(|it| it["type"] == "Accepted")?;
        let is_current = condition["observedGeneration"] == policy["metadata"]["generation"];
        (condition["status"] == "True" && is_current).then(|| ancestor.clone())
    };
    let ancestor = env.objects.until((POLICY, env.shop(), "login"), "Accepted=True", accepted).await?;
    assert_eq!([&ancestor["ancestorRef"]["kind"], &ancestor["ancestorRef"]["name"]], ["HTTPRoute", "shop"]);
    assert_eq!(ancestor["controllerName"], format!("haptic.rs/{}", env.system()));
    Ok(())
}

async fn typing_errors_are_rejected(env: &TestEnv) -> Result<()> {
    for (field, value) in [
        ("alowList", json!(["10.0.0.0/8"])),
        ("allowList", json!("10.0.0.0/8")),
        ("cors", json!("yes")),
        ("satisfy", json!("some")),
        ("limitStatus", json!(200)),
    ] {
        let policy = json!({
            "apiVersion": "haptic.rs/v1alpha1", "kind": POLICY.kind,
            "metadata": { "name": "wrong", "namespace": env.shop() }, "spec": { field: value },
        });
        let result = env.cluster().apply_text(&policy.to_string()).await;
        let error = result.err().with_context(|| format!("{field}: {value} was accepted"))?.to_string();
        assert!(error.contains(field) && !error.contains("admission webhook"), "{error}");
    }
    Ok(())
}

/// Returns the recipe's code block in this language.
fn block(language: &str) -> Result<&'static str> {
    RECIPE.split("```").find_map(|block| block.strip_prefix(language)).context("the recipe has no such block")
}

async fn until(request: &Curl, status: u16) -> HttpResponse {
    let response = async || request.send().await.ok().filter(|response| response.status == status);
    within(Duration::from_mins(2), &format!("status {status} from {request:?}"), response).await.0
}

fn location(response: &HttpResponse) -> Result<String> {
    response.header("location").map(str::to_owned).with_context(|| format!("no redirect: {response:?}"))
}
