//! Rules of the API server's validation that its OpenAPI schemas do not express, by type name.

use serde_json::{Map, Value};

use crate::validator::{Type, strings};

/// Returns the allowed values of an enum field, or of the items of a list field. Empty if the field is not an enum.
///
/// Enums that Kubernetes still extends, such as `trafficDistribution`, are not listed.
pub(crate) fn allowed_values(type_name: &str, field: &str) -> &'static [&'static str] {
    match (type_name, field) {
        ("HTTPIngressPath", "pathType") => &["Exact", "Prefix", "ImplementationSpecific"],
        ("IngressClassParametersReference", "scope") => &["Cluster", "Namespace"],
        ("EndpointSlice", "addressType") => &["IPv4", "IPv6", "FQDN"],
        ("ServicePort" | "EndpointPort" | "ContainerPort" | "NetworkPolicyPort", "protocol") => &["TCP", "UDP", "SCTP"],
        ("ServiceSpec", "type") => &["ClusterIP", "NodePort", "LoadBalancer", "ExternalName"],
        ("ServiceSpec", "sessionAffinity") => &["None", "ClientIP"],
        ("ServiceSpec", "externalTrafficPolicy" | "internalTrafficPolicy") => &["Cluster", "Local"],
        ("ServiceSpec", "ipFamilies") => &["IPv4", "IPv6"],
        ("ServiceSpec", "ipFamilyPolicy") => &["SingleStack", "PreferDualStack", "RequireDualStack"],
        ("NetworkPolicySpec", "policyTypes") => &["Ingress", "Egress"],
        ("LabelSelectorRequirement", "operator") => &["In", "NotIn", "Exists", "DoesNotExist"],
        ("PodSpec", "restartPolicy") => &["Always", "OnFailure", "Never"],
        ("PodSpec", "dnsPolicy") => &["ClusterFirst", "ClusterFirstWithHostNet", "Default", "None"],
        ("Container", "imagePullPolicy") => &["Always", "IfNotPresent", "Never"],
        ("HTTPGetAction", "scheme") => &["HTTP", "HTTPS"],
        ("DeploymentStrategy", "type") => &["Recreate", "RollingUpdate"],
        _ => &[],
    }
}

/// Returns the fields that the API server requires. It accepts some that the schema requires, and the reverse.
pub(super) fn required_fields(of: Type<'_>) -> impl Iterator<Item = &str> {
    let declared = strings(&of.schema["required"]);
    let enforced = declared.filter(move |field| {
        !matches!(
            (of.name, *field),
            (_, "metadata")
                | ("EndpointSlice", "endpoints")
                | ("RoleRef", "apiGroup")
                | ("HTTPHeader", "value")
                | ("NetworkPolicySpec", "podSelector")
        )
    });
    enforced.chain(match of.name {
        "Ingress" => Some("spec"),
        "IngressServiceBackend" => Some("port"),
        _ => None,
    })
}

/// Returns two fields of which exactly one must be set.
pub(super) fn alternatives(type_name: &str) -> Option<[&'static str; 2]> {
    match type_name {
        "IngressBackend" => Some(["service", "resource"]),
        "ServiceBackendPort" => Some(["name", "number"]),
        _ => None,
    }
}

/// Returns the field that replaces one of a beta version.
pub(super) fn replacement(type_name: &str, field: &str) -> Option<&'static str> {
    match (type_name, field) {
        ("IngressSpec", "backend") => Some("defaultBackend"),
        ("IngressBackend", "serviceName") => Some("service.name"),
        ("IngressBackend", "servicePort") => Some("service.port.number"),
        ("Endpoint", "topology") => Some("zone"),
        _ => None,
    }
}

/// Explains why an unknown field cannot be ignored: it may stand for a field whose absence matches everything.
pub(super) fn widened_by_unknown_field(type_name: &str, fields: &Map<String, Value>) -> Option<String> {
    (type_name == "IngressRule" && !fields.contains_key("host"))
        .then(|| "without `host` the rule would match every host".to_owned())
}
