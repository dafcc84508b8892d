//! Compares the API requests of a release's pods, as recorded in the audit log, with the chart's RBAC rules.

use std::{collections::BTreeSet, fs, time::Duration};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Certificate,
    cluster::{
        AuditedRequest, CUSTOM_RESOURCE_DEFINITION, INGRESS, LEASE, LeaseState, Permission, ROUTE_POLICY, SECRET,
        TEMPLATE_CONFIG, condition, gadgets,
    },
    eventually, ingress, within,
};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::{
    helm::{Helm, chart},
    release::Release,
};

const GADGETS: &str = "gadgets.asked.example.com";
const LEASE_NAME: &str = "haptic-leader";

/// Permissions that this test does not exercise: the verb, the resource, and why the permission is still needed.
const EXEMPTIONS: [(&str, &str, &str); 14] = [
    (
        "delete",
        "secrets",
        "only for retained Secrets from a backup, which `verdicts` tests",
    ),
    (
        "get",
        "haproxytemplatelibraries",
        "only for a library of the user, which `verdicts` tests",
    ),
    (
        "patch",
        "haproxytemplatelibraries/status",
        "only for a library of the user, which `verdicts` tests",
    ),
    (
        "update",
        "haproxytemplateconfigs/finalizers",
        "the API server checks it internally when an owner reference blocks deletion",
    ),
    (
        "create",
        "haproxycfgs",
        "checked as part of the patch that creates the object",
    ),
    (
        "create",
        "haproxymapfiles",
        "checked as part of the patch that creates the object",
    ),
    (
        "create",
        "haproxygeneralfiles",
        "checked as part of the patch that creates the object",
    ),
    (
        "create",
        "haproxycrtlistfiles",
        "checked as part of the patch that creates the object",
    ),
    (
        "create",
        "secrets",
        "checked as part of the patch that creates the Secret",
    ),
    (
        "get",
        "secrets",
        "later parts of the retained configuration, which only a large configuration needs",
    ),
    (
        "patch",
        "secrets",
        "those parts, and a deleted certificate Secret, which `verdicts` tests",
    ),
    (
        "patch",
        "events",
        "updates the count of an Event that recurs after more than a minute",
    ),
    (
        "create",
        "events",
        "in the `default` namespace: this test has no invalid IngressClass",
    ),
    (
        "list",
        "",
        "watched resources: this API server streams lists through a watch, but older ones do not",
    ),
];

/// Returns values that exercise many permissions. All watches are limited to the shop's namespace, so the chart creates
/// Roles. Secrets are read on demand. One plugin module is in a registry and one in a ConfigMap, and neither is
/// available.
fn values(release: &Release) -> Value {
    let watched = |resource: &str, version: &str, second: &str, more: Value| {
        let mut spec = json!({ "apiVersion": version, "resources": resource, "namespaces": [release.env.shop()],
                               "indexBy": ["metadata.namespace", second] });
        spec.as_object_mut()
            .expect("the spec is an object")
            .extend(more.as_object().cloned().unwrap_or_default());
        spec
    };
    let validated = json!({ "enableValidationWebhook": true });
    let plugin = |module: Value| {
        let spec = json!({ "module": module, "sha256": "0".repeat(64), "failurePolicy": "Ignore" });
        json!({ "enabled": true, "spec": spec, "validators": [{ "files": ["general/*.http"] }] })
    };
    let broken = "{% if item.spec.color == 'none' %}{{ fail('a gadget needs a color') }}{% endif %}# a gadget\n";
    json!({
        "plugins": {
            "pulled": plugin(json!({ "oci": { "image": "registry.invalid/plugin:1", "pullSecret": "registry" } })),
            "mounted": plugin(json!({ "configMap": { "name": "modules", "key": "plugin.wasm" } })),
        },
        "config": {
            "deployment": { "driftPreventionInterval": "5s" },
            "files": { "503.http": { "template": error_page("closed") } },
            "templateSnippets": {
                "sections/90-gadgets": { "template": "{{ render_each('gadget', resources.gadgets.list()) }}\n" },
                "gadget": { "template": broken },
            },
            "watchedResources": {
                "ingresses": watched("ingresses", "networking.k8s.io/v1", "metadata.name", validated),
                "services": watched("services", "v1", "metadata.name", json!({})),
                "secrets": watched("secrets", "v1", "metadata.name", json!({ "store": "on-demand" })),
                "endpointslices": watched("endpointslices", "discovery.k8s.io/v1",
                                          "metadata.labels['kubernetes.io/service-name']", json!({})),
                // It replaces the chart's watch, whose `get` only a route with an address list would use.
                "configmaps": {
                    "apiVersion": "v1", "resources": "configmaps", "namespaces": [release.env.shop()], "indexBy": ["metadata.name"],
                },
                "gadgets": {
                    "apiVersions": ["asked.example.com/v1", "asked.example.com/v1beta1"], "resources": "gadgets",
                    "namespaces": [release.env.shop()], "indexBy": ["metadata.name"], "enableValidationWebhook": true,
                },
            },
        },
    })
}

