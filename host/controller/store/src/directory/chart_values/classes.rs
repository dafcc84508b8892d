//! Creates the IngressClass and the GatewayClass. A manifest of the same name takes precedence over either.

use serde_json::{Value, json};

use super::{fields, is_values_file, with_defaults};
use crate::RawObject;

const DEFAULT_CLASS: &str = "ingressclass.kubernetes.io/is-default-class";

pub(super) fn ingress_class(given: &Value) -> Option<Value> {
    if given["create"] != true {
        return None;
    }

    let mut annotations = with_defaults(&given["annotations"], json!({}));
    if given["default"] == true && annotations.is_object() {
        annotations[DEFAULT_CLASS] = "true".into();
    }

    Some(json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "IngressClass",
        "metadata": { "name": given["name"], "annotations": annotations },
        "spec": { "controller": given["controller"] },
    }))
}

pub(super) fn gateway_class(gateway: &Value) -> Option<Value> {
    if gateway["enabled"] != true || gateway["createClass"] != true {
        return None;
    }

    Some(json!({
        "apiVersion": "gateway.networking.k8s.io/v1",
        "kind": "GatewayClass",
        "metadata": { "name": gateway["className"] },
        "spec": { "controllerName": gateway["controller"] },
    }))
}

/// Returns whether an object is a class that was created from a values file.
pub(crate) fn is_chart_class(object: &RawObject) -> bool {
    matches!(&*object.kind, "IngressClass" | "GatewayClass") && is_values_file(&object.source.file)
}

/// Returns whether a manifest has everything that the values set in a class.
pub(crate) fn is_same_class(from_values: &RawObject, manifest: &RawObject) -> bool {
    let from_values = from_values.value();
    let manifest = manifest.value();

    let declared = &manifest["metadata"]["annotations"];
    let has_annotations = fields(&from_values["metadata"]["annotations"]).all(|(key, value)| declared[key] == *value);
    has_annotations && fields(&from_values["spec"]).all(|(key, value)| manifest["spec"][key] == *value)
}
