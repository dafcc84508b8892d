//! Reads the facts that the translator has added for the route list.

use std::collections::BTreeMap;

use route_model::{ListedFacts, OptionOrigin, text};

use crate::{DeclaredEntry, RenderLookups};

pub(super) const MAP: &str = "maps/haptic-route-facts.map";

/// The entries of one object in [`MAP`].
pub(super) struct FactIndex<'a>(BTreeMap<&'a str, &'a str>);

/// Returns the origins of the options in the value of a route, if the render has requested them.
pub fn option_origins(render: &mut RenderLookups<'_>, value: &str) -> Vec<OptionOrigin> {
    if !render.has_map(MAP) {
        return Vec::new();
    }

    let entries = render.starting_with(MAP, &ListedFacts::key_prefix(value));
    let parts = entries.iter().map(|entry| (entry.key.as_str(), entry.value.as_str()));
    let mut origins = Vec::new();
    for origin in FactIndex(parts.collect())
        .read(value)
        .into_iter()
        .flatten()
        .flat_map(|facts| facts.origins)
    {
        if !origins.contains(&origin) {
            origins.push(origin);
        }
    }
    origins
}

impl<'a> FactIndex<'a> {
    pub(super) fn new(entries: &'a [DeclaredEntry]) -> Self {
        let own = entries.iter().filter(|entry| entry.map == MAP);
        Self(own.map(|entry| (entry.key.as_str(), entry.value.as_str())).collect())
    }

    /// Returns the facts of each target in the value of a route.
    pub(super) fn read(&self, value: &str) -> Vec<Option<ListedFacts>> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let prefix = ListedFacts::key_prefix(value);
        let mut parts = self.0.range(prefix.as_str()..).peekable();

        // The parts of one list differ only in their last field.
        let first = parts.peek().and_then(|(key, _)| key.rsplit_once(':'));
        let Some((list, _)) = first.filter(|(list, _)| list.starts_with(&prefix)) else {
            return Vec::new();
        };
        let encoded: String = parts
            .take_while(|(key, _)| key.starts_with(list))
            .map(|(_, part)| *part)
            .collect();
        text::decode(&encoded)
            .and_then(|json| serde_json::from_str(&json).ok())
            .unwrap_or_default()
    }
}