fn error_page(text: &str) -> String {
    format!(
        "HTTP/1.1 503 Service Unavailable\r\nContent-Length: {}\r\n\r\n{text}\n",
        text.len() + 1
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn rbac_allows_every_request_and_has_no_unused_permission() -> Result<()> {
    let mut release = Release::prepare(Helm::three()?, "asked").await?;
    let values = values(&release);
    release.set(&values);
    let env = &release.env;
    env.objects.apply(&gadgets("asked.example.com")).await?;
    for name in ["registry", "modules"] {
        let kind = if name == "modules" { "ConfigMap" } else { "Secret" };
        let metadata = json!({ "name": name, "namespace": env.system() });
        env.objects
            .apply(&json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata }))
            .await?;
    }
    release.deploy(&chart("haptic"), &json!({}))?;
    release.all_ready().await?;
    release.check_routes().await?;

    exercise_webhook(&release).await?;
    exercise_statuses_and_events(&release).await?;
    exercise_publisher(&release).await?;
    exercise_failover(&release).await?;

    let permissions = Permission::granted_to(&env.objects, env.system(), "haptic").await?;
    let mut requested = BTreeSet::new();
    // Low-priority writes happen in the background, so they can take a while.
    let all = within(Duration::from_mins(2), "every permission to be used", async || {
        requested = env.cluster().requests_by(env.system(), "haptic").ok()?;
        unused_permissions(&permissions, &requested)
            .next()
            .is_none()
            .then_some(())
    });
    let waited = tokio::time::timeout(Duration::from_mins(1), all).await;
    let unused: Vec<_> = unused_permissions(&permissions, &requested)
        .map(ToString::to_string)
        .collect();
    assert!(waited.is_ok() && unused.is_empty(), "unused permissions: {unused:#?}");
    check_exemptions(&permissions, &requested);
    let denied: Vec<_> = requested
        .iter()
        .filter(|requested| !requested.allowed)
        .map(|requested| requested.permission.to_string())
        .collect();
    assert!(denied.is_empty(), "denied requests: {denied:#?}");
    // This release's own rules must cover each request. Non-resource URLs are open to all clients.
    let resource_requests = requested
        .iter()
        .filter(|requested| !requested.permission.resource.starts_with('/'));
    let uncovered: Vec<_> = resource_requests
        .filter(|requested| {
            !permissions
                .iter()
                .any(|permission| permission.covers(&requested.permission))
        })
        .collect();
    assert!(
        uncovered.is_empty(),
        "requests that no rule of the release allows: {uncovered:#?}"
    );

    let agents = env.cluster().requests_by(env.system(), "haptic-haproxy")?;
    assert!(agents.is_empty(), "agents must not call the API server: {agents:?}");
    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    env.objects.delete(CUSTOM_RESOURCE_DEFINITION, "", GADGETS).await?;
    release.env.close().await
}

fn is_used(permission: &Permission, requested: &BTreeSet<AuditedRequest>) -> bool {
    requested
        .iter()
        .any(|requested| requested.allowed && permission.covers(&requested.permission))
}

