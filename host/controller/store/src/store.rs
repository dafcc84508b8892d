//! The mutable store, from which snapshots are taken.

mod unmatched;
mod versions;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use haptic_model::{Finding, FindingCode, ObjectRef, SourceLocation};
use serde_json::{Value, json};
use thiserror::Error;

use crate::{
    BodyReader, Extent, FieldLines, HttpContents, Interner, Object, Packed, RawChange, RawKey, RawObject, Snapshot,
    WatchedResource,
    bodies::BodyCache,
    snapshot::{Key, ResourceState},
};

/// The pruned, compacted and indexed objects of all watched resources.
///
/// Updating an object copies only the tree nodes on its path and shares the rest with earlier snapshots. An object
/// whose content is unchanged keeps its serial.
pub struct Store {
    resources: Vec<Resource>,
    /// Objects of a watched kind in an API version that no resource watches.
    wrong_versions: BTreeMap<RawKey, WrongVersion>,
    unmatched: unmatched::Unmatched,
    interner: Interner,
    snapshot: Arc<Snapshot>,
}

/// The resources and objects that a write changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changed {
    /// The resources with a new revision.
    pub resources: BTreeSet<Arc<str>>,
    /// The objects that were added, changed or removed.
    pub objects: BTreeSet<ObjectRef>,
}

/// A snapshot with proposed changes applied, which does not affect the store.
#[derive(Clone, Debug)]
pub struct Overlay {
    pub snapshot: Arc<Snapshot>,
    /// Findings about proposed objects that would be skipped.
    pub findings: Vec<Finding>,
}

#[derive(Debug, Error)]
#[error("no watched resource is named `{0}`")]
pub struct UnknownResource(String);

struct Resource {
    spec: WatchedResource,
    entries: HashMap<NamespacedName, StoredEntry>,
    /// Findings about skipped objects.
    findings: BTreeMap<NamespacedName, Finding>,
    state: ResourceState,
}

#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct NamespacedName {
    namespace: Arc<str>,
    name: Arc<str>,
}

struct StoredEntry {
    key: Key,
    object: Arc<Object>,
    raw: u64,
    field_lines: Option<FieldLines>,
}

#[derive(PartialEq)]
struct WrongVersion {
    /// The resource that was meant to read the object.
    resource: Arc<str>,
    finding: Finding,
}

/// The result of preparing an object for storage.
enum ShapeOutcome {
    /// The object does not match the selectors.
    NotSelected,
    Skipped(Finding),
    Object {
        key: Key,
        reference: ObjectRef,
        source: Option<SourceLocation>,
        fields: Arc<Packed>,
    },
}

// === impl Store ===

impl Store {
    /// Creates an empty store. Resource names must be unique.
    pub fn new(resources: Vec<WatchedResource>) -> Self {
        let mut resources: Vec<Resource> = resources.into_iter().map(Resource::new).collect();
        resources.sort_by(|a, b| a.spec.name.cmp(&b.spec.name));
        let mut store = Self {
            resources,
            wrong_versions: BTreeMap::new(),
            unmatched: unmatched::Unmatched::default(),
            interner: Interner::default(),
            snapshot: Arc::default(),
        };
        store.publish(&Changed::default());
        store
    }

    /// Creates an empty store for a source that delivers only the metadata of on-demand resources. `reader` fetches the
    /// rest when a template reads an object.
    pub fn on_demand(resources: Vec<WatchedResource>, reader: Arc<dyn BodyReader>) -> Self {
        let mut store = Self::new(resources);
        let bodies = BodyCache::new(reader, store.resources().cloned());
        Arc::make_mut(&mut store.snapshot).bodies = Some(Arc::new(bodies));
        store
    }

