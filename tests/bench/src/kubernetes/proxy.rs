//! Installs and removes the product under test.

use std::{
    fs,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    cluster::{
        Kind, POD, PodState, TestEnv,
        stack::{HTTP, HTTPS, route},
    },
    helm::chart,
};
use serde_json::{Value, json};
use tokio::{task::block_in_place, time::sleep};

use super::{
    options::{Options, Product, Scenario},
    testbed::Testbed,
};

/// The prefix of the baseline's images.
pub(super) const BASELINE_REGISTRY: &str = "baseline";
const CONTROLLERS: &str = "app.kubernetes.io/component=controller";
const HAPROXIES: &str = "app.kubernetes.io/component=haproxy";
const TRAEFIK: &str = "app=traefik";
/// The chart's memory limits are too low for more routes than this.
const DEFAULT_LIMITS_ROUTES: usize = 5_000;
const ROUTES_PER_GIB: usize = 10_000;
const WEBHOOK_TIMEOUT: Duration = Duration::from_mins(2);

/// A product whose pods are ready. Traefik is its own controller.
pub(super) struct Proxy {
    /// The time at which the API server had all of the product's objects.
    pub(super) installed: Instant,
    pub(super) controller: Container,
    pub(super) server: Container,
}

pub(super) struct Container {
    pub(super) pod: PodState,
    pub(super) pid: i32,
}

pub(super) async fn install(testbed: &Testbed, scenario: &Scenario, options: &Options) -> Result<Proxy> {
    let env = &testbed.env;
    let (controller, server) = if scenario.product == Product::Traefik {
        env.apply(&traefik(env)).await?;
        ((TRAEFIK, "traefik"), (TRAEFIK, "traefik"))
    } else {
        if scenario.validator {
            env.objects.apply(&rejected_route(env)).await?;
        }
        block_in_place(|| install_chart(testbed, scenario, options))?;
        assign_address(env, scenario).await?;
        ((CONTROLLERS, "haptic"), (HAPROXIES, "haproxy"))
    };
    let installed = Instant::now();
    let controller = wait_until_ready(env, controller).await?;
    Ok(Proxy {
        installed,
        controller,
        server: wait_until_ready(env, server).await?,
    })
}

pub(super) async fn uninstall(testbed: &Testbed, scenario: &Scenario) -> Result<()> {
    let env = &testbed.env;
    if scenario.product == Product::Traefik {
        for object in traefik(env).iter().rev() {
            let name = object["metadata"]["name"].as_str().unwrap_or_default();
            env.objects
                .delete(Kind::from_object(object)?, env.system(), name)
                .await?;
        }
    } else {
        block_in_place(|| {
            testbed
                .helm
                .run(&["uninstall", &release(scenario), "--namespace", env.system()])
        })?;
    }
    let is_empty = |pods: &[&Value]| pods.is_empty().then_some(());
    env.objects
        .until_all((POD, env.system(), ""), "the pods to be deleted", is_empty)
        .await
}

/// Returns an Ingress that the rules reject.
fn rejected_route(env: &TestEnv) -> Value {
    let [.., mut ingress] = route("rejected", "*.rejected.localhost", env.shop(), env.ingress_class(), "");
    ingress["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"] = "web".into();
    ingress
}

/// Returns the chart's value `routeRules`.
fn route_rules() -> Value {
    let expressions = [
        "!route.host.startsWith('*')",
        "route.host.split('.').all(label, size(label) <= 63)",
        "route.backends.all(backend, backend.port != '22')",
        "hostOwner.namespace == route.owner.namespace",
        "!route.public || route.owner.labels[?'example.com/public'].orValue('') == 'true'",
    ];
    let rule = |(number, expression)| json!({ "name": format!("rule-{number}"), "expression": expression, "message": "is rejected" });
    json!({ "mode": "Enforce", "rules": expressions.into_iter().enumerate().map(rule).collect::<Vec<_>>() })
}

fn install_chart(testbed: &Testbed, scenario: &Scenario, options: &Options) -> Result<()> {
    let env = &testbed.env;
    let mut values = json!({
        "controller": { "replicas": 1 },
        "haproxy": { "replicas": 1, "image": { "tag": "3.4" }, "drainSeconds": 10 },
        "ingressClass": { "name": env.ingress_class() },
        "webhook": { "enabled": scenario.webhook },
    });
    if scenario.validator {
        values["routeRules"] = route_rules();
    }
    if scenario.form.uses_gateway() {
        // Without a Service, the listener binds its own port.
        values["gateway"] = json!({ "enabled": true, "service": { "enabled": false } });
    }
    if scenario.routes > DEFAULT_LIMITS_ROUTES {
        let memory = format!("{}Gi", scenario.routes.div_ceil(ROUTES_PER_GIB).max(2));
        for component in ["controller", "haproxy"] {
            values[component]["resources"] = json!({ "limits": { "memory": memory } });
        }
    }
    let directory = tempfile::tempdir().context("creating a temporary directory")?;
    let chart = if scenario.product == Product::Baseline {
        values["imageRegistry"] = BASELINE_REGISTRY.into();
        let baseline = options.baseline.as_ref().context("the baseline is not set")?;
        baseline.join("charts/haptic").to_string_lossy().into_owned()
    } else {
        chart("haptic")
    };
    let file = directory.path().join("values.json");
    fs::write(&file, values.to_string()).context("writing the values")?;
    let release = release(scenario);
    let file = file.to_string_lossy();
    testbed
        .helm
        .run(&[
            "install",
            &release,
            &chart,
            "--namespace",
            env.system(),
            "--values",
            &file,
        ])
        .map(|_| ())
}

