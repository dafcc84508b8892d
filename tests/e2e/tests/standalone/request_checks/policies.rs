//! How options become checks. The cases in `tests/cases/annotations` have the requests that need no plugin or provider.

use std::{collections::BTreeMap, fs, net::TcpListener, process::Command};

use anyhow::{Result, ensure};
use haptic_e2e::{
    CONFIG, CommandOutput, Curl, HaproxyBuild, Haptic, RunOptions, Shop, binary, builds, eventually, ingress,
    on_haproxy, request_plugin::RequestPlugin,
};
use serde_json::{Value, json};

const GATEWAY_PORT: u16 = 9200;
/// A route of another resource, and one whose check is invalid. The libraries' own tests have no defaults.
const OWN_ROUTES: &str = r#"{% from "route-declarations" import declare_route %}
{% for host, plugin in [["own.test", "guest"], ["absent.test", "absent"]] if default_annotations %}
{{ declare_route({"name": "shop/own", "hosts": [host], "targets": [{"backend": "haptic-default"}],
    "checks": [{"kind": "plugin", "plugin": plugin, "settings": {"respond": {"status": 418} } }]}) }}
{% endfor %}"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn checks_of_every_level_apply_in_order() -> Result<()> {
    let shop = open().await?;
    let guard = json!({ "name": "guest", "settings": { "when": "/denied", "respond": { "status": 451 } } });
    let acme = json!({ "name": "guest", "settings": { "when": "/.well-known", "respond": { "status": 451 } } });
    let defaults = json!([guard, acme, mark("default")[0]]).to_string();
    shop.configure(&json!({ "default_annotations": { "haptic.rs/plugins": defaults } }))?;
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    config["spec"]["templateSnippets"]["units/60-own"] = json!({ "template": OWN_ROUTES });
    shop.write(CONFIG, &serde_norway::to_string(&config)?)?;
    let yaml = "- name: guest\n  failurePolicy: Ignore\n  settings:\n    request: [{add: [x-order, ingress]}]\n";
    let on = |name: &str, path, annotations: &[_]| ingress(name, &format!("{name}.test"), path, annotations, "web");
    let objects = [
        on("yaml", "/", &[("haptic.rs/plugins", yaml)]),
        on(
            "names",
            "/",
            &[("haptic.rs/plugins", "guest"), ("haptic.rs/default-auth", "false")],
        ),
        on("redirect", "/", &[("haptic.rs/redirect", "https://elsewhere.test/")]),
        on("edits", "/", &[("haptic.rs/response-headers", "X-Inner: 1")]),
        on("acme", "/.well-known/acme-challenge", &[]),
        on("policy", "/", &[("haptic.rs/plugins", yaml)]),
        policy("ingress", &["Ingress/policy"], &json!({ "plugins": mark("policy") })),
        policy(
            "edge",
            &["Gateway/edge", "HTTPRoute/twice"],
            &json!({ "plugins": mark("gateway") }),
        ),
        policy(
            "route",
            &["HTTPRoute/web"],
            &json!({ "plugins": mark("route"), "denyList": ["192.0.2.1"] }),
        ),
        route("web", "/"),
        route("twice", "/"),
    ];
    shop.apply("checks", &objects)?;
    let haproxy = builds(&["3.4"]).remove(0);
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;

    let gateway =
        |host: &str, path: &str| Curl::new((shop.http().ip(), GATEWAY_PORT).into(), &format!("http://{host}{path}"));
    for (request, expected) in [
        (shop.curl("yaml.test", "/"), "default ingress"),
        (shop.curl("names.test", "/"), "default"),
        (shop.curl("policy.test", "/"), "default policy"),
        (gateway("web.test", "/"), "default gateway route"),
        (gateway("twice.test", "/"), "default gateway"),
    ] {
        request.until(200).await;
        let seen = request.reflect().await?.body;
        let order: Vec<_> = seen.lines().filter_map(|line| line.strip_prefix("x-order: ")).collect();
        assert_eq!(order.join(" "), expected, "{seen}");
    }
    for (host, path, status) in [
        ("redirect.test", "/", 302),
        ("redirect.test", "/denied", 451),
        ("names.test", "/denied", 451),
        ("acme.test", "/.well-known/acme-challenge/a", 451),
        ("own.test", "/", 418),
        ("absent.test", "/", 403),
    ] {
        assert_eq!(shop.curl(host, path).send().await?.status, status, "{host}{path}");
    }

    for (path, expected) in [("/", Some("1")), ("/denied", None)] {
        assert_eq!(shop.curl("edits.test", path).send().await?.header("x-inner"), expected);
    }

    let explained = explain(&shop, "web.test/")?;
    let places = [
        "check 1: runs the plugin guest",
        "check 4: ",
        "denies clients",
        "check 5: ",
    ]
    .map(|text| explained.find(text));
    ensure!(places[0].is_some() && places.is_sorted(), "{explained}");

    // Only a first configuration may close routes, because none is served yet.
    haptic.stop().await;
    drop(haptic);
    fs::remove_dir_all(shop.state())?;
    shop.configure(&json!({ "default_annotations": { "haptic.rs/plugins": "absent" } }))?;
    let _haptic = Haptic::start(&shop, &haproxy, RunOptions::default())?;
    shop.curl("names.test", "/").until(403).await;
    gateway("web.test", "/").until(403).await;
    Ok(())
}

