//! Runs the translator's functions in unit tests, in a unit that only records their calls.

mod host;

use serde::Serialize;
use serde_json::{Value, json};

use self::host::RecordingHost;
use super::Translation;
use crate::stages::UnitItem;

/// A finished translation.
#[derive(Default)]
pub(crate) struct Translated {
    /// Null if the function has failed.
    pub(crate) value: Value,
    pub(crate) has_succeeded: bool,
    /// Each call's function, positional argument and keyword arguments.
    calls: Vec<Value>,
    /// The calls inside `on_failure`.
    fallback: Vec<Value>,
    /// The queries, each as `KIND NAME KEY… FIELD…`.
    pub(crate) lookups: Vec<String>,
    /// The steps that the function has counted itself.
    pub(crate) spent: u64,
}

/// Runs a function. `world` has the results of its lookups, by `KIND NAME KEY… FIELD…`.
pub(crate) fn translate<I: UnitItem, O: Serialize>(
    function: fn(&mut Translation, I) -> super::Result<O>,
    input: &Value,
    world: &Value,
) -> Translated {
    let mut sorted = input.clone();
    sorted.sort_all_objects();
    record(world, |translation| {
        let input = I::read(translation, &sorted.to_string())?;
        function(translation, input)
    })
}

/// Runs a step of a function in such a world.
pub(crate) fn record<O: Serialize>(
    world: &Value,
    step: impl FnOnce(&mut Translation) -> super::Result<O>,
) -> Translated {
    let mut host = RecordingHost::new(world);
    if let Ok(text) = super::run_with(&mut host, step)
        && !host.has_failed
    {
        host.translated.value = serde_json::from_str(&text).expect("JSON");
        host.translated.has_succeeded = true;
    }
    host.translated
}

/// Runs a function behind a snippet or a macro in such a world, and discards its declarations.
#[cfg(feature = "fuzzing")]
pub fn run_in_world(
    function: &str,
    input: &Value,
    world: &Value,
) -> Result<String, haptic_model::translation::TranslationError> {
    use haptic_model::translation::Translator as _;

    crate::BundledTranslator.run(function, &input.to_string(), &mut RecordingHost::new(world))
}

fn entries(calls: &[Value]) -> Vec<String> {
    let entries = calls.iter().filter(|call| call[0] == "map_entry");
    entries
        .map(|call| words(&json!([call[1], call[2]["key"], call[2]["value"]])).join(" "))
        .collect()
}

fn words(value: &Value) -> Vec<String> {
    value.as_array().map_or_else(
        || vec![super::to_text(value)],
        |items| items.iter().flat_map(words).collect(),
    )
}

// === impl Translated ===

impl Translated {
    /// Returns the positional argument and the keyword arguments of each call of a function.
    pub(crate) fn calls(&self, function: &str) -> Vec<(&Value, &Value)> {
        self.calls
            .iter()
            .filter(|call| call[0] == function)
            .map(|call| (&call[1], &call[2]))
            .collect()
    }

    /// Returns the map entries as `MAP KEY VALUE`.
    pub(crate) fn entries(&self) -> Vec<String> {
        entries(&self.calls)
    }

    /// Returns those that hold only if the unit fails.
    pub(crate) fn fallback_entries(&self) -> Vec<String> {
        entries(&self.fallback)
    }

    pub(crate) fn reports(&self) -> Vec<&Value> {
        self.calls("report").into_iter().map(|(report, _)| report).collect()
    }

    /// Returns the reasons of the findings.
    pub(crate) fn reasons(&self) -> Vec<&str> {
        let findings = [self.calls("warn"), self.calls("fail")].concat();
        findings
            .into_iter()
            .filter_map(|(_, arguments)| arguments["reason"].as_str())
            .collect()
    }

    /// Returns the values that were emitted into a collection.
    pub(crate) fn emitted(&self, collection: &str) -> Vec<&Value> {
        let emissions = self.calls("emit").into_iter().filter(|(name, _)| *name == collection);
        emissions.map(|(_, arguments)| &arguments["value"]).collect()
    }

    /// Adds the emitted values to `world`, as the results of the lookups in their collections.
    pub(crate) fn publish(&self, world: &mut Value) {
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
    pub(crate) fn status(&self, phase: &str) -> &Value {
        let mut statuses = self.calls("status").into_iter();
        statuses
            .find(|(_, arguments)| arguments["when"] == phase)
            .map_or(&Value::Null, |(fields, _)| fields)
    }
}
