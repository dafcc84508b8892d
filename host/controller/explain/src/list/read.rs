//! Passes the entries of the route maps, and the objects with findings, to the plugin in batches.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use haptic_model::{FilePath, Finding, FindingCode, ObjectRef, Rendered, Severity};
use haptic_pipeline::{
    lookups::{
        Lookups,
        batches::{BatchItem, call_in_batches},
        field,
    },
    routes::InputEntry,
};
use haptic_store::Object;
use haptic_util::truncate;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::{ListedRoute, RouteState, RouteTracer};

/// Maximum length of a host, a path or a condition.
const MAX_TEXT_BYTES: usize = 600;

pub(super) struct Reader<'a> {
    lookups: Lookups<'a>,
    rendered: &'a Rendered,
    error: Option<String>,
}

#[derive(Deserialize)]
struct Sources {
    maps: Vec<FilePath>,
    routes: Vec<ListedRoute>,
}

struct FaultyObject<'a> {
    number: usize,
    reference: &'a ObjectRef,
    bytes: usize,
    json: Value,
}

// === impl Reader ===

impl<'a> Reader<'a> {
    pub(super) fn new(RouteTracer(plugin): &'a RouteTracer, rendered: &'a Rendered) -> Self {
        Self {
            lookups: Lookups::new(plugin, rendered),
            rendered,
            error: None,
        }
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
        routes.extend(self.declared(&maps));
        let skipped = self.skipped(faulty, findings, &routes);
        routes.extend(skipped);

        for route in &mut routes {
            for text in [&mut route.host, &mut route.path]
                .into_iter()
                .chain(&mut route.conditions)
            {
                *text = truncate(text, MAX_TEXT_BYTES);
            }
        }
        (routes, self.error)
    }

    /// Returns the routes in the maps. Those of one entry are in the order in which HAProxy tries them.
    fn declared(&mut self, maps: &[FilePath]) -> Vec<ListedRoute> {
        let mut entries = InputEntry::read_all(maps, self.rendered);
        let mut routes: Vec<ListedRoute> = self.call("haptic_explain_routes", &entries);
        entries.sort_by_key(|entry| entry.number);
        routes.sort_by_key(|route| route.entry);

        let mut final_part = None;
        for route in &mut routes {
            let Some(entry) = entries.get(route.entry) else {
                continue;
            };
            route.object = entry.object().cloned();
            if final_part.is_some_and(|part| entry.follows(part)) {
                route.state = RouteState::Shadowed;
            } else if route.is_final {
                final_part = Some(entry);
            }
        }
        routes
    }

    /// Returns a row for each host that an object with findings names, but for which it has no route.
    fn skipped(
        &mut self,
        faulty: &[Arc<Object>],
        findings: &BTreeMap<ObjectRef, Vec<Finding>>,
        routes: &[ListedRoute],
    ) -> Vec<ListedRoute> {
        let mut served = HashMap::<&ObjectRef, BTreeSet<&str>>::new();
        for route in routes {
            if let Some(object) = route.object.as_ref().filter(|object| findings.contains_key(*object)) {
                served.entry(object).or_default().insert(route.host.as_str());
            }
        }

        let mut objects = Vec::new();
        for object in faulty {
            let reference = object.reference();
            let own = findings.get(reference).map_or(&[][..], Vec::as_slice);
            let has_error = own.iter().any(|finding| finding.severity == Severity::Error);
            let has_conflict = own.iter().any(|finding| finding.code == FindingCode::RouteConflict);
            if has_error || has_conflict || !served.contains_key(reference) {
                let number = objects.len();
                let annotations = field(object, &["metadata", "annotations"]);
                let keys: Vec<_> = annotations.as_object().into_iter().flat_map(|all| all.keys()).collect();
                let kind = &*reference.kind;
                let spec = field(object, &["spec"]);
                let json =
                    json!({ "owner": number, "kind": kind, "spec": spec, "annotations": keys, "has_error": has_error });
                objects.push(FaultyObject {
                    number,
                    reference,
                    bytes: json.to_string().len(),
                    json,
                });
            }
        }

        let named: Vec<(usize, Vec<String>)> = self.call("haptic_explain_skipped", &objects);
        let mut rows = Vec::new();
        for (number, hosts) in named {
            let Some(object) = objects.get(number) else { continue };
            let served = served.entry(object.reference).or_default();
            for host in hosts.into_iter().filter(|host| !is_served(host, served)) {
                let object = Some(object.reference.clone());
                rows.push(ListedRoute {
                    host,
                    object,
                    state: RouteState::Skipped,
                    ..ListedRoute::default()
                });
            }
        }
        rows
    }

    fn call<I: BatchItem, T: DeserializeOwned>(&mut self, filter: &str, items: &[I]) -> Vec<T> {
        let mut record = |item: &I, error| {
            let object = item
                .object()
                .map_or_else(|| "the configuration".to_owned(), ToString::to_string);
            self.error
                .get_or_insert(format!("cannot read a route of {object}: {error}"));
            Vec::new()
        };
        call_in_batches(items, &mut |batch| self.lookups.call(filter, batch), &mut record)
    }
}

fn is_served(host: &str, served: &BTreeSet<&str>) -> bool {
    // A listener narrows a wildcard, or the lack of a host, to its own name.
    if host.is_empty() || host.starts_with('*') {
        let domain = host.strip_prefix('*').unwrap_or_default();
        return served.iter().any(|name| name.ends_with(domain));
    }
    served.contains(host)
}

// === impl FaultyObject ===

impl BatchItem for FaultyObject<'_> {
    fn owner(&self) -> usize {
        self.number
    }

    fn object(&self) -> Option<&ObjectRef> {
        Some(self.reference)
    }

    fn bytes(&self) -> usize {
        self.bytes
    }

    fn to_json(&self) -> Value {
        self.json.clone()
    }
}
