//! Reads the configuration from a Helm values file, so that one file serves both Helm and standalone mode.
//!
//! The modules repeat what the chart's `_config.tpl` does, except for what only exists in a cluster. The test
//! `charts::standalone_values` compares the two.

mod classes;
mod libraries;
mod plugins;
mod route_rules;
mod settings;
mod spoe;
mod warnings;

use std::{path::Path, sync::LazyLock};

use haptic_api::yaml;
use serde_json::{Value, json};

pub(super) use classes::{is_chart_class, is_same_class};
pub(super) use warnings::ValueWarning;

/// The name of a file that has chart values instead of manifests.
pub const VALUES_FILE: &str = "values.haptic.yaml";
/// The value that the chart turns into the configuration's `spec`.
pub(super) const SPEC_KEY: &str = "config";

static DEFAULTS: LazyLock<Value> = LazyLock::new(|| {
    let text = include_str!("../../../../../charts/haptic/values.yaml");
    let documents = yaml::read(text).expect("the chart's default values are valid YAML");
    documents[0].to_value()
});

/// The objects that the chart would create from a values file.
pub(super) struct ChartObjects {
    pub(super) configuration: Value,
    /// The plugins, the IngressClass and the GatewayClass.
    pub(super) others: Vec<Value>,
    pub(super) warnings: Vec<ValueWarning>,
}

pub(super) fn is_values_file(file: &str) -> bool {
    Path::new(file).ends_with(VALUES_FILE)
}

/// Returns the objects for a values file. An error below `config` is passed on, so that the decoder reports it.
pub(super) fn objects(given: &Value) -> ChartObjects {
    let values = with_defaults(given, DEFAULTS.clone());
    let libraries = libraries::names(&values);
    let plugins = plugins::enabled(&values);

    let mut spec = with_defaults(&values[SPEC_KEY], json!({}));
    if let Some(fields) = spec.as_object_mut() {
        fields.retain(|_, value| !value.is_null());

        libraries::add_references(&mut spec, &libraries);
        libraries::add_config_map_watch(&mut spec, &libraries);
        route_rules::add_namespace_watch(&mut spec, &values["routeRules"], &libraries);
        plugins::add_references(&mut spec, &plugins, &values["routeRules"]);
        settings::add_settings(&mut spec, &values);
        settings::add_ports(&mut spec, &values["haproxy"]);
        spoe::add_engines(&mut spec, &values);
    }

    let mut others: Vec<Value> = plugins.iter().map(plugins::Plugin::object).collect();
    others.extend(classes::ingress_class(&values["ingressClass"]));
    others.extend(classes::gateway_class(&values["gateway"]));

    ChartObjects {
        configuration: object("HAProxyTemplateConfig", "haptic", &spec),
        others,
        warnings: warnings::find(&values, &plugins),
    }
}

fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec })
}

fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Returns whether a condition in a Helm template would accept the value.
fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(is_true) => *is_true,
        Value::Number(number) => number.as_u64() != Some(0),
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}

fn with_defaults(given: &Value, defaults: Value) -> Value {
    if given.is_null() {
        return defaults;
    }

    let mut merged = given.clone();
    add_missing(&mut merged, defaults);
    merged
}

/// Adds the fields of `defaults` that a map lacks, at any depth. As in Helm, a field that is null gets no default.
fn add_missing(given: &mut Value, defaults: Value) {
    let (Value::Object(fields), Value::Object(defaults)) = (given, defaults) else {
        return;
    };

    for (key, default) in defaults {
        if let Some(own) = fields.get_mut(&key) {
            add_missing(own, default);
        } else {
            fields.insert(key, default);
        }
    }
}

/// Inserts items at the start of a list in the configuration's `spec`.
fn prepend(spec: &mut Value, field: &str, items: Vec<Value>) {
    if items.is_empty() {
        return;
    }

    let list = &mut spec[field];
    match list {
        Value::Array(own) => drop(own.splice(..0, items)),
        Value::Null => *list = items.into(),
        _ => {}
    }
}