    /// Builds a snapshot from template test fixtures, keyed by resource name. A missing `apiVersion` or `kind` is
    /// filled in. Objects that cannot be stored or do not match the selectors are reported as findings.
    pub fn fixture(
        resources: Vec<WatchedResource>,
        objects: &BTreeMap<String, Vec<Value>>,
    ) -> (Arc<Snapshot>, Vec<Finding>) {
        let mut store = Self::new(resources);
        let mut findings = Vec::new();
        for (name, objects) in objects {
            let Some(index) = store
                .resources
                .iter()
                .position(|resource| *resource.spec.name == **name)
            else {
                let message = format!("the fixtures refer to `{name}`, which is not a watched resource");
                findings.push(Finding::error(FindingCode::ConfigInvalid, message));
                continue;
            };
            for (position, object) in objects.iter().enumerate() {
                let Some(raw) = store.resources[index].spec.complete(object, name, position) else {
                    let message = format!("fixture {position} of `{name}` has no metadata.name");
                    findings.push(Finding::error(FindingCode::ConfigInvalid, message));
                    continue;
                };
                let resource = &mut store.resources[index];
                if resource.spec.owns(&raw) {
                    resource.upsert(&raw, &mut store.interner, &mut Changed::default());
                } else {
                    let message = format!("skipping fixture that `{name}` would not select");
                    let finding = Finding::warning(FindingCode::ConfigInvalid, message);
                    findings.push(finding.about(Some(raw.reference())));
                }
            }
        }
        findings.extend(store.findings());
        store.publish(&Changed {
            resources: store.names(),
            ..Changed::default()
        });
        (store.snapshot, findings)
    }

