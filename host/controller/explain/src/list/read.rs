//! Passes the entries of the route maps, and the objects with findings, to the plugin in batches.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use haptic_model::{Finding, FindingCode, MapEntry, ObjectRef, Origin, Rendered, Severity};
use haptic_pipeline::lookups::{
    Lookups, Map,
    batches::{BatchItem, call_in_batches},
    field,
};
use haptic_store::Object;
use haptic_util::truncate;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{ListedRoute, RouteState, RouteTracer};

/// Maximum length of a host, a path or a condition.
const MAX_TEXT_BYTES: usize = 600;

pub(super) struct Reader<'a> {
    lookups: Lookups<'a>,
    rendered: &'a Rendered,
    /// The objects, at the number by which the plugin refers to them.
    owners: Vec<Option<ObjectRef>>,
    numbers: HashMap<Option<ObjectRef>, usize>,
    error: Option<String>,
}

#[derive(Deserialize)]
struct Sources {
    maps: Vec<String>,
    routes: Vec<ListedRoute>,
}

struct Entry<'a> {
    owner: usize,
    map: &'a str,
    key: &'a str,
    value: Arc<str>,
    /// The number of the entry, and that of the part within it.
    position: (usize, usize),
}

struct FaultyObject {
    owner: usize,
    bytes: usize,
    json: Value,
}

// === impl Reader ===

impl<'a> Reader<'a> {
    pub(super) fn new(RouteTracer(plugin): &'a RouteTracer, rendered: &'a Rendered) -> Self {
        let lookups = Lookups::new(plugin, rendered);
        Self { lookups, rendered, owners: Vec::new(), numbers: HashMap::new(), error: None }
    }

    /// Returns the routes, and why any are missing.
    pub(super) fn read(
        mut self,
        faulty: &[Arc<Object>],
        findings: &BTreeMap<ObjectRef, Vec<Finding>>,
    ) -> (Vec<ListedRoute>, Option<String>) {
        let Sources { maps, mut routes } = match self.lookups.call("haptic_explain_sources", Value::Null) {
            Ok(sources) => sources,
            Err(error) => return (Vec::new(), Some(error.to_string())),
        };
        let entries = self.entries(&maps);
        routes.extend(self.call("haptic_explain_routes", &entries));
        mark_shadowed(&mut routes);
        let skipped = self.skipped(faulty, findings, &routes);
        routes.extend(skipped);
        for route in &mut routes {
            route.object = route.owner.and_then(|owner| self.owners.get(owner)?.clone());
            for text in [&mut route.host, &mut route.path].into_iter().chain(&mut route.conditions) {
                *text = truncate(text, MAX_TEXT_BYTES);
            }
        }
        (routes, self.error)
    }

