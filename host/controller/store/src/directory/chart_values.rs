//! Reads the configuration from a Helm values file, so that one file serves both Helm and standalone mode.

use std::path::Path;

use serde_json::{Value, json};

/// The name of a file that has chart values instead of manifests.
pub const VALUES_FILE: &str = "values.haptic.yaml";
/// The value that the chart turns into the configuration's `spec`.
pub(super) const SPEC_KEY: &str = "config";

pub(super) fn is_values_file(file: &str) -> bool {
    Path::new(file).ends_with(VALUES_FILE)
}

/// Returns the `HAProxyTemplateConfig` for the values `config`, `libraries` and `haproxy.extraPorts`. The others
/// describe a cluster. A value of the wrong type is passed on, so that the decoder reports it.
pub(super) fn configuration(values: &Value) -> Value {
    let mut spec = values[SPEC_KEY].clone();
    if spec.is_object() {
        add_libraries(&mut spec, &values["libraries"]);
        add_ports(&mut spec, &values["haproxy"]);
    }
    let metadata = json!({ "name": "haptic" });
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig", "metadata": metadata, "spec": spec })
}

fn add_libraries(spec: &mut Value, names: &Value) {
    let bundled = names
        .as_array()
        .into_iter()
        .flatten()
        .map(|name| json!({ "name": name, "bundled": true }));
    match &mut spec["libraryRefs"] {
        Value::Array(references) => drop(references.splice(..0, bundled)),
        absent @ Value::Null => *absent = bundled.collect(),
        _ => {}
    }
}

/// Declares the pods' ports, if `extraPorts` has all of them.
fn add_ports(spec: &mut Value, haproxy: &Value) {
    let Some(extra_ports) = haproxy["extraPorts"]
        .as_object()
        .filter(|_| haproxy["ports"]["http"] == 0)
    else {
        return;
    };
    if haproxy["hostNetwork"] == true || !(spec["haproxyPod"].is_null() || spec["haproxyPod"].is_object()) {
        return;
    }
    let port =
        |entry: &Value| json!({ "port": entry["port"], "protocol": entry["protocol"].as_str().unwrap_or("TCP") });
    spec["haproxyPod"]["ports"] = extra_ports.values().map(port).collect();
}
