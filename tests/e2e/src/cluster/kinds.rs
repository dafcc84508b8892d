//! A static table of the kinds that tests use, so that they need no API discovery.

use anyhow::{Context, Result};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};

/// A Kubernetes API kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind {
    pub group: &'static str,
    pub version: &'static str,
    pub kind: &'static str,
    pub plural: &'static str,
    pub namespaced: bool,
}

pub const CLUSTER_ROLE: Kind = cluster_kind("rbac.authorization.k8s.io", "v1", "ClusterRole", "clusterroles");
pub const CLUSTER_ROLE_BINDING: Kind = cluster_kind(
    "rbac.authorization.k8s.io",
    "v1",
    "ClusterRoleBinding",
    "clusterrolebindings",
);
pub const CONFIG_MAP: Kind = namespaced_kind("", "v1", "ConfigMap", "configmaps");
pub const CUSTOM_RESOURCE_DEFINITION: Kind = cluster_kind(
    "apiextensions.k8s.io",
    "v1",
    "CustomResourceDefinition",
    "customresourcedefinitions",
);
pub const DEPLOYMENT: Kind = namespaced_kind("apps", "v1", "Deployment", "deployments");
pub const ENDPOINT_SLICE: Kind = namespaced_kind("discovery.k8s.io", "v1", "EndpointSlice", "endpointslices");
pub const EVENT: Kind = namespaced_kind("", "v1", "Event", "events");
pub const HAPROXY_PLUGIN: Kind = namespaced_kind("haptic.rs", "v1alpha1", "HAProxyPlugin", "haproxyplugins");
pub const HTTP_ROUTE: Kind = namespaced_kind("gateway.networking.k8s.io", "v1", "HTTPRoute", "httproutes");
pub const INGRESS: Kind = namespaced_kind("networking.k8s.io", "v1", "Ingress", "ingresses");
pub const LEASE: Kind = namespaced_kind("coordination.k8s.io", "v1", "Lease", "leases");
pub const NAMESPACE: Kind = cluster_kind("", "v1", "Namespace", "namespaces");
pub const NODE: Kind = cluster_kind("", "v1", "Node", "nodes");
pub const POD: Kind = namespaced_kind("", "v1", "Pod", "pods");
pub const ROLE: Kind = namespaced_kind("rbac.authorization.k8s.io", "v1", "Role", "roles");
pub const ROLE_BINDING: Kind = namespaced_kind("rbac.authorization.k8s.io", "v1", "RoleBinding", "rolebindings");
pub const ROUTE_POLICY: Kind = namespaced_kind("haptic.rs", "v1alpha1", "RoutePolicy", "routepolicies");
pub const SECRET: Kind = namespaced_kind("", "v1", "Secret", "secrets");
pub const SERVICE: Kind = namespaced_kind("", "v1", "Service", "services");
pub const SERVICE_ACCOUNT: Kind = namespaced_kind("", "v1", "ServiceAccount", "serviceaccounts");
pub const TEMPLATE_CONFIG: Kind = namespaced_kind(
    "haptic.rs",
    "v1alpha1",
    "HAProxyTemplateConfig",
    "haproxytemplateconfigs",
);
pub const TEMPLATE_LIBRARY: Kind = namespaced_kind(
    "haptic.rs",
    "v1alpha1",
    "HAProxyTemplateLibrary",
    "haproxytemplatelibraries",
);
pub const VALIDATING_WEBHOOK_CONFIGURATION: Kind = cluster_kind(
    "admissionregistration.k8s.io",
    "v1",
    "ValidatingWebhookConfiguration",
    "validatingwebhookconfigurations",
);

const ALL: [Kind; 35] = [
    CLUSTER_ROLE,
    CLUSTER_ROLE_BINDING,
    CONFIG_MAP,
    CUSTOM_RESOURCE_DEFINITION,
    namespaced_kind("apps", "v1", "DaemonSet", "daemonsets"),
    DEPLOYMENT,
    ENDPOINT_SLICE,
    EVENT,
    namespaced_kind("gateway.networking.k8s.io", "v1", "Gateway", "gateways"),
    namespaced_kind("haptic.rs", "v1alpha1", "HAProxyCfg", "haproxycfgs"),
    namespaced_kind("haptic.rs", "v1alpha1", "HAProxyCRTListFile", "haproxycrtlistfiles"),
    namespaced_kind("haptic.rs", "v1alpha1", "HAProxyGeneralFile", "haproxygeneralfiles"),
    namespaced_kind("haptic.rs", "v1alpha1", "HAProxyMapFile", "haproxymapfiles"),
    HAPROXY_PLUGIN,
    HTTP_ROUTE,
    INGRESS,
    cluster_kind("networking.k8s.io", "v1", "IngressClass", "ingressclasses"),
    namespaced_kind(
        "autoscaling",
        "v2",
        "HorizontalPodAutoscaler",
        "horizontalpodautoscalers",
    ),
    LEASE,
    namespaced_kind("gateway.networking.k8s.io", "v1", "ListenerSet", "listenersets"),
    NAMESPACE,
    namespaced_kind("networking.k8s.io", "v1", "NetworkPolicy", "networkpolicies"),
    NODE,
    POD,
    namespaced_kind("policy", "v1", "PodDisruptionBudget", "poddisruptionbudgets"),
    namespaced_kind("", "v1", "ResourceQuota", "resourcequotas"),
    ROLE,
    ROLE_BINDING,
    ROUTE_POLICY,
    SECRET,
    SERVICE,
    SERVICE_ACCOUNT,
    TEMPLATE_CONFIG,
    TEMPLATE_LIBRARY,
    VALIDATING_WEBHOOK_CONFIGURATION,
];

const fn namespaced_kind(group: &'static str, version: &'static str, kind: &'static str, plural: &'static str) -> Kind {
    Kind {
        group,
        version,
        kind,
        plural,
        namespaced: true,
    }
}

const fn cluster_kind(group: &'static str, version: &'static str, kind: &'static str, plural: &'static str) -> Kind {
    Kind {
        group,
        version,
        kind,
        plural,
        namespaced: false,
    }
}

/// Returns a CRD for the kind `Gadget` in `group`. It is served as `v1` and `v1beta1` and accepts any fields.
pub fn gadgets(group: &str) -> Value {
    let version = |name: &str| {
        json!({ "name": name, "served": true, "storage": name == "v1", "schema": { "openAPIV3Schema": {
            "type": "object", "x-kubernetes-preserve-unknown-fields": true,
        } } })
    };
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": format!("gadgets.{group}") },
        "spec": {
            "group": group, "scope": "Namespaced",
            "names": { "plural": "gadgets", "kind": "Gadget" }, "versions": [version("v1"), version("v1beta1")],
        },
    })
}

// === impl Kind ===

impl Kind {
    /// Looks up the kind of an object.
    pub fn from_object(object: &Value) -> Result<Self> {
        let api_version = object["apiVersion"].as_str();
        let kind = object["kind"].as_str();
        let (group, version) = api_version.map_or(("", ""), |version| version.split_once('/').unwrap_or(("", version)));
        let known = ALL
            .into_iter()
            .find(|known| (known.group, known.version, Some(known.kind)) == (group, version, kind));
        known.with_context(|| format!("{api_version:?} {kind:?} is not in the table of kinds: add it there"))
    }

    pub(super) fn resource(&self) -> ApiResource {
        ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(self.group, self.version, self.kind), self.plural)
    }
}
