//! Invalid values and the errors that the charts report for them.

use anyhow::Result;

use crate::helm::{Helm, NAMESPACE, chart};

/// Invalid values, each with the text that its error must contain.
const INVALID_VALUES: &[(&str, &[&str])] = &[
    ("replicas=3", &["additional properties 'replicas' not allowed"]),
    (
        "controller.replica=3",
        &["'/controller'", "additional properties 'replica' not allowed"],
    ),
    (
        "controller.replicas=many",
        &["'/controller/replicas'", "got string, want integer"],
    ),
    (
        "haproxy.kind=StatefulSet",
        &["'/haproxy/kind'", "'Deployment', 'DaemonSet'"],
    ),
    ("haproxy.ports.http=70000", &["'/haproxy/ports/http'", "maximum"]),
    ("haproxy.version=latest", &["'/haproxy/version'"]),
    ("haproxy.version=3.0", &["haproxy.version:", "`base`", "3.2"]),
    (
        "haproxy.version=3.1,libraries={service-servers},metrics.haproxy.enabled=false,webhook.enabled=false,\
         config.libraryRefs[0].name=ssl,config.libraryRefs[0].bundled=true",
        &["haproxy.version:", "`ssl`", "3.2"],
    ),
    (
        "libraries={base},config.libraryRefs[0].name=ingress,config.watchedResources.ingresses.resources=ingresses",
        &["config.watchedResources.haptic_routepolicies:"],
    ),
    (
        "gateway.enabled=true,gateway.service.type=LoadBalancer,gateway.service.inherit=null,haproxy.service.type=ClusterIP",
        &["gateway.service.type:", "gateway.service.inherit"],
    ),
    (
        "haproxy.service.loadBalancerIP=1.2.3.4",
        &["'/haproxy/service'", "'loadBalancerIP'"],
    ),
    ("certificates.mode=letsencrypt", &["'/certificates/mode'"]),
    ("certificates.lifetime=soon", &["'/certificates/lifetime'"]),
    ("webhook.failurePolicy=fail", &["'/webhook/failurePolicy'"]),
    ("metrics.haproxy.prt=1", &["'/metrics/haproxy'", "'prt'"]),
    (
        "config.deployment.maxParalel=1",
        &["'/config/deployment'", "'maxParalel'"],
    ),
    (
        "config.watchedResources.pods.apiVersion=v1",
        &["'/config/watchedResources/pods'", "'resources'"],
    ),
    ("config.podSelector.matchLabels.a=b", &["'/config'", "'podSelector'"]),
    ("plugins.policy.enable=true", &["'/plugins/policy'", "'enable'"]),
    ("spoe.engines.waf.config=x", &["'/spoe/engines/waf'", "'agents'"]),
    (
        "config.extraContext.http_port=80",
        &["config.extraContext.http_port", "haproxy.ports.http"],
    ),
    ("libraries={base,nonsense}", &["libraries", "`nonsense`"]),
    (
        "certificates.mode=existing",
        &["certificates.existing.controllerSecret", "name the Secret"],
    ),
    (
        "haproxy.autoscaling.enabled=true,haproxy.kind=DaemonSet",
        &["haproxy.autoscaling.enabled", "haproxy.kind"],
    ),
    (
        "haproxy.autoscaling.enabled=true,haproxy.autoscaling.minReplicas=11",
        &["haproxy.autoscaling.minReplicas"],
    ),
    (
        "haproxy.autoscaling.enabled=true,haproxy.resources.requests.cpu=null",
        &["haproxy.resources.requests.cpu"],
    ),
    (
        "haproxy.http3.enabled=true,libraries={base,ingress}",
        &["haproxy.http3.enabled", "`ssl`"],
    ),
    (
        "config.extraContext.http3.enabled=true",
        &["config.extraContext.http3.enabled", "haproxy.http3.enabled"],
    ),
    (
        "haproxy.tcpServices.db.port=5432",
        &["'/haproxy/tcpServices/db'", "'backend'"],
    ),
    ("haproxy.extraPorts.Not_A_Name.port=7000", &["'Not_A_Name'"]),
    (
        "haproxy.extraPorts.metrics.port=7000",
        &["haproxy.extraPorts.metrics:", "port name"],
    ),
    (
        "haproxy.extraPorts.a.port=8443",
        &["haproxy.extraPorts.a.port:", "haproxy.ports.https"],
    ),
    (
        "haproxy.extraPorts.a.port=443",
        &["haproxy.extraPorts.a.servicePort:", "haproxy.service.ports.https"],
    ),
    ("haproxy.ports.http=5555", &["haproxy.ports.http:", "the agent"]),
    (
        "haproxy.hostPorts.http=80,haproxy.hostPorts.https=80",
        &["haproxy.hostPorts.https:", "haproxy.hostPorts.http;"],
    ),
    (
        "haproxy.hostNetwork=true,metrics.podMonitor.enabled=true",
        &["metrics.podMonitor.enabled:", "metrics.onHostNetwork"],
    ),
    (
        "controller.hostNetwork=true,webhook.port=9443,metrics.serviceMonitor.enabled=true",
        &["metrics.serviceMonitor.enabled:", "metrics.onHostNetwork"],
    ),
    (
        "haproxy.hostNetwork=true,haproxy.hostPorts.http=80",
        &["haproxy.hostPorts.http:", "haproxy.ports.http"],
    ),
    (
        "gateway.enabled=true,libraries={base,ingress}",
        &["gateway.enabled:", "`ssl`"],
    ),
    (
        "libraries={base,ssl,ingress,gateway}",
        &["libraries:", "gateway.enabled"],
    ),
    (
        "libraries={base,ssl,ingress-nginx}",
        &["libraries: `ingress-nginx`", "`ingress`"],
    ),
    (
        "libraries={ingress,annotations}",
        &["libraries: `annotations`", "`base`"],
    ),
    ("nativeAnnotations=auto", &["'/nativeAnnotations'"]),
    (
        "gateway.enabled=true,gateway.ports.first=8400",
        &["gateway.ports:", "metrics.haproxy.port"],
    ),
    (
        "gateway.enabled=true,gateway.ports.first=65000",
        &["gateway.ports:", "65535"],
    ),
    (
        "gateway.enabled=true,gateway.service.enabled=false,gateway.service.aliases=true",
        &["gateway.service.aliases:"],
    ),
    (
        "gateway.enabled=true,config.extraContext.gateway_ports.first=1",
        &["gateway_ports:", "gateway.ports"],
    ),
    (
        "gateway.enabled=true,gateway.service.ipFamilies={IPv4,IPv6}",
        &["gateway.service.ipFamilyPolicy"],
    ),
    (
        "gateway.enabled=true,gateway.service.type=NodePort,gateway.service.loadBalancerClass=a",
        &["loadBalancerClass:"],
    ),
    (
        "requestChecks.allowedUrls={login.example}",
        &["'/requestChecks/allowedUrls/0'"],
    ),
    (
        "requestChecks.rateLimitStore.url=valkey:6379",
        &["'/requestChecks/rateLimitStore/url'"],
    ),
    ("gateway.shared={edge}", &["'/gateway/shared/0'"]),
];