/// Each scenario has its own release, so that it starts without the retained configuration of the previous one.
fn release(scenario: &Scenario) -> String {
    format!("haptic-{}", scenario.name)
}

/// Gives the load balancer an address. All releases get the same one, so that the routes keep their status.
async fn assign_address(env: &TestEnv, scenario: &Scenario) -> Result<()> {
    let service = format!("service/{}-haproxy", release(scenario));
    let status = json!({ "status": { "loadBalancer": { "ingress": [{ "ip": "192.0.2.1" }] } } }).to_string();
    let patch = [
        "patch",
        &service,
        "--namespace",
        env.system(),
        "--subresource=status",
        "--type=merge",
        "--patch",
        &status,
    ];
    env.cluster().kubectl(&patch).await.map(|_| ())
}

/// Waits until the webhook denies an invalid Ingress.
pub(super) async fn wait_for_webhook(env: &TestEnv) -> Result<()> {
    let [.., mut invalid] = route("invalid", "invalid.localhost", env.shop(), env.ingress_class(), "");
    invalid["metadata"]["annotations"] = json!({ "haptic.rs/load-balance": "heavy" });
    let start = Instant::now();
    loop {
        let denial = env
            .objects
            .dry_run(&invalid)
            .await
            .err()
            .map(|error| format!("{error:#}"));
        if denial.as_ref().is_some_and(|denial| denial.contains("load-balance")) {
            return Ok(());
        }
        ensure!(
            start.elapsed() < WEBHOOK_TIMEOUT,
            "the webhook does not deny an invalid Ingress: {denial:?}"
        );
        sleep(Duration::from_millis(250)).await;
    }
}

async fn wait_until_ready(env: &TestEnv, (labels, container): (&str, &str)) -> Result<Container> {
    let pod = env.ready_pods(labels, 1).await?.remove(0);
    let processes = env.cluster().processes(env.system(), &pod.name).await?;
    let pid = *processes
        .get(container)
        .with_context(|| format!("{} is not running", pod.name))?;
    Ok(Container { pod, pid })
}

/// Returns the objects that run Traefik for the routes' IngressClass, with its throttling turned off.
fn traefik(env: &TestEnv) -> [Value; 5] {
    let rbac = "rbac.authorization.k8s.io/v1";
    let rule = |group: &str, resources: &[&str]| json!({ "apiGroups": [group], "resources": resources, "verbs": ["get", "list", "watch"] });
    let rules = [
        rule(
            "",
            &["services", "secrets", "configmaps", "namespaces", "nodes", "pods"],
        ),
        rule("discovery.k8s.io", &["endpointslices"]),
        rule("networking.k8s.io", &["ingresses", "ingressclasses"]),
    ];
    let arguments = [
        "--providers.kubernetesingress=true",
        "--providers.providersThrottleDuration=0s",
        &format!("--entrypoints.web.address=:{HTTP}"),
        &format!("--entrypoints.websecure.address=:{HTTPS}"),
        "--entrypoints.websecure.http.tls=true",
        "--global.checknewversion=false",
        "--global.sendanonymoususage=false",
    ];
    [
        json!({ "apiVersion": "v1", "kind": "ServiceAccount",
            "metadata": { "name": "traefik", "namespace": env.system() } }),
        json!({ "apiVersion": rbac, "kind": "ClusterRole", "metadata": { "name": "traefik" }, "rules": rules }),
        json!({ "apiVersion": rbac, "kind": "ClusterRoleBinding", "metadata": { "name": "traefik" },
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "traefik" },
            "subjects": [{ "kind": "ServiceAccount", "name": "traefik", "namespace": env.system() }] }),
        json!({ "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
            "metadata": { "name": env.ingress_class() }, "spec": { "controller": "traefik.io/ingress-controller" } }),
        json!({ "apiVersion": "v1", "kind": "Pod",
            "metadata": { "name": "traefik", "namespace": env.system(), "labels": { "app": "traefik" } },
            "spec": { "serviceAccountName": "traefik", "terminationGracePeriodSeconds": 1, "containers": [{
                "name": "traefik", "image": "traefik", "args": arguments,
                "readinessProbe": { "tcpSocket": { "port": HTTP }, "periodSeconds": 1 },
            }] } }),
    ]
}