    /// Returns the current snapshot.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        Arc::clone(&self.snapshot)
    }

    /// Replaces the content that templates read with `http.fetch`.
    pub fn set_http(&mut self, contents: HttpContents) {
        Arc::make_mut(&mut self.snapshot).http = contents;
    }

    pub fn resources(&self) -> impl Iterator<Item = &WatchedResource> {
        self.resources.iter().map(|resource| &resource.spec)
    }

    /// Returns the sorted findings about all currently skipped objects.
    pub fn findings(&self) -> Vec<Finding> {
        let mut findings: Vec<_> = self
            .resources
            .iter()
            .flat_map(|resource| resource.findings.values().cloned())
            .collect();
        findings.extend(self.wrong_versions.values().map(|wrong| wrong.finding.clone()));
        findings.extend(self.unmatched_resources().cloned());
        findings.sort();
        findings
    }

    /// Returns the findings about watched resources that match no kind in the manifests.
    pub fn unmatched_resources(&self) -> impl Iterator<Item = &Finding> {
        self.unmatched.findings()
    }

    /// Points findings about objects from files at their manifests. The previous location moves into the message.
    #[must_use]
    pub fn locate(&self, mut findings: Vec<Finding>) -> Vec<Finding> {
        for finding in &mut findings {
            // These codes already have the exact position.
            if matches!(
                finding.code,
                FindingCode::InvalidManifest | FindingCode::DuplicateObject
            ) {
                continue;
            }
            let Some(entry) = finding.object.as_ref().and_then(|object| self.entry(object)) else {
                continue;
            };
            let Some(source) = entry.object.source() else { continue };
            let line = entry
                .field_lines
                .as_ref()
                .and_then(|lines| lines.line(&finding.field_segments()));
            let location = SourceLocation {
                line: line.unwrap_or(source.line),
                column: 0,
                ..source
            };
            if let Some(template) = finding.location.replace(location) {
                finding.message.push_str(&format!(" (template at {template})"));
            }
        }
        findings
    }

    /// Applies changes to every resource that they belong to.
    pub fn sync(&mut self, changes: &[RawChange]) -> Changed {
        let mut changed = Changed::default();
        for resource in &mut self.resources {
            for change in changes {
                resource.change(change, &mut self.interner, &mut changed);
            }
        }
        for change in changes {
            self.check_version(change, &mut changed);
        }
        self.unmatched.update(changes, &self.resources, &mut changed);
        self.publish(&changed);
        changed
    }

    /// Applies changes to a single resource.
    pub fn apply(&mut self, resource: &str, changes: &[RawChange]) -> Result<Changed, UnknownResource> {
        let mut changed = Changed::default();
        let index = self.index(resource)?;
        for change in changes {
            self.resources[index].change(change, &mut self.interner, &mut changed);
        }
        self.publish(&changed);
        Ok(changed)
    }

    /// Replaces all objects of a resource.
    pub fn replace_all(&mut self, resource: &str, objects: &[Arc<RawObject>]) -> Result<Changed, UnknownResource> {
        let mut changed = Changed::default();
        let index = self.index(resource)?;
        let resource = &mut self.resources[index];
        let kept: HashSet<NamespacedName> = objects
            .iter()
            .map(|object| NamespacedName::from_object(object))
            .collect();
        let removed: Vec<NamespacedName> = resource
            .existing()
            .filter(|identity| !kept.contains(identity))
            .collect();
        for identity in removed {
            resource.remove(&identity, &mut changed);
        }
        for object in objects {
            resource.change(&RawChange::Upsert(Arc::clone(object)), &mut self.interner, &mut changed);
        }
        self.publish(&changed);
        Ok(changed)
    }

    /// Returns a snapshot with the changes applied, without modifying the store. A change can move an object into or
    /// out of a resource's selection. Each object may appear at most once per resource.
    pub fn overlay(&mut self, changes: &[(Arc<str>, RawChange)]) -> Result<Overlay, UnknownResource> {
        let mut snapshot = Snapshot::clone(&self.snapshot);
        let mut findings = Vec::new();
        for (name, change) in changes {
            let index = self.index(name)?;
            let resource = &self.resources[index];
            let state = snapshot.resources.get(name).expect("every resource has a state");
            let proposed = resource.overlaid(state, change, &mut self.interner, &mut findings);
            if let Some(state) = proposed {
                snapshot.resources.insert(Arc::clone(name), Arc::new(state));
            }
        }
        self.interner.sweep();
        findings.sort();
        Ok(Overlay {
            snapshot: Arc::new(snapshot),
            findings,
        })
    }

    fn entry(&self, object: &ObjectRef) -> Option<&StoredEntry> {
        let identity = NamespacedName {
            namespace: Arc::clone(&object.namespace),
            name: Arc::clone(&object.name),
        };
        let mut entries = self
            .resources
            .iter()
            .filter_map(|resource| resource.entries.get(&identity));
        entries.find(|entry| entry.object.reference() == object)
    }

    /// Updates the finding about the object's API version. This counts as a change, because findings are published with
    /// a render.
    fn check_version(&mut self, change: &RawChange, changed: &mut Changed) {
        let (key, wrong) = match change {
            RawChange::Delete(key) => (key.clone(), None),
            RawChange::Upsert(object) => {
                let is_watched = self
                    .resources()
                    .any(|spec| spec.serves(&object.api_version, &object.kind));
                let wrong = self.resources().filter(|_| !is_watched).find_map(|spec| {
                    Some(WrongVersion {
                        resource: Arc::clone(&spec.name),
                        finding: versions::mismatch(spec, object)?,
                    })
                });
                (object.key(), wrong)
            }
        };
        if self.wrong_versions.get(&key) == wrong.as_ref() {
            return;
        }
        let previous = self.wrong_versions.remove(&key);
        let object = ObjectRef::new(&key.kind, &key.namespace, &key.name);
        for WrongVersion { resource, .. } in previous.iter().chain(&wrong) {
            changed.note(resource, &object);
        }
        self.wrong_versions.extend(wrong.map(|wrong| (key, wrong)));
    }

    fn index(&self, name: &str) -> Result<usize, UnknownResource> {
        let found = self.resources.iter().position(|resource| *resource.spec.name == *name);
        found.ok_or_else(|| UnknownResource(name.to_owned()))
    }

    fn names(&self) -> BTreeSet<Arc<str>> {
        self.resources
            .iter()
            .map(|resource| Arc::clone(&resource.spec.name))
            .collect()
    }

    fn publish(&mut self, changed: &Changed) {
        let mut snapshot = Snapshot::clone(&self.snapshot);
        for resource in &mut self.resources {
            let name = &resource.spec.name;
            if changed.resources.contains(name) || !snapshot.resources.contains_key(name) {
                resource.state.revision = next();
                snapshot
                    .resources
                    .insert(Arc::clone(name), Arc::new(resource.state.clone()));
            }
        }
        self.snapshot = Arc::new(snapshot);
        self.interner.sweep();
    }
}

// === impl Resource ===

impl Resource {
    fn new(spec: WatchedResource) -> Self {
        let state = ResourceState::new(spec.arity(), spec.has_on_demand_objects(), next());
        Self {
            spec,
            entries: HashMap::new(),
            findings: BTreeMap::new(),
            state,
        }
    }