    /// Returns the entries of the maps by object and key. A joined entry is split into the parts of its objects.
    fn entries<'m>(&mut self, maps: &'m [String]) -> Vec<Entry<'m>>
    where
        'a: 'm,
    {
        let rendered = self.rendered;
        let mut entries = Vec::new();
        for map in maps {
            let lines = (1..).zip(Map::find(rendered, map).into_iter().flat_map(|rendered_map| rendered_map.entries));
            for (line, MapEntry { key, value, .. }) in lines.filter(|(_, entry)| !MapEntry::is_fragment(&entry.key)) {
                let parts = rendered.owners.as_ref().map(|owners| owners.entry_parts(map, key)).unwrap_or_default();
                let number = entries.len();
                let mut add = |part: usize, origin: Option<&Arc<Origin>>, value: &Arc<str>| {
                    let owner = self.number(origin.and_then(|origin| origin.object.clone()));
                    entries.push(Entry { owner, map, key, value: value.clone(), position: (number, part) });
                };
                if parts.is_empty() {
                    add(0, rendered.sources.origin(map, line), value);
                }
                for (index, part) in parts.iter().enumerate() {
                    add(index, Some(&part.origin), &part.value);
                }
            }
        }
        entries.sort_by_key(|entry| (entry.owner, entry.key));
        entries
    }

    /// Returns a row for each host that an object with findings names, but for which it has no route.
    fn skipped(
        &mut self,
        faulty: &[Arc<Object>],
        findings: &BTreeMap<ObjectRef, Vec<Finding>>,
        routes: &[ListedRoute],
    ) -> Vec<ListedRoute> {
        let served: BTreeSet<_> = routes.iter().filter_map(|route| Some((route.owner?, route.host.as_str()))).collect();
        let served_hosts = |owner: usize| served.range((owner, "")..(owner + 1, "")).map(|(_, host)| *host);
        let mut objects = Vec::new();
        for object in faulty {
            let reference = object.reference();
            let own = findings.get(reference).map_or(&[][..], Vec::as_slice);
            let owner = self.number(Some(reference.clone()));
            let has_error = own.iter().any(|finding| finding.severity == Severity::Error);
            let has_conflict = own.iter().any(|finding| finding.code == FindingCode::RouteConflict);
            if has_error || has_conflict || served_hosts(owner).next().is_none() {
                let annotations = field(object, &["metadata", "annotations"]);
                let keys: Vec<_> = annotations.as_object().into_iter().flat_map(|all| all.keys()).collect();
                let kind = &*reference.kind;
                let spec = field(object, &["spec"]);
                let json =
                    json!({ "owner": owner, "kind": kind, "spec": spec, "annotations": keys, "has_error": has_error });
                objects.push(FaultyObject { owner, bytes: json.to_string().len(), json });
            }
        }
        let mut rows = self.call("haptic_explain_skipped", &objects);
        rows.retain(|row| {
            let Some(owner) = row.owner else { return false };
            // A listener narrows a wildcard, or the lack of a host, to its own name.
            match row.host.strip_prefix('*').or(row.host.is_empty().then_some("")) {
                Some(domain) => !served_hosts(owner).any(|host| host.ends_with(domain)),
                None => !served.contains(&(owner, row.host.as_str())),
            }
        });
        rows
    }

    fn call<I: BatchItem>(&mut self, filter: &str, items: &[I]) -> Vec<ListedRoute> {
        let mut record = |item: &I, error| {
            let object = self.owners[item.owner()].as_ref();
            let object = object.map_or_else(|| "the configuration".to_owned(), ToString::to_string);
            self.error.get_or_insert(format!("cannot read a route of {object}: {error}"));
            Vec::new()
        };
        call_in_batches(items, &mut |batch| self.lookups.call(filter, batch), &mut record)
    }

    fn number(&mut self, object: Option<ObjectRef>) -> usize {
        *self.numbers.entry(object).or_insert_with_key(|object| {
            self.owners.push(object.clone());
            self.owners.len() - 1
        })
    }
}

/// Sorts the parts of each entry as HAProxy tries them, and marks those that follow one without tests.
fn mark_shadowed(routes: &mut [ListedRoute]) {
    routes.sort_by_key(|route| route.position);
    for parts in routes.chunk_by_mut(|a, b| a.position.0 == b.position.0) {
        let Some(last) = parts.iter().find(|part| part.is_final).map(|part| part.position) else { continue };
        for part in parts.iter_mut().filter(|part| part.position > last) {
            part.state = RouteState::Shadowed;
        }
    }
}

// === impl BatchItem ===

impl BatchItem for Entry<'_> {
    fn owner(&self) -> usize {
        self.owner
    }

    fn bytes(&self) -> usize {
        self.key.len() + self.value.len()
    }

    fn to_json(&self) -> Value {
        json!([self.owner, self.map, self.key, &*self.value, self.position])
    }
}

impl BatchItem for FaultyObject {
    fn owner(&self) -> usize {
        self.owner
    }

    fn bytes(&self) -> usize {
        self.bytes
    }

    fn to_json(&self) -> Value {
        self.json.clone()
    }
}
