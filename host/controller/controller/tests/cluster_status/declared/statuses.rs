//! Tests `status()` against the API server.

use anyhow::Result;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use haptic_stages::pod::PodOutcome;
use http::Method;
use serde_json::{Value, json};

use super::Widgets;
use crate::scene::eventually;

const UNIT: &str = r#"{% if item.spec.ours %}
{{ status(item, {"conditions": [{"type": "Ready", "status": false, "reason": "Failed"}]}, when="failed") }}
{% if item.spec.broken %}{{ fail("it is broken") }}{% endif %}
{{ status(item, {"size": item.spec.size, "conditions": [{"type": "Ready", "status": false, "reason": "Pending"}],
  "parents": [{"ref": "a", "conditions": [{"type": "Accepted", "status": true, "reason": "Accepted"}]}]}) }}
{{ status(item, {"conditions": [{"type": "Ready", "status": true, "reason": "Deployed"}]}, when="deployed") }}
{{ map_entry("sizes.map", key=item.metadata.name, value=item.spec.size) }}
{% endif %}"#;
const LONG_AGO: &str = "2001-01-01T00:00:00Z";

fn ours(size: u32) -> Value {
    json!({ "ours": true, "size": size })
}

fn condition(kind: &str) -> Value {
    json!({ "type": kind, "status": "True", "reason": "Old", "lastTransitionTime": LONG_AGO })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn phases_follow_the_pods_and_foreign_entries_survive() -> Result<()> {
    let widgets = Widgets::new(UNIT, |_| json!({})).await?;
    widgets.create("a", ours(1)).await?;
    let foreign = json!({ "controllerName": "them", "ref": "a", "conditions": [condition("Accepted")] });
    let own = json!({ "controllerName": "us", "ref": "a", "conditions": [condition("Accepted")] });
    widgets
        .patch(
            "a/status",
            json!({ "status": { "parents": [foreign, own], "conditions": [condition("Theirs")] } }),
        )
        .await?;
    let term = widgets.fixture.lead(&["p", "q"]);
    let first = widgets.render(1).await?;
    term.deploy(&first, &["p"]);
    let pending = widgets.until("a", "/conditions/1/reason", json!("Pending")).await?;
    let accepted = &pending["status"]["parents"][1]["conditions"][0];
    assert_eq!(
        (&accepted["observedGeneration"], &accepted["lastTransitionTime"]),
        (&json!(1), &json!(LONG_AGO))
    );
    term.report_outcome(&first, &["q"], PodOutcome::Serving);
    let deployed = widgets.until("a", "/conditions/1/reason", json!("Deployed")).await?;

    // Neither a render that the pods have not acknowledged nor a new pod takes `deployed` back.
    widgets.create("b", ours(2)).await?;
    term.found(&["p", "q", "r"]);
    term.rendered(&widgets.render(2).await?);
    widgets.until("b", "/conditions/0/reason", json!("Pending")).await?;
    assert_eq!(widgets.get("a").await?, deployed);

    widgets.patch("a", json!({ "spec": { "broken": true } })).await?;
    term.rendered(&widgets.render(3).await?);
    let failed = widgets
        .until("a", "/conditions/1/message", json!("it is broken"))
        .await?;
    assert_eq!(failed["status"]["conditions"][1]["observedGeneration"], 2);

    widgets.patch("a", json!({ "spec": { "ours": false } })).await?;
    term.rendered(&widgets.render(4).await?);
    let released = widgets.until("a", "/conditions", json!([condition("Theirs")])).await?;
    assert_eq!(
        released["status"],
        json!({ "parents": [foreign], "conditions": [condition("Theirs")] })
    );
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn requests_follow_the_change_and_a_new_leader_lists_once() -> Result<()> {
    let count = if std::env::var_os("HAPTIC_LONG_TESTS").is_some_and(|value| value == "1") {
        5_000
    } else {
        40
    };
    let widgets = Widgets::new(UNIT, |_| json!({})).await?;
    let create = |number| {
        let widgets = &widgets;
        async move { widgets.create(&format!("w{number}"), ours(1)).await.map(drop) }
    };
    stream::iter(0..count)
        .map(create)
        .buffer_unordered(16)
        .try_collect::<()>()
        .await?;
    // Another controller uses one of the condition types in `ownConditions` on its own object.
    widgets.create("theirs", json!({})).await?;
    let theirs = widgets
        .patch(
            "theirs/status",
            json!({ "status": { "conditions": [condition("Ready")] } }),
        )
        .await?;
    let pages = (count + 1_usize).div_ceil(500);
    let term = widgets.fixture.lead(&["p"]);
    let first = widgets.render(1).await?;
    term.deploy(&first, &["p"]);
    widgets
        .expect_requests("widgets", &[("list", pages), ("patch", count)])
        .await?;

    // A render without a change costs nothing, and a changed object costs one read and one write.
    term.deploy(&widgets.render(2).await?, &["p"]);
    widgets.patch("w0", json!({ "spec": { "size": 2 } })).await?;
    term.deploy(&widgets.render(3).await?, &["p"]);
    widgets.until("w0", "/size", json!(2)).await?;
    widgets
        .expect_requests("widgets", &[("list", pages), ("get", 1), ("patch", count + 1)])
        .await?;
    term.end().await?;

    // The new leader has no acknowledgement yet. It writes only to the object that is no longer declared.
    widgets.patch("w1", json!({ "spec": { "ours": false } })).await?;
    let term = widgets.fixture.lead(&["p"]);
    let render = widgets.render(1).await?;
    term.rendered(&render);
    assert_eq!(
        widgets.until("w1", "/parents", json!([])).await?["status"]["conditions"],
        json!([])
    );
    term.report_outcome(&render, &["p"], PodOutcome::Serving);

    widgets.patch("w2/status", json!({ "status": { "size": 7 } })).await?;
    term.resync();
    widgets.until("w2", "/size", json!(1)).await?;
    widgets
        .expect_requests("widgets", &[("list", 3 * pages), ("get", 1), ("patch", count + 3)])
        .await?;
    assert_eq!(widgets.get("theirs").await?, theirs);
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn rejected_and_recreated_objects_do_not_affect_others() -> Result<()> {
    let widgets = Widgets::new(UNIT, |_| json!({})).await?;
    for (name, size) in [("a-recreated", 1), ("b-rejected", 10), ("c-valid", 1)] {
        widgets.create(name, ours(size)).await?;
    }
    let outdated = widgets.render(1).await?;
    widgets.fixture.room.delete(&widgets.path("a-recreated")).await?;
    let recreated = widgets.create("a-recreated", ours(2)).await?;
    let term = widgets.fixture.lead(&["p"]);
    term.deploy(&outdated, &["p"]);
    widgets.until("c-valid", "/size", json!(1)).await?;
    let note = widgets.write_failure("b-rejected").await?;
    assert!(note.contains("status.size"), "{note}");
    assert_eq!(widgets.get("a-recreated").await?, recreated);

    widgets.patch("b-rejected", json!({ "spec": { "size": 3 } })).await?;
    term.deploy(&widgets.render(2).await?, &["p"]);
    widgets.until("b-rejected", "/size", json!(3)).await?;
    widgets.until("a-recreated", "/size", json!(2)).await?;

    // The store drops the status, so the write changes nothing that templates read.
    assert_eq!(widgets.render(3).await?.output.timing.units_rendered, 0);
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn full_shared_list_gets_no_entry_until_it_has_room() -> Result<()> {
    let widgets = Widgets::new(UNIT, |_| json!({})).await?;
    widgets.create("a", ours(1)).await?;
    let foreign = ["x", "y"].map(|name| json!({ "controllerName": name }));
    widgets
        .patch("a/status", json!({ "status": { "parents": foreign } }))
        .await?;
    let term = widgets.fixture.lead(&["p"]);
    term.deploy(&widgets.render(1).await?, &["p"]);
    assert_eq!(
        widgets.until("a", "/size", json!(1)).await?["status"]["parents"],
        json!(foreign)
    );
    let note = widgets.write_failure("a").await?;
    assert!(note.contains("status.parents is limited to 2"), "{note}");

    widgets
        .patch("a/status", json!({ "status": { "parents": [foreign[0]] } }))
        .await?;
    widgets.until("a", "/parents/1/controllerName", json!("us")).await?;
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn statuses_of_unseen_objects_and_of_other_installations_stay() -> Result<()> {
    let widgets = Widgets::new(UNIT, |_| json!({})).await?;
    for name in ["unseen", "withdrawn"] {
        widgets.create(name, ours(1)).await?;
    }
    let term = widgets.fixture.lead(&["p"]);
    term.deploy(&widgets.render(1).await?, &["p"]);
    let unseen = widgets.until("unseen", "/size", json!(1)).await?;
    widgets.until("withdrawn", "/size", json!(1)).await?;
    term.end().await?;

    widgets.create("peers", json!({})).await?;
    let entry = json!({ "controllerName": "us", "conditions": [{ "type": "Accepted", "observedGeneration": 1 }] });
    let path = format!("{}/status?fieldManager=haptic:other/shop", widgets.path("peers"));
    let peers = widgets
        .fixture
        .room
        .send(Method::PATCH, &path, &json!({ "status": { "parents": [entry] } }))
        .await?;
    let withdrawn = widgets.patch("withdrawn", json!({ "spec": { "ours": false } })).await?;
    let term = widgets.fixture.lead(&["p"]);
    term.deploy(&widgets.render_only(1, &[peers.clone(), withdrawn]), &["p"]);
    widgets
        .until("withdrawn", "", json!({ "conditions": [], "parents": [] }))
        .await?;
    term.resync();
    eventually("the next list", || async {
        Ok((widgets.requests("widgets")?["list"] == 3).then_some(()))
    })
    .await?;
    term.end().await?;
    assert_eq!(
        (widgets.get("unseen").await?, widgets.get("peers").await?),
        (unseen, peers)
    );
    Ok(())
}
