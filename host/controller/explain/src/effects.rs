//! Lists all that happens to requests, so that renders can be compared.

use std::collections::{HashMap, hash_map::Entry};

use haptic_model::Digest;
use haptic_pipeline::lookups::{Lookups, call_with_lookups};
use haptic_plugin_loader::{BuiltinError, BuiltinPlugin};
use serde_json::Value;

use super::{Explainer, RouteTracer};

/// The results of earlier renders, by the digest of their batch of requests.
///
/// The plugin is pure, so a result holds in every render in which its lookups find the same.
#[derive(Default)]
pub struct EffectCache(HashMap<Digest, Vec<RecordedBatch>>);

/// The lists are JSON text, because parsed trees would take ten times the memory.
struct RecordedBatch {
    queries: String,
    /// The digest of the queries with their results.
    found: Digest,
    effects: String,
}

/// The lookups in one render. Each runs once, because some search the whole configuration.
struct CachedLookups<'a> {
    lookups: Lookups<'a>,
    results: HashMap<String, Value>,
}

// === impl Explainer ===

impl Explainer<'_> {
    /// Returns the effects of each request. Unlike a trace, they can contain credentials. The requests of a batch share
    /// their lookups, so a few for the same host are the quickest.
    pub fn effects(
        &self,
        RouteTracer(plugin): &RouteTracer,
        batches: Vec<Vec<Value>>,
        cache: &mut EffectCache,
    ) -> Result<Vec<Value>, BuiltinError> {
        let lookups = Lookups::new(plugin, self.rendered).with_settings(self.renderer);
        let mut lookups = CachedLookups {
            lookups,
            results: HashMap::new(),
        };
        let mut effects = Vec::new();
        for batch in batches {
            let earlier = cache.0.entry(digest(&batch)).or_default();
            if let Some(recorded) = earlier.iter().rev().find(|recorded| recorded.is_current(&mut lookups)) {
                effects.extend(decode(&recorded.effects));
            } else {
                let recorded = RecordedBatch::run(plugin, batch, &mut lookups)?;
                effects.extend(decode(&recorded.effects));
                earlier.push(recorded);
            }
        }
        Ok(effects)
    }
}

// === impl EffectCache ===

#[cfg(test)]
impl EffectCache {
    /// Returns the number of batches that the plugin has run.
    pub(crate) fn run_count(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }
}

// === impl RecordedBatch ===

impl RecordedBatch {
    fn run(plugin: &BuiltinPlugin, batch: Vec<Value>, lookups: &mut CachedLookups<'_>) -> Result<Self, BuiltinError> {
        let mut session = plugin.session()?;
        let mut found = Vec::new();
        let mut effects = Vec::new();
        for probe in batch {
            let look_up = |query: &Value| lookups.look_up(query);
            effects.push(call_with_lookups(
                &mut session,
                "haptic_explain_effects",
                probe,
                &mut found,
                look_up,
            )?);
        }
        let queries: Vec<_> = found.iter().map(|pair| pair[0].clone()).collect();
        Ok(Self {
            queries: encode(&queries),
            found: digest(&found),
            effects: encode(&effects),
        })
    }

    fn is_current(&self, lookups: &mut CachedLookups<'_>) -> bool {
        let with_result = |query: Value| lookups.look_up(&query).map(|result| Value::Array(vec![query, result]));
        let found: Result<Vec<_>, _> = decode(&self.queries).into_iter().map(with_result).collect();
        found.is_ok_and(|found| digest(&found) == self.found)
    }
}

// === impl CachedLookups ===

impl CachedLookups<'_> {
    fn look_up(&mut self, query: &Value) -> Result<Value, BuiltinError> {
        Ok(match self.results.entry(query.to_string()) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(slot) => slot.insert(without_lines(self.lookups.look_up(query)?)).clone(),
        })
    }
}

/// Sets the line of each map entry to 0. Only a trace shows it, and any other host's routes can change it.
fn without_lines(mut result: Value) -> Value {
    for line in result
        .as_array_mut()
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.get_mut("line"))
    {
        *line = 0.into();
    }
    result
}

fn digest(values: &[Value]) -> Digest {
    Digest::compute(encode(values).as_bytes())
}

fn encode(values: &[Value]) -> String {
    serde_json::to_string(values).expect("JSON values can be encoded")
}

fn decode(text: &str) -> Vec<Value> {
    serde_json::from_str(text).expect("`encode` wrote the text")
}