/// A valid TCP service.
const TCP_SERVICE: &str =
    r#"haproxy.tcpServices.db={"port": 5432, "backend": {"namespace": "shop", "name": "db", "port": 5432}}"#;
/// Values that conflict with [`TCP_SERVICE`], each with the text that its error must contain.
const TCP_CONFLICTS: [(&str, &[&str]); 4] = [
    ("libraries={base,ssl}", &["haproxy.tcpServices:", "`ingress`"]),
    (
        "haproxy.extraPorts.db.port=7000",
        &["haproxy.extraPorts.db:", "haproxy.tcpServices.db"],
    ),
    (
        "haproxy.extraPorts.a.port=5432",
        &["haproxy.extraPorts.a.port:", "haproxy.tcpServices.db.port"],
    ),
    (
        "config.extraContext.tcp_services.db.port=1",
        &["config.extraContext.tcp_services.db:", "haproxy.tcpServices.db"],
    ),
];

#[test]
#[ignore = "make test-cluster"]
fn rejects_unknown_or_invalid_values_with_their_path() -> Result<()> {
    for helm in Helm::both()?.into_iter().skip(usize::from(!haptic_e2e::is_long_run())) {
        for &(value, parts) in INVALID_VALUES {
            let chart = chart("haptic");
            let stderr =
                helm.run_to_failure(&["template", "haptic", &chart, "--namespace", NAMESPACE, "--set", value])?;
            for part in parts {
                assert!(
                    stderr.contains(part),
                    "{} with {value}: the error lacks {part}: {stderr}",
                    helm.name
                );
            }
        }
        for (value, parts) in TCP_CONFLICTS {
            let stderr =
                helm.run_to_failure(&["template", &chart("haptic"), "--set-json", TCP_SERVICE, "--set", value])?;
            for part in parts {
                assert!(
                    stderr.contains(part),
                    "{} with {value}: the error lacks {part}: {stderr}",
                    helm.name
                );
            }
        }
        let stderr = helm.run_to_failure(&["template", "crds", &chart("haptic-crds"), "--set", "keeep=false"])?;
        assert!(stderr.contains("'keeep'"), "{}: {stderr}", helm.name);
    }
    Ok(())
}
