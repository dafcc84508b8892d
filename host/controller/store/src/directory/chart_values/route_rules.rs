//! Turns the value `routeRules` into the plugin `route-rules` and its validator.

use serde_json::{Map, Value, json};

use super::{add_missing, is_set, items, with_defaults};

pub(super) const PLUGIN: &str = "route-rules";

const RULE_LISTS: [&str; 2] = ["rules", "configRules"];
/// The fields that belong to the validator instead of the plugin's config, besides `mode`.
const VALIDATOR_FIELDS: [&str; 2] = ["exceptions", "tests"];

/// Returns the plugin as an entry of the value `plugins`, without its validator.
pub(super) fn plugin_entry(values: &Value) -> Option<Value> {
    let config = plugin_config(&values["routeRules"])?;

    let limits = &values["plugins"][PLUGIN]["spec"]["limits"];
    let limits = with_defaults(limits, json!({ "timeout": "10s", "outputBytes": "32Mi" }));
    Some(json!({ "spec": { "config": config, "limits": limits } }))
}

/// Returns the entry in the configuration's `validators`.
pub(super) fn validator(route_rules: &Value) -> Option<Value> {
    let config = plugin_config(route_rules)?;
    let mode = with_defaults(&route_rules["mode"], json!("Enforce"));

    let mut validator = json!({ "plugin": PLUGIN, "mode": mode });
    for field in VALIDATOR_FIELDS {
        if is_set(&route_rules[field]) {
            validator[field] = route_rules[field].clone();
        }
    }
    validator["rules"] = modes_by_rule(route_rules, &mode).into();

    if is_set(&config["rules"]) {
        validator["routes"] = "v1".into();
    }
    let text = config.to_string();
    if text.contains("annotations") || text.contains("Annotations") {
        validator["annotations"] = json!(["*"]);
    }
    Some(validator)
}

/// Watches the Namespaces if a rule reads their metadata, unless the library `gateway` or the configuration does.
pub(super) fn add_namespace_watch(spec: &mut Value, route_rules: &Value, libraries: &[&str]) {
    if libraries.contains(&"gateway") || is_set(&spec["watchedResources"]["namespaces"]) {
        return;
    }

    let text = plugin_config(route_rules).unwrap_or_default().to_string();
    if text.contains("namespaceLabels") || text.contains("namespaceAnnotations") {
        let watch = json!({ "apiVersion": "v1", "resources": "namespaces", "indexBy": ["metadata.name"] });
        add_missing(spec, json!({ "watchedResources": { "namespaces": watch } }));
    }
}

pub(super) fn rules(route_rules: &Value) -> impl Iterator<Item = &Value> {
    RULE_LISTS.into_iter().flat_map(move |field| items(&route_rules[field]))
}

/// Returns the plugin's config, if the plugin is needed. Unknown fields stay in it, so that the plugin rejects them.
fn plugin_config(route_rules: &Value) -> Option<Value> {
    let mut config = match route_rules {
        Value::Null => return None,
        Value::Object(fields) => fields.clone(),
        other => return Some(json!({ "rules": other })),
    };

    config.retain(|field, value| field != "mode" && !value.is_null() && *value != json!([]));
    if config.keys().all(|field| field == "variables") {
        return None;
    }

    config.retain(|field, _| !VALIDATOR_FIELDS.contains(&field.as_str()));
    for field in RULE_LISTS {
        let Some(Value::Array(rules)) = config.get_mut(field) else {
            continue;
        };
        for rule in rules.iter_mut().filter_map(Value::as_object_mut) {
            rule.shift_remove("mode");
        }
    }
    Some(config.into())
}

fn modes_by_rule(route_rules: &Value, default: &Value) -> Map<String, Value> {
    let mut modes = Map::new();
    for rule in rules(route_rules) {
        if let Some(name) = rule["name"].as_str() {
            modes.insert(name.to_owned(), with_defaults(&rule["mode"], default.clone()));
        }
    }
    modes
}
