//! No spelling of a path avoids the rate limit of its route.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use fastrand::Rng;
use haptic_e2e::{HaproxyBuild, on_haproxy};
use serde_json::{Value, json};

use super::{
    Apply, GATEWAY_PORT, Stage,
    client::{Request, status},
    ingress, metadata, seed, spellings,
};

const PATH: &str = "/api/login";
const SPELLINGS: usize = 400;

on_haproxy!(limits_hold:
    #[ignore = "make test-proxy"] no_spelling_avoids_a_limit_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] no_spelling_avoids_a_limit_on_3_4 = "3.4",
);

async fn limits_hold(haproxy: HaproxyBuild) -> Result<()> {
    let seed = seed()?;
    let mut random = Rng::with_seed(seed);
    let mut stage = Stage::open(&haproxy, &["site".to_owned()]).await?;
    stage.deploy(objects(), Apply::AtRuntimeIfPossible).await?;
    let gateway = SocketAddr::new(stage.shop.http().ip(), GATEWAY_PORT);

    for (host, address) in [("ingress.test", stage.shop.http()), ("route.test", gateway)] {
        for is_admitted in [true, false] {
            let response = Request::get(host, PATH).send(address).await?;
            ensure!(
                (status(&response) == 200) == is_admitted,
                "{host}: {}",
                response.start_line
            );
        }

        for _ in 0..SPELLINGS {
            let request = spellings::request(&mut random, host, PATH);
            let Ok(response) = request.send(address).await else {
                continue;
            };
            let reflected = String::from_utf8_lossy(&response.body);
            let received = reflected.split(' ').nth(1).unwrap_or_default();
            let has_passed = response.header("x-served-by").is_some() && spellings::is_under(received, PATH);
            ensure!(!has_passed, "seed {seed}: {request:?} reached a backend as {received}");
        }
    }
    Ok(())
}

fn objects() -> Vec<Value> {
    let route = |name: &str, path: &str| {
        json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": metadata("site", name, json!({})),
            "spec": {
                "parentRefs": [{ "name": "edge", "namespace": "shop" }], "hostnames": ["route.test"],
                "rules": [{ "matches": [{ "path": { "value": path } }], "backendRefs": [{ "name": name, "port": 80 }] }],
            },
        })
    };
    let policy = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": metadata("site", "limit", json!({})),
        "spec": {
            "targetRefs": [{ "group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "guarded" }],
            "rateLimit": ["1/1h"],
        },
    });
    let limit = json!({ "haptic.rs/rate-limit": "1/1h" });
    vec![
        ingress("site", "open", "ingress.test", &["/"], "open", json!({})),
        ingress("site", "guarded", "ingress.test", &[PATH], "guarded", limit),
        route("open", "/"),
        route("guarded", PATH),
        policy,
    ]
}