/// Returns the unused permissions that have no exemption.
fn unused_permissions<'a>(
    permissions: &'a BTreeSet<Permission>,
    requested: &'a BTreeSet<AuditedRequest>,
) -> impl Iterator<Item = &'a Permission> {
    permissions.iter().filter(|permission| {
        !is_used(permission, requested) && !EXEMPTIONS.iter().any(|entry| exempts(*entry, permission, requested))
    })
}

fn exempts(
    (verb, resource, _): (&str, &str, &str),
    permission: &Permission,
    requested: &BTreeSet<AuditedRequest>,
) -> bool {
    let watched = || {
        is_used(
            &Permission {
                verb: "watch".to_owned(),
                ..permission.clone()
            },
            requested,
        )
    };
    permission.verb == verb
        && match (verb, resource) {
            ("list", _) => watched(),
            ("create", "events") => permission.resource == resource && permission.namespace == "default",
            ("create" | "delete" | "patch", "secrets") => {
                let is_certificate = ["agent", "authority", "controller", "webhook"]
                    .iter()
                    .any(|name| permission.name == format!("haptic-{name}"));
                permission.resource == resource && (is_certificate || permission.name.starts_with("haptic-retained"))
            }
            (_, "secrets") => permission.resource == resource && permission.name.starts_with("haptic-retained-"),
            _ => permission.resource == resource,
        }
}

/// Fails if an exemption is no longer needed.
fn check_exemptions(permissions: &BTreeSet<Permission>, requested: &BTreeSet<AuditedRequest>) {
    for entry @ (verb, resource, reason) in EXEMPTIONS {
        let unused = permissions
            .iter()
            .any(|permission| !is_used(permission, requested) && exempts(entry, permission, requested));
        assert!(
            unused,
            "the exemption for {verb} {resource} is no longer needed: {reason}"
        );
    }
}

/// Sends the webhook an invalid Ingress, an Ingress with a missing Service, and an invalid object in a version that
/// templates do not read.
async fn exercise_webhook(release: &Release) -> Result<()> {
    let env = &release.env;
    let build_ingress = |name: &str, balance: &str, service: &str| -> Result<Value> {
        let balance = [("haptic.rs/load-balance", balance)];
        Ok(env
            .manifest(&ingress(name, &format!("{name}.localhost"), "/", &balance, service))?
            .remove(0))
    };
    let gadget = json!({
        "apiVersion": "asked.example.com/v1beta1", "kind": "Gadget", "spec": { "color": "none" },
        "metadata": { "name": "bad", "namespace": env.shop() },
    });
    for (bad, expected) in [
        (build_ingress("bad", "heavy", "web")?, "load-balance"),
        (gadget, "a gadget needs a color"),
    ] {
        let file = tempfile::NamedTempFile::new().context("create a temporary file")?;
        fs::write(file.path(), bad.to_string()).context("write a manifest")?;
        let path = file.path().to_str().context("the path is not UTF-8")?;
        within(
            Duration::from_mins(2),
            "the webhook to deny the invalid object",
            async || {
                let denied = env
                    .cluster()
                    .kubectl(&["create", "--dry-run=server", "--filename", path])
                    .await
                    .err()?;
                format!("{denied:#}").contains(expected).then_some(())
            },
        )
        .await;
    }
    env.objects
        .dry_run(&build_ingress("early", "leastconn", "nowhere")?)
        .await
        .map(|_| ())
}

