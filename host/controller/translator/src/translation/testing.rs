//! Runs the translator's functions in unit tests, in a unit that only records their calls.

use haptic_model::translation::{Aborted, Action, Block, Lookup, TranslationHost};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::Translation;

/// The fuel of a unit in a render.
const FUEL: u64 = 16_000_000;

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

struct RecordingHost<'a> {
    world: &'a Value,
    translated: Translated,
    /// The open blocks, each with the number of earlier calls.
    blocks: Vec<(Block, usize)>,
    has_failed: bool,
}

/// Runs a function. `world` has the results of its lookups, by `KIND NAME KEY… FIELD…`.
pub(crate) fn translate<I: DeserializeOwned, O: Serialize>(
    function: fn(&mut Translation, I) -> super::Result<O>,
    input: &Value,
    world: &Value,
) -> Translated {
    let mut sorted = input.clone();
    sorted.sort_all_objects();
    let input = super::decode(&sorted.to_string()).expect("a valid input");
    record(world, |translation| function(translation, input))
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

// === impl RecordingHost ===

impl<'a> RecordingHost<'a> {
    fn new(world: &'a Value) -> Self {
        Self {
            world,
            translated: Translated::default(),
            blocks: Vec::new(),
            has_failed: false,
        }
    }

    fn check(&self) -> Result<(), Aborted> {
        if self.has_failed { Err(Aborted) } else { Ok(()) }
    }
}

impl TranslationHost for RecordingHost<'_> {
    fn lookup(&mut self, lookup: &Lookup) -> Result<Value, Aborted> {
        self.check()?;
        let query = words(&json!([lookup.kind, lookup.name, lookup.key, lookup.path])).join(" ");
        let mut result = self.world[&query].clone();
        result.sort_all_objects();
        self.translated.lookups.push(query);
        Ok(result)
    }

    fn call(&mut self, function: &str, argument: Value, keywords: Value) -> Result<(), Aborted> {
        self.check()?;
        self.translated.calls.push(json!([function, argument, keywords]));
        self.has_failed = function == "fail";
        self.check()
    }

    fn perform(&mut self, action: Action<'_>) -> Result<(), Aborted> {
        let Action::MapEntries { keys, mut keywords } = action else {
            return self.call("perform", json!(action), Value::Null);
        };

        for (map, key) in keys {
            keywords["key"] = json!(key);
            self.call("map_entry", json!(map), keywords.clone())?;
        }
        Ok(())
    }

    fn spend(&mut self, steps: u64) -> Result<(), Aborted> {
        self.translated.spent += steps;
        self.has_failed |= self.translated.spent > FUEL;
        self.check()
    }

    fn open(&mut self, block: Block) -> Result<(), Aborted> {
        self.check()?;
        self.blocks.push((block, self.translated.calls.len()));
        Ok(())
    }

    fn close(&mut self) -> Result<bool, Aborted> {
        let Translated { calls, fallback, .. } = &mut self.translated;
        match self.blocks.pop().expect("a block is open") {
            (Block::OnFailure, first) => fallback.extend(calls.drain(first..)),
            (Block::Part { .. }, first) if self.has_failed => {
                // Only the call of `fail` remains, as the part's finding.
                calls.drain(first..calls.len().saturating_sub(1).max(first));
                self.has_failed = false;
                return Ok(false);
            }
            _ => {}
        }
        self.check().map(|()| true)
    }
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
