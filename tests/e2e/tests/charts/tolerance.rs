//! The model test for a cluster: permissions are removed, objects are created again, and controllers restart.
//!
//! The namespace `shop` keeps its permissions, so each of its changes must be deployed. The other namespace has a route
//! that only a RoutePolicy protects, which must never reach its backend. `HAPTIC_SEED` selects the order of the steps.

use std::time::Duration;

use anyhow::{Context as _, Result};
use haptic_e2e::{
    cluster::{NAMESPACE, POD, ROLE, ROUTE_POLICY, TEMPLATE_CONFIG, stack::route},
    get, seed, within,
};
use serde_json::{Value, json};

use crate::{
    helm::{Helm, chart},
    release::{CONTROLLERS, HTTP, Release},
};

const TIMEOUT: Duration = Duration::from_mins(2);

#[derive(Clone, Copy, Debug)]
enum Step {
    Forbid(&'static str),
    CreateConfigAgain,
}

struct Model {
    release: Release,
    tenant: String,
    backend: String,
    changes: usize,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn a_restart_without_some_permissions_costs_one_tenant_and_opens_no_route() -> Result<()> {
    let mut model = Model::install().await?;
    let mut steps = [
        Step::Forbid("routepolicies"),
        Step::CreateConfigAgain,
        Step::Forbid("secrets"),
    ];
    steps.rotate_left(usize::try_from(seed()? % 3)?);
    for step in steps {
        model.run(step).await.with_context(|| format!("{step:?}"))?;
    }

    let tenant = model.tenant.clone();
    model
        .release
        .env
        .cluster()
        .kubectl(&["delete", "namespace", &tenant])
        .await?;
    model.restart().await?;
    model.change_shop().await?;
    model
        .release
        .wait_for_condition("Degraded", &["True WatchFailing", &tenant])
        .await?;
    model
        .release
        .helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    model.release.env.close().await
}

impl Model {
    async fn install() -> Result<Self> {
        let mut release = Release::prepare(Helm::four()?, "tolerant").await?;
        let tenant = format!("{}-tenant", release.env.shop());
        let namespaces = [release.env.shop(), &tenant];
        let watch = |version: &str, resources: &str, key: &str| json!({ "apiVersion": version, "resources": resources, "indexBy": ["metadata.namespace", key], "namespaces": namespaces });
        let watched = json!({
            "ingresses": watch("networking.k8s.io/v1", "ingresses", "metadata.name"),
            "services": watch("v1", "services", "metadata.name"),
            "secrets": watch("v1", "secrets", "metadata.name"),
            "endpointslices": watch("discovery.k8s.io/v1", "endpointslices", "metadata.labels['kubernetes.io/service-name']"),
        });
        release.set(&json!({
            "config": { "watchedResources": watched }, "webhook": { "enabled": false },
            "controller": { "replicas": 1, "haproxyVersions": ["3.4"] },
        }));
        let env = &release.env;
        env.objects
            .apply(&json!({ "apiVersion": "v1", "kind": NAMESPACE.kind, "metadata": { "name": tenant } }))
            .await?;
        let pods = env.objects.list(POD, env.shop(), "app=web").await?;
        let backend = pods[0]["status"]["podIP"]
            .as_str()
            .context("the pod has no address")?
            .to_owned();
        let target = json!({ "group": "networking.k8s.io", "kind": "Ingress", "name": "admin" });
        let policy = json!({
            "apiVersion": "haptic.rs/v1alpha1", "kind": ROUTE_POLICY.kind, "metadata": { "name": "office", "namespace": tenant },
            "spec": { "targetRefs": [target], "allowList": ["192.0.2.0/24"] },
        });
        env.objects.apply(&policy).await?;
        for object in route("admin", "admin.test", &tenant, env.ingress_class(), &backend) {
            env.objects.apply(&object).await?;
        }
        release.deploy(&chart("haptic"), &json!({}))?;
        let model = Self {
            release,
            tenant,
            backend,
            changes: 0,
        };
        model.wait_for_status("admin.test", 403).await?;
        Ok(model)
    }

