#![allow(clippy::unwrap_used, reason = "tests")]

use std::{env, fs};

use haptic_certificates::WebhookCertificate;
use haptic_kubernetes::kinds::to_json;
use haptic_pipeline::testing::raw;
use haptic_test_support::repository_path;
use serde_json::{Value, json};

use super::*;

fn names() -> AccessNames {
    let name = || "haptic".to_owned();
    AccessNames {
        namespace: None,
        service_account: name(),
        name: name(),
        certificates: None,
        webhook_token_for: None,
    }
}

fn object(kind: &str, name: &str, spec: Value) -> std::sync::Arc<RawObject> {
    raw(&json!({
        "apiVersion": "haptic.rs/v1alpha1",
        "kind": kind,
        "metadata": { "namespace": "edge", "name": name },
        "spec": spec,
    }))
}

fn config(spec: Value) -> std::sync::Arc<RawObject> {
    let mut spec = spec;
    spec["haproxyConfig"] = json!({ "template": "global" });
    object("HAProxyTemplateConfig", "main", spec)
}

fn access(objects: impl IntoIterator<Item = std::sync::Arc<RawObject>>, names: AccessNames) -> ControllerPermissions {
    ControllerPermissions::from_objects(&ConfigObjects::select(objects), names).unwrap()
}

fn compare(file: &str, found: &str) {
    let path = repository_path("host/controller/controller/src/cluster/rbac/tests").join(file);
    if env::var_os("HAPTIC_BLESS").is_some() {
        fs::write(&path, found).unwrap();
    }
    let expected = fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(
        found,
        expected,
        "{} differs; run the tests with HAPTIC_BLESS=1 and review",
        path.display()
    );
}

/// Returns whether a rule in `namespace`, or in the ClusterRole for `None`, allows the request.
fn allows(access: &ControllerPermissions, namespace: Option<&str>, verb: &str, resource: &str, name: &str) -> bool {
    let (group, resource) = resource.split_once(':').unwrap();
    access.manifests().iter().map(to_json).any(|object| {
        let here = object["metadata"]["namespace"].as_str() == namespace;
        here && object["rules"].as_array().into_iter().flatten().any(|rule| {
            let has = |key: &str, value: &str| rule[key].as_array().unwrap().contains(&json!(value));
            let named = rule.get("resourceNames").is_none() || has("resourceNames", name);
            has("apiGroups", group) && has("resources", resource) && has("verbs", verb) && named
        })
    })
}

#[test]
fn small_configuration_gets_minimal_permissions() {
    let spec = json!({ "watchedResources": {
        "services": { "apiVersion": "v1", "resources": "services", "namespaces": ["shop"] },
    } });
    compare("small.yaml", &access([config(spec)], names()).yaml());
}

#[test]
fn large_configuration_gets_access_to_what_it_references() {
    let library = object(
        "HAProxyTemplateLibrary",
        "ingress",
        json!({ "revision": "1", "watchedResources": {
            "ingresses": { "apiVersions": ["networking.k8s.io/v1", "extensions/v1beta1"], "resources": "ingresses" },
            "ingressclasses": { "apiVersion": "networking.k8s.io/v1", "resources": "ingressclasses",
                "namespaces": ["shop"] },
        } }),
    );
    let digest = "0".repeat(64);
    let pulled = object(
        "HAProxyPlugin",
        "pulled",
        json!({ "sha256": digest, "module": { "oci": { "image": "r/p:1", "pullSecret": "registry" } } }),
    );
    let mounted = object(
        "HAProxyPlugin",
        "mounted",
        json!({ "sha256": digest, "module": { "configMap": { "name": "modules", "key": "p.wasm" } } }),
    );
    let config = config(json!({
        "credentialsSecretRef": { "name": "agents", "namespace": "vault" },
        "libraryRefs": [{ "name": "ingress" }],
        "plugins": [{ "name": "mounted" }],
        "controller": { "leaderElection": { "leaseName": "edge-leader" } },
        "watchedResources": {
            "endpointslices": { "apiVersion": "discovery.k8s.io/v1", "resources": "endpointslices" },
            "pages": { "apiVersion": "v1", "resources": "configmaps", "namespaces": ["shop", "blog"],
                "fieldSelector": "metadata.name=pages" },
            "tls": { "apiVersion": "v1", "resources": "secrets", "fieldSelector": "type=kubernetes.io/tls" },
        },
    }));
    let names = AccessNames {
        namespace: Some("haptic-system".to_owned()),
        service_account: "controller".to_owned(),
        name: "edge".to_owned(),
        certificates: None,
        webhook_token_for: None,
    };
    compare("large.yaml", &access([config, library, pulled, mounted], names).yaml());
}

