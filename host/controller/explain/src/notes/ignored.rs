//! Explains why an object has neither output nor findings.

use haptic_route_reader::display::printable;
use serde_json::Value;

/// Returns `None` for a kind that declares no routes, such as an ExternalName Service.
pub(super) fn reason(kind: &str, spec: &Value, annotations: &Value) -> Option<String> {
    let class = spec["ingressClassName"]
        .as_str()
        .or(annotations["kubernetes.io/ingress.class"].as_str());
    Some(printable(&match (kind, class) {
        ("Service", _) => return None,
        ("Ingress", Some(class)) => format!("its class {class} is not an IngressClass of this controller"),
        ("Ingress", None) => "it has no class, and no IngressClass of this controller is the default".to_owned(),
        ("Gateway", _) => {
            format!(
                "its class {} is not a GatewayClass of this controller",
                spec["gatewayClassName"].as_str()?
            )
        }
        _ if spec["useDefaultGateways"] == "All" && spec["parentRefs"][0].is_null() => {
            "it has no parentRefs, and haptic does not support useDefaultGateways".to_owned()
        }
        _ if spec["parentRefs"].is_array() || spec["parentRef"].is_object() => {
            "no Gateway of this controller accepts it; its status has the reason if it names one".to_owned()
        }
        _ => "no template has declared anything for it".to_owned(),
    }))
}
