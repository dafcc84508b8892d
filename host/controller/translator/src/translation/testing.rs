//! Runs translations in unit tests, as the function `translate` does in a render.

use haptic_plugin_sdk::{TemplateFilters, testing::call_filter};
use serde_json::{Value, json};

/// A finished translation.
pub struct Translated {
    pub value: Value,
    calls: Vec<Value>,
    /// The queries, each as `KIND NAME KEY… FIELD…`.
    pub lookups: Vec<String>,
}

/// Calls a filter until it has all its lookups. `world` has their results, by `KIND NAME KEY… FIELD…`.
///
/// # Panics
///
/// Panics if the filter rejects its input.
pub fn translate<T: TemplateFilters>(filter: &str, input: &Value, world: &Value) -> Translated {
    let mut found = Vec::new();
    let mut lookups = Vec::new();
    loop {
        let mut response = call_filter::<T>(json!({}), filter, json!({ "input": input, "found": found }), &[], &[])
            .expect("valid input");
        let Some(queries) = response["lookups"].as_array() else {
            let calls = response["calls"].as_array().cloned().unwrap_or_default();
            return Translated { value: response["value"].take(), calls, lookups };
        };
        for query in queries {
            lookups.push(words(query).join(" "));
            found.push(json!([query, world[words(query).join(" ")]]));
        }
    }
}

fn words(value: &Value) -> Vec<String> {
    value.as_array().map_or_else(|| vec![crate::to_text(value)], |items| items.iter().flat_map(words).collect())
}

impl Translated {
    /// Returns the positional argument and the keyword arguments of each call of a function.
    pub fn calls(&self, function: &str) -> Vec<(&Value, &Value)> {
        self.calls.iter().filter(|call| call[0] == function).map(|call| (&call[1], &call[2])).collect()
    }

    /// Returns the reasons of the findings.
    pub fn reasons(&self) -> Vec<&str> {
        let findings = [self.calls("warn"), self.calls("fail")].concat();
        findings.into_iter().filter_map(|(_, arguments)| arguments["reason"].as_str()).collect()
    }

    /// Returns the values that were emitted into a collection.
    pub fn emitted(&self, collection: &str) -> Vec<&Value> {
        let emissions = self.calls("emit").into_iter().filter(|(name, _)| *name == collection);
        emissions.map(|(_, arguments)| &arguments["value"]).collect()
    }

    /// Adds the emitted values to `world`, as the results of the lookups in their collections.
    pub fn publish(&self, world: &mut Value) {
        for (collection, arguments) in self.calls("emit") {
            let key = words(&arguments["key"]);
            let value = &arguments["value"];
            for length in 0..=key.len() {
                let name = [&words(collection), &key[..length]].concat().join(" ");
                if world[format!("first {name}")].is_null() {
                    world[format!("first {name}")] = value.clone();
                }
                for (kind, item) in [("collected", value), ("keys", &arguments["key"])] {
                    let list = &mut world[format!("{kind} {name}")];
                    *list = list.as_array().into_iter().flatten().chain([item]).cloned().collect();
                }
            }
        }
    }

    /// Returns the status fields of a phase, or null.
    pub fn status(&self, phase: &str) -> &Value {
        let mut statuses = self.calls("status").into_iter();
        statuses.find(|(_, arguments)| arguments["when"] == phase).map_or(&Value::Null, |(fields, _)| fields)
    }
}