#[test]
fn output_has_no_wildcards_and_ignores_input_order() {
    let plugin = |name: &str| {
        object(
            "HAProxyPlugin",
            name,
            json!({ "module": { "builtin": { "name": "maps" } } }),
        )
    };
    let main = || config(json!({ "plugins": [{ "name": "b" }, { "name": "a" }] }));
    let one = access([main(), plugin("a"), plugin("b")], names()).yaml();
    assert_eq!(one, access([plugin("b"), main(), plugin("a")], names()).yaml());
    assert!(!one.contains('*'), "{one}");
}

#[test]
fn secrets_are_granted_by_name_only() {
    let access = access(
        [config(json!({ "credentialsSecretRef": { "name": "agents" } }))],
        names(),
    );
    assert!(
        !allows(&access, Some("edge"), "get", ":secrets", "agents"),
        "the Secret is only watched"
    );
    for verb in ["list", "watch"] {
        assert!(allows(&access, Some("edge"), verb, ":secrets", "agents"), "{verb}");
        assert!(!allows(&access, Some("edge"), verb, ":secrets", "other"), "{verb}");
        assert!(!allows(&access, None, verb, ":secrets", "agents"), "{verb}");
    }
    for verb in ["create", "get", "patch"] {
        assert!(
            allows(&access, Some("edge"), verb, ":secrets", "main-retained-15"),
            "{verb}"
        );
        assert!(!allows(&access, Some("edge"), verb, ":secrets", "other"), "{verb}");
    }
    assert!(!allows(&access, Some("edge"), "delete", ":pods", "haproxy-0"));
    assert!(!allows(
        &access,
        Some("edge"),
        "update",
        "coordination.k8s.io:leases",
        "other"
    ));
    assert!(allows(
        &access,
        Some("edge"),
        "update",
        "coordination.k8s.io:leases",
        "haptic-leader"
    ));
}

#[test]
fn issuer_can_write_only_its_secrets_and_one_webhook_configuration() {
    let certificates = CertificateNames {
        authority_secret: "haptic-authority".to_owned(),
        agent_secret: "haptic-agent".to_owned(),
        controller_secret: "haptic-controller".to_owned(),
        webhook: Some(WebhookCertificate {
            secret: "haptic-webhook".to_owned(),
            service: "haptic".to_owned(),
            configuration: Some("haptic".to_owned()),
        }),
    };
    let spec = || config(json!({ "credentialsSecretRef": { "name": "haptic-controller" } }));
    let access = access(
        [spec()],
        AccessNames {
            certificates: Some(certificates),
            ..names()
        },
    );
    compare("certificates.yaml", &access.yaml());
    let secrets = [
        "haptic-authority",
        "haptic-agent",
        "haptic-controller",
        "haptic-webhook",
    ];
    for secret in secrets {
        for verb in ["get", "list", "watch", "update", "create", "patch"] {
            assert!(
                allows(&access, Some("edge"), verb, ":secrets", secret),
                "{verb} {secret}"
            );
        }
        assert!(!allows(&access, Some("edge"), "delete", ":secrets", secret), "{secret}");
    }
    assert!(!allows(&access, Some("edge"), "update", ":secrets", "other"));
    let webhooks = "admissionregistration.k8s.io:validatingwebhookconfigurations";
    assert!(allows(&access, None, "patch", webhooks, "haptic") && allows(&access, None, "get", webhooks, "haptic"));
    assert!(!allows(&access, None, "patch", webhooks, "other") && !allows(&access, None, "list", webhooks, "haptic"));
    let without = self::access([spec()], names());
    assert!(!allows(
        &without,
        Some("edge"),
        "update",
        ":secrets",
        "haptic-controller"
    ));
    assert!(!allows(&without, None, "patch", webhooks, "haptic"));
}

#[test]
fn ingress_status_is_granted_only_when_enabled() {
    let granted = |controller: Value| {
        let watched = json!({ "ingresses": { "apiVersion": "networking.k8s.io/v1", "resources": "ingresses" } });
        let access = access(
            [config(json!({ "controller": controller, "watchedResources": watched }))],
            names(),
        );
        let status = allows(&access, None, "patch", "networking.k8s.io:ingresses/status", "web");
        (status, allows(&access, Some("front"), "get", ":services", "haproxy"))
    };
    assert_eq!(granted(json!({})), (false, false));
    assert_eq!(granted(json!({ "ingressStatus": null })), (false, false));
    assert_eq!(
        granted(json!({ "ingressStatus": { "addresses": ["192.0.2.1"] } })),
        (true, false)
    );
    let service = json!({ "publishService": { "name": "haproxy", "namespace": "front" } });
    assert_eq!(granted(json!({ "ingressStatus": service })), (true, true));

    let sites = json!({ "apiVersion": "example.com/v1", "resources": "sites", "namespaces": ["shop"], "addressList": "addresses" });
    for (status, wanted) in [(json!({ "addresses": ["192.0.2.1"] }), true), (Value::Null, false)] {
        let spec = json!({ "controller": { "ingressStatus": status }, "watchedResources": { "sites": sites } });
        let access = access([config(spec)], names());
        let may = |verb, resource| allows(&access, Some("shop"), verb, resource, "web");
        // The status is read and compared before it is written.
        assert_eq!(
            [
                may("patch", "example.com:sites/status"),
                may("get", "example.com:sites")
            ],
            [wanted; 2]
        );
        assert!(!may("update", "example.com:sites/status"));
    }
}

