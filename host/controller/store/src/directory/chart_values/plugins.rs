//! Selects the plugins and their validators.

use serde_json::{Value, json};

use super::{fields, is_set, items, libraries::is_listed, object, prepend, route_rules, with_defaults};

/// An enabled plugin, with its entries in the configuration's `validators`.
pub(super) struct Plugin {
    pub(super) name: String,
    spec: Value,
    validators: Vec<Value>,
}

/// Returns the enabled plugins, sorted by name.
pub(super) fn enabled(values: &Value) -> Vec<Plugin> {
    let given = &values["plugins"];
    let mut plugins: Vec<Plugin> = fields(given)
        .filter(|(_, entry)| entry["enabled"] == true)
        .map(|(name, entry)| Plugin::new(name, entry))
        .collect();

    // The library `ingress-nginx` translates snippets with this plugin.
    if is_listed(values, "ingress-nginx") && given["nginx"]["enabled"].is_null() {
        plugins.push(Plugin::new("nginx", &given["nginx"]));
    }
    if is_set(&values["spoe"]["engines"]) && given["spoe"]["enabled"] != true {
        plugins.push(Plugin::new("spoe", &given["spoe"]));
    }
    if let Some(entry) = route_rules::plugin_entry(values) {
        plugins.retain(|plugin| plugin.name != route_rules::PLUGIN);
        plugins.push(Plugin::new(route_rules::PLUGIN, &entry));
    }

    plugins.sort_by(|left, right| left.name.cmp(&right.name));
    plugins
}

/// Lists the plugins and their validators in the configuration. The validator for `routeRules` follows the others.
pub(super) fn add_references(spec: &mut Value, plugins: &[Plugin], route_rules: &Value) {
    let references = plugins.iter().map(|plugin| json!({ "name": plugin.name }));
    prepend(spec, "plugins", references.collect());

    let mut validators: Vec<Value> = plugins.iter().flat_map(|plugin| &plugin.validators).cloned().collect();
    validators.extend(route_rules::validator(route_rules));
    prepend(spec, "validators", validators);
}

// === impl Plugin ===

impl Plugin {
    /// Creates a plugin from its entry in the value `plugins`.
    fn new(name: &str, entry: &Value) -> Self {
        let mut spec = with_defaults(&entry["spec"], json!({}));
        if spec.is_object() && !is_set(&spec["module"]) {
            spec["module"] = json!({ "builtin": { "name": name } });
        }

        let validators = items(&entry["validators"])
            .map(|validator| with_defaults(validator, json!({ "plugin": name })))
            .collect();
        Self {
            name: name.to_owned(),
            spec,
            validators,
        }
    }

    pub(super) fn object(&self) -> Value {
        object("HAProxyPlugin", &self.name, &self.spec)
    }
}