    fn existing(&self) -> impl Iterator<Item = NamespacedName> + '_ {
        self.entries.keys().chain(self.findings.keys()).cloned()
    }

    fn change(&mut self, change: &RawChange, interner: &mut Interner, changed: &mut Changed) {
        match change {
            RawChange::Upsert(object) if self.spec.serves(&object.api_version, &object.kind) => {
                self.upsert(object, interner, changed);
            }
            // The object is now in a version that this resource does not watch, so remove it.
            RawChange::Upsert(object) if self.spec.serves_group(object.group(), &object.kind) => {
                self.remove(&NamespacedName::from_object(object), changed);
            }
            RawChange::Delete(key) if self.spec.serves_group(&key.group, &key.kind) => {
                self.remove(&NamespacedName::named(key), changed);
            }
            RawChange::Upsert(_) | RawChange::Delete(_) => {}
        }
    }

    fn upsert(&mut self, raw: &RawObject, interner: &mut Interner, changed: &mut Changed) {
        let identity = NamespacedName {
            namespace: interner.name(&raw.namespace),
            name: Arc::clone(&raw.name),
        };
        if self
            .entries
            .get(&identity)
            .is_some_and(|entry| entry.raw == raw.serial())
        {
            return;
        }
        let (key, reference, source, fields) = match self.shape(raw, interner) {
            ShapeOutcome::NotSelected => return self.remove(&identity, changed),
            ShapeOutcome::Skipped(finding) => {
                if self.findings.get(&identity) != Some(&finding) {
                    self.remove(&identity, changed);
                    // Findings are published with a render, so a new one must cause a render.
                    changed.note(&self.spec.name, &raw.reference());
                    self.findings.insert(identity, finding);
                }
                return;
            }
            ShapeOutcome::Object {
                key,
                reference,
                source,
                fields,
            } => (key, reference, source, fields),
        };
        self.findings.remove(&identity);
        let version = (raw.extent() == Extent::Metadata).then(|| raw.resource_version());
        if let Some(entry) = self.entries.get_mut(&identity)
            && entry.key == key
            && entry.object.partial_version() == version
            && entry.object.same_content(&fields)
        {
            entry.object.moved_to(source);
            entry.raw = raw.serial();
            entry.field_lines.clone_from(&raw.field_lines);
            return;
        }
        changed.note(&self.spec.name, &reference);
        let object = Arc::new(match version {
            Some(version) => Object::partial(reference, next(), version, fields),
            None => Object::new(reference, next(), source, fields),
        });
        let entry = StoredEntry {
            key: key.clone(),
            object: Arc::clone(&object),
            raw: raw.serial(),
            field_lines: raw.field_lines.clone(),
        };
        if let Some(previous) = self.entries.insert(identity, entry)
            && previous.key != key
        {
            self.state.objects.remove(&previous.key);
        }
        self.state.objects.insert(key, object);
    }

    /// Applies the selectors, computes the index key and prunes the object.
    fn shape(&self, raw: &RawObject, interner: &mut Interner) -> ShapeOutcome {
        let mut value = raw.value();
        if !self.spec.selects(&raw.namespace, &value) {
            return ShapeOutcome::NotSelected;
        }
        let reference = ObjectRef {
            kind: interner.name(&raw.kind),
            namespace: interner.name(&raw.namespace),
            name: Arc::clone(&raw.name),
        };
        // Compute the key before pruning, because an ignored field may still be part of it.
        let key = match self.key(&reference, &value) {
            Ok(key) => key,
            Err(message) => {
                let finding = Finding::warning(FindingCode::InvalidValue, message)
                    .about(Some(reference))
                    .at(Arc::clone(&raw.source.file), raw.source.line, raw.source.column);
                return ShapeOutcome::Skipped(finding);
            }
        };
        self.spec.prune(&mut value);
        if !value.is_object() {
            return ShapeOutcome::NotSelected;
        }
        let fields = interner.pack(&value);
        let source = Some(raw.source.clone()).filter(|source| !source.file.is_empty());
        ShapeOutcome::Object {
            key,
            reference,
            source,
            fields,
        }
    }

    /// Returns `state` with the change applied, or `None` if the change has no effect.
    fn overlaid(
        &self,
        state: &ResourceState,
        change: &RawChange,
        interner: &mut Interner,
        findings: &mut Vec<Finding>,
    ) -> Option<ResourceState> {
        let (identity, shaping) = match change {
            RawChange::Upsert(object) if self.spec.serves(&object.api_version, &object.kind) => {
                (NamespacedName::from_object(object), self.shape(object, interner))
            }
            RawChange::Delete(key) if self.spec.serves_group(&key.group, &key.kind) => {
                (NamespacedName::named(key), ShapeOutcome::NotSelected)
            }
            RawChange::Upsert(_) | RawChange::Delete(_) => return None,
        };
        let existing = self.entries.get(&identity);
        let object = match shaping {
            ShapeOutcome::NotSelected => None,
            ShapeOutcome::Skipped(finding) => {
                findings.push(finding);
                None
            }
            ShapeOutcome::Object {
                key,
                reference,
                source,
                fields,
            } => {
                // A metadata-only entry cannot show that the body is unchanged.
                let same = |existing: &StoredEntry| {
                    existing.object.partial_version().is_none() && existing.object.same_content(&fields)
                };
                if existing.is_some_and(|existing| existing.key == key && same(existing)) {
                    return None;
                }
                Some((key, Arc::new(Object::new(reference, next(), source, fields))))
            }
        };
        if object.is_none() && existing.is_none() {
            return None;
        }
        let mut proposed = ResourceState {
            revision: next(),
            ..state.clone()
        };
        if let Some(existing) = existing {
            proposed.objects.remove(&existing.key);
        }
        if let Some((key, object)) = object {
            proposed.objects.insert(key, object);
        }
        Some(proposed)
    }

    fn remove(&mut self, identity: &NamespacedName, changed: &mut Changed) {
        if let Some(object) = self.findings.remove(identity).and_then(|finding| finding.object) {
            changed.note(&self.spec.name, &object);
        }
        if let Some(entry) = self.entries.remove(identity) {
            self.state.objects.remove(&entry.key);
            changed.note(&self.spec.name, entry.object.reference());
        }
    }

    fn key(&self, reference: &ObjectRef, value: &Value) -> Result<Key, String> {
        let namespace = Arc::clone(&reference.namespace);
        let name = Arc::clone(&reference.name);
        if self.spec.index_by.is_empty() {
            return Ok(Key::new([Arc::clone(&namespace), Arc::clone(&name)], namespace, name));
        }
        let mut components = Vec::with_capacity(self.spec.index_by.len());
        for path in &self.spec.index_by {
            let component: Arc<str> = match path.find(value).first() {
                Some(Value::String(text)) if **text == *namespace => Arc::clone(&namespace),
                Some(Value::String(text)) if **text == *name => Arc::clone(&name),
                Some(Value::String(text)) => text.as_str().into(),
                Some(scalar @ (Value::Number(_) | Value::Bool(_))) => scalar.to_string().into(),
                Some(Value::Null) | None => {
                    return Err(format!(
                        "skipped in `{}`: the object has no `{path}`, which `indexBy` requires",
                        self.spec.name
                    ));
                }
                Some(Value::Array(_) | Value::Object(_)) => {
                    return Err(format!(
                        "skipped in `{}`: the object's `{path}` is not a scalar value, which `indexBy` requires",
                        self.spec.name
                    ));
                }
            };
            components.push(component);
        }
        Ok(Key::new(components, namespace, name))
    }
}