    async fn run(&mut self, step: Step) -> Result<()> {
        let objects = self.release.env.objects.clone();
        match step {
            Step::Forbid(resource) => {
                let role = objects
                    .list(ROLE, &self.tenant, "")
                    .await?
                    .pop()
                    .context("the tenant has no Role")?;
                let name = role["metadata"]["name"].as_str().unwrap_or_default();
                let mut rules = role["rules"].clone();
                for rule in rules.as_array_mut().into_iter().flatten() {
                    let listed = rule["resources"].as_array_mut().into_iter().flatten();
                    listed
                        .filter(|listed| **listed == resource)
                        .for_each(|listed| *listed = "nothing".into());
                }
                objects
                    .merge(ROLE, &self.tenant, name, &json!({ "rules": rules }))
                    .await?;
                self.restart().await?;
                self.change_shop().await?;
                self.release
                    .wait_for_condition("Degraded", &["True WatchFailing", resource])
                    .await?;
                self.wait_for_status("admin.test", if resource == "routepolicies" { 404 } else { 403 })
                    .await?;

                objects
                    .merge(ROLE, &self.tenant, name, &json!({ "rules": role["rules"] }))
                    .await?;
                self.release.wait_for_condition("Degraded", &["False "]).await?;
            }
            Step::CreateConfigAgain => {
                let system = self.release.env.system();
                let drift = |seconds: u32| json!({ "spec": { "deployment": { "driftPreventionInterval": format!("{seconds}s") } } });
                let mut config = objects.merge(TEMPLATE_CONFIG, system, "haptic", &drift(50)).await?;
                let generation = config["metadata"]["generation"].clone();
                let is_active = |generation: Value| {
                    move |config: &Value| {
                        let accepted = haptic_e2e::cluster::condition(config, "Accepted")?;
                        (accepted["status"] == "True" && accepted["observedGeneration"] == generation).then_some(())
                    }
                };
                objects
                    .until((TEMPLATE_CONFIG, system, "haptic"), "the change", is_active(generation))
                    .await?;
                objects.delete(TEMPLATE_CONFIG, system, "haptic").await?;
                let metadata = config["metadata"].as_object_mut().context("no metadata")?;
                metadata.retain(|name, _| ["name", "namespace", "labels", "annotations"].contains(&name.as_str()));
                config.as_object_mut().context("no object")?.remove("status");
                objects.apply(&config).await?;
                objects
                    .until(
                        (TEMPLATE_CONFIG, system, "haptic"),
                        "the new object",
                        is_active(1.into()),
                    )
                    .await?;
                self.change_shop().await?;
            }
        }
        self.wait_for_status("admin.test", 403).await
    }

    async fn restart(&self) -> Result<()> {
        for replicas in [0_u8, 1] {
            self.release.env.scale("haptic-controller", replicas.into()).await?;
            self.release.env.ready_pods(CONTROLLERS, replicas.into()).await?;
        }
        Ok(())
    }

    async fn change_shop(&mut self) -> Result<()> {
        self.changes += 1;
        let name = format!("change-{}", self.changes);
        let host = format!("{name}.test");
        let env = &self.release.env;
        env.apply(&route(&name, &host, env.shop(), env.ingress_class(), &self.backend))
            .await?;
        self.wait_for_status(&host, 200).await
    }

    /// Also checks, before each attempt, that the protected route is not open.
    async fn wait_for_status(&self, host: &str, status: u16) -> Result<()> {
        for (_, pod) in self.release.port_forwards(HTTP).await? {
            within(TIMEOUT, &format!("{status} from {host}"), async || {
                assert_ne!(get(pod.address(), "admin.test", "/").await.ok()?.status, 200);
                get(pod.address(), host, "/")
                    .await
                    .ok()
                    .filter(|response| response.status == status)
            })
            .await;
        }
        Ok(())
    }
}
