//! Tests the charts against what load balancers, network plugins, security constraints and Flux expect.

use std::{fs, path::Path};

use anyhow::{Context as _, Result};
use haptic_e2e::cluster::SERVICE;
use serde_json::{Value, json};

use crate::{
    helm::{Helm, chart},
    release::Release,
};

const AWS: &str = "service.beta.kubernetes.io/aws-load-balancer";

/// The objects of a release.
struct Rendered(Vec<Value>);

#[test]
#[ignore = "make test-cluster"]
fn load_balancers_default_to_local_traffic() -> Result<()> {
    let to_nodes = json!({ format!("{AWS}-proxy-protocol"): "*" });
    let to_pods = json!({ format!("{AWS}-proxy-protocol"): "*", format!("{AWS}-nlb-target-type"): "ip" });
    let cluster = json!({ "externalTrafficPolicy": "Cluster" });
    // The values of a Service, its policy, and the setting for Gateways.
    for (service, expected, for_gateways) in [
        (json!({ "type": "LoadBalancer" }), Some("Local"), ""),
        (
            json!({ "type": "LoadBalancer", "spec": cluster }),
            Some("Cluster"),
            "Cluster",
        ),
        (
            json!({ "type": "LoadBalancer", "annotations": to_nodes }),
            Some("Cluster"),
            "Cluster",
        ),
        (
            json!({ "type": "LoadBalancer", "annotations": to_pods }),
            Some("Local"),
            "",
        ),
        (json!({ "type": "NodePort" }), None, ""),
        (json!({ "type": "ClusterIP" }), None, ""),
    ] {
        let rendered = Rendered::from_values(&json!({
            "haproxy": { "service": service, "extraServices": { "second": service } },
            "gateway": { "enabled": true },
            "config": { "extraContext": { "proxy_protocol_sources": ["10.0.0.0/24"] } },
        }))?;

        for name in ["haptic-haproxy", "haptic-haproxy-second"] {
            let policy = &rendered.spec("Service", name)?["externalTrafficPolicy"];
            assert_eq!(policy.as_str(), expected, "{name}: {service}");
        }
        assert_eq!(
            rendered.gateway_services()?["external_traffic_policy"],
            for_gateways,
            "{service}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn an_existing_load_balancer_keeps_its_traffic_policy() -> Result<()> {
    let mut release = Release::prepare(Helm::four()?, "traffic-policy").await?;
    release.set(&json!({
        "haproxy": { "replicas": 1, "preStopSeconds": 0, "service": { "type": "LoadBalancer" } },
        "controller": { "replicas": 1 }, "webhook": { "enabled": false },
    }));
    let with_policy =
        |policy: &str| json!({ "haproxy": { "service": { "spec": { "externalTrafficPolicy": policy } } } });
    release.apply(&chart("haptic"), &with_policy("Cluster"))?;

    let with_second = json!({ "haproxy": { "extraServices": { "second": { "type": "LoadBalancer" } } } });
    release.apply(&chart("haptic"), &with_second)?;
    assert_eq!(live_policy(&release, "haptic-haproxy").await?, "Cluster");
    assert_eq!(live_policy(&release, "haptic-haproxy-second").await?, "Local");

    release.apply(&chart("haptic"), &with_policy("Local"))?;
    assert_eq!(live_policy(&release, "haptic-haproxy").await?, "Local");

    release.helm(&["rollback", "haptic", "1"])?;
    assert_eq!(live_policy(&release, "haptic-haproxy").await?, "Cluster");

    release.helm(&["uninstall", "haptic"])?;
    release.env.close().await
}

async fn live_policy(release: &Release, name: &str) -> Result<Value> {
    let mut service = release.env.objects.get(SERVICE, release.env.system(), name).await?;
    Ok(service["spec"]["externalTrafficPolicy"].take())
}

#[test]
#[ignore = "make test-cluster"]
fn gateways_inherit_the_proxy_protocol_if_their_listeners_expect_it() -> Result<()> {
    let plain = json!({ format!("{AWS}-scheme"): "internal", format!("{AWS}-nlb-target-type"): "ip" });
    let mut internal = plain.clone();
    internal[format!("{AWS}-proxy-protocol")] = "*".into();
    let mut public = internal.clone();
    public[format!("{AWS}-scheme")] = "internet-facing".into();
    let hetzner = json!({ "load-balancer.hetzner.cloud/uses-proxyprotocol": "true" });

    for (annotations, sources, expected) in [
        (&internal, vec!["10.0.0.0/24"], &internal),
        (&public, vec!["10.0.0.0/24"], &public),
        (&hetzner, vec!["10.0.0.0/24"], &hetzner),
        (&internal, vec![], &plain),
    ] {
        let mut named = annotations.clone();
        named[format!("{AWS}-name")] = "edge".into();
        let rendered = Rendered::from_values(&json!({
            "haproxy": { "service": { "annotations": named } },
            "gateway": { "enabled": true },
            "config": { "extraContext": { "proxy_protocol_sources": sources } },
        }))?;

        assert_eq!(rendered.gateway_services()?["inherited"]["annotations"], *expected);
    }
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn policies_select_no_peer_that_is_on_the_host_network() -> Result<()> {
    for on_host in ["haproxy", "controller"] {
        let rendered = Rendered::from_values(&json!({
            "networkPolicies": { "enabled": true }, "webhook": { "port": 9443 }, on_host: { "hostNetwork": true },
        }))?;

        let egress = rendered.policy_rule("haptic-controller", "egress", 5555)?;
        let ingress = rendered.policy_rule("haptic-haproxy", "ingress", 5555)?;
        assert_eq!(egress["to"].is_null(), on_host == "haproxy");
        assert_eq!(ingress["from"].is_null(), on_host == "controller");
    }
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn policies_can_list_the_ports_of_gateways_without_a_range() -> Result<()> {
    let rendered = Rendered::from_values(&json!({
        "networkPolicies": { "enabled": true, "haproxy": { "listGatewayPorts": true } },
        "gateway": { "enabled": true, "ports": { "count": 3 } },
    }))?;

    let expected = [8080, 8443, 20_000, 20_001, 20_002].map(|port| json!({ "port": port, "protocol": "TCP" }));
    assert_eq!(
        rendered.policy_rule("haptic-haproxy", "ingress", 20_000)?["ports"],
        json!(expected)
    );
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn secrets_are_readable_without_an_fs_group() -> Result<()> {
    for (security, expected) in [(json!({}), 0o444), (json!({ "fsGroup": 1000 }), 0o440)] {
        let workload = json!({ "podSecurityContext": security });
        let rendered = Rendered::from_values(&json!({
            "platformChoosesUser": true, "haproxy": workload, "controller": workload,
            "requestChecks": { "rateLimitStore": { "url": "rediss://store.example", "tlsSecret": "store" } },
        }))?;

        for (name, count) in [("haptic-haproxy", 2), ("haptic-controller", 1)] {
            let volumes = &rendered.spec("Deployment", name)?["template"]["spec"]["volumes"];
            let modes: Vec<_> = items(volumes)
                .filter_map(|volume| volume["secret"]["defaultMode"].as_u64())
                .collect();
            assert_eq!(modes, vec![expected; count], "{name}");
        }
    }
    Ok(())
}

/// Flux drops symbolic links from a Git repository.
#[test]
#[ignore = "make test-cluster"]
fn charts_have_no_symbolic_links() -> Result<()> {
    check_no_links(Path::new(&chart("haptic")))?;
    check_no_links(Path::new(&chart("haptic-crds")))
}

fn check_no_links(path: &Path) -> Result<()> {
    assert!(!path.is_symlink(), "{} is a symbolic link", path.display());
    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            check_no_links(&entry?.path())?;
        }
    }
    Ok(())
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

// === impl Rendered ===

impl Rendered {
    fn from_values(values: &Value) -> Result<Self> {
        let file = tempfile::NamedTempFile::new()?;
        fs::write(file.path(), values.to_string())?;
        Helm::four()?.render(file.path()).map(Self)
    }

    fn spec(&self, kind: &str, name: &str) -> Result<&Value> {
        let object = self
            .0
            .iter()
            .find(|object| object["kind"] == kind && object["metadata"]["name"] == name);
        Ok(&object.with_context(|| format!("no {kind} {name} was rendered"))?["spec"])
    }

    fn gateway_services(&self) -> Result<&Value> {
        Ok(&self.spec("HAProxyTemplateConfig", "haptic")?["extraContext"]["gateway_services"])
    }

    fn policy_rule(&self, policy: &str, direction: &str, port: u16) -> Result<&Value> {
        let rules = &self.spec("NetworkPolicy", policy)?[direction];
        items(rules)
            .find(|rule| items(&rule["ports"]).any(|entry| entry["port"] == port))
            .with_context(|| format!("{policy} has no {direction} rule for port {port}"))
    }
}
