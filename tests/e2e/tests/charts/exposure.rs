//! What the Services of Gateways inherit from an installation that is internal for Ingress.

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use crate::{cases::Case, helm::Helm};

const AWS: &str = "service.beta.kubernetes.io/aws-load-balancer";
const AZURE_INTERNAL: &str = "service.beta.kubernetes.io/azure-load-balancer-internal";

#[test]
#[ignore = "make test-cluster"]
fn gateways_inherit_only_what_restricts_the_ingresses() -> Result<()> {
    let annotated = |annotations: Value| json!({ "service": { "annotations": annotations } });
    let cluster_ip = json!({ "service": { "type": "ClusterIP" } });
    let none = Value::Null;
    let public = json!({
        format!("{AWS}-type"): "external", format!("{AWS}-scheme"): "internet-facing", AZURE_INTERNAL: "false",
        "external-dns.alpha.kubernetes.io/internal-hostname": "edge.example",
    });
    let internal = json!({ AZURE_INTERNAL: "true" });
    let by_default = json!({ format!("{AWS}-type"): "external" });
    // The values `haproxy` and `gateway.service`, and the setting `gateway_services.inherited`.
    let cases = [
        (
            json!({ "service": { "type": "NodePort" } }),
            json!({}),
            json!({ "type": "NodePort" }),
        ),
        (
            json!({ "service": { "enabled": false } }),
            json!({}),
            json!({ "type": "ClusterIP" }),
        ),
        (
            json!({ "hostNetwork": true }),
            json!({}),
            json!({ "type": "ClusterIP" }),
        ),
        (
            annotated(json!({ "cloud.example/private-address": "10.0.0.1" })),
            json!({}),
            json!({ "type": "ClusterIP" }),
        ),
        (
            annotated(by_default.clone()),
            json!({}),
            json!({ "annotations": by_default }),
        ),
        (
            annotated(internal.clone()),
            json!({ "type": "LoadBalancer" }),
            json!({ "annotations": internal }),
        ),
        (annotated(internal.clone()), json!({ "inherit": false }), none.clone()),
        (annotated(public), json!({}), none.clone()),
        (cluster_ip.clone(), json!({ "type": "LoadBalancer" }), none.clone()),
        (cluster_ip, json!({ "annotations": internal }), none),
    ];
    let helm = Helm::four()?;
    for (haproxy, service, expected) in cases {
        let haproxy = format!("--set-json=haproxy={haproxy}");
        let gateway = format!("--set-json=gateway={}", json!({ "enabled": true, "service": service }));
        let flags = ["--show-only=templates/config.yaml", &haproxy, &gateway];
        let rendered = helm.render_with(&Case::named("defaults").values(), &flags)?;
        let config = rendered.iter().find(|object| object["kind"] == "HAProxyTemplateConfig");
        let settings = &config.context("no HAProxyTemplateConfig was rendered")?["spec"]["extraContext"];
        assert_eq!(
            settings["gateway_services"]["inherited"], expected,
            "{haproxy} {gateway}"
        );
        assert_eq!(
            settings["gateway_services"]["type"], "LoadBalancer",
            "existing load balancers must stay"
        );
    }
    Ok(())
}
