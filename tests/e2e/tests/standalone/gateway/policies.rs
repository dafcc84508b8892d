//! RoutePolicy, ExternalAuth and session persistence. The cases are in `tests/cases/annotations/gateway`.

use std::net::SocketAddr;

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, RunOptions, Shop, eventually, get, ingress, on_haproxy};
use haptic_generate::libraries::libraries_in;
use serde_json::{Map, Value, json};

use super::{PORT, address, apply, backends, http_listener, object, open, route};
use crate::{annotations::gateway_cases_pass, product::root};

/// Overrides that select the libraries of edition v1. Their released text knows neither RoutePolicies nor the newer options.
const OVERRIDES: [&str; 4] = ["ingress", "annotations-read", "gateway-route", "gateway-route-rules"];
/// A valid value for each option with which the libraries of edition v1 deny an anonymous client.
const ENFORCED: [(&str, &str); 5] = [
    ("allow-list", "10.0.0.0/8"),
    ("deny-list", "127.0.0.0/8"),
    ("basic-auth-secret", "users"),
    ("auth-url", "http://login.shop.svc/"),
    ("client-certificate", "required"),
];

on_haproxy!(gateway_cases_pass:
    #[ignore = "make test-proxy, long"]
    cases_pass_on_3_0 = "3.0",
    #[ignore = "make test-proxy"]
    cases_pass_on_3_4 = "3.4",
);
on_haproxy!(first_edition_denies_for_every_restriction:
    #[ignore = "make test-proxy, long"]
    first_edition_denies_for_every_restriction_on_3_0 = "3.0",
    #[ignore = "make test-proxy"]
    first_edition_denies_for_every_restriction_on_3_4 = "3.4",
);

async fn first_edition_denies_for_every_restriction(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open(http_listener()).await?;
    shop.add_libraries(&["ingress-nginx", "haproxytech", "haproxy-ingress"])?;
    let targets = json!([
        { "group": "networking.k8s.io", "kind": "Ingress", "name": "office" },
        { "group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "office" },
    ]);
    let mut policy = object("RoutePolicy", "office", json!({ "targetRefs": targets, "allowList": ["127.0.0.0/8"] }));
    policy["apiVersion"] = "haptic.rs/v1alpha1".into();
    shop.apply("office", &[&[policy], &both("office", &Map::new())?[..]].concat())?;
    let mut haptic = Haptic::start(&shop, &haproxy, RunOptions::default())?;
    let office = frontends(&shop).map(|frontend| (frontend, "office".to_owned()));
    for (frontend, name) in &office {
        eventually("the policy to admit the client", async || (status(*frontend, name).await == 200).then_some(()))
            .await;
    }

    add_overrides(&shop)?;
    for (frontend, name) in &office {
        eventually("the override to close the route", async || (status(*frontend, name).await == 403).then_some(()))
            .await;
    }

    let mut objects = both("next", &Map::new())?.to_vec();
    let mut protected = office.to_vec();
    for (number, (key, value)) in restrictions()?.into_iter().enumerate() {
        let name = format!("{}-{number}", key.rsplit('/').next().unwrap_or_default());
        objects.extend(both(&name, &Map::from_iter([(key, value)]))?);
        protected.extend(frontends(&shop).map(|frontend| (frontend, name.clone())));
    }
    // No key may stop the render, whichever form reads it.
    objects.extend(both("all", &rows("charts/libraries")?.into_iter().map(|(key, _)| (key, "1".into())).collect())?);
    apply(&shop, "restricted", &objects).await?;
    check_denied(&shop, &haptic, &protected).await?;

    haptic.stop().await;
    let haptic = Haptic::start(&shop, &haproxy, RunOptions::default())?;
    apply(&shop, "restarted", &[]).await?;
    check_denied(&shop, &haptic, &protected).await?;

    shop.configure(&json!({ "default_annotations": { "haptic.rs/api-key-secret": "keys" } }))?;
    for frontend in frontends(&shop) {
        eventually("the default to close the route", async || (status(frontend, "next").await == 403).then_some(()))
            .await;
    }
    Ok(())
}

async fn check_denied(shop: &Shop, haptic: &Haptic, protected: &[(SocketAddr, String)]) -> Result<()> {
    for frontend in frontends(shop) {
        ensure!(status(frontend, "next").await == 200, "the open route is not served on {frontend}");
    }
    for (frontend, name) in protected {
        let status = status(*frontend, name).await;
        ensure!([403, 500].contains(&status), "{name} responds with {status} on {frontend}");
    }
    let has_findings = async || {
        let findings = haptic.status_text("objects");
        protected.iter().all(|(_, name)| findings.contains(&format!("shop/{name}"))).then_some(())
    };
    eventually("a finding for each closed route", has_findings).await;
    Ok(())
}

fn add_overrides(shop: &Shop) -> Result<()> {
    let released = libraries_in(&haptic_test_support::releases::fixture("735fefbb", "libraries"))?;
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    for name in OVERRIDES {
        let snippet = released.iter().find_map(|library| library["spec"]["templateSnippets"].get(name));
        config["spec"]["templateSnippets"][name] = snippet.context(name)?.clone();
    }
    shop.write(CONFIG, &serde_norway::to_string(&config)?)
}

/// Returns the enforced restrictions, and every key with the flag `access` that the first edition lacks.
fn restrictions() -> Result<Map<String, Value>> {
    let first = rows("host/controller/editions/libraries/v1")?;
    let mut newer = rows("charts/libraries")?;
    newer.retain(|key, row| row["access"] == true && !first.contains_key(key));
    ensure!(newer.contains_key("haptic.rs/firewall"), "the tables have no newer restrictions");
    let enforced = ENFORCED.map(|(name, value)| (format!("haptic.rs/{name}"), value.into()));
    // This is a valid name, text and Secret.
    Ok(newer.into_iter().map(|(key, _)| (key, "valid".into())).chain(enforced).collect())
}

/// Returns the rows of all tables in a directory of libraries, by their full keys.
fn rows(directory: &str) -> Result<Map<String, Value>> {
    let mut rows = Map::new();
    for library in libraries_in(&root().join(directory))? {
        let tables = library["spec"]["extraContext"]["annotation_vocabularies"].as_object();
        for table in tables.into_iter().flat_map(Map::values) {
            let prefix = table["prefixes"][0].as_str().context("a table has no prefix")?;
            let keys = table["keys"].as_object().into_iter().flatten();
            rows.extend(keys.map(|(name, row)| (format!("{prefix}{name}"), row.clone())));
        }
    }
    Ok(rows)
}

/// Returns an Ingress and an HTTPRoute for the host `NAME.test`.
fn both(name: &str, annotations: &Map<String, Value>) -> Result<[Value; 2]> {
    let ingress = serde_json::from_str(&ingress(name, &format!("{name}.test"), "/", &[], "web-1"))?;
    Ok([ingress, route(name, json!([{ "backendRefs": backends("web-1") }]))].map(|mut object: Value| {
        object["metadata"]["annotations"] = annotations.clone().into();
        object
    }))
}

fn frontends(shop: &Shop) -> [SocketAddr; 2] {
    [shop.http(), address(shop, PORT)]
}

/// Returns 0 if there is no response.
async fn status(frontend: SocketAddr, name: &str) -> u16 {
    get(frontend, &format!("{name}.test"), "/").await.map_or(0, |response| response.status)
}
