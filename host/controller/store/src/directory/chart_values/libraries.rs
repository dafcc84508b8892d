//! Selects the bundled libraries and their order.

use serde_json::{Value, json};

use super::{SPEC_KEY, add_missing, is_set, items, prepend};

/// The libraries of the native annotations, in load order.
const ANNOTATIONS: [&str; 6] = [
    "routing",
    "route-policies",
    "route-access",
    "route-rules",
    "annotation-routes",
    "annotations",
];
/// The libraries for the annotations of other controllers, in load order.
const VOCABULARIES: [&str; 3] = ["ingress-nginx", "haproxytech", "haproxy-ingress"];
/// The libraries of Gateway API, in load order.
const GATEWAY: [&str; 4] = ["routing", "gateway", "gateway-listeners", "gateway-routes"];

/// Returns the names of the enabled libraries, in load order.
pub(super) fn names(values: &Value) -> Vec<&str> {
    let mut names: Vec<&str> = items(&values["libraries"]).filter_map(Value::as_str).collect();
    names.retain(|name| *name != "metrics");

    let implied = implied_names(values);
    if is_listed(values, "base") && is_listed(values, "ingress") {
        names.retain(|name| !implied.contains(name));
        names.extend(implied);
    } else {
        // Helm rejects this. The loader adds what these two require, in the right order.
        for name in ["annotations", "gateway"] {
            if implied.contains(&name) && !names.contains(&name) {
                let vocabulary = names.iter().position(|listed| VOCABULARIES.contains(listed));
                names.insert(vocabulary.unwrap_or(names.len()), name);
            }
        }
    }

    // The chart names this library, because it derives permissions from its watches.
    if names.contains(&"routing") && !names.contains(&"ingress") && !is_referenced(values, "ingress") {
        names.push("ingress");
    }
    if is_set(&values["haproxy"]["tcpServices"]) && !names.contains(&"tcp") {
        names.push("tcp");
    }
    if values["metrics"]["haproxy"]["enabled"] == true {
        names.push("metrics");
    }
    names
}

/// Returns the libraries for annotations and Gateway API, which load after the listed ones.
fn implied_names(values: &Value) -> Vec<&str> {
    let mut names: Vec<&str> = Vec::new();
    if lists_annotations(values) || implies_annotations(values) {
        names.extend(ANNOTATIONS);
        names.extend(VOCABULARIES.into_iter().filter(|name| is_listed(values, name)));
    }

    if values["gateway"]["enabled"] == true || is_listed(values, "gateway") {
        for name in GATEWAY {
            if !names.contains(&name) {
                names.push(name);
            }
        }
    }
    names
}

pub(super) fn is_listed(values: &Value, library: &str) -> bool {
    items(&values["libraries"]).any(|name| name == library)
}

/// Returns whether the value `libraries` has one that includes the native annotations. Gateway API uses `routing` too.
pub(super) fn lists_annotations(values: &Value) -> bool {
    let mut names = ANNOTATIONS.into_iter().chain(VOCABULARIES);
    names.any(|name| name != "routing" && is_listed(values, name))
}

/// Returns whether the native annotations follow `ingress`. Beside a reference to one of them, the loader adds the others.
fn implies_annotations(values: &Value) -> bool {
    let has_reference = ANNOTATIONS.into_iter().any(|name| is_referenced(values, name));
    !has_reference && is_listed(values, "base") && is_listed(values, "ingress")
}

fn is_referenced(values: &Value, library: &str) -> bool {
    items(&values[SPEC_KEY]["libraryRefs"]).any(|reference| reference["name"] == library)
}

pub(super) fn add_references(spec: &mut Value, libraries: &[&str]) {
    let references = libraries.iter().map(|name| json!({ "name": name, "bundled": true }));
    prepend(spec, "libraryRefs", references.collect());
}

/// Watches the ConfigMaps with address lists, unless the library `gateway` or the configuration does.
pub(super) fn add_config_map_watch(spec: &mut Value, libraries: &[&str]) {
    let given = &spec["watchedResources"];
    let has_options = libraries.contains(&"ingress") || libraries.contains(&"annotations");
    let is_needed = has_options && libraries.contains(&"ssl");
    if !is_needed || libraries.contains(&"gateway") || is_set(&given["configmaps"]) {
        return;
    }

    let mut watch = json!({ "apiVersion": "v1", "resources": "configmaps", "store": "on-demand" });
    let namespaces = &given["secrets"]["namespaces"];
    if is_set(namespaces) {
        watch["namespaces"] = namespaces.clone();
    }
    add_missing(spec, json!({ "watchedResources": { "configmaps": watch } }));
}
