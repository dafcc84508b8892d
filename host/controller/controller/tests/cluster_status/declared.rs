//! Tests the statuses and owned objects that templates declare, with a custom resource.

mod lifetimes;
mod objects;
mod statuses;

use std::{collections::BTreeMap, sync::Arc};

use anyhow::{Context as _, Result};
use haptic_pipeline::compiled::ActiveConfig;
use haptic_stages::events::Render;
use http::Method;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    permissions::account,
    scene::{Fixture, LEASE, compiled, eventually, render_resource},
};

/// A fixture with its own CRD for the kind `Widget`, whose stages run as a ServiceAccount.
struct Widgets {
    fixture: Fixture,
    group: String,
    _token: TempDir,
}

impl Widgets {
    /// Creates a configuration that renders `unit` for each Widget. `owned` is its `ownedResources`.
    async fn new(unit: &str, owned: impl FnOnce(&str) -> Value) -> Result<Self> {
        let mut fixture = Fixture::new(json!({})).await?;
        let namespace = fixture.room.namespace.clone();
        let group = format!("{namespace}.example.com");
        let config = json!({
            "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig",
            "metadata": { "name": "shop", "namespace": namespace },
            "spec": {
                "watchedResources": { "widgets": {
                    "apiVersion": format!("{group}/v1"), "resources": "widgets", "namespaces": [namespace],
                    "ignoreFields": ["status"],
                    "status": {
                        "ownEntries": [{ "list": "parents", "field": "controllerName", "setting": "controller" }],
                        "ownConditions": ["Ready", "Accepted"],
                    },
                }, "services": { "apiVersion": "v1", "resources": "services", "namespaces": [namespace] } },
                "ownedResources": owned(&group),
                "extraContext": { "controller": "us", "group": group },
                "haproxyConfig": { "template": "global\n{{ render_each('widget', resources.widgets.list()) }}" },
                "templateSnippets": { "widget": { "template": unit } },
            },
        });
        fixture.compiled = ActiveConfig::new(Arc::new(compiled(&config)?));
        let rules = vec![
            json!({ "apiGroups": ["haptic.rs", "events.k8s.io"], "resources": ["*"], "verbs": ["*"] }),
            json!({ "apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get"] }),
            json!({ "apiGroups": [""], "resources": ["pods"], "verbs": ["list"] }),
            json!({ "apiGroups": [group], "resources": ["widgets"], "verbs": ["get", "list"] }),
            json!({ "apiGroups": [group], "resources": ["widgets/status"], "verbs": ["patch"] }),
            json!({
                "apiGroups": ["", group], "resources": ["configmaps", "gizmos", "services"],
                "verbs": ["create", "delete", "get", "list", "patch"],
            }),
        ];
        let leases = fixture.room.path("apis/coordination.k8s.io/v1", "leases");
        fixture
            .room
            .send(Method::POST, &leases, &json!({ "metadata": { "name": LEASE } }))
            .await?;
        let (api, token) = account(&fixture.room, rules).await?;
        fixture.api = api;
        let widgets = Self {
            fixture,
            group,
            _token: token,
        };
        widgets.install("Widget").await?;
        Ok(widgets)
    }

    async fn install(&self, kind: &str) -> Result<()> {
        let plural = format!("{}s", kind.to_lowercase());
        let open = "x-kubernetes-preserve-unknown-fields";
        let conditions = json!({
            "type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"],
            "items": { "type": "object", open: true, "required": ["type"], "properties": { "type": { "type": "string" } } },
        });
        let status = json!({
            "type": "object", open: true,
            "properties": {
                "conditions": conditions, "size": { "type": "integer", "maximum": 9 },
                "parents": { "type": "array", "maxItems": 2, "items": { "type": "object", open: true } },
            },
        });
        let crd = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": { "name": format!("{plural}.{}", self.group) },
            "spec": {
                "group": self.group, "scope": "Namespaced", "names": { "plural": plural, "kind": kind },
                "versions": [{
                    "name": "v1", "served": true, "storage": true, "subresources": { "status": {} },
                    "schema": { "openAPIV3Schema": { "type": "object", open: true, "properties": { "status": status } } },
                }],
            },
        });
        let room = &self.fixture.room;
        room.send(
            Method::POST,
            "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
            &crd,
        )
        .await?;
        eventually("the CRD is served", || async {
            let served = room
                .send(Method::GET, &format!("/{}", self.api()), &Value::Null)
                .await?;
            Ok(served["resources"]
                .as_array()
                .into_iter()
                .flatten()
                .any(|resource| resource["name"] == *plural)
                .then_some(()))
        })
        .await
    }

    fn api(&self) -> String {
        format!("apis/{}/v1", self.group)
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.fixture.room.path(&self.api(), "widgets"))
    }

    async fn create(&self, name: &str, spec: Value) -> Result<Value> {
        let api_version = format!("{}/v1", self.group);
        let widget = json!({ "apiVersion": api_version, "kind": "Widget", "metadata": { "name": name }, "spec": spec });
        self.fixture
            .room
            .send(Method::POST, &self.fixture.room.path(&self.api(), "widgets"), &widget)
            .await
    }

    /// Sends a merge patch to `NAME` or `NAME/status`.
    async fn patch(&self, name: &str, patch: Value) -> Result<Value> {
        self.fixture.room.send(Method::PATCH, &self.path(name), &patch).await
    }

    async fn get(&self, name: &str) -> Result<Value> {
        self.fixture.object(&self.api(), "widgets", name).await
    }

    /// Renders the Widgets that exist now.
    async fn render(&self, seq: u64) -> Result<Arc<Render>> {
        Ok(self.render_only(seq, &self.fixture.list(&self.api(), "widgets").await?))
    }

    /// Renders these Widgets, as after a watch that lags.
    fn render_only(&self, seq: u64, widgets: &[Value]) -> Arc<Render> {
        render_resource(&self.fixture.compiled.get(), "widgets", seq, widgets)
    }

    /// Waits until the status of a Widget has this value at a JSON pointer, and returns the Widget.
    async fn until(&self, name: &str, pointer: &str, expected: Value) -> Result<Value> {
        eventually(&format!("{name} has {expected} at {pointer}"), || async {
            let widget = self.get(name).await?;
            Ok((widget["status"].pointer(pointer) == Some(&expected)).then_some(widget))
        })
        .await
    }

    /// Waits for a `WriteFailed` Event about a Widget and returns its note.
    async fn write_failure(&self, name: &str) -> Result<String> {
        eventually(&format!("{name} has an Event"), || async {
            let events = self.fixture.list("apis/events.k8s.io/v1", "events").await?;
            let event = events
                .iter()
                .find(|event| event["reason"] == "WriteFailed" && event["regarding"]["name"] == name);
            Ok(event.map(|event| event["note"].to_string()))
        })
        .await
    }

    /// Waits for an Event whose note contains `text`.
    async fn event(&self, text: &str) -> Result<Value> {
        eventually(&format!("an Event has `{text}`"), || self.find_event(text)).await
    }

    async fn find_event(&self, text: &str) -> Result<Option<Value>> {
        let events = self.fixture.list("apis/events.k8s.io/v1", "events").await?;
        Ok(events
            .into_iter()
            .find(|event| event["note"].as_str().is_some_and(|note| note.contains(text))))
    }

    /// Counts the requests of the stages for a resource by verb, from the API server's audit log.
    fn requests(&self, resource: &str) -> Result<BTreeMap<String, usize>> {
        let room = &self.fixture.room;
        let log = room
            .kubeconfig
            .parent()
            .context("the kubeconfig is in a directory")?
            .join("logs/audit.log");
        let user = format!("\"system:serviceaccount:{}:haptic\"", room.namespace);
        let mut counts = BTreeMap::new();
        for line in std::fs::read_to_string(log)?
            .lines()
            .filter(|line| line.contains(&user))
        {
            // The last line may be incomplete.
            let entry: Value = serde_json::from_str(line).unwrap_or_default();
            if entry["objectRef"]["resource"] == resource {
                *counts
                    .entry(entry["verb"].as_str().unwrap_or_default().to_owned())
                    .or_default() += 1;
            }
        }
        Ok(counts)
    }

    /// Waits until the stages have made exactly these numbers of requests for a resource.
    async fn expect_requests(&self, resource: &str, expected: &[(&str, usize)]) -> Result<()> {
        let expected: BTreeMap<_, _> = expected
            .iter()
            .map(|(verb, count)| ((*verb).to_owned(), *count))
            .collect();
        eventually("the requests are logged", || async {
            let found = self.requests(resource)?;
            anyhow::ensure!(found == expected, "the requests are {found:?} instead of {expected:?}");
            Ok(Some(()))
        })
        .await
    }
}
