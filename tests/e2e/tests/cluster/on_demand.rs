//! Secrets with `store: on-demand`: only metadata is cached, and a certificate is fetched when a route needs it.

use anyhow::Result;
use haptic_e2e::{
    Certificate,
    cluster::{
        INGRESS,
        stack::{HAPTIC, HOSTS, HTTPS, Stack, one_controller},
    },
    eventually,
    tls::{self, Sni},
};
use serde_json::{Value, json};

const ADDRESS: &str = "192.0.2.7";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn on_demand_certificates_are_served_and_renewed() -> Result<()> {
    let on_demand = |object: &mut Value| {
        one_controller(object);
        if object["kind"] == "HAProxyTemplateConfig" {
            object["spec"]["watchedResources"]["secrets"] = json!({
                "apiVersion": "v1", "resources": "secrets", "store": "on-demand",
                "indexBy": ["metadata.namespace", "metadata.name"],
            });
            object["spec"]["controller"]["ingressStatus"] = json!({ "addresses": [ADDRESS] });
        }
    };
    let stack = Stack::prepare("on-demand").await?;
    // No template reads this Secret, and the status applier must not read it either.
    stack
        .env
        .apply_text(&Certificate::issue("unused.localhost")?.manifest("unused"))
        .await?;
    stack.finish(&on_demand).await?;
    // On-demand reads need the `get` permission, which a fully cached resource does not.
    stack.permit_changed(&on_demand).await?;
    stack.ready().await?;
    stack.check_routes().await?;
    wait_for_certificate(&stack, &stack.certificate).await?;

    let renewed = Certificate::issue(HOSTS[0].0)?;
    stack.env.apply_text(&renewed.manifest("shop-tls")).await?;
    wait_for_certificate(&stack, &renewed).await?;
    stack.add_route("more", "more.localhost").await?;
    let has_address =
        |ingress: &Value| (ingress["status"]["loadBalancer"]["ingress"][0]["ip"] == ADDRESS).then_some(());
    stack
        .env
        .objects
        .until(
            (INGRESS, stack.env.shop(), "more"),
            "the address in the Ingress status",
            has_address,
        )
        .await?;

    // A selector on a field outside the metadata is rejected, and the previous configuration stays active.
    let patch = json!({ "spec": { "watchedResources": { "secrets": {
        "apiVersion": "v1", "resources": "secrets", "store": "on-demand", "fieldSelector": "type=kubernetes.io/tls",
    } } } });
    let rejected = stack.wait_for_verdict(stack.configure(&patch).await?).await?;
    assert!(
        rejected.starts_with("False ") && rejected.contains("`type` is not a metadata field"),
        "{rejected}"
    );
    wait_for_certificate(&stack, &renewed).await?;
    for pod in stack.env.pods(HAPTIC).await? {
        assert!(
            !stack.env.log(&pod.name, "haptic").contains("PRIVATE KEY"),
            "a private key was logged"
        );
    }
    stack.env.close().await
}

/// Waits until every HAProxy pod presents this certificate.
pub(crate) async fn wait_for_certificate(stack: &Stack, certificate: &Certificate) -> Result<()> {
    let host = HOSTS[0].0;
    for (pod, tunnel) in stack.tunnels(HTTPS).await? {
        eventually(&format!("the certificate of {host} from {}", pod.name), async || {
            let (response, leaf) = tls::get(tunnel.address(), Sni::Name(host), host).await.ok()?;
            (response.status == 200 && leaf == certificate.der).then_some(())
        })
        .await;
    }
    Ok(())
}
