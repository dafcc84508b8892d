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

use super::{
    classes::{ClassReference, ClasslessObject},
    inputs::Inputs,
};
use crate::{ListedRoute, RouteState, RouteTracer};

/// Maximum length of a host, a path or a condition.
const MAX_TEXT_BYTES: usize = 600;

pub(super) struct Reader<'a> {
    lookups: Lookups<'a>,
    rendered: &'a Rendered,
    /// Why routes are missing.
    pub(super) error: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct Sources {
    maps: Vec<FilePath>,
    /// The routes that are in no map.
    routes: Vec<ListedRoute>,
    pub(super) classes: Vec<ClassReference>,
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

    pub(super) fn sources(&mut self) -> Option<Sources> {
        let sources = self.lookups.call("haptic_explain_sources", Value::Null);
        sources.inspect_err(|error| self.error = Some(error.to_string())).ok()
    }

    pub(super) fn read_all(
        &mut self,
        Sources { maps, mut routes, .. }: Sources,
        inputs: &Inputs,
        findings: &BTreeMap<ObjectRef, Vec<Finding>>,
    ) -> Vec<ListedRoute> {
        routes.extend(self.declared(InputEntry::read_all(&maps, self.rendered)));
        let skipped = self.skipped(&inputs.faulty, findings, &routes);
        routes.extend(skipped);
        routes.extend(self.classless(&inputs.classless));

        for route in &mut routes {
            for text in [&mut route.host, &mut route.path]
                .into_iter()
                .chain(&mut route.conditions)
            {
                *text = truncate(text, MAX_TEXT_BYTES);
            }
        }
        routes
    }

    /// Returns only the routes in the selected entries.
    pub(super) fn read_some(&mut self, is_selected: impl Fn(&InputEntry) -> bool) -> Vec<ListedRoute> {
        let Some(sources) = self.sources() else {
            return Vec::new();
        };

        let mut entries = InputEntry::read_all(&sources.maps, self.rendered);
        entries.retain(is_selected);
        self.declared(entries)
    }

    /// Returns the routes in the entries. Those of one entry are in the order in which HAProxy tries them.
    fn declared(&mut self, mut entries: Vec<InputEntry>) -> Vec<ListedRoute> {
        let mut routes: Vec<ListedRoute> = self.call("haptic_explain_routes", &entries);
        entries.sort_by_key(|entry| entry.number);
        routes.sort_by_key(|route| route.entry);

        let mut final_part = None;
        for route in &mut routes {
            let Ok(index) = entries.binary_search_by_key(&route.entry, |entry| entry.number) else {
                continue;
            };
            let entry = &entries[index];
            route.object = entry.object().cloned();
            if final_part.is_some_and(|part| entry.follows(part)) {
                route.declared_state = RouteState::Shadowed;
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
            let worst = own
                .iter()
                .map(|finding| finding.severity)
                .max()
                .unwrap_or(Severity::Warning);
            let has_conflict = own.iter().any(|finding| finding.code == FindingCode::RouteConflict);
            if worst == Severity::Error || has_conflict || !served.contains_key(reference) {
                objects.push(FaultyObject::new(objects.len(), object, worst));
            }
        }

        let named: Vec<(usize, Vec<String>)> = self.call("haptic_explain_skipped", &objects);
        let mut rows = Vec::new();
        for (number, hosts) in named {
            let Some(object) = objects.get(number) else { continue };
            let served = served.entry(object.reference).or_default();
            for host in hosts.into_iter().filter(|host| !is_served(host, served)) {
                rows.push(skipped_row(host, object.reference));
            }
        }
        rows
    }

    /// Returns a row for each host of the objects, or one without a host.
    fn classless(&mut self, classless: &[ClasslessObject]) -> Vec<ListedRoute> {
        let numbered = classless.iter().enumerate();
        let objects: Vec<_> = numbered
            .map(|(number, classless)| FaultyObject::new(number, &classless.object, Severity::Error))
            .collect();

        let named: Vec<(usize, Vec<String>)> = self.call("haptic_explain_skipped", &objects);
        let mut rows = Vec::new();
        for (number, mut hosts) in named {
            let Some(ClasslessObject { object, class }) = classless.get(number) else {
                continue;
            };
            if hosts.is_empty() {
                hosts.push(String::new());
            }
            rows.extend(hosts.into_iter().map(|host| ListedRoute {
                missing_class: Some(class.clone()),
                ..skipped_row(host, object.reference())
            }));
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

fn skipped_row(host: String, object: &ObjectRef) -> ListedRoute {
    ListedRoute {
        host,
        prefix: Some(String::new()),
        object: Some(object.clone()),
        declared_state: RouteState::Skipped,
        ..ListedRoute::default()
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

impl<'a> FaultyObject<'a> {
    fn new(number: usize, object: &'a Arc<Object>, worst: Severity) -> Self {
        let reference = object.reference();
        let annotations = field(object, &["metadata", "annotations"]);
        let keys: Vec<_> = annotations.as_object().into_iter().flat_map(|all| all.keys()).collect();
        let json = json!({
            "owner": number,
            "kind": &*reference.kind,
            "spec": field(object, &["spec"]),
            "annotations": keys,
            "has_error": worst == Severity::Error,
        });
        Self {
            number,
            reference,
            bytes: json.to_string().len(),
            json,
        }
    }
}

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
