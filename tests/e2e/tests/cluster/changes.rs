//! Twenty configuration changes (a hundred in a long run), of which three in ten are invalid.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result};
use haptic_e2e::{eventually, get, is_long_run};
use serde_json::{Value, json};
use tokio::{sync::watch, task::JoinSet, time::interval};

use haptic_e2e::cluster::stack::{HOSTS, HTTP, LEASE_NAME, Stack, header};

use crate::leader::with_steady_leader;

/// The validator that must reject a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Invalid {
    Basic,
    Template,
    JsonPath,
    ValidationTests,
}

const INVALID: [Invalid; 4] = [
    Invalid::Basic,
    Invalid::Template,
    Invalid::JsonPath,
    Invalid::ValidationTests,
];

// === impl Invalid ===

impl Invalid {
    /// Returns a patch that introduces the error and a patch that reverts it.
    fn patches(self) -> (Value, Value) {
        match self {
            Self::Basic => (
                json!({ "validators": [{ "plugin": "nobody", "files": ["general/*.http"] }] }),
                json!({ "validators": [{ "plugin": "error-file", "files": ["general/*.http"] }, { "plugin": "policy" }] }),
            ),
            Self::Template => (
                json!({ "templateSnippets": { "frontend/95-broken": { "template": "{{ bind(" } } }),
                json!({ "templateSnippets": { "frontend/95-broken": null } }),
            ),
            Self::JsonPath => (
                json!({ "watchedResources": { "broken": {
                    "apiVersion": "v1", "resources": "configmaps", "indexBy": ["metadata.labels['"], "optional": true,
                } } }),
                json!({ "watchedResources": { "broken": null } }),
            ),
            Self::ValidationTests => (
                json!({ "validationTests": { "broken": { "fixtures": {}, "assertions": [{
                    "type": "contains", "target": "haproxy.cfg", "pattern": "never there",
                }] } } }),
                json!({ "validationTests": { "broken": null } }),
            ),
        }
    }

    /// Returns a string that the rejection must contain.
    fn expected_text(self) -> &'static str {
        match self {
            Self::Basic => "nobody",
            Self::Template => "frontend/95-broken",
            Self::JsonPath => "broken",
            Self::ValidationTests => "never there",
        }
    }
}