on_haproxy!(keeps_outer_edits:
    #[ignore = "make test-proxy, long"]
    edits_of_an_outer_check_precede_and_outlast_the_route_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    edits_of_an_outer_check_precede_and_outlast_the_route_on_3_4 = "3.4",
);

/// The Gateway's plugin edits the request as an OIDC login does.
async fn keeps_outer_edits(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open().await?;
    let plugin = |user, cookie| {
        let identity = json!({ "set": ["x-user", user] });
        let cookie = json!({ "set": ["cookie", cookie] });
        json!([{ "name": "guest", "settings": { "request": [identity, cookie], "response": [identity] } }])
    };
    let inner = json!({ "plugins": plugin("root", "own=1"), "rewriteTarget": "/$http_x_user/$http_cookie" });
    let objects = [
        policy(
            "edge",
            &["Gateway/edge"],
            &json!({ "plugins": plugin("ann", "cart=7") }),
        ),
        policy("route", &["HTTPRoute/web"], &inner),
        route("web", "/"),
    ];
    shop.apply("checks", &objects)?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;

    let request = Curl::new((shop.http().ip(), GATEWAY_PORT).into(), "http://web.test/");
    let request = request
        .header("Cookie: session=secret; cart=7")
        .header("X-User: forged");
    request.until(200).await;
    let response = request.reflect().await?;
    let seen = &response.body;
    assert!(
        seen.starts_with("GET /ann/cart=7 ") && seen.contains("x-user: ann\r\n"),
        "{seen}"
    );
    assert!(seen.contains("cookie: own=1\r\n") && !seen.contains("root"), "{seen}");
    assert_eq!(response.header("x-user"), Some("ann"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn annotations_and_fields_declare_the_same_checks() -> Result<()> {
    let shop = open().await?;
    // The request host fetches keys at once, and this provider never responds.
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let provider = &*format!("https://{}", listener.local_addr()?);
    shop.configure(&json!({ "request_checks": { "allowed_urls": [provider] } }))?;
    let keys = format!("{provider}/keys");
    let oidc = [
        ("haptic.rs/oidc-issuer", provider),
        ("haptic.rs/oidc-client-id", "shop"),
        ("haptic.rs/oidc-secret", "login"),
        ("haptic.rs/oidc-scopes", "openid email"),
        ("haptic.rs/oidc-redirect-path", "/app/callback"),
        ("haptic.rs/oidc-logout-path", "/app/logout"),
        (
            "haptic.rs/oidc-required-claims",
            "email, group=CN=Staff,DC=shop, role in (a, b)",
        ),
        ("haptic.rs/oidc-claim-headers", "X-User: sub"),
        ("haptic.rs/oidc-forward-token", "true"),
        ("haptic.rs/oidc-session-lifetime", "2h"),
        ("haptic.rs/oidc-discovery-url", &keys),
        ("haptic.rs/oidc-tenants", "a, b"),
        ("haptic.rs/oidc-client-method", "client_secret_post"),
        ("haptic.rs/oidc-login-parameters", "prompt=login&hd=a"),
        ("haptic.rs/oidc-post-logout-url", "/bye"),
        ("haptic.rs/oidc-cookie-domain", "shop.test"),
        ("haptic.rs/oidc-redirect-host", "login.shop.test"),
        ("haptic.rs/oidc-id-token-header", "X-Token"),
        ("haptic.rs/oidc-pass-preflight", "true"),
        ("haptic.rs/jwt-issuer", "https://a.test, a.test"),
        ("haptic.rs/jwt-required-claims", "iss"),
        ("haptic.rs/jwt-audiences", "b"),
        ("haptic.rs/jwt-jwks-url", &keys),
    ];
    let oidc_fields = json!({
        "oidcIssuer": provider, "oidcClientId": "shop", "oidcSecret": "login", "oidcScopes": ["openid", "email"],
        "oidcRedirectPath": "/app/callback", "oidcLogoutPath": "/app/logout",
        "oidcRequiredClaims": ["email", "group=CN=Staff,DC=shop", "role in (a, b)"], "oidcClaimHeaders": [{ "name": "X-User", "claim": "sub" }],
        "oidcForwardToken": true, "oidcSessionLifetime": "2h", "oidcDiscoveryUrl": keys, "oidcTenants": ["a", "b"],
        "oidcClientMethod": "post", "oidcLoginParameters": "prompt=login&hd=a", "oidcPostLogoutUrl": "/bye",
        "oidcCookieDomain": "shop.test", "oidcRedirectHost": "login.shop.test",
        "oidcIdTokenHeader": "X-Token", "oidcPassPreflight": true,
        "jwtIssuer": "https://a.test, a.test", "jwtAudiences": ["b"], "jwtJwksUrl": keys, "jwtRequiredClaims": ["iss"],
    });
    let jwt = [
        ("haptic.rs/jwt-issuer", "a"),
        ("haptic.rs/jwt-audiences", "b"),
        ("haptic.rs/jwt-jwks-url", &*keys),
    ];
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "login", "namespace": "shop" },
        "stringData": { "client-secret": "x".repeat(32) },
    });
    let objects = [
        secret.to_string(),
        ingress("oidc", "oidc.test", "/app", &oidc, "web"),
        ingress("narrow", "narrow.test", "/app/admin", &oidc, "web"),
        ingress("jwt", "jwt.test", "/", &jwt, "web"),
        policy("oidc", &["HTTPRoute/oidc", "HTTPRoute/narrow"], &oidc_fields),
        policy(
            "jwt",
            &["HTTPRoute/jwt"],
            &json!({ "jwtIssuer": "a", "jwtAudiences": ["b"], "jwtJwksUrl": keys }),
        ),
        route("oidc", "/app"),
        route("narrow", "/application"),
        route("jwt", "/"),
    ];
    shop.apply("checks", &objects)?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;

    let mut settings = BTreeMap::new();
    for (_, file) in haptic
        .file_set()?
        .iter()
        .filter(|(path, _)| path.starts_with("general/request-checks"))
    {
        let check: Value = serde_json::from_slice(file)?;
        settings.insert(
            check["owner"].as_str().unwrap_or_default().to_owned(),
            check["settings"].clone(),
        );
    }
    let expected = json!({
        "issuer": provider, "client_id": "shop", "scopes": ["openid", "email"], "redirect_path": "/app/callback",
        "logout_path": "/app/logout", "discovery_url": keys, "tenants": ["a", "b"], "client_method": "post",
        "required_claims": [["email", null], ["group", "CN=Staff,DC=shop"], ["role", ["a", "b"]]],
        "login_parameters": "prompt=login&hd=a", "post_logout_url": "/bye", "cookie_domain": "shop.test",
        "redirect_host": "login.shop.test", "id_token_header": "X-Token", "pass_preflight": true,
        "bearer": {
            "issuer": "https://a.test", "other_issuers": ["a.test"], "audiences": ["b"], "jwks_url": keys,
            "algorithms": ["RS256"], "required_claims": [["iss", null]], "claim_headers": [],
        },
        "claim_headers": [["X-User", "sub"]], "forward_token": true, "session_seconds": 7200,
    });
    assert_eq!(
        [&settings["Ingress/oidc"], &settings["RoutePolicy/oidc"]],
        [&expected; 2]
    );
    assert_eq!(
        (&settings["Ingress/jwt"], &settings["Ingress/jwt"]["jwks_url"]),
        (&settings["RoutePolicy/jwt"], &json!(keys))
    );

    let findings = eventually("the findings", async || {
        haptic.status("objects").ok()?.as_object().cloned()
    })
    .await;
    let warned = findings
        .iter()
        .filter(|(_, found)| found.to_string().contains("redirect path /app/callback"));
    assert_eq!(
        warned.map(|(object, _)| object).collect::<Vec<_>>(),
        ["HTTPRoute shop/narrow", "Ingress shop/narrow"]
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_login_is_reported_while_a_route_without_it_takes_its_redirect_path() -> Result<()> {
    let shop = open().await?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let provider = &*format!("https://{}", listener.local_addr()?);
    shop.configure(&json!({ "request_checks": { "allowed_urls": [provider] } }))?;
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "login", "namespace": "shop" },
        "stringData": { "client-secret": "x".repeat(32) },
    });
    let fields = json!({ "oidcIssuer": provider, "oidcClientId": "shop", "oidcSecret": "login" });
    let objects = [
        secret.to_string(),
        ingress("app", "ingress.test", "/", &[], "web"),
        ingress("old", "ingress.test", "/oauth2", &[], "web"),
        route("app", "/"),
        route("old", "/oauth2").replace("old.test", "app.test"),
    ];
    shop.apply("routes", &objects)?;
    shop.apply("login", &[policy("login", &["Ingress/app", "HTTPRoute/app"], &fields)])?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    let wait_for = async |expected: &[&str]| {
        eventually(&format!("findings for {expected:?}"), async || {
            let findings = haptic.status("objects").ok()?.as_object()?.clone();
            let warned = findings
                .iter()
                .filter(|(_, found)| found.to_string().contains("another route takes"));
            warned.map(|(object, _)| object).eq(expected).then_some(())
        })
        .await;
    };
    wait_for(&["HTTPRoute shop/app", "Ingress shop/app"]).await;
    shop.apply(
        "login",
        &[policy(
            "login",
            &["Ingress/app", "HTTPRoute/app", "HTTPRoute/old"],
            &fields,
        )],
    )?;
    wait_for(&["Ingress shop/app"]).await;
    shop.apply(
        "login",
        &[policy(
            "login",
            &["Ingress/app", "Ingress/old", "HTTPRoute/app"],
            &fields,
        )],
    )?;
    wait_for(&["HTTPRoute shop/app"]).await;
    shop.apply("routes", &objects[..4])?;
    wait_for(&[]).await;
    Ok(())
}

