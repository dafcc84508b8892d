//! Turns the value `routeRules` into the plugin `route-rules` and its validator, as the chart's `_config.tpl` does.

use serde_json::{Map, Value, json};

use super::with_defaults;

pub(super) const PLUGIN: &str = "route-rules";

/// Adds the plugin to the value `plugins`. Unknown fields become its config, which it then rejects.
pub(super) fn add_plugin(route_rules: &Value, plugins: &mut Map<String, Value>, spec: &mut Value) {
    let mut config = match route_rules {
        Value::Null => return,
        Value::Object(fields) => fields.clone(),
        other => Map::from_iter([("rules".to_owned(), other.clone())]),
    };
    config.retain(|_, value| !value.is_null() && *value != json!([]));
    let mode = config.remove("mode").unwrap_or_else(|| "Enforce".into());
    if config.is_empty() {
        return;
    }

    let mut validator = json!({ "mode": mode, "rules": take_modes(&mut config, &mode) });
    for field in ["exceptions", "tests"] {
        if let Some(value) = config.remove(field) {
            validator[field] = value;
        }
    }
    if config.contains_key("rules") {
        validator["routes"] = "v1".into();
    }

    let text = json!(config).to_string();
    if text.contains("annotations") || text.contains("Annotations") {
        validator["annotations"] = json!(["*"]);
    }
    if text.contains("namespaceLabels") || text.contains("namespaceAnnotations") {
        let watch = json!({ "apiVersion": "v1", "resources": "namespaces", "indexBy": ["metadata.name"] });
        spec["watchedResources"] = with_defaults(&spec["watchedResources"], json!({ "namespaces": watch }));
    }

    let limits = plugins.get(PLUGIN).map_or(&Value::Null, |own| &own["spec"]["limits"]);
    let limits = with_defaults(limits, json!({ "timeout": "10s", "outputBytes": "32Mi" }));
    let plugin = json!({ "enabled": true, "spec": { "config": config, "limits": limits }, "validators": [validator] });
    plugins.insert(PLUGIN.to_owned(), plugin);
}

/// Removes the field `mode` from each rule, and returns the modes by name.
fn take_modes(config: &mut Map<String, Value>, default: &Value) -> Map<String, Value> {
    let mut modes = Map::new();
    for field in ["rules", "configRules"] {
        let rules = config
            .get_mut(field)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten();
        for rule in rules.filter_map(Value::as_object_mut) {
            let mode = rule.remove("mode").unwrap_or_else(|| default.clone());
            if let Some(name) = rule.get("name").and_then(Value::as_str) {
                modes.insert(name.to_owned(), mode);
            }
        }
    }
    modes
}
