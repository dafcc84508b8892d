//! The lookups in a render with which the crate `route-reader` reads its routes.

pub mod certificates;

use std::{cell::RefCell, collections::HashMap, sync::Arc};

use haptic_model::{BackendRecord, BindRecord, CONFIG_PATH, Entries, MapEntry, ObjectRef, Rendered, SharedList};
use haptic_render::Renderer;
use haptic_route_reader::{EntryMatch, FoundEntry, RenderSource};
use haptic_store::{Object, Snapshot};
use serde_json::Value;

/// A render, with indexes that are built on first use.
pub struct Lookups<'a> {
    rendered: &'a Rendered,
    /// The source of the settings. Without it, each is null.
    renderer: Option<&'a Renderer>,
    /// The source of objects. Without it, there are none.
    snapshot: Option<&'a Snapshot>,
    /// The maps that were searched by value.
    by_value: RefCell<HashMap<String, PositionsByValue<'a>>>,
    /// Whether haproxy.cfg contains each text that was searched.
    config_texts: RefCell<HashMap<String, bool>>,
}

type PositionsByValue<'a> = HashMap<&'a str, Vec<usize>>;

/// The entries of a map that may be displayed.
#[derive(Clone, Copy)]
pub struct Map<'a> {
    pub entries: &'a SharedList<MapEntry>,
    is_sorted: bool,
}

// === impl Lookups ===

impl<'a> Lookups<'a> {
    pub fn new(rendered: &'a Rendered) -> Self {
        Self {
            rendered,
            renderer: None,
            snapshot: None,
            by_value: RefCell::default(),
            config_texts: RefCell::default(),
        }
    }

    #[must_use]
    pub fn with_settings(self, renderer: &'a Renderer) -> Self {
        Self {
            renderer: Some(renderer),
            ..self
        }
    }

    pub(crate) fn with_objects(self, snapshot: &'a Snapshot) -> Self {
        Self {
            snapshot: Some(snapshot),
            ..self
        }
    }

    fn positions_of_value(&self, name: &str, map: Map<'a>, value: &str) -> Vec<usize> {
        let mut by_value = self.by_value.borrow_mut();
        let positions = by_value.entry(name.to_owned()).or_insert_with(|| map.by_value());
        positions.get(value).cloned().unwrap_or_default()
    }
}

impl RenderSource for Lookups<'_> {
    fn has_map(&self, map: &str) -> bool {
        Map::find(self.rendered, map).is_some()
    }

    fn has_entries(&self, map: &str) -> bool {
        Map::find(self.rendered, map).is_some_and(|map| !map.entries.is_empty())
    }

    fn entries(&self, name: &str, by: EntryMatch, text: &str) -> Vec<FoundEntry> {
        let Some(map) = Map::find(self.rendered, name) else {
            return Vec::new();
        };

        let positions = match by {
            EntryMatch::KeyEquals => map.around(text, |key| key == text),
            EntryMatch::KeyStartsWith => map.around(text, |key| key.starts_with(text)),
            EntryMatch::KeyIsPrefix if map.is_sorted => {
                let starts = (0..=text.len()).filter_map(|end| text.get(..end));
                starts.flat_map(|start| map.around(start, |key| key == start)).collect()
            }
            EntryMatch::KeyIsPrefix => map.scan(|key| text.starts_with(key)),
            EntryMatch::KeyEndsWith => map.scan(|key| key.ends_with(text)),
            EntryMatch::ValueEquals => self.positions_of_value(name, map, text),
        };

        let mut entries = Vec::new();
        for index in positions {
            let MapEntry { key, value, .. } = &map.entries[index];
            entries.push(FoundEntry {
                map: name.to_owned(),
                line: u32::try_from(index + 1).unwrap_or(u32::MAX),
                key: key.to_string(),
                value: value.to_string(),
            });
        }
        entries
    }

    fn backend(&self, name: &str) -> Option<Arc<BackendRecord>> {
        self.rendered.plan.backends.get(name).cloned()
    }

    fn binds(&self) -> &[BindRecord] {
        &self.rendered.plan.binds
    }

    fn config_contains(&self, text: &str) -> bool {
        let mut known = self.config_texts.borrow_mut();
        *known.entry(text.to_owned()).or_insert_with(|| {
            let config = self.rendered.files.get(CONFIG_PATH);
            config.is_some_and(|file| String::from_utf8_lossy(&file.content).contains(text))
        })
    }

    fn setting(&self, name: &str) -> Value {
        self.renderer.map_or_default(|renderer| renderer.setting(name))
    }

    fn field_by_object(&self, kind: &str, path: &[&str]) -> Vec<(String, String)> {
        let Some(snapshot) = self.snapshot else {
            return Vec::new();
        };

        let mut found = Vec::new();
        for object in snapshot.objects_by_kind(kind) {
            if let Value::String(text) = field(object, path) {
                found.push((qualified_name(object.reference()), text));
            }
        }
        found
    }
}

// === impl Map ===

impl<'a> Map<'a> {
    /// Returns `None` if the map does not exist or is sensitive.
    pub fn find(rendered: &'a Rendered, path: &str) -> Option<Self> {
        match &rendered.plan.files.get(path).filter(|file| !file.sensitive)?.entries {
            Entries::Map { entries, ordered } => Some(Self {
                entries,
                is_sorted: !ordered,
            }),
            _ => None,
        }
    }

    fn scan(self, matches: impl Fn(&str) -> bool) -> Vec<usize> {
        self.entries
            .iter()
            .enumerate()
            .filter(|(_, entry)| matches(&entry.key))
            .map(|(index, _)| index)
            .collect()
    }

    /// Like [`Self::scan`], for keys that a sorted map has in one run from `first`.
    fn around(self, first: &str, matches: impl Fn(&str) -> bool) -> Vec<usize> {
        if !self.is_sorted {
            return self.scan(matches);
        }
        let (Ok(start) | Err(start)) = self
            .entries
            .binary_search_by(|entry| (*entry.key).cmp(first).then(std::cmp::Ordering::Greater));
        (start..self.entries.len())
            .take_while(|index| matches(&self.entries[*index].key))
            .collect()
    }

    fn by_value(self) -> PositionsByValue<'a> {
        let mut positions = HashMap::<_, Vec<_>>::new();
        for (index, entry) in self.entries.iter().enumerate() {
            positions.entry(&*entry.value).or_default().push(index);
        }
        positions
    }
}

pub fn field(object: &Arc<Object>, path: &[&str]) -> Value {
    let value = path
        .iter()
        .try_fold(object.as_value(), |value, name| value.get_attr(name).ok());
    serde_json::to_value(value).unwrap_or_default()
}

/// Returns `NAMESPACE/NAME`, or the name of a cluster-scoped object.
fn qualified_name(ObjectRef { namespace, name, .. }: &ObjectRef) -> String {
    if namespace.is_empty() {
        name.to_string()
    } else {
        format!("{namespace}/{name}")
    }
}
