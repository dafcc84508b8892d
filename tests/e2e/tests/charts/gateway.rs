//! The addresses of Gateways through the life of a release, and the admission of their routes.

mod admission;
mod rules;

use std::{path::Path, time::Duration};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    cluster::{Kind, SERVICE, TEMPLATE_CONFIG, TestEnv, condition},
    within,
};
use haptic_test_support::tools;
use serde_json::{Value, json};

use crate::{
    helm::{Helm, chart, root},
    release::Release,
};

const GROUP: &str = "gateway.networking.k8s.io";
const GATEWAY: Kind = Kind {
    group: GROUP,
    version: "v1",
    kind: "Gateway",
    plural: "gateways",
    namespaced: true,
};
const CLASS: Kind = Kind {
    group: GROUP,
    version: "v1",
    kind: "GatewayClass",
    plural: "gatewayclasses",
    namespaced: false,
};
const OWNED: &str = "haptic.rs/owner";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster, long"]
async fn gateway_keeps_its_address_until_it_moves_or_the_release_is_uninstalled() -> Result<()> {
    let release = install().await?;
    let env = &release.env;
    let chart = chart("haptic");
    for name in ["deleted", "edge", "moved", "renamed"] {
        let listeners = json!([{ "name": "http", "protocol": "HTTP", "port": 80 }]);
        let gateway = json!({
            "apiVersion": format!("{GROUP}/v1"), "kind": "Gateway", "metadata": { "name": name, "namespace": env.shop() },
            "spec": { "gatewayClassName": "haptic", "listeners": listeners },
        });
        env.objects.apply(&gateway).await?;
    }
    let addresses = programmed(env, "True").await?;
    let uid = services(env, &["deleted", "edge", "moved", "renamed"]).await?[1]["metadata"]["uid"].clone();
    admission::check(env).await?;

    // Without a pod, the Gateway keeps its address but is not programmed.
    for (replicas, status) in [("--replicas=0", "False"), ("--replicas=1", "True")] {
        env.cluster()
            .kubectl(&[
                "scale",
                "--namespace",
                env.system(),
                "deployment/haptic-haproxy",
                replicas,
            ])
            .await?;
        assert_eq!(programmed(env, status).await?, addresses);
    }

    // Each pruned Service shows that the controller has acted on the render in which `edge` is not served.
    let mut class = env.objects.get(CLASS, "", "haptic").await?;
    env.objects.delete(CLASS, "", "haptic").await?;
    assert_eq!(programmed(env, "False").await?, addresses);
    event(env, "Gateway", "edge", "does not exist").await;
    env.objects
        .merge(
            GATEWAY,
            env.shop(),
            "moved",
            &json!({ "spec": { "gatewayClassName": "second" } }),
        )
        .await?;
    env.objects.delete(GATEWAY, env.shop(), "deleted").await?;
    services(env, &["edge", "moved", "renamed"]).await?;
    release.apply(&chart, &json!({}))?;
    assert_eq!(programmed(env, "True").await?, addresses);

    // The class of a second release with the same controller name.
    assert_eq!(
        class["metadata"]["annotations"]["haptic.rs/controller-namespace"],
        env.system()
    );
    class["metadata"] = json!({ "name": "second", "annotations": { "haptic.rs/controller-namespace": "second" } });
    class
        .as_object_mut()
        .context("the class is an object")?
        .remove("status");
    env.cluster().apply_text(&class.to_string()).await?;
    services(env, &["edge", "renamed"]).await?;
    let is_cleared = |gateway: &Value| {
        let status = &gateway["status"];
        (status["addresses"].is_null() && !status.to_string().contains("True")).then_some(())
    };
    env.objects
        .until((GATEWAY, env.shop(), "moved"), "the status to be cleared", is_cleared)
        .await?;

    let renamed = json!({ "gateway": { "controller": "example.com/renamed" } });
    check_rejected_upgrades(&release, &renamed).await?;
    assert_eq!(programmed(env, "True").await?, addresses);

    // Tools that render the chart without a cluster change the configuration, although the class is immutable.
    let setting = json!({ "spec": { "extraContext": { "gateway_controller": "example.com/renamed" } } });
    env.objects
        .merge(TEMPLATE_CONFIG, env.system(), "haptic", &setting)
        .await?;
    event(env, "Gateway", "edge", "another controller").await;
    env.objects
        .until((GATEWAY, env.shop(), "edge"), "the status to be cleared", is_cleared)
        .await?;
    env.objects.delete(GATEWAY, env.shop(), "renamed").await?;
    services(env, &["edge"]).await?;
    env.objects.delete(CLASS, "", "haptic").await?;
    release.apply(&chart, &renamed)?;
    assert_eq!(programmed(env, "True").await?, addresses);

    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(
        &file,
        env.objects
            .get(TEMPLATE_CONFIG, env.system(), "haptic")
            .await?
            .to_string(),
    )?;
    env.cluster()
        .kubectl(&["replace", "--force", "-f", &file.path().to_string_lossy()])
        .await?;
    let config = env.objects.get(TEMPLATE_CONFIG, env.system(), "haptic").await?["metadata"]["uid"].to_string();
    let is_adopted = |all: &[&Value]| all.first()?["metadata"]["ownerReferences"].to_string().find(&config);
    env.objects
        .until_all((SERVICE, env.system(), OWNED), "the new owner", is_adopted)
        .await?;

    release.apply(&chart, &json!({ "gateway": { "enabled": false } }))?;
    event(env, "HAProxyTemplateConfig", "haptic", "kubectl delete services").await;
    assert_eq!(services(env, &["edge"]).await?[0]["metadata"]["uid"], uid);
    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    services(env, &[]).await?;
    release.env.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn api_server_accepts_the_output_of_migrate_convert() -> Result<()> {
    let env = TestEnv::open_isolated_bare("converted").await?;
    let apply = async |path: &Path, flag| {
        env.cluster()
            .kubectl(&["apply", flag, "-f", &path.to_string_lossy()])
            .await
    };
    apply(
        &tools::program("gateway-conformance", "conformance-tools").join("crds"),
        "--server-side",
    )
    .await?;
    apply(&root().join("crds/haptic.rs_routepolicies.yaml"), "--server-side").await?;
    env.cluster()
        .kubectl(&["wait", "--for=condition=Established", "crd", "--all"])
        .await?;
    for namespace in ["blog", "haptic", "office", "shop"] {
        env.objects
            .apply(&json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": namespace } }))
            .await?;
    }
    for name in ["ingresses", "remarks", "envoy-gateway"] {
        let path = root().join(format!("tests/cases/convert/{name}.converted.yaml"));
        let accepted = apply(&path, "--dry-run=server").await?;
        let count = std::fs::read_to_string(&path)?.matches("\nkind: ").count();
        assert!(
            count > 0 && accepted.matches(" created").count() == count,
            "{count} objects: {accepted}"
        );
    }
    env.close().await
}

/// Checks that the upgrades that would close the Gateways' ports fail before they change the configuration.
async fn check_rejected_upgrades(release: &Release, renamed: &Value) -> Result<()> {
    let config = async || {
        release
            .env
            .objects
            .get(TEMPLATE_CONFIG, release.env.system(), "haptic")
            .await
    };
    let before = config().await?;
    for (values, path) in [
        (renamed, "gateway.controller:"),
        (&json!({ "gateway": { "className": "renamed" } }), "gateway.className:"),
        (
            &json!({ "gateway": { "ports": { "first": 30_000 } } }),
            "gateway.ports:",
        ),
    ] {
        let upgrade = release.apply(&chart("haptic"), values);
        ensure!(format!("{upgrade:?}").contains(path), "{values}: {upgrade:?}");
    }
    assert_eq!(config().await?["spec"], before["spec"]);
    Ok(())
}

/// Installs a release in a cluster of its own, because other tests run without the Gateway API. The Gateways inherit
/// the type ClusterIP, and the CRDs of the other routes are missing.
async fn install() -> Result<Release> {
    let env = TestEnv::open_isolated_bare("gateway").await?;
    let definitions = tools::program("gateway-conformance", "conformance-tools").join("crds");
    for plural in [CLASS.plural, GATEWAY.plural, "httproutes", "backendtlspolicies"] {
        let file = definitions.join(format!("{GROUP}_{plural}.yaml"));
        env.cluster()
            .kubectl(&["apply", "--server-side", "-f", &file.to_string_lossy()])
            .await?;
    }
    env.cluster()
        .kubectl(&["wait", "--for=condition=Established", "crd", "--all"])
        .await?;
    let mut release = Release::prepare_in(env, Helm::three()?, &chart("haptic-crds")).await?;
    release.set(&json!({
        "controller": { "replicas": 1, "haproxyVersions": ["3.4"] }, "haproxy": { "replicas": 1, "preStopSeconds": 0 },
        "gateway": { "enabled": true },
    }));
    release.deploy(&chart("haptic"), &json!({}))?;
    Ok(release)
}

/// Waits until `Programmed` of the Gateway `edge` has this status and the Gateway has addresses, and returns them.
async fn programmed(env: &TestEnv, status: &str) -> Result<Value> {
    let addresses = |gateway: &Value| {
        let addresses = &gateway["status"]["addresses"];
        (condition(gateway, "Programmed")?["status"] == status && addresses[0].is_object()).then(|| addresses.clone())
    };
    env.objects
        .until(
            (GATEWAY, env.shop(), "edge"),
            &format!("Programmed={status}"),
            addresses,
        )
        .await
}

/// Waits until exactly these Gateways have a Service.
async fn services(env: &TestEnv, gateways: &[&str]) -> Result<Vec<Value>> {
    let are_expected = |all: &[&Value]| {
        let names = all
            .iter()
            .map(|service| service["metadata"]["labels"][format!("{GROUP}/gateway-name")].as_str());
        names
            .eq(gateways.iter().copied().map(Some))
            .then(|| all.iter().copied().cloned().collect())
    };
    env.objects
        .until_all(
            (SERVICE, env.system(), OWNED),
            &format!("Services for {gateways:?}"),
            are_expected,
        )
        .await
}

async fn event(env: &TestEnv, kind: &str, name: &str, text: &str) {
    within(Duration::from_mins(2), &format!("an Event with `{text}`"), async || {
        env.events(kind, name)
            .await
            .ok()?
            .into_iter()
            .find(|event| event.contains(text))
    })
    .await;
}
