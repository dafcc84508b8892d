//! Keeps the lines of each owner, and reads those of an owner again if its entries or its facts change.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use haptic_model::{Digest, FileKind, Framer, ObjectRef, Rendered, traits::RouteListOptions};
use haptic_route_reader::{ObjectReader, ReadError, RouteListSources};
use haptic_store::{Object, Snapshot};
use route_list::{Action, DeclaredRoute};

use super::{
    declarations::{self, Declaration, Declarations, Owner},
    file::{OversizedOwner, RouteFile},
    host_owners::HostOwners,
    line::RouteLine,
    metadata::{Namespace, ObjectFacts},
};
use crate::lookups::{Lookups, certificates::Certificates};

pub(super) const NAMESPACE_KIND: &str = "Namespace";
const NAMESPACE_RESOURCE: &str = "namespaces";
/// One owner's lines may take this fraction of the list's limit.
const OWNER_SHARE: u64 = 8;
/// If the whole list is over its limit, owners with more than this fraction of it are omitted, the largest first.
const LARGE_OWNER_SHARE: u64 = 256;

/// A route list with its inputs.
pub(super) struct Listing {
    pub(super) sources: RouteListSources,
    pub(super) file: Arc<RouteFile>,
    rendered: Rendered,
    snapshot: Arc<Snapshot>,
    index: OwnerIndex,
}

#[derive(Default)]
struct OwnerIndex {
    owners: BTreeMap<Arc<Owner>, OwnerRoutes>,
    /// The declarations whose keys an older object holds.
    lost: Declarations,
    namespaces: HashMap<Arc<str>, Arc<Object>>,
    host_owners: HostOwners,
}

#[derive(Default)]
struct OwnerRoutes {
    declarations: BTreeSet<Arc<Declaration>>,
    /// `None` until it is found, and for the configuration itself.
    object: Option<Arc<Object>>,
    facts: Option<Arc<ObjectFacts>>,
    /// Empty if they are larger than one owner's share.
    lines: Vec<Arc<RouteLine>>,
    /// The size of the lines, or a size above that share.
    bytes: u64,
}

type OwnerSet = BTreeSet<Arc<Owner>>;

// === impl Listing ===

impl Listing {
    pub(super) fn build(
        mut previous: Option<Self>,
        sources: RouteListSources,
        options: &RouteListOptions,
        rendered: &Rendered,
        snapshot: &Arc<Snapshot>,
        lookups: &Lookups<'_>,
    ) -> Self {
        let mut index = previous
            .as_mut()
            .map_or_default(|previous| std::mem::take(&mut previous.index));
        let earlier_render = previous.as_ref().map(|previous| &previous.rendered);
        let earlier_snapshot = previous.as_ref().map(|previous| &*previous.snapshot);

        let mut changed = index.update_declarations(&sources, earlier_render, rendered);
        let with_new_objects = index.update_objects(&changed, earlier_snapshot, snapshot);
        changed.extend(index.update_facts(with_new_objects, options, snapshot));

        let mut certificates = Certificates::new(rendered);
        let has_new_host_owners = index.host_owners.update(rendered);
        index.read_lines(&changed, &sources, options, lookups, &mut certificates);
        let has_new_certificates = earlier_render.is_some_and(|earlier| certificates_differ(earlier, rendered));
        let may_have_outdated_lines = has_new_certificates || has_new_host_owners;
        if may_have_outdated_lines {
            for line in index.owners.values_mut().flat_map(|routes| &mut routes.lines) {
                if (has_new_certificates && line.has_other_certificates(&mut certificates))
                    || (has_new_host_owners && line.has_other_host_owner(&index.host_owners))
                {
                    *line = Arc::new(line.refreshed(&index.host_owners, &mut certificates));
                }
            }
        }

        let context = context_digest(&sources, rendered);
        let file = match previous.map(|previous| previous.file) {
            Some(file) if changed.is_empty() && !may_have_outdated_lines && file.context == context => file,
            earlier => {
                let configuration = Arc::default();
                let line =
                    |route| RouteLine::new(&configuration, None, Arc::clone(route), None, None, &mut certificates);
                let mut lines: Vec<_> = sources.routes.iter().map(line).map(Arc::new).collect();
                let oversized = index.oversized(options.max_bytes);
                lines.reserve(
                    earlier
                        .as_ref()
                        .map_or(0, |earlier| earlier.lines.len() + changed.len()),
                );
                for (owner, routes) in &index.owners {
                    if oversized.iter().all(|oversized| oversized.owner != *owner) {
                        lines.extend_from_slice(&routes.lines);
                    }
                }
                let has_maps = sources.maps.iter().any(|map| rendered.files.contains_key(map));
                Arc::new(RouteFile {
                    oversized,
                    context,
                    has_maps,
                    ..RouteFile::new(lines, earlier.as_deref())
                })
            }
        };
        Self {
            sources,
            file,
            rendered: rendered.clone(),
            snapshot: Arc::clone(snapshot),
            index,
        }
    }
}