async fn open() -> Result<Shop> {
    let shop = Shop::open().await?;
    RequestPlugin::new("guest")?.install(&shop)?;
    shop.add_libraries(&["gateway"])?;
    shop.add_gateway(GATEWAY_PORT)?;
    Ok(shop)
}

/// Returns a list with one plugin, which adds the request header `x-order`.
fn mark(value: &str) -> Value {
    json!([{ "name": "guest", "settings": { "request": [{ "add": ["x-order", value] }] } }])
}

/// Returns a RoutePolicy for targets of the form `KIND/NAME`.
pub(super) fn policy(name: &str, targets: &[&str], fields: &Value) -> String {
    let target = |(kind, name)| {
        let group = if kind == "Ingress" {
            "networking.k8s.io"
        } else {
            "gateway.networking.k8s.io"
        };
        json!({ "group": group, "kind": kind, "name": name })
    };
    let mut spec = fields.clone();
    spec["targetRefs"] = targets
        .iter()
        .filter_map(|text| text.split_once('/'))
        .map(target)
        .collect();
    let metadata = json!({ "name": name, "namespace": "shop" });
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": metadata, "spec": spec }).to_string()
}

pub(super) fn route(name: &str, path: &str) -> String {
    let rule = json!({ "matches": [{ "path": { "value": path } }], "backendRefs": [{ "name": "web", "port": 80 }] });
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": { "name": name, "namespace": "shop" },
        "spec": { "parentRefs": [{ "name": "edge" }], "hostnames": [format!("{name}.test")], "rules": [rule] },
    });
    route.to_string()
}

fn explain(shop: &Shop, url: &str) -> Result<String> {
    let mut command = Command::new(binary());
    command
        .args(["explain", "--host", url, "--haproxy"])
        .arg(&builds(&["3.4"])[0].path);
    for directory in ["common", "standalone"] {
        command.arg("--standalone").arg(shop.manifests().join(directory));
    }
    let output = CommandOutput::capture(&mut command)?;
    ensure!(output.code == 0, "{}{}", output.out, output.err);
    Ok(output.out)
}
