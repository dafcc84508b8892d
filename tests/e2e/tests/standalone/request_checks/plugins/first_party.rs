//! The plugins `webhook-signature`, `country` and `ban`.

use std::{fs, time::SystemTime};

use anyhow::{Context as _, Result};
use haptic_e2e::{Curl, HaproxyBuild, Scrape, builds, eventually, http2_request, ingress, on_haproxy};
use haptic_test_support::repository_path;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{Site, both_routes, ingress_with, random_bytes, select, summary, with_body};
use crate::request_checks::rate_limits::{PASSWORD, Store};

const PASSWORD_OPTION: [(&str, &str); 1] = [("haptic.rs/basic-auth-secret", "users")];

on_haproxy!(first_party_plugins_work:
    #[ignore = "make test-proxy, long"]
    first_party_plugins_work_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    first_party_plugins_work_on_3_4 = "3.4",
);

async fn first_party_plugins_work(haproxy: HaproxyBuild) -> Result<()> {
    let site = Site::open().await?;
    ["ban", "country", "webhook-signature"]
        .into_iter()
        .try_for_each(|name| install(&site, name))?;
    let secret = |name, data: Value| json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name, "namespace": "shop" }, "stringData": data });
    let signed = |format| {
        select(
            "webhook-signature",
            &json!({ "format": format, "secret": "webhooks/key" }),
        )
    };
    let ban = select("ban", &json!({ "failures": 2 }));
    let objects = [
        secret("webhooks", json!({ "key": "open-sesame\n" })).to_string(),
        // The password is `password`.
        secret("users", json!({ "auth": "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=" })).to_string(),
        both_routes("github", &signed("github")),
        ingress_with("stripe", &signed("stripe"), &[]),
        both_routes("country", &select("country", &json!({ "allow": ["DE"] }))),
        both_routes("ban", &ban),
        ingress_with("git", &ban, &PASSWORD_OPTION),
        ingress_with("login", &ban, &PASSWORD_OPTION),
    ];
    site.shop.apply("routes", &objects)?;
    let haptic = site.serve(&haproxy, Vec::new()).await?;
    site.gateway("ban", "/").until(200).await;
    let status = async |request: Curl| anyhow::Ok(request.send().await?.status);

    for (request, length) in site.every_way("github", "/").into_iter().zip(160_000..) {
        let body = random_bytes(length);
        let request = request.header(&format!("X-Hub-Signature-256: sha256={}", sign(&body)?));
        assert_eq!(status(with_body(&site, request.clone(), &body[1..])?).await?, 401);
        let request = with_body(&site, request, &body)?;
        assert_eq!(status(request.clone().header("X-Status: 500")).await?, 500);
        assert_eq!(request.send().await?.header("x-received"), Some(&*summary(&body)));
        assert_eq!(status(request).await?, 409);
    }
    // GitHub sends one payload to all of a repository's webhooks.
    for (path, expected) in [("/build", 200), ("/chat", 200), ("/build", 409)] {
        let request = site
            .ingress("github", path)
            .header(&format!("X-Hub-Signature-256: sha256={}", sign(b"{}")?));
        assert_eq!(status(with_body(&site, request, b"{}")?).await?, expected, "{path}");
    }
    let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
    for (time, expected) in [(now, 200), (now, 409), (now - 600, 401)] {
        let header = format!(
            "Stripe-Signature: t={time},v1={}",
            sign(format!("{time}.{{}}").as_bytes())?
        );
        assert_eq!(
            status(with_body(&site, site.ingress("stripe", "/").header(&header), b"{}")?).await?,
            expected
        );
    }

    for request in site.every_way("country", "/") {
        let seen = request
            .clone()
            .source("127.0.0.2")
            .header("X-Country: US")
            .send()
            .await?
            .body;
        assert!(seen.contains("x-country: DE") && !seen.contains("US"), "{seen}");
        assert_eq!(status(request.source("127.0.0.3")).await?, 403);
    }
    let challenge = site
        .ingress("country", "/.well-known/acme-challenge/token")
        .source("127.0.0.3");
    assert_eq!(status(challenge).await?, 200);
    haptic
        .wait_for_message(0, &["country=respond", r#""plugin_country":"US""#])
        .await;

    for (request, client) in site.every_way("ban", "/").into_iter().zip(70..) {
        let own = request.clone().source(&site.shop.address(client));
        for (sent, expected) in [(401, 401), (200, 200), (403, 403), (200, 403)] {
            assert_eq!(
                status(own.clone().header(&format!("X-Status: {sent}"))).await?,
                expected
            );
        }
        assert_eq!(status(request).await?, 200);
    }
    // Git sends its password only after a challenge.
    for _ in 0..4 {
        assert_eq!(status(site.ingress("git", "/")).await?, 401);
        assert_eq!(
            status(site.ingress("git", "/").arguments(&["--user", "ann:password"])).await?,
            200
        );
    }
    // A banned client cannot tell a right password from a wrong one.
    let login = async |password| site.ingress("login", "/").arguments(&["--user", password]).send().await;
    for (password, expected) in [("ann:password", 200), ("ann:a", 401), ("ann:b", 401)] {
        assert_eq!(login(password).await?.status, expected);
    }
    let right = login("ann:password").await?;
    let wrong = login("ann:c").await?;
    assert_eq!(
        (right.status, &right.headers, &right.body),
        (403, &wrong.headers, &wrong.body)
    );

    let lifted = select("ban", &json!({ "failures": 2, "lift": { "0.0.0.0/0": 1 } }));
    let objects = objects.map(|object| {
        if object == ingress_with("login", &ban, &PASSWORD_OPTION) {
            ingress_with("login", &lifted, &PASSWORD_OPTION)
        } else {
            object
        }
    });
    site.shop.apply("routes", &objects)?;
    site.ingress("login", "/")
        .arguments(&["--user", "ann:password"])
        .until(200)
        .await;
    Ok(())
}

on_haproxy!(signed_bodies_keep_their_status:
    #[ignore = "make test-proxy"]
    signed_bodies_keep_their_status_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    signed_bodies_keep_their_status_on_3_4 = "3.4",
);

async fn signed_bodies_keep_their_status(haproxy: HaproxyBuild) -> Result<()> {
    let site = Site::open().await?;
    install(&site, "webhook-signature")?;
    let metadata = json!({ "name": "webhooks", "namespace": "shop" });
    let secret =
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "key": "open-sesame" } });
    let signed = select(
        "webhook-signature",
        &json!({ "format": "github", "secret": "webhooks/key" }),
    );
    let without_endpoints = ingress(
        "down",
        "down.test",
        "/",
        &[("haptic.rs/plugins", &signed.to_string())],
        "missing",
    );
    site.shop.apply(
        "routes",
        &[
            secret.to_string(),
            ingress_with("late", &signed, &[]),
            without_endpoints,
        ],
    )?;
    let _haptic = site.serve(&haproxy, Vec::new()).await?;
    site.ingress("late", "/").until(401).await;

    let body = "a".repeat(2000);
    let headers = json!({
        ":method": "POST", ":authority": "late.test", "content-length": body.len(),
        "x-hub-signature-256": format!("sha256={}", sign(body.as_bytes())?),
    });
    assert_eq!(
        http2_request(&site.shop, &headers, &["late", &body])
            .output()
            .await?
            .stdout,
        b"200"
    );
    for length in [2000, 100_000, 100_001, 100_002, 1_000_000] {
        let body = random_bytes(length);
        let request = site
            .shop
            .curl("down.test", "/")
            .header(&format!("X-Hub-Signature-256: sha256={}", sign(&body)?));
        assert_eq!(
            with_body(&site, request, &body)?.send().await?.status,
            503,
            "{length} bytes"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn pods_share_state_through_the_store() -> Result<()> {
    let sites = [Site::open().await?, Site::open().await?];
    let store = Store::new(sites[0].shop.address(41))?;
    let mut server = store.start()?;
    let steps = |steps: Value| select("guest", &json!({ "steps": steps }));
    let values = json!([
        { "get": "a" }, { "set": ["a", "b", 600] }, { "get": "a" }, { "increment": ["a", 1, 600] }, { "remove": "a" },
        { "increment": ["a", i64::MAX, 600] }, { "increment": ["a", 1, 600] }, { "increment": ["a", -1, 600] }, { "remove": "a" },
    ]);
    let objects = [
        ingress_with("ban", &select("ban", &json!({ "failures": 2 })), &[]),
        ingress_with("values", &steps(values), &[]),
        ingress_with("brief", &steps(json!([{ "increment": ["n", 1, 1] }])), &[]),
        ingress_with("fills", &steps(json!([{ "fill": 2000 }])), &[]),
    ];
    let mut pods = Vec::new();
    for site in &sites {
        install(site, "ban")?;
        site.install("guest", &json!({ "grants": { "state": true } }))?;
        site.shop.apply("routes", &objects)?;
        let url = format!("redis://:{PASSWORD}@{}:6379/1", store.address);
        pods.push(
            site.serve(&builds(&["3.4"])[0], vec![("HAPTIC_RATE_LIMIT_STORE", url)])
                .await?,
        );
        site.ingress("ban", "/").until(200).await;
        let is_up = async || {
            Scrape::fetch(site.metrics())
                .await
                .ok()
                .filter(|scrape| scrape.sum("haptic_rate_limit_store_up", &[]) > 0.0)
        };
        eventually("the store", is_up).await;
    }
    let client = sites[0].shop.address(77);
    for (site, sent, expected) in [(0, 401, 401), (1, 401, 401), (0, 200, 403), (1, 200, 403)] {
        let request = sites[site]
            .ingress("ban", "/")
            .source(&client)
            .header(&format!("X-Status: {sent}"));
        assert_eq!(request.send().await?.status, expected);
    }
    let result = async |name| {
        let response = sites[0].ingress(name, "/").send().await.ok()?;
        response.header("x-steps").map(str::to_owned)
    };
    let overflow = "error: the value is not a counter, or the counter would overflow";
    let expected = format!("none|ok|b|{overflow}|ok|{}|{overflow}|{}|ok", i64::MAX, i64::MAX - 1);
    assert_eq!(result("values").await, Some(expected.clone()));
    eventually("a second count", async || {
        result("brief").await.filter(|sum| sum != "1")
    })
    .await;
    eventually("the counter's expiry", async || {
        result("brief").await.filter(|sum| sum == "1")
    })
    .await;
    assert!(result("fills").await.is_some_and(|result| result.contains("is full")));

    // Without the store, a pod has its own state, which behaves in the same way.
    server.kill().await?;
    assert_eq!(result("values").await, Some(expected));
    Ok(())
}

/// Installs a built-in plugin with the `request` of its `plugin.yaml`.
fn install(site: &Site, name: &str) -> Result<()> {
    let directory = repository_path("plugins/handlers").join(name);
    let mut manifest: Value = serde_norway::from_str(&fs::read_to_string(directory.join("plugin.yaml"))?)?;
    let mut request = manifest["request"].take();
    request["timeout"] = json!("5s");
    let path = directory.join("data/country.mmdb");
    if let Ok(content) = fs::read(&path) {
        let sha256 = hex::encode(Sha256::digest(content));
        request["data"] = json!([{ "name": "country.mmdb", "sha256": sha256, "file": { "path": path } }]);
    }
    site.shop.add_plugin_with(
        name,
        &json!({ "module": { "builtin": { "name": name } }, "request": request }),
    )
}

fn sign(content: &[u8]) -> Result<String> {
    let mac = Hmac::<Sha256>::new_from_slice(b"open-sesame")
        .ok()
        .context("invalid key")?;
    Ok(hex::encode(mac.chain_update(content).finalize().into_bytes()))
}
