//! Tests the load balancer status of Ingresses.

use anyhow::Result;
use haptic_model::SourceLocation;
use haptic_stages::pod::PodOutcome;
use haptic_store::RawObject;
use http::Method;
use serde_json::{Value, json};

use crate::scene::{Fixture, eventually};

const GROUP: &str = "apis/networking.k8s.io/v1";

async fn entries(fixture: &Fixture, name: &str) -> Result<Value> {
    Ok(fixture.object(GROUP, "ingresses", name).await?["status"]["loadBalancer"]["ingress"].clone())
}

async fn wait_for_entries(fixture: &Fixture, name: &str, expected: Value) -> Result<()> {
    eventually(&format!("{name} lists {expected}"), || async {
        Ok((entries(fixture, name).await? == expected).then_some(()))
    })
    .await
}

async fn wait_for_no_entries(fixture: &Fixture, name: &str) -> Result<()> {
    eventually(&format!("{name} lists no address"), || async {
        Ok(entries(fixture, name)
            .await?
            .as_array()
            .is_none_or(Vec::is_empty)
            .then_some(()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn ingress_gets_addresses_once_every_pod_serves_it_and_keeps_foreign_entries() -> Result<()> {
    let fixture = Fixture::new(json!({ "ingressStatus": { "addresses": ["192.0.2.1", "lb.example.com"] } })).await?;
    fixture.ingress("web", "web.example").await?;
    fixture.ingress("other", "other.example").await?;
    let theirs = json!({ "ip": "198.51.100.7" });
    let status = format!("{}/web/status", fixture.room.path(GROUP, "ingresses"));
    let patch = json!({ "status": { "loadBalancer": { "ingress": [theirs] } } });
    let web = fixture.room.send(Method::PATCH, &status, &patch).await?;
    let other = fixture.object(GROUP, "ingresses", "other").await?;

    let term = fixture.lead(&["a", "b"]);
    let render = fixture.render(1, &[web.clone(), other.clone()]);
    term.rendered(&render);
    term.report_outcome(&render, &["a"], PodOutcome::Serving);
    fixture.condition("Deployed", "False", "Deploying").await?;
    assert_eq!(entries(&fixture, "web").await?, json!([theirs]));
    term.report_outcome(&render, &["b"], PodOutcome::Serving);
    let ours = [json!({ "ip": "192.0.2.1" }), json!({ "hostname": "lb.example.com" })];
    wait_for_entries(&fixture, "web", json!([theirs, ours[0], ours[1]])).await?;
    wait_for_entries(&fixture, "other", json!(ours)).await?;

    // The resulting watch event is recognised as haptic's own write.
    let written = fixture.object(GROUP, "ingresses", "web").await?;
    let source = SourceLocation {
        file: "the cluster".into(),
        line: 0,
        column: 0,
    };
    let echo = RawObject::new(&written, &fixture.room.namespace, source);
    assert!(echo.is_some_and(|echo| fixture.own_writes.contains(&echo)));

    // `web` is no longer served. The store has its status from the watch.
    let mut unserved = written.clone();
    unserved["spec"]["rules"] = json!([]);
    let other = fixture.object(GROUP, "ingresses", "other").await?;
    let version = other["metadata"]["resourceVersion"].clone();
    let render = fixture.render(2, &[unserved, other]);
    assert_eq!(render.output.rendered.failed_units.len(), 1, "the Ingress has no host");
    term.deploy(&render, &["a", "b"]);
    wait_for_entries(&fixture, "web", json!([theirs])).await?;
    assert_eq!(
        fixture.object(GROUP, "ingresses", "other").await?["metadata"]["resourceVersion"],
        version
    );

    // `other` no longer matches the selector.
    term.deploy(&fixture.render(3, &[]), &["a", "b"]);
    wait_for_no_entries(&fixture, "other").await?;
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn keeps_a_shared_address_that_another_controller_wrote() -> Result<()> {
    let fixture = Fixture::new(json!({ "ingressStatus": { "addresses": ["192.0.2.1"] } })).await?;
    fixture.ingress("theirs", "theirs.example").await?;
    // By its user agent, the test's client would count as an older release of haptic.
    let status = format!(
        "{}/theirs/status?fieldManager=other",
        fixture.room.path(GROUP, "ingresses")
    );
    let patch = json!({ "status": { "loadBalancer": { "ingress": [{ "ip": "192.0.2.1" }] } } });
    let theirs = fixture.room.send(Method::PATCH, &status, &patch).await?;
    let mut unserved = theirs.clone();
    unserved["spec"]["rules"] = json!([]);

    let term = fixture.lead(&["a"]);
    let mut served = vec![unserved];
    // The second write shows that the first pass has finished.
    for (seq, name) in [(1, "one"), (2, "two")] {
        served.push(fixture.ingress(name, &format!("{name}.example")).await?);
        term.deploy(&fixture.render(seq, &served), &["a"]);
        wait_for_entries(&fixture, name, json!([{ "ip": "192.0.2.1" }])).await?;
    }
    let now = fixture.object(GROUP, "ingresses", "theirs").await?;
    assert_eq!(
        now["metadata"]["resourceVersion"],
        theirs["metadata"]["resourceVersion"]
    );
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn next_leader_removes_addresses_that_are_no_longer_configured() -> Result<()> {
    let fixture = Fixture::new(json!({ "ingressStatus": { "addresses": ["192.0.2.1"] } })).await?;
    let web = fixture.ingress("web", "web.example").await?;
    let term = fixture.lead(&["a"]);
    term.deploy(&fixture.render(1, std::slice::from_ref(&web)), &["a"]);
    wait_for_entries(&fixture, "web", json!([{ "ip": "192.0.2.1" }])).await?;
    assert_eq!(
        fixture.config().await?["status"]["ingressAddresses"],
        json!(["192.0.2.1"])
    );
    term.end().await?;

    // Switch to a publish Service that has only an external IP.
    let services = fixture.room.path("api/v1", "services");
    let service = json!({
        "metadata": { "name": "haproxy" },
        "spec": { "clusterIP": "None", "externalIPs": ["192.0.2.9"], "ports": [{ "port": 80 }] },
    });
    fixture.room.send(Method::POST, &services, &service).await?;
    let fixture = fixture.reconfigured(json!({ "ingressStatus": { "publishService": { "name": "haproxy" } } }))?;
    let web = fixture.object(GROUP, "ingresses", "web").await?;
    let term = fixture.lead(&["a"]);
    term.deploy(&fixture.render(1, &[web]), &["a"]);
    wait_for_entries(&fixture, "web", json!([{ "ip": "192.0.2.9" }])).await?;
    eventually("the old address is dropped", || async {
        Ok((fixture.config().await?["status"]["ingressAddresses"] == json!(["192.0.2.9"])).then_some(()))
    })
    .await?;
    term.end().await?;

    // Disable the feature.
    let fixture = fixture.reconfigured(json!({}))?;
    let web = fixture.object(GROUP, "ingresses", "web").await?;
    let term = fixture.lead(&["a"]);
    term.deploy(&fixture.render(1, &[web]), &["a"]);
    wait_for_no_entries(&fixture, "web").await?;
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn reinstallation_removes_the_released_address_and_keeps_foreign_ones() -> Result<()> {
    let released = json!({ "ip": "192.0.2.1" });
    let new = json!({ "ip": "192.0.2.2" });
    let theirs = json!({ "ip": "198.51.100.7" });
    let fixture = Fixture::new(json!({ "ingressStatus": { "addresses": [released["ip"]] } })).await?;
    let write_as_other = async |fixture: &Fixture, name: &str, entries: Value| {
        let status = format!(
            "{}/{name}/status?fieldManager=other",
            fixture.room.path(GROUP, "ingresses")
        );
        fixture
            .room
            .send(
                Method::PATCH,
                &status,
                &json!({ "status": { "loadBalancer": { "ingress": entries } } }),
            )
            .await
    };
    // No Ingress has only haptic's address, and the other controller is the last to write to `after`.
    fixture.ingress("after", "after.example").await?;
    fixture.ingress("before", "before.example").await?;
    write_as_other(&fixture, "before", json!([theirs])).await?;
    let term = fixture.lead(&["a"]);
    term.deploy(&fixture.render(1, &ingresses(&fixture).await?), &["a"]);
    wait_for_entries(&fixture, "before", json!([theirs, released])).await?;
    wait_for_entries(&fixture, "after", json!([released])).await?;
    term.end().await?;
    write_as_other(&fixture, "after", json!([released, theirs])).await?;

    let fixture = fixture
        .reinstalled(json!({ "ingressStatus": { "addresses": [new["ip"]] } }))
        .await?;
    let term = fixture.lead(&["a"]);
    term.deploy(&fixture.render(1, &ingresses(&fixture).await?), &["a"]);
    for name in ["after", "before"] {
        wait_for_entries(&fixture, name, json!([theirs, new])).await?;
    }
    term.end().await
}

async fn ingresses(fixture: &Fixture) -> Result<[Value; 2]> {
    Ok([
        fixture.object(GROUP, "ingresses", "after").await?,
        fixture.object(GROUP, "ingresses", "before").await?,
    ])
}
