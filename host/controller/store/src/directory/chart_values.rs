//! Reads the configuration from a Helm values file, so that one file serves both Helm and standalone mode.

mod route_rules;

use std::path::Path;

use serde_json::{Map, Value, json};

/// The name of a file that has chart values instead of manifests.
pub const VALUES_FILE: &str = "values.haptic.yaml";
/// The value that the chart turns into the configuration's `spec`.
pub(super) const SPEC_KEY: &str = "config";

/// The values that [`objects`] reads.
const READ: &[&str] = &[SPEC_KEY, "libraries", "plugins", "routeRules", "haproxy"];
/// The values that only describe how haptic is deployed in a cluster.
#[rustfmt::skip]
const DEPLOYMENT: &[&str] = &[
    "global", "enabled", "nameOverride", "fullnameOverride", "commonLabels", "commonAnnotations", "imageRegistry",
    "imagePullSecrets", "platformChoosesUser", "allowInterruption", "ingressStatus", "certificates", "webhook",
    "controller", "rbac", "metrics", "networkPolicies", "tests",
];

/// The values below `haproxy` from which only the chart derives settings.
const HAPROXY_SETTINGS: &[&str] = &["ports", "http3", "tracing", "tcpServices"];
const PLUGIN_FIELDS: &[&str] = &["enabled", "spec", "validators"];

/// The objects that the chart would create from a values file.
pub(super) struct ChartObjects {
    pub(super) configuration: Value,
    pub(super) plugins: Vec<Value>,
}

pub(super) fn is_values_file(file: &str) -> bool {
    Path::new(file).ends_with(VALUES_FILE)
}

/// Returns the objects for the values in [`READ`]. A value of the wrong type is passed on, so that the decoder reports it.
pub(super) fn objects(values: &Value) -> ChartObjects {
    let mut spec = values[SPEC_KEY].clone();
    if spec.is_null() {
        spec = json!({});
    }

    let mut plugins = Vec::new();
    if spec.is_object() {
        add_libraries(&mut spec, &values["libraries"]);
        add_ports(&mut spec, &values["haproxy"]);
        let mut given = values["plugins"].as_object().cloned().unwrap_or_default();
        route_rules::add_plugin(&values["routeRules"], &mut given, &mut spec);
        plugins = add_plugins(&mut spec, &given);
    }
    ChartObjects {
        configuration: object("HAProxyTemplateConfig", "haptic", &spec),
        plugins,
    }
}

/// Returns the paths of the values that would change the configuration in a cluster, and of the unknown ones.
pub(super) fn ignored_keys(values: &Value) -> Vec<String> {
    let mut ignored = Vec::new();
    for (key, value) in fields(values) {
        if !READ.contains(&key.as_str()) && !DEPLOYMENT.contains(&key.as_str()) && !is_switched_off(key, value) {
            ignored.push(key.clone());
        }
    }

    for (key, value) in fields(&values["haproxy"]) {
        let is_unused = *value == json!({}) || is_switched_off(key, value) || *value == json!({ "http": 0 });
        if HAPROXY_SETTINGS.contains(&key.as_str()) && !is_unused {
            ignored.push(format!("haproxy.{key}"));
        }
    }

    for (name, plugin) in fields(&values["plugins"]) {
        let is_rule_plugin = name == route_rules::PLUGIN && !values["routeRules"].is_null();
        if !plugin["enabled"].is_boolean() && !is_rule_plugin {
            ignored.push(format!("plugins.{name}"));
            continue;
        }
        for (key, _) in fields(plugin) {
            if !PLUGIN_FIELDS.contains(&key.as_str()) || (is_rule_plugin && key == "validators") {
                ignored.push(format!("plugins.{name}.{key}"));
            }
        }
        if is_rule_plugin {
            let replaced = fields(&plugin["spec"]).filter(|(key, _)| *key != "limits");
            ignored.extend(replaced.map(|(key, _)| format!("plugins.{name}.spec.{key}")));
        }
    }
    ignored
}

fn is_switched_off(key: &str, value: &Value) -> bool {
    match key {
        "gateway" | "http3" => value["enabled"] == false,
        "ingressClass" => value["create"] == false,
        _ => false,
    }
}

fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec })
}

/// Lists the enabled plugins and their validators in the configuration, and returns their objects.
fn add_plugins(spec: &mut Value, given: &Map<String, Value>) -> Vec<Value> {
    let mut objects = Vec::new();
    let mut references = Vec::new();
    let mut validators = Vec::new();
    for (name, plugin) in given.iter().filter(|(_, plugin)| plugin["enabled"] == true) {
        let own = with_defaults(&plugin["spec"], json!({ "module": { "builtin": { "name": name } } }));
        objects.push(object("HAProxyPlugin", name, &own));
        references.push(json!({ "name": name }));
        let entries = plugin["validators"].as_array().into_iter().flatten();
        validators.extend(entries.map(|entry| with_defaults(entry, json!({ "plugin": name }))));
    }

    for (field, items) in [("plugins", references), ("validators", validators)] {
        if !items.is_empty() {
            prepend(&mut spec[field], items);
        }
    }
    objects
}

/// Adds the fields of `defaults` that a map lacks.
fn with_defaults(given: &Value, mut defaults: Value) -> Value {
    match (given, defaults.as_object_mut()) {
        (Value::Object(own), Some(fields)) => fields.extend(own.clone()),
        (Value::Null, _) => {}
        _ => return given.clone(),
    }
    defaults
}

fn prepend(list: &mut Value, items: Vec<Value>) {
    match list {
        Value::Array(own) => drop(own.splice(..0, items)),
        Value::Null => *list = items.into(),
        _ => {}
    }
}

fn add_libraries(spec: &mut Value, names: &Value) {
    let bundled = names
        .as_array()
        .into_iter()
        .flatten()
        .map(|name| json!({ "name": name, "bundled": true }));
    prepend(&mut spec["libraryRefs"], bundled.collect());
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_value_without_an_effect_is_named() {
        let off = json!({ "enabled": false });
        let rules = json!({ "rules": [] });
        for (values, expected) in [
            (
                json!({ "rbac": {}, "gateway": off, "ingressClass": { "create": false } }),
                &[][..],
            ),
            (
                json!({ "haproxy": { "ports": { "http": 0 }, "replicas": 3, "http3": off } }),
                &[],
            ),
            (
                json!({ "gatway": off, "gateway": { "enabled": true } }),
                &["gateway", "gatway"],
            ),
            (
                json!({ "haproxy": { "ports": { "http": 80 }, "tcpServices": { "a": {} } } }),
                &["haproxy.ports", "haproxy.tcpServices"],
            ),
            (
                json!({ "plugins": { "maps": off, "policy": { "spec": {} } } }),
                &["plugins.policy"],
            ),
            (
                json!({ "plugins": { "maps": { "enabled": true, "validator": [] } } }),
                &["plugins.maps.validator"],
            ),
            (
                json!({ "routeRules": rules, "plugins": { "route-rules": { "spec": { "limits": {}, "config": {} } } } }),
                &["plugins.route-rules.spec.config"],
            ),
        ] {
            let mut ignored = ignored_keys(&values);
            ignored.sort();
            assert_eq!(ignored, expected, "{values}");
        }
    }
}