fn certificates_differ(earlier: &Rendered, rendered: &Rendered) -> bool {
    use imbl::ordmap::DiffItem::{Add, Remove, Update};
    earlier.plan.files.diff(&rendered.plan.files).any(
        |(Add(_, file) | Remove(_, file) | Update { new: (_, file), .. })| {
            matches!(file.kind, FileKind::Cert | FileKind::CrtList)
        },
    )
}

/// Returns a route without access control, so that a rule that requires any rejects the owner.
fn unreadable_route(owner: &Owner, error: &ReadError) -> DeclaredRoute {
    let object = owner.object.as_ref().map(ToString::to_string);
    tracing::warn!(%error, object, "a route cannot be read, so the route list has it as unprotected");
    DeclaredRoute::default()
}

/// Returns the digest of all that a route depends on besides its owner, its entries and the certificates.
fn context_digest(sources: &RouteListSources, rendered: &Rendered) -> Digest {
    let mut framer = Framer::default();
    framer.field(serde_json::to_string(&sources.settings).expect("the settings are texts and lists"));
    for file in sources
        .context
        .iter()
        .filter_map(|[searched, _]| rendered.files.get(searched))
    {
        framer.field(file.digest.as_bytes());
    }
    framer.finish()
}

// === impl OwnerIndex ===

impl OwnerIndex {
    /// Applies the changes of the maps, and returns the owners whose routes must be read again.
    fn update_declarations(
        &mut self,
        sources: &RouteListSources,
        earlier: Option<&Rendered>,
        rendered: &Rendered,
    ) -> OwnerSet {
        let mut changed = OwnerSet::new();
        for map in &sources.maps {
            let (before, after) = declarations::read_changed_entries(map, earlier, rendered);
            self.replace_declarations(&before, &after, &mut changed);
        }
        let lost = declarations::read_lost_entries(&sources.maps, rendered);
        let lost_before = std::mem::take(&mut self.lost);
        self.replace_declarations(&lost_before, &lost, &mut changed);
        self.lost = lost;

        for owner in &changed {
            if self
                .owners
                .get(owner)
                .is_some_and(|routes| routes.declarations.is_empty())
            {
                self.owners.remove(owner);
            }
        }
        for [searched, map] in &sources.context {
            let digest = |rendered: &Rendered| rendered.files.get(searched).map(|file| file.digest);
            if earlier.is_some_and(|earlier| digest(earlier) != digest(rendered)) {
                let reads_map = |routes: &OwnerRoutes| routes.declarations.iter().any(|entry| entry.map == *map);
                let readers = self.owners.iter().filter(|(_, routes)| reads_map(routes));
                changed.extend(readers.map(|(owner, _)| Arc::clone(owner)));
            }
        }
        changed
    }

    fn replace_declarations(&mut self, before: &Declarations, after: &Declarations, changed: &mut OwnerSet) {
        for (owner, declaration) in before.difference(after) {
            self.owners
                .get_mut(owner)
                .map(|routes| routes.declarations.remove(declaration));
            changed.insert(Arc::clone(owner));
        }
        for (owner, declaration) in after.difference(before) {
            self.owners
                .entry(Arc::clone(owner))
                .or_default()
                .declarations
                .insert(Arc::clone(declaration));
            changed.insert(Arc::clone(owner));
        }
    }

    /// Finds the objects of new owners, and returns the owners whose object or Namespace is new or has changed.
    fn update_objects(&mut self, changed: &OwnerSet, earlier: Option<&Snapshot>, snapshot: &Snapshot) -> OwnerSet {
        let mut updated = OwnerSet::new();
        let objects: Vec<_> = match earlier {
            Some(earlier) => snapshot
                .resources()
                .flat_map(|name| snapshot.changed_objects(earlier, name))
                .collect(),
            None => snapshot.objects_by_kind(NAMESPACE_KIND).cloned().collect(),
        };
        let mut namespaces = BTreeSet::new();
        for object in &objects {
            self.set_object(object, &mut updated);
            if &*object.reference().kind == NAMESPACE_KIND {
                namespaces.insert(&object.reference().name);
                self.namespaces
                    .insert(Arc::clone(&object.reference().name), Arc::clone(object));
            }
        }
        // The changed objects do not include the deleted ones.
        let deleted = self.remove_deleted_namespaces(snapshot);
        namespaces.extend(&deleted);
        if !namespaces.is_empty() {
            let is_inside = |object: &ObjectRef| namespaces.contains(&object.namespace);
            updated.extend(
                self.owners
                    .keys()
                    .filter(|owner| owner.object.as_ref().is_some_and(is_inside))
                    .cloned(),
            );
        }

        // A snapshot has no index by name, so the owners that have not changed themselves cost a scan of their kind.
        let is_unread = |owner: &&Arc<Owner>| self.owners.get(*owner).is_some_and(|routes| routes.object.is_none());
        let unread: BTreeSet<&ObjectRef> = changed
            .iter()
            .filter(is_unread)
            .filter_map(|owner| owner.object.as_ref())
            .collect();
        let kinds: BTreeSet<_> = unread.iter().map(|object| &object.kind).collect();
        for object in kinds.into_iter().flat_map(|kind| snapshot.objects_by_kind(kind)) {
            if unread.contains(object.reference()) {
                self.set_object(object, &mut updated);
            }
        }
        updated
    }

