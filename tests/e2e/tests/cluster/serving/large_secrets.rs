//! Secrets above `onDemandAbove`.

use anyhow::Result;
use haptic_e2e::{
    Certificate,
    cluster::stack::{HAPTIC, HOSTS, Stack},
    eventually,
};
use serde_json::{Value, json};

use super::METRICS;
use crate::{metrics::scrape_pods, on_demand::wait_for_certificate};

const UNRELATED: u32 = 8;
const SECRET_BYTES: u32 = 500_000;

/// Sets the limit and a selector like those of the library `ssl`, whose watch the harness replaces.
pub(super) fn fetch_on_demand(object: &mut Value) {
    if object["kind"] == "HAProxyTemplateConfig" {
        let secrets = &mut object["spec"]["watchedResources"]["secrets"];
        secrets["onDemandAbove"] = "16Ki".into();
        secrets["fieldSelector"] = "type!=helm.sh/release.v1".into();
    }
}

pub(super) async fn take_no_memory_until_a_route_uses_them(stack: &Stack) -> Result<()> {
    let env = &stack.env;
    let secrets = [("type", "secrets")];
    let before = scrape_pods(stack, HAPTIC, METRICS)
        .await?
        .sum("haptic_resource_count", &secrets);
    let padding = "x".repeat(usize::try_from(SECRET_BYTES)?);
    for number in 0..UNRELATED {
        let metadata = json!({ "name": format!("unrelated-{number}"), "namespace": env.shop() });
        let secret =
            json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "a": padding } });
        env.objects.apply(&secret).await?;
    }
    let scrape = eventually("both controllers to store the Secrets", async || {
        let scrape = scrape_pods(stack, HAPTIC, METRICS).await.ok()?;
        (scrape.sum("haptic_resource_count", &secrets) >= before + f64::from(2 * UNRELATED)).then_some(scrape)
    })
    .await;
    let bytes = scrape.sum("haptic_resource_bytes", &secrets);
    assert!(
        bytes > 0.0 && bytes < f64::from(SECRET_BYTES),
        "the Secrets take {bytes} bytes"
    );

    let renewed = Certificate::issue(HOSTS[0].0)?;
    let mut large = env.manifest(&renewed.manifest("shop-tls"))?;
    large[0]["stringData"]["padding"] = padding.into();
    env.apply(&large).await?;
    wait_for_certificate(stack, &renewed).await
}