// === impl WatchedResource ===

impl WatchedResource {
    /// Converts a fixture into an object of this resource, filling in `apiVersion` and `kind`.
    fn complete(&self, object: &Value, fixtures: &str, position: usize) -> Option<RawObject> {
        let mut object = object.clone();
        let fields = object.as_object_mut()?;
        fields
            .entry("apiVersion")
            .or_insert_with(|| json!(self.versions.first()));
        fields.entry("kind").or_insert_with(|| json!(self.assumed_kind()));
        let namespace = object
            .pointer("/metadata/namespace")
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned();
        let file = format!("fixtures.{fixtures}[{position}]").into();
        RawObject::new(
            &object,
            &namespace,
            SourceLocation {
                file,
                line: 0,
                column: 0,
            },
        )
    }
}

// === impl Changed ===

impl Changed {
    pub fn is_empty(&self) -> bool {
        self.resources.is_empty()
    }

    fn note(&mut self, resource: &Arc<str>, object: &ObjectRef) {
        self.resources.insert(Arc::clone(resource));
        self.objects.insert(object.clone());
    }
}

// === impl NamespacedName ===

impl NamespacedName {
    fn from_object(object: &RawObject) -> Self {
        Self {
            namespace: Arc::clone(&object.namespace),
            name: Arc::clone(&object.name),
        }
    }

    fn named(key: &RawKey) -> Self {
        Self {
            namespace: Arc::clone(&key.namespace),
            name: Arc::clone(&key.name),
        }
    }
}

/// Returns a new serial or revision. They are unique across the process, so that a memo from one store never matches
/// another.
pub(crate) fn next() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

#[cfg(test)]
mod tests;