/// Returns a patch that sets the revision, which every response reports in a header. The number is in a map, so
/// changing it needs no reload.
fn revision(number: u32) -> Value {
    json!({ "maps": { "revision.map": { "template": format!("revision {number}\n") } } })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn last_accepted_config_stays_active_and_lease_keeps_its_holder() -> Result<()> {
    let numbered = |object: &mut Value| {
        if object["kind"] == "HAProxyTemplateConfig" {
            let spec = &mut object["spec"];
            spec["maps"]["revision.map"] = revision(0)["maps"]["revision.map"].clone();
            spec["templateSnippets"]["frontend/90-revision"]["template"] =
                "http-response set-header X-Revision %[str(revision),map({{ map_file(\"revision.map\") }})]\n".into();
        }
    };
    let stack = Stack::start("changes", &with_steady_leader(numbered)).await?;
    stack.wait_for_header("x-revision", "0").await?;
    let tunnels = stack.tunnels(HTTP).await?;
    let lease = stack.env.watch_lease(LEASE_NAME);
    let holder = lease.until("a leader", |state| state.holder.clone()).await?;
    let (keep_running, stop) = watch::channel(());
    let observers: JoinSet<_> = tunnels
        .iter()
        .map(|(_, tunnel)| revisions(tunnel.address(), stop.clone()))
        .collect();
    let mut accepted = 0;
    let mut rejected: Vec<Invalid> = Vec::new();
    let (changes, invalid_changes) = if is_long_run() { (100, 30) } else { (20, 6) };
    for number in 1..=changes {
        let mut spec = revision(number);
        if let Some(last) = rejected.last() {
            merge(&mut spec, last.patches().1);
        }
        let invalid = is_invalid(number).then(|| INVALID[rejected.len() % INVALID.len()]);
        if let Some(invalid) = invalid {
            merge(&mut spec, invalid.patches().0);
        }
        let verdict = stack
            .wait_for_verdict(stack.configure(&json!({ "spec": spec })).await?)
            .await?;
        match invalid {
            None => {
                assert!(verdict.starts_with("True "), "change {number}: {verdict}");
                accepted = number;
            }
            Some(invalid) => {
                let named = verdict.starts_with("False ") && verdict.contains(invalid.expected_text());
                assert!(named, "change {number}, {invalid:?}: {verdict}");
                rejected.push(invalid);
            }
        }
        for (pod, tunnel) in &tunnels {
            let description = format!("revision {accepted} through {} after change {number}", pod.name);
            let expected = accepted.to_string();
            eventually(&description, async || {
                let response = get(tunnel.address(), HOSTS[0].0, "/").await.ok()?;
                (header(&response, "x-revision")? == expected).then_some(())
            })
            .await;
        }
    }
    drop(keep_running);
    for seen in observers.join_all().await {
        let seen = seen?;
        // Two workers respond during a reload, so consecutive revisions may alternate.
        assert!(
            seen.len() > 2 && seen.windows(3).all(|three| three[0] <= three[2]),
            "an older revision became active again: {seen:?}"
        );
        assert!(
            !seen.iter().any(|number| is_invalid(*number)),
            "a rejected revision became active: {seen:?}"
        );
    }
    for invalid in INVALID {
        let count = rejected.iter().filter(|one| **one == invalid).count();
        assert!(
            count >= invalid_changes / INVALID.len(),
            "{invalid:?} was rejected only {count} times"
        );
    }
    assert_eq!(rejected.len(), invalid_changes);
    let states = lease.states();
    assert!(
        states.iter().all(|state| state.holder.as_deref() == Some(&*holder)),
        "the Lease must never be vacant or change its holder: {states:?}"
    );
    lease.check_epochs().context("check the epochs of the only holder")?;
    stack.check_routes().await?;
    stack.env.close().await
}

fn is_invalid(number: u32) -> bool {
    number > 0 && number % 10 < 3
}

/// Sends requests until stopped, and returns the revisions in the order in which they were seen.
async fn revisions(address: SocketAddr, stop: watch::Receiver<()>) -> Result<Vec<u32>> {
    let mut seen = Vec::new();
    let mut ticks = interval(Duration::from_millis(20));
    while stop.has_changed().is_ok() {
        ticks.tick().await;
        let response = get(address, HOSTS[0].0, "/").await?;
        seen.push(
            header(&response, "x-revision")
                .with_context(|| format!("{response:?} has no revision"))?
                .parse()?,
        );
    }
    seen.dedup();
    Ok(seen)
}

/// Merges `from` into `into` recursively.
fn merge(into: &mut Value, from: Value) {
    match (into, from) {
        (Value::Object(into), Value::Object(from)) => {
            for (name, value) in from {
                merge(into.entry(name).or_insert(Value::Null), value);
            }
        }
        (into, from) => *into = from,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster, alone"]
async fn continuous_edits_take_effect() -> Result<()> {
    let stack = Stack::start("edits", &haptic_e2e::cluster::stack::one_controller).await?;

    // Each edit comes before the last one is active.
    let edit = async {
        let mut ticks = interval(Duration::from_millis(200));
        for number in 0.. {
            ticks.tick().await;
            let rule = json!({ "template": format!("http-response set-header X-Edited yes\n# {number}\n") });
            let patch = json!({ "spec": { "templateSnippets": { "frontend/92-edited": rule } } });
            stack.configure(&patch).await?;
        }
        anyhow::Ok(())
    };
    tokio::select! {
        edited = edit => edited?,
        served = stack.wait_for_header("x-edited", "yes") => served?,
    }
    stack.env.close().await
}
