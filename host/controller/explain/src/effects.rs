//! Lists all that happens to requests, so that renders can be compared.

use std::{
    cell::RefCell,
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use haptic_model::{BackendRecord, BindRecord, Digest, Framer};
use haptic_pipeline::lookups::Lookups;
use haptic_route_reader::{EntryMatch, FoundEntry, ReadError, RenderSource, read_bounded};
use serde_json::Value;

use crate::{Effects, EffectsRequest, Explainer, trace};

/// The results of earlier renders, by the digest of their batch of requests.
///
/// The engine is pure, so a result holds in every render in which its lookups find the same.
#[derive(Default)]
pub struct EffectCache(HashMap<Digest, Vec<RecordedBatch>>);

struct RecordedBatch {
    queries: Vec<Query>,
    /// The digest of their results. `None` if the effects cannot be reused.
    found: Option<Digest>,
    effects: Vec<Effects>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Query {
    Entries {
        map: String,
        by: EntryMatch,
        text: String,
    },
    ConfigContains(String),
    Setting(String),
    /// A lookup that the engine does not make, and whose result is therefore not compared.
    Other,
}

/// A render that records the lookups in it.
struct Recorder<'a> {
    source: &'a dyn RenderSource,
    queries: RefCell<BTreeSet<Query>>,
}

// === impl Explainer ===

impl Explainer<'_> {
    /// Returns the effects of each request. Unlike a trace, they can contain credentials. The requests of a batch are
    /// reused together, so a few for the same host are the quickest.
    pub fn effects(
        &self,
        batches: Vec<Vec<EffectsRequest>>,
        cache: &mut EffectCache,
    ) -> Result<Vec<Effects>, ReadError> {
        let lookups = Lookups::new(self.rendered).with_settings(self.renderer);

        let mut effects = Vec::new();
        for batch in batches {
            let requests = serde_json::to_string(&batch).expect("a request can be encoded");
            let earlier = cache.0.entry(Digest::compute(requests.as_bytes())).or_default();
            if let Some(recorded) = earlier.iter().rev().find(|recorded| recorded.is_current(&lookups)) {
                effects.extend_from_slice(&recorded.effects);
            } else {
                let recorded = RecordedBatch::run(batch, &lookups)?;
                effects.extend_from_slice(&recorded.effects);
                earlier.push(recorded);
            }
        }
        Ok(effects)
    }
}

// === impl EffectCache ===

#[cfg(test)]
impl EffectCache {
    /// Returns the number of batches that the engine has run.
    pub(crate) fn run_count(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }
}

// === impl RecordedBatch ===

impl RecordedBatch {
    fn run(batch: Vec<EffectsRequest>, source: &dyn RenderSource) -> Result<Self, ReadError> {
        let recorder = Recorder {
            source,
            queries: RefCell::default(),
        };

        let mut effects = Vec::new();
        for request in batch {
            effects.push(read_bounded(&recorder, |render| trace::effects::list(render, request))?);
        }

        let queries: Vec<_> = recorder.queries.into_inner().into_iter().collect();
        Ok(Self {
            found: digest_results(&queries, source),
            queries,
            effects,
        })
    }

    fn is_current(&self, source: &dyn RenderSource) -> bool {
        self.found.is_some() && digest_results(&self.queries, source) == self.found
    }
}

/// The digest omits the lines of entries. Only a trace shows them, and any other host's routes can change them.
fn digest_results(queries: &[Query], source: &dyn RenderSource) -> Option<Digest> {
    let mut framer = Framer::default();
    for query in queries {
        match query {
            Query::Entries { map, by, text } => {
                let entries = source.entries(map, *by, text);
                framer.field(entries.len().to_be_bytes());
                for entry in entries {
                    framer.field(entry.key).field(entry.value);
                }
            }
            Query::ConfigContains(text) => {
                framer.field([u8::from(source.config_contains(text))]);
            }
            Query::Setting(name) => {
                framer.field(source.setting(name).to_string());
            }
            Query::Other => return None,
        }
    }
    Some(framer.finish())
}

// === impl Recorder ===

impl<'a> Recorder<'a> {
    fn record(&self, query: Query) -> &'a dyn RenderSource {
        self.queries.borrow_mut().insert(query);
        self.source
    }
}

impl RenderSource for Recorder<'_> {
    fn has_map(&self, map: &str) -> bool {
        self.record(Query::Other).has_map(map)
    }

    fn has_entries(&self, map: &str) -> bool {
        self.record(Query::Other).has_entries(map)
    }

    fn entries(&self, map: &str, by: EntryMatch, text: &str) -> Vec<FoundEntry> {
        let query = Query::Entries {
            map: map.to_owned(),
            by,
            text: text.to_owned(),
        };
        self.record(query).entries(map, by, text)
    }

    fn backend(&self, name: &str) -> Option<Arc<BackendRecord>> {
        self.record(Query::Other).backend(name)
    }

    fn binds(&self) -> &[BindRecord] {
        self.record(Query::Other).binds()
    }

    fn config_contains(&self, text: &str) -> bool {
        self.record(Query::ConfigContains(text.to_owned()))
            .config_contains(text)
    }

    fn setting(&self, name: &str) -> Value {
        self.record(Query::Setting(name.to_owned())).setting(name)
    }

    fn field_by_object(&self, kind: &str, path: &[&str]) -> Vec<(String, String)> {
        self.record(Query::Other).field_by_object(kind, path)
    }
}