    fn remove_deleted_namespaces(&mut self, snapshot: &Snapshot) -> Vec<Arc<str>> {
        if snapshot.objects_by_kind(NAMESPACE_KIND).count() == self.namespaces.len() {
            return Vec::new();
        }
        let existing: BTreeSet<_> = snapshot
            .objects_by_kind(NAMESPACE_KIND)
            .map(|object| &object.reference().name)
            .collect();
        self.namespaces
            .extract_if(|name, _| !existing.contains(name))
            .map(|(name, _)| name)
            .collect()
    }

    fn set_object(&mut self, object: &Arc<Object>, updated: &mut OwnerSet) {
        let first = Owner {
            object: Some(object.reference().clone()),
            unit: None,
        };
        let units = self
            .owners
            .range_mut::<Owner, _>(&first..)
            .take_while(|(owner, _)| owner.object == first.object);
        for (owner, routes) in units {
            routes.object = Some(Arc::clone(object));
            updated.insert(Arc::clone(owner));
        }
    }

    /// Reads the facts of these owners, and returns those whose facts were different.
    fn update_facts(&mut self, mut owners: OwnerSet, options: &RouteListOptions, snapshot: &Snapshot) -> OwnerSet {
        let watches_namespaces = snapshot.arity(NAMESPACE_RESOURCE).is_some();
        owners.retain(|owner| {
            let Some(OwnerRoutes {
                object: Some(object),
                facts,
                ..
            }) = self.owners.get_mut(owner)
            else {
                return false;
            };
            let namespace = if watches_namespaces {
                Namespace::Watched(self.namespaces.get(&object.reference().namespace))
            } else {
                Namespace::NotWatched
            };
            let current = ObjectFacts::read(object, namespace, options);
            let differs = facts.as_deref() != Some(&current);
            if differs {
                *facts = Some(Arc::new(current));
            }
            differs
        });
        owners
    }

    /// Reads the entries of the changed owners, and replaces their lines.
    fn read_lines(
        &mut self,
        changed: &OwnerSet,
        sources: &RouteListSources,
        options: &RouteListOptions,
        lookups: &Lookups<'_>,
        certificates: &mut Certificates<'_>,
    ) {
        let owner_limit = options.max_bytes / OWNER_SHARE;
        for owner in changed {
            let Some(routes) = self.owners.get_mut(owner) else {
                continue;
            };
            routes.lines.clear();
            routes.bytes = 0;

            let numbered = routes.declarations.iter().enumerate();
            let entries: Vec<_> = numbered
                .map(|(number, declaration)| declaration.to_entry(number))
                .collect();
            let fields = routes.facts.as_ref().map(|facts| &facts.fields);
            let reader = ObjectReader::new(lookups, &sources.settings, &entries, fields);

            'entries: for (declaration, entry) in routes.declarations.iter().zip(&entries) {
                for route in reader
                    .read(entry)
                    .unwrap_or_else(|error| vec![unreadable_route(owner, &error)])
                {
                    let host_namespace = self.host_owners.host_of(owner.object.as_ref(), &route.route).cloned();
                    let line = RouteLine::new(
                        owner,
                        routes.facts.clone(),
                        Arc::new(route),
                        Some(Arc::clone(declaration)),
                        host_namespace,
                        certificates,
                    );

                    routes.bytes += line.text.len() as u64;
                    if routes.bytes > owner_limit {
                        routes.lines = Vec::new();
                        break 'entries;
                    }
                    routes.lines.push(Arc::new(line));
                }
            }
        }
    }

    /// Returns the owners without which the list fits into its limit.
    fn oversized(&self, max_bytes: u64) -> Vec<OversizedOwner> {
        let mut total = 0;
        let mut large = Vec::new();
        for (owner, routes) in &self.owners {
            total += routes.bytes;
            if routes.bytes > max_bytes / LARGE_OWNER_SHARE {
                large.push((owner, routes));
            }
        }

        // What remains of an owner that is already skipped goes first, so that it displaces no other.
        let is_served = |routes: &OwnerRoutes| {
            routes
                .lines
                .iter()
                .any(|line| matches!(line.action(), Action::Forward | Action::Redirect))
        };
        large.sort_by_key(|(_, routes)| (is_served(routes), std::cmp::Reverse(routes.bytes)));
        let mut oversized = Vec::new();
        for (owner, routes) in large {
            if routes.bytes <= max_bytes / OWNER_SHARE && total <= max_bytes {
                continue;
            }
            total -= routes.bytes;
            oversized.push(OversizedOwner {
                owner: Arc::clone(owner),
                declarations: routes.declarations.iter().cloned().collect(),
            });
        }
        oversized
    }
}
