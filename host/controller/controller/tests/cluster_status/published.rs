//! Tests the lifecycle of published objects and their pod statuses.

use anyhow::{Context as _, Result};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_stages::pod::PodOutcome;
use http::Method;
use serde_json::{Value, json};

use crate::scene::{Fixture, eventually, name};

const PODS: [&str; 2] = ["a", "b"];

/// Waits for an `HAProxyCfg` that matches the predicate.
async fn cfg(fixture: &Fixture, description: &str, predicate: impl Fn(&Value) -> bool) -> Result<Value> {
    eventually(description, || async {
        Ok(fixture
            .published("haproxycfgs")
            .await?
            .into_iter()
            .find(|cfg| predicate(cfg)))
    })
    .await
}

fn synced(cfg: &Value) -> Option<&str> {
    let conditions = cfg["status"]["conditions"].as_array()?;
    conditions.iter().find(|condition| condition["type"] == "Synced")?["status"].as_str()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn publishes_the_deployed_render_reuses_unchanged_files_and_deletes_unused_ones() -> Result<()> {
    let fixture = Fixture::new(json!({})).await?;
    let web = fixture.ingress("web", "web.example").await?;
    let term = fixture.lead(&PODS);
    let first = fixture.render(1, std::slice::from_ref(&web));
    term.rendered(&first);
    term.report_outcome(&first, &["a"], PodOutcome::Serving);
    let plan = first.plan().to_string();
    let one = cfg(&fixture, "the render is published once one pod runs it", |cfg| {
        cfg["spec"]["plan"] == *plan
    })
    .await?;
    let owner = &one["metadata"]["ownerReferences"][0];
    assert_eq!(
        (&owner["uid"], &owner["kind"]),
        (&json!(*fixture.owner.uid), &json!("HAProxyTemplateConfig"))
    );
    assert!(
        one["spec"]["content"]
            .as_str()
            .context("the content is a string")?
            .contains("backend b_web")
    );
    assert_eq!(
        synced(&cfg(&fixture, "the HAProxyCfg has a status", |cfg| synced(cfg).is_some()).await?),
        Some("False")
    );
    term.report_outcome(&first, &["b"], PodOutcome::Serving);
    cfg(&fixture, "every pod is synced", |cfg| synced(cfg) == Some("True")).await?;
    let map = fixture
        .published("haproxymapfiles")
        .await?
        .pop()
        .context("the map is published")?;
    assert_eq!(
        (&map["spec"]["mapName"], &map["spec"]["path"]),
        (&json!("hosts.map"), &json!("maps/hosts.map"))
    );
    assert_eq!(one["spec"].get("compressed"), None);
    let listed = cfg(&fixture, "the status lists the files", |cfg| {
        cfg["status"]["auxiliaryFiles"]["mapFiles"][0]["name"] == map["metadata"]["name"]
    });
    listed.await?;

    // The host is unchanged, so the map stays the same. A server address changes, so the configuration differs.
    let text = crate::scene::INGRESS.replace("10.0.0.1", "10.0.0.2");
    let other = Fixture::render_with(&text, 2, std::slice::from_ref(&web))?;
    term.rendered(&other);
    term.report_outcome(&other, &["a"], PodOutcome::Serving);
    let plan = other.plan().to_string();
    cfg(&fixture, "the newest render is published", |cfg| {
        cfg["spec"]["plan"] == *plan
    })
    .await?;
    let older = cfg(&fixture, "pod b still uses the older render", |cfg| {
        let pods = cfg["status"]["deployedToPods"].as_array();
        name(cfg) == name(&one) && pods.is_some_and(|pods| pods.len() == 1 && pods[0]["podName"] == "b")
    });
    assert_eq!(older.await?["metadata"]["uid"], one["metadata"]["uid"]);
    term.report_outcome(&other, &["b"], PodOutcome::Serving);
    eventually("the older render is deleted", || async {
        let all = fixture.published("haproxycfgs").await?;
        Ok((all.len() == 1 && all[0]["spec"]["plan"] == *plan).then_some(()))
    })
    .await?;
    let maps = fixture.published("haproxymapfiles").await?;
    assert_eq!(maps.len(), 1);
    assert_eq!(
        maps[0]["metadata"]["uid"], map["metadata"]["uid"],
        "an unchanged file keeps its object"
    );

    // Deleting the Ingress removes its map entry.
    let empty = fixture.render(3, &[]);
    term.deploy(&empty, &PODS);
    eventually("the old map is deleted", || async {
        let maps = fixture.published("haproxymapfiles").await?;
        Ok(maps.iter().all(|known| name(known) != name(&map)).then_some(()))
    })
    .await?;
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn failure_keeps_the_last_deployment_and_the_next_leader_preserves_it() -> Result<()> {
    let fixture = Fixture::new(json!({})).await?;
    let web = fixture.ingress("web", "web.example").await?;
    let term = fixture.lead(&PODS);
    let first = fixture.render(1, std::slice::from_ref(&web));
    term.deploy(&first, &PODS);
    cfg(&fixture, "every pod is synced", |cfg| synced(cfg) == Some("True")).await?;
    let second = fixture.render(2, &[]);
    term.rendered(&second);
    term.report_outcome(&second, &["a"], PodOutcome::Serving);
    term.report_outcome(&second, &["b"], PodOutcome::Failed);
    let pod = |cfg: &Value, name: &str| {
        let pods = cfg["status"]["deployedToPods"].as_array().cloned().unwrap_or_default();
        pods.into_iter().find(|pod| pod["podName"] == name)
    };
    let newest = second.plan().to_string();
    let failing = cfg(&fixture, "pod b fails", |cfg| {
        cfg["spec"]["plan"] == *newest && pod(cfg, "b").is_some_and(|pod| pod["consecutiveErrors"] == 1)
    })
    .await?;
    let b = pod(&failing, "b").context("pod b is listed")?;
    assert_eq!(
        (&b["appliedPlan"], &b["lastError"]),
        (&json!(first.plan()), &json!("the agent does not respond"))
    );
    assert!(
        b["deployedAt"].is_string() && b["lastErrorFirstSeenAt"].is_string(),
        "{b}"
    );
    term.end().await?;
    for cfg in fixture.published("haproxycfgs").await? {
        assert_eq!(
            pod(&cfg, "b").as_ref(),
            Some(&b),
            "the older render's status is written first"
        );
    }

    // Pod b fails again, and that is the only report the new leader gets from it.
    let term = fixture.lead(&PODS);
    term.rendered(&second);
    term.report_outcome(&second, &["a"], PodOutcome::Serving);
    let still = cfg(&fixture, "pod b keeps failing", |cfg| {
        // Repeat the report, because queued reports about one pod are coalesced.
        term.report_outcome(&second, &["b"], PodOutcome::Failed);
        let failures = pod(cfg, "b").and_then(|pod| pod["consecutiveErrors"].as_u64());
        cfg["spec"]["plan"] == *newest && failures.is_some_and(|failures| failures > 1)
    });
    let again = still.await?;
    let now = pod(&again, "b").context("pod b is listed")?;
    for field in ["appliedPlan", "deployedAt", "lastErrorFirstSeenAt"] {
        assert_eq!(now[field], b[field], "{field}");
    }
    term.found(&["a"]);
    cfg(&fixture, "deleted pods are removed from the status", |cfg| {
        pod(cfg, "b").is_none() && synced(cfg) == Some("True")
    })
    .await?;
    eventually("the older render is deleted", || async {
        Ok((fixture.published("haproxycfgs").await?.len() == 1).then_some(()))
    })
    .await?;
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn compresses_large_text_and_reverts_external_changes() -> Result<()> {
    let fixture = Fixture::new(json!({ "compressionThreshold": "100" })).await?;
    let web = fixture.ingress("web", "web.example").await?;
    let term = fixture.lead(&PODS);
    let render = fixture.render(1, std::slice::from_ref(&web));
    term.deploy(&render, &PODS);
    let created = cfg(&fixture, "every pod is synced", |cfg| synced(cfg) == Some("True")).await?;
    assert_eq!(created["spec"]["compressed"], json!(true));
    let map = fixture
        .published("haproxymapfiles")
        .await?
        .pop()
        .context("the map is published")?;
    assert_eq!(map["spec"].get("compressed"), None, "the map is below the threshold");

    let path = format!(
        "{}/{}",
        fixture.room.path("apis/haptic.rs/v1alpha1", "haproxycfgs"),
        name(&created)
    );
    fixture
        .room
        .send(Method::PATCH, &path, &json!({ "spec": { "content": "not ours" } }))
        .await?;
    let map_path = format!(
        "{}/{}",
        fixture.room.path("apis/haptic.rs/v1alpha1", "haproxymapfiles"),
        name(&map)
    );
    fixture.room.delete(&map_path).await?;
    // An object without the owner reference is never touched, whatever its labels.
    let mut foreign = map.clone();
    foreign["metadata"] = json!({ "name": "foreign", "labels": map["metadata"]["labels"] });
    fixture
        .room
        .send(
            Method::POST,
            &fixture.room.path("apis/haptic.rs/v1alpha1", "haproxymapfiles"),
            &foreign,
        )
        .await?;
    term.resync();
    cfg(&fixture, "the content is restored", |cfg| {
        cfg["spec"] == created["spec"]
    })
    .await?;
    let maps = eventually("the map is recreated", || async {
        let maps = fixture.published("haproxymapfiles").await?;
        Ok((maps.len() == 2).then_some(maps))
    })
    .await?;
    assert!(maps.iter().any(|map| name(map) == "foreign"));
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn ended_term_publishes_nothing() -> Result<()> {
    let fixture = Fixture::new(json!({})).await?;
    let web = fixture.ingress("web", "web.example").await?;
    let term = fixture.lead(&PODS);
    let render = fixture.render(1, std::slice::from_ref(&web));
    term.deploy(&render, &PODS);
    let before = cfg(&fixture, "every pod is synced", |cfg| synced(cfg) == Some("True")).await?;
    let bus = term.bus.clone();
    term.end().await?;
    let render = fixture.render(2, &[]);
    bus.publish(haptic_stages::events::Event::TemplateRendered {
        correlation: render.correlation,
        render: render.clone(),
    });
    // Wait for a write by the next leader. Any write by the old one would have arrived before it.
    let next = fixture.lead(&PODS);
    next.found(&["a"]);
    cfg(&fixture, "the next leader writes", |cfg| {
        cfg["status"]["deployedToPods"]
            .as_array()
            .is_some_and(|pods| pods.len() == 1)
    })
    .await?;
    let all = fixture.published("haproxycfgs").await?;
    assert_eq!((all.len(), &all[0]["metadata"]["uid"]), (1, &before["metadata"]["uid"]));
    next.end().await
}

/// Reassembles and decompresses a split configuration.
async fn joined(fixture: &Fixture, parts: u64) -> Result<String> {
    let all = eventually(&format!("there are {parts} parts"), || async {
        let all = fixture.published("haproxycfgs").await?;
        Ok((all.len() as u64 == parts).then_some(all))
    })
    .await?;
    let part = |number: u64| {
        let found = all
            .iter()
            .find(|cfg| cfg["spec"]["part"] == number && cfg["spec"]["parts"] == parts);
        found
            .and_then(|cfg| cfg["spec"]["content"].as_str())
            .context("a part is missing")
    };
    let text = (1..=parts).map(part).collect::<Result<String>>()?;
    Ok(String::from_utf8(zstd::decode_all(
        BASE64_STANDARD.decode(text)?.as_slice(),
    )?)?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn splits_large_text_and_reports_text_over_the_part_limit() -> Result<()> {
    let mut fixture = Fixture::new(json!({})).await?;
    fixture.settings.object_limit = 120;
    let web = fixture.ingress("web", "web.example").await?;
    let render = fixture.render(1, std::slice::from_ref(&web));
    let text = String::from_utf8(render.output.rendered.files["haproxy.cfg"].content.to_vec())?;
    let term = fixture.lead(&PODS);
    term.deploy(&render, &PODS);
    let first = cfg(&fixture, "every pod is synced", |cfg| synced(cfg) == Some("True")).await?;
    let parts = first["spec"]["parts"].as_u64().context("the configuration is split")?;
    assert_eq!(joined(&fixture, parts).await?, text);

    // A deleted part is recreated, and all parts are later deleted together.
    let last = format!("{}-p{parts}", name(&first));
    let path = fixture.room.path("apis/haptic.rs/v1alpha1", "haproxycfgs");
    fixture.room.delete(&format!("{path}/{last}")).await?;
    term.resync();
    assert_eq!(joined(&fixture, parts).await?, text);
    term.end().await?;

    fixture.settings.object_limit = 4;
    let term = fixture.lead(&PODS);
    let render = fixture.render(2, &[]);
    term.deploy(&render, &PODS);
    let plan = render.plan().to_string();
    let too_large = cfg(&fixture, "the Published condition reports TooLarge", |cfg| {
        let conditions = cfg["status"]["conditions"].as_array();
        let published = conditions
            .into_iter()
            .flatten()
            .find(|condition| condition["type"] == "Published");
        cfg["spec"]["plan"] == *plan && published.is_some_and(|published| published["reason"] == "TooLarge")
    })
    .await?;
    assert!(
        too_large["spec"]["content"]
            .as_str()
            .is_some_and(|text| text.contains("not published: TooLarge")),
        "{too_large}"
    );
    eventually("all parts of the older render are deleted", || async {
        Ok((fixture.published("haproxycfgs").await?.len() == 1).then_some(()))
    })
    .await?;
    term.end().await
}
