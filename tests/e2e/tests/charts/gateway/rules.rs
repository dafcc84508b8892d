//! No order of writes leaves a route open that violates a rule.

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{eventually, get, ingress};
use serde_json::{Value, json};

use super::{GROUP, event, install};
use crate::{
    helm::chart,
    release::{HAPROXIES, HTTP},
};

const LISTENER_PORT: u16 = 9080;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn a_route_that_violates_a_rule_is_denied_or_skipped() -> Result<()> {
    let mut release = install().await?;
    let namespace = release.env.shop().to_owned();
    let old = |annotations: &[(&str, &str)]| ingress("old", "old.test", "/", annotations, "web");
    release.env.apply_text(&old(&[])).await?;
    let rules = json!([
        { "name": "login", "expression": "!route.public", "message": "needs a login" },
        { "name": "team", "expression": "route.owner.name != 'old'", "message": "needs a team" },
    ]);
    let exceptions = json!([{ "object": format!("Ingress/{namespace}/old"), "host": "old.test", "match": "prefix /" }, { "host": "shop.localhost" }, { "host": "api.shop.localhost" }]);
    release.set(&json!({ "routeRules": { "rules": rules, "exceptions": exceptions }, "gateway": { "service": { "enabled": false } } }));
    release.deploy(&chart("haptic"), &json!({}))?;
    release.wait_until_deployed().await?;
    let env = &release.env;

    let pod = env.ready_pods(HAPROXIES, 1).await?.pop().context("no HAProxy pod")?;
    let wait_for_status = async |port: u16, host: &str, status: u16| -> Result<()> {
        let tunnel = env.tunnel(&pod, port).await?;
        let has_status = async || (get(tunnel.address(), host, "/").await.ok()?.status == status).then_some(());
        eventually(&format!("{status} from {host}"), has_status).await;
        Ok(())
    };
    let apply = async |api_version: &str, kind: &str, name: &str, mut object: Value| {
        object["apiVersion"] = api_version.into();
        object["kind"] = kind.into();
        object["metadata"] = json!({ "name": name, "namespace": namespace });
        env.cluster().apply_text(&object.to_string()).await
    };
    let version = format!("{GROUP}/v1");
    let route = |host: &str, service: &str| {
        let rule = json!({ "backendRefs": [{ "name": service, "port": 80 }] });
        json!({ "spec": { "parentRefs": [{ "name": "later" }], "hostnames": [host], "rules": [rule] } })
    };

    // A route, and then its Gateway.
    apply(&version, "HTTPRoute", "orphan", route("orphan.test", "web")).await?;
    let listeners = json!([{ "name": "http", "protocol": "HTTP", "port": LISTENER_PORT }]);
    apply(
        &version,
        "Gateway",
        "later",
        json!({ "spec": { "gatewayClassName": "haptic", "listeners": listeners } }),
    )
    .await?;
    event(env, "HTTPRoute", "orphan", "is skipped").await;
    wait_for_status(LISTENER_PORT, "orphan.test", 404).await?;

    // A route before its Service.
    let early = apply(&version, "HTTPRoute", "early", route("early.test", "absent")).await;
    ensure!(format!("{early:?}").contains("(rule login)"), "{early:?}");

    // A policy that is deleted.
    let targets = json!([{ "group": "networking.k8s.io", "kind": "Ingress", "name": "guarded" }]);
    let policy = json!({ "spec": { "targetRefs": targets, "allowList": ["192.0.2.0/24"] } });
    apply("haptic.rs/v1alpha1", "RoutePolicy", "guarded", policy).await?;
    let guarded = ingress("guarded", "guarded.test", "/", &[], "web");
    eventually("the protected Ingress to be admitted", async || {
        env.apply_text(&guarded).await.ok()
    })
    .await;
    wait_for_status(HTTP, "guarded.test", 403).await?;
    env.cluster()
        .kubectl(&["delete", "routepolicy", "guarded", "--namespace", &namespace])
        .await?;
    wait_for_status(HTTP, "guarded.test", 404).await?;

    // An address list that comes to admit everyone.
    let office = |networks: &str| json!({ "data": { "networks": networks } });
    apply("v1", "ConfigMap", "office", office("192.0.2.0/24")).await?;
    env.apply_text(&ingress(
        "listed",
        "listed.test",
        "/",
        &[("haptic.rs/allow-list-config-map", "office")],
        "web",
    ))
    .await?;
    wait_for_status(HTTP, "listed.test", 403).await?;
    apply("v1", "ConfigMap", "office", office("0.0.0.0/0")).await?;
    event(env, "Ingress", "listed", "is skipped").await;
    wait_for_status(HTTP, "listed.test", 403).await?;

    // The old violator is served, and can fix one of its two violations.
    wait_for_status(HTTP, "old.test", 200).await?;
    env.apply_text(&old(&[("haptic.rs/allow-list", "192.0.2.0/24")]))
        .await?;
    wait_for_status(HTTP, "old.test", 403).await
}
