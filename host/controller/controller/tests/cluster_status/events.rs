//! Tests Events about rejected objects.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, UNIX_EPOCH},
};

use anyhow::{Context as _, Result};
use haptic_model::{Finding, FindingCode, ObjectRef};
use haptic_pipeline::clock::WallClock;
use haptic_stages::events::Render;
use serde_json::{Value, json};

use crate::scene::{Fixture, eventually};

const GROUP: &str = "apis/events.k8s.io/v1";

async fn events(fixture: &Fixture, count: usize) -> Result<Vec<Value>> {
    eventually(&format!("there are {count} events"), || async {
        let events = fixture.list(GROUP, "events").await?;
        Ok((events.len() == count).then_some(events))
    })
    .await
}

/// Returns a copy of the render with these findings.
fn with(render: &Arc<Render>, findings: Vec<Finding>) -> Arc<Render> {
    let mut render = (**render).clone();
    render.output.findings = findings;
    Arc::new(render)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn rejected_object_gets_one_event_with_the_problem_location_and_fix() -> Result<()> {
    let fixture = Fixture::new(json!({})).await?;
    let mut broken = fixture.ingress("broken", "broken.example").await?;
    let uid = broken["metadata"]["uid"].clone();
    broken["spec"]["rules"] = json!([]);
    let good = fixture.ingress("good", "good.example").await?;
    let render = fixture.render(1, &[broken.clone(), good.clone()]);
    let finding = render
        .output
        .findings
        .first()
        .context("the template reports a finding")?
        .clone();
    let term = fixture.lead(&["a"]);
    term.deploy(&render, &["a"]);
    let event = events(&fixture, 1).await?.remove(0);
    let expected = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "name": "broken",
        "namespace": fixture.room.namespace, "uid": uid,
    });
    assert_eq!(event["regarding"], expected);
    assert_eq!(
        (&event["type"], &event["reason"]),
        (&json!("Warning"), &json!(finding.code))
    );
    assert_eq!(event["reportingController"], "haptic.rs/controller");
    assert_eq!(event["reportingInstance"], "haptic-0");
    let note = event["note"].as_str().context("the Event has a note")?;
    let location = finding.location.context("the finding has a location")?.to_string();
    assert!(note.contains(&location) && note.contains(&finding.message), "{note}");

    // The same finding plus a new one: only the new one gets an Event.
    let again = fixture.render(2, &[broken.clone(), good.clone()]);
    let conflict = Finding::warning(FindingCode::RouteConflict, "`good.example` is taken").about(Some(ObjectRef::new(
        "Ingress",
        &fixture.room.namespace,
        "good",
    )));
    let mut findings = again.output.findings.clone();
    findings.push(conflict);
    let second = with(&again, findings);
    term.deploy(&second, &["a"]);
    let both = events(&fixture, 2).await?;
    assert!(
        both.iter()
            .any(|known| known["metadata"]["resourceVersion"] == event["metadata"]["resourceVersion"])
    );
    term.end().await?;

    // The next leader does not repeat existing Events. Its own new finding shows that its pass ran.
    let term = fixture.lead(&["a"]);
    let mut findings = second.output.findings.clone();
    findings.push(
        Finding::error(FindingCode::InvalidValue, "x".repeat(5_000)).about(Some(ObjectRef::new(
            "Service",
            &fixture.room.namespace,
            "web",
        ))),
    );
    term.deploy(&with(&again, findings), &["a"]);
    let all = events(&fixture, 3).await?;
    let longest = all
        .iter()
        .filter_map(|event| event["note"].as_str())
        .map(str::len)
        .max();
    assert_eq!(longest, Some(1024));
    let first = all
        .iter()
        .find(|known| known["metadata"]["uid"] == event["metadata"]["uid"]);
    assert_eq!(
        first.map(|known| &known["metadata"]["resourceVersion"]),
        Some(&event["metadata"]["resourceVersion"])
    );
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn recurring_finding_increments_its_event_series() -> Result<()> {
    let seconds = Arc::new(AtomicU64::new(1_800_000_000));
    let read = seconds.clone();
    let mut fixture = Fixture::new(json!({})).await?;
    fixture.clock = WallClock::new(move || UNIX_EPOCH + Duration::from_secs(read.load(Ordering::Relaxed)));
    let about = |name: &str| {
        Finding::error(FindingCode::InvalidValue, "no such port").about(Some(ObjectRef::new(
            "Ingress",
            &fixture.room.namespace,
            name,
        )))
    };
    let term = fixture.lead(&["a"]);
    let render = fixture.render(1, &[]);
    term.deploy(&with(&render, vec![about("one")]), &["a"]);
    let first = events(&fixture, 1).await?.remove(0);
    assert_eq!(first["eventTime"], "2027-01-15T08:00:00.000000Z");
    // The second finding's Event shows that the pass has seen the first one disappear.
    term.deploy(&with(&render, vec![about("two")]), &["a"]);
    events(&fixture, 2).await?;
    seconds.fetch_add(120, Ordering::Relaxed);
    term.deploy(&with(&render, vec![about("one"), about("two")]), &["a"]);
    let series = eventually("the series count is incremented", || async {
        let event = fixture
            .object(GROUP, "events", first["metadata"]["name"].as_str().unwrap_or_default())
            .await?;
        Ok(event.get("series").cloned())
    })
    .await?;
    assert_eq!(
        series,
        json!({ "count": 2, "lastObservedTime": "2027-01-15T08:02:00.000000Z" })
    );
    assert_eq!(events(&fixture, 2).await?.len(), 2);
    term.end().await
}
