//! Reads the rows of the list from the entries of the route maps, and from the objects with findings.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use haptic_model::{Finding, FindingCode, ObjectRef, Rendered, Severity};
use haptic_pipeline::{lookups::Lookups, routes::InputEntry};
use haptic_route_reader::{EntryDecoder, ReadError, read_bounded, route_maps};
use haptic_store::Object;
use haptic_util::truncate;

use super::{classes::ClasslessObject, inputs::Inputs, rows, skipped};
use crate::{ListedRoute, RouteState};

/// Maximum length of a host, a path or a condition.
const MAX_TEXT_BYTES: usize = 600;

pub(super) struct Reader<'a> {
    lookups: Lookups<'a>,
    rendered: &'a Rendered,
    /// Why routes are missing.
    pub(super) error: Option<String>,
}

// === impl Reader ===

impl<'a> Reader<'a> {
    pub(super) fn new(rendered: &'a Rendered) -> Self {
        Self {
            lookups: Lookups::new(rendered),
            rendered,
            error: None,
        }
    }

    pub(super) fn read_all(
        &mut self,
        inputs: &Inputs,
        findings: &BTreeMap<ObjectRef, Vec<Finding>>,
    ) -> Vec<ListedRoute> {
        let mut routes = Vec::new();
        match read_bounded(&self.lookups, rows::services) {
            Ok(services) => routes.extend(services),
            Err(error) => self.record(None, &error),
        }
        routes.extend(self.read_some(|_| true));

        let skipped = skipped_rows(&inputs.faulty, findings, &routes);
        routes.extend(skipped);
        routes.extend(classless_rows(&inputs.classless));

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
        let mut entries = InputEntry::read_all(&route_maps(), self.rendered);
        entries.retain(is_selected);
        self.declared(entries)
    }

    /// Returns the routes in the entries. Those of one entry are in the order in which HAProxy tries them.
    fn declared(&mut self, mut entries: Vec<InputEntry>) -> Vec<ListedRoute> {
        let mut routes: Vec<ListedRoute> = Vec::new();
        for own in entries.chunk_by(|first, second| first.owner_number == second.owner_number) {
            routes.extend(self.read_object(own));
        }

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

    /// Returns the routes in the entries of one object, which are sorted by key. An error costs only one key.
    fn read_object(&mut self, own: &[InputEntry]) -> Vec<ListedRoute> {
        let entries: Vec<_> = own.iter().map(InputEntry::to_declared).collect();
        let decoder = EntryDecoder::new(&entries);

        let mut routes = Vec::new();
        for same_key in entries.chunk_by(|first, second| first.key == second.key) {
            match read_bounded(&self.lookups, |render| rows::read(render, &decoder, same_key)) {
                Ok(found) => routes.extend(found),
                Err(error) => self.record(own[0].object(), &error),
            }
        }
        routes
    }

    /// Keeps the first error.
    fn record(&mut self, object: Option<&ObjectRef>, error: &ReadError) {
        if self.error.is_none() {
            let object = object.map_or_else(|| "the configuration".to_owned(), ToString::to_string);
            self.error = Some(format!("cannot read a route of {object}: {error}"));
        }
    }
}

/// Returns a row for each host that an object with findings names, but for which it has no route.
fn skipped_rows(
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

    let mut rows = Vec::new();
    for object in faulty {
        let reference = object.reference();
        let own = findings.get(reference).map_or(&[][..], Vec::as_slice);
        let worst = own
            .iter()
            .map(|finding| finding.severity)
            .max()
            .unwrap_or(Severity::Warning);
        let has_conflict = own.iter().any(|finding| finding.code == FindingCode::RouteConflict);
        if worst != Severity::Error && !has_conflict && served.contains_key(reference) {
            continue;
        }

        let served = served.entry(reference).or_default();
        for host in skipped::hosts(object, worst) {
            if !is_served(&host, served) {
                rows.push(skipped_row(host, reference));
            }
        }
    }
    rows
}

/// Returns a row for each host of the objects, or one without a host.
fn classless_rows(classless: &[ClasslessObject]) -> Vec<ListedRoute> {
    let mut rows = Vec::new();
    for ClasslessObject { object, class } in classless {
        let mut hosts = skipped::hosts(object, Severity::Error);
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

fn skipped_row(host: String, object: &ObjectRef) -> ListedRoute {
    ListedRoute {
        host,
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