#[test]
fn invalid_configuration_yields_findings_and_no_permissions() {
    let incomplete = config(json!({ "libraryRefs": [{ "name": "gone" }] }));
    let findings = ControllerPermissions::from_objects(&ConfigObjects::select([incomplete]), names()).unwrap_err();
    assert!(
        findings[0].message.contains("the library `gone` is missing"),
        "{findings:?}"
    );
    assert!(ControllerPermissions::from_objects(&ConfigObjects::default(), names()).is_err());
}

#[test]
fn reviewing_a_multi_version_kind_grants_access_to_its_crd_only() {
    let gadgets = |admission: bool| {
        let spec = json!({ "watchedResources": { "gadgets": {
            "apiVersions": ["example.com/v1", "example.com/v1beta1"], "resources": "gadgets",
            "enableValidationWebhook": admission,
        } } });
        access([config(spec)], names())
    };
    let definitions = "apiextensions.k8s.io:customresourcedefinitions";
    let reads = |access: &ControllerPermissions, name: &str| allows(access, None, "get", definitions, name);
    assert!(reads(&gadgets(true), "gadgets.example.com"));
    assert!(!reads(&gadgets(true), "others.example.com"));
    assert!(!reads(&gadgets(false), "gadgets.example.com"));
}

/// Every resource is watched. `get` is needed only for on-demand bodies and for objects that the webhook may have to
/// fetch.
#[test]
fn get_is_granted_for_on_demand_stores_and_admission_lookups() {
    let gets = |admission: bool, more: Value| {
        let mut services = json!({ "apiVersion": "v1", "resources": "services" });
        for (field, value) in more.as_object().unwrap() {
            services[field] = value.clone();
        }
        let routes =
            json!({ "apiVersion": "example.com/v1", "resources": "routes", "enableValidationWebhook": admission });
        let access = access(
            [config(
                json!({ "watchedResources": { "services": services, "routes": routes } }),
            )],
            names(),
        );
        assert!(allows(&access, None, "watch", ":services", "any"));
        allows(&access, None, "get", ":services", "any")
    };
    assert!(!gets(false, json!({})));
    assert!(gets(false, json!({ "store": "on-demand" })));
    assert!(gets(true, json!({})));
    assert!(gets(
        true,
        json!({ "indexBy": ["metadata['namespace']", "{.metadata.name}"] })
    ));
    assert!(!gets(
        true,
        json!({ "indexBy": ["metadata.namespace", "metadata.labels['app']"] })
    ));
}

#[test]
fn events_for_cluster_scoped_kinds_are_granted_in_the_default_namespace() {
    let classes = json!({ "apiVersion": "networking.k8s.io/v1", "resources": "ingressclasses" });
    let access = access(
        [config(json!({ "watchedResources": { "classes": classes.clone() } }))],
        names(),
    );
    let events = "events.k8s.io:events";
    assert!(allows(&access, Some("default"), "create", events, ""));
    assert!(!allows(&access, None, "create", events, ""));
    let services = json!({ "apiVersion": "v1", "resources": "services" });
    let both = json!({ "watchedResources": { "classes": classes, "services": services } });
    let access = self::access([config(both)], names());
    assert!(
        !allows(&access, Some("default"), "create", events, ""),
        "the ClusterRole already covers it"
    );
    assert!(allows(&access, None, "create", events, ""));
}

#[test]
fn malformed_module_of_an_unused_plugin_is_reported() {
    let plugin = object(
        "HAProxyPlugin",
        "broken",
        json!({ "module": { "oci": { "image": "r/p:1", "pullSecret": 7 } } }),
    );
    let findings =
        ControllerPermissions::from_objects(&ConfigObjects::select([config(json!({})), plugin]), names()).unwrap_err();
    assert!(
        findings
            .iter()
            .any(|finding| finding.to_string().contains("pullSecret")),
        "{findings:?}"
    );
}