/// Waits for the statuses of an Ingress and a RoutePolicy, then corrupts a TLS Secret and waits for an Event on its
/// Ingress.
async fn exercise_statuses_and_events(release: &Release) -> Result<()> {
    let env = &release.env;
    let addressed = |ingress: &Value| ingress.pointer("/status/loadBalancer/ingress/0").map(|_| ());
    env.objects
        .until((INGRESS, env.shop(), "web"), "an address in the status", addressed)
        .await?;
    let policy = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": "web", "namespace": env.shop() },
        "spec": { "targetRefs": [{ "group": "networking.k8s.io", "kind": "Ingress", "name": "web" }], "maxBodySize": "1m" },
    });
    env.objects.apply(&policy).await?;
    let reported = |policy: &Value| policy.pointer("/status/ancestors/0").map(|_| ());
    env.objects
        .until((ROUTE_POLICY, env.shop(), "web"), "an ancestor in the status", reported)
        .await?;
    let broken = json!({ "data": { "tls.crt": "bm8gY2VydGlmaWNhdGU=" } });
    env.objects.merge(SECRET, env.shop(), "api-tls", &broken).await?;
    eventually("an Event for the Ingress", async || {
        let events = env.events("Ingress", "api").await.ok()?;
        events.into_iter().find(|text| text.contains("api-tls"))
    })
    .await;
    env.apply_text(&Certificate::issue("api.shop.localhost")?.manifest("api-tls"))
        .await
}

/// Supersedes the published configuration, a map, a crt-list and a file, then makes a change that is rejected.
async fn exercise_publisher(release: &Release) -> Result<()> {
    let env = &release.env;
    let published = ["get", "haproxycfgs", "--namespace", env.system(), "--output", "name"];
    // A configuration is published after its files.
    within(Duration::from_mins(1), "a published configuration", async || {
        let names = env.cluster().kubectl(&published).await.ok()?;
        (!names.trim().is_empty()).then_some(())
    })
    .await;
    env.apply_text(&Certificate::issue("more.localhost")?.manifest("more-tls"))
        .await?;
    let mut more = env
        .manifest(&ingress("more", "more.localhost", "/", &[], "web"))?
        .remove(0);
    more["spec"]["tls"] = json!([{ "hosts": ["more.localhost"], "secretName": "more-tls" }]);
    env.objects.apply(&more).await?;
    let page = json!({ "spec": { "files": { "503.http": { "template": error_page("closed for a moment") } } } });
    env.objects
        .merge(TEMPLATE_CONFIG, env.system(), "haptic", &page)
        .await?;
    let config = (TEMPLATE_CONFIG, env.system(), "haptic");
    env.objects
        .until(config, "the new page to be accepted", |config| {
            validated(config, "True")
        })
        .await?;
    for (snippet, verdict) in [(json!({ "template": "{{ broken" }), "False"), (Value::Null, "True")] {
        let patch = json!({ "spec": { "templateSnippets": { "frontend/90-asked": snippet } } });
        env.objects
            .merge(TEMPLATE_CONFIG, env.system(), "haptic", &patch)
            .await?;
        env.objects
            .until(config, "the Accepted condition", |config| validated(config, verdict))
            .await?;
    }
    Ok(())
}

/// Returns `Some` if the `Accepted` condition has `status` for the latest generation.
fn validated(config: &Value, status: &str) -> Option<()> {
    let accepted = condition(config, "Accepted")?;
    let newest = accepted["observedGeneration"] == config["metadata"]["generation"];
    (newest && accepted["status"] == status).then_some(())
}

/// Deletes the Lease and waits for it to be recreated, then kills the leader and waits for failover.
async fn exercise_failover(release: &Release) -> Result<()> {
    let env = &release.env;
    let lease = env.watch_lease(LEASE_NAME);
    lease
        .until("a leader", |state| state.holder.is_some().then_some(()))
        .await?;
    let seen = lease.states().len();
    env.objects.delete(LEASE, env.system(), LEASE_NAME).await?;
    // The watch reports the old Lease until the deletion arrives, so wait for a vacancy and then for a holder.
    let term = eventually("the Lease to be created again", async || {
        let since_deletion = lease
            .states()
            .into_iter()
            .skip(seen)
            .skip_while(|state| state.holder.is_some());
        since_deletion.last().filter(|state| state.holder.is_some())
    })
    .await;
    let leader = term.holder.context("the Lease has no holder")?;
    env.signal(&leader, "haptic", Signal::KILL).await?;
    let next = |state: &LeaseState| (state.epoch > term.epoch && state.holder.is_some()).then_some(());
    lease.until("a new term", next).await?;
    release.all_ready().await
}
