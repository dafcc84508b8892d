//! The routes that validators have rejected.
//!
//! A render is incremental only while its exclusions stay the same, so the next run starts with these. They are no cached
//! verdicts: each run puts their lines back into the list, and keeps only those that the validators reject again. A host
//! that has changed starts without exclusions, so its result is that of a new process.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_model::{Finding, ObjectRef, Rendered, Severity, detail};
use haptic_render::Quarantined;
use haptic_store::Snapshot;
use route_list::Action;

use super::{
    RouteFile, RouteLine,
    file::{LineChange, compare},
    listing::NAMESPACE_KIND,
};
use crate::{
    lookups::certificates::Certificates,
    quarantine::{RejectedFile, RejectedUnit},
};

/// The reason of the libraries' warning that a skipped route with access control responds with 403.
const CLOSED_REASON: &str = "RouteClosed";

#[derive(Clone, Default)]
pub(crate) struct ExcludedRoutes {
    entries: BTreeMap<RejectedFile, ExcludedEntry>,
    /// The objects and the list for which the lines are current.
    basis: Option<(Arc<Snapshot>, Arc<RouteFile>)>,
    /// The hosts on which the objects of the entries still have routes.
    remains: BTreeMap<ObjectRef, BTreeSet<String>>,
}

/// A map entry that declares a rejected route.
#[derive(Clone)]
struct ExcludedEntry {
    rejection: RejectedUnit,
    /// One finding for each violated rule.
    reasons: BTreeSet<Finding>,
    /// Its rejected lines. An owner that is too large for the list has none.
    lines: Vec<Arc<RouteLine>>,
}

impl ExcludedRoutes {
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn contains(&self, rejection: &RejectedUnit) -> bool {
        rejection
            .file
            .as_ref()
            .is_some_and(|file| self.entries.contains_key(file))
    }

    pub(crate) fn rejections(&self) -> impl Iterator<Item = &RejectedUnit> {
        self.entries.values().map(|entry| &entry.rejection)
    }

    pub(crate) fn added_to(&self, mut quarantined: Quarantined) -> Quarantined {
        for rejection in self.rejections() {
            rejection.add_to(&mut quarantined);
        }
        quarantined.remains.clone_from(&self.remains);
        quarantined
    }

    /// Returns whether both give a render the same exclusions.
    pub(crate) fn has_same_effect(&self, other: &Self) -> bool {
        let own = self.rejections().map(|rejection| (&rejection.file, &rejection.finding));
        own.eq(other
            .rejections()
            .map(|rejection| (&rejection.file, &rejection.finding)))
    }

    /// Adds rejected lines. Returns whether the entry of any is new.
    pub(crate) fn extend(&mut self, rejected: Vec<(RejectedUnit, Arc<RouteLine>)>, rendered: &Rendered) -> bool {
        let known = self.entries.len();
        let mut certificates = Certificates::new(rendered);
        for (rejection, line) in rejected {
            let Some(lines) = self.insert(rejection) else { continue };
            let line = line.as_skipped(&mut certificates);
            if lines.iter().all(|known| known.text != line.text) {
                lines.push(Arc::new(line));
            }
        }
        self.entries.len() > known
    }

    /// Adds the entries of the owners that are too large for the list. Returns whether any is new.
    pub(crate) fn add_oversized(&mut self, list: &RouteFile) -> bool {
        let known = self.entries.len();
        for oversized in &list.oversized {
            let finding = oversized.finding();
            for rejection in oversized
                .declarations
                .iter()
                .filter_map(|entry| entry.rejection(&oversized.owner, &finding))
            {
                self.insert(rejection);
            }
        }
        self.entries.len() > known
    }

    fn insert(&mut self, rejection: RejectedUnit) -> Option<&mut Vec<Arc<RouteLine>>> {
        let reason = rejection.finding.clone();
        let entry = self.entries.entry(rejection.file.clone()?).or_insert(ExcludedEntry {
            rejection,
            reasons: BTreeSet::new(),
            lines: Vec::new(),
        });
        entry.reasons.insert(reason);
        Some(&mut entry.lines)
    }

    pub(crate) fn release(&mut self, is_released: impl Fn(&ObjectRef) -> bool) {
        self.entries
            .retain(|_, entry| !entry.rejection.object.as_ref().is_some_and(&is_released));
        self.remains.retain(|object, _| !is_released(object));
    }

    /// Removes the exclusions of the last run on each host that has changed since. Returns whether there were any.
    pub(crate) fn release_changed_hosts(&mut self, list: &RouteFile, rendered: &Rendered, snapshot: &Snapshot) -> bool {
        let known = self.entries.len();
        let Some((earlier, earlier_list)) = self.basis.take().filter(|(_, earlier)| earlier.context == list.context)
        else {
            self.entries.clear();
            return known > 0;
        };

        let mut hosts = BTreeSet::new();
        compare(&earlier_list.lines, &list.lines, |change, line| {
            if change != LineChange::Kept {
                hosts.insert(line.host().to_owned());
            }
        });
        let changed = ChangedObjects::between(&earlier, snapshot);
        let errors = ErrorIndex::new(&rendered.findings);
        let mut certificates = Certificates::new(rendered);
        self.entries.retain(|_, ExcludedEntry { rejection, lines, .. }| {
            let is_current = errors.has_rejected_object(rejection)
                && !rejection.object.as_ref().is_some_and(|object| changed.affect(object))
                && !lines.iter().any(|line| line.has_other_certificates(&mut certificates));
            if !is_current {
                hosts.extend(lines.iter().map(|line| line.host().to_owned()));
            }
            is_current
        });

        self.entries
            .retain(|_, entry| entry.lines.iter().all(|line| !hosts.contains(line.host())));
        self.entries.len() < known
    }

    /// Returns `list` with the excluded lines, and the exclusions that need no validator.
    ///
    /// The losers of a conflict with an excluded route are added too. Each would otherwise win in its own round.
    pub(crate) fn prepare_review(&self, list: &RouteFile, rendered: &Rendered) -> (RouteFile, Self) {
        let mut without_lines = Self {
            remains: self.remains.clone(),
            ..Self::default()
        };
        let errors = ErrorIndex::new(&rendered.findings);
        let mut lines = Vec::new();
        for (file, entry) in &self.entries {
            if entry.lines.is_empty() {
                without_lines.entries.insert(file.clone(), entry.clone());
            } else if errors.reports(&entry.rejection) {
                lines.extend_from_slice(&entry.lines);
            }
        }

        let places: BTreeSet<_> = lines.iter().map(|line| line.host_and_path()).collect();
        let mut certificates = Certificates::new(rendered);
        let losers = list
            .lines
            .iter()
            .filter(|line| line.action() == Action::Conflict && places.contains(&line.host_and_path()));
        let losers: Vec<_> = losers
            .map(|line| Arc::new(line.as_skipped(&mut certificates)))
            .collect();
        lines.extend(losers);
        (list.with_lines(lines), without_lines)
    }

    /// Notes the hosts that remain to the objects with excluded routes. Returns whether the render needs that news.
    ///
    /// No object is removed, because an object that has lost its host to another no longer declares the excluded route.
    pub(crate) fn update_remains(&mut self, list: &RouteFile) -> bool {
        let mut has_changed = false;
        for object in self
            .entries
            .values()
            .filter_map(|entry| entry.rejection.object.as_ref())
        {
            let served = list
                .lines_of(object)
                .iter()
                .filter(|line| line.action() != Action::Closed);
            let hosts: BTreeSet<_> = served.map(|line| line.host().to_owned()).collect();
            if self.remains.get(object) != Some(&hosts) {
                self.remains.insert(object.clone(), hosts);
                has_changed = true;
            }
        }
        has_changed
    }

    /// Prepares the exclusions for the next run. Their lines must be from lists of `snapshot`.
    pub(crate) fn set_basis(&mut self, list: &Arc<RouteFile>, snapshot: &Arc<Snapshot>) {
        let objects: BTreeSet<_> = self
            .entries
            .values()
            .filter_map(|entry| entry.rejection.object.as_ref())
            .collect();
        self.remains.retain(|object, _| objects.contains(object));
        self.basis = (!self.is_empty()).then(|| (Arc::clone(snapshot), Arc::clone(list)));
    }

    /// Returns the findings of a render with one finding for each skipped route, which names no template.
    pub(crate) fn simplify(&self, findings: &[Finding]) -> Vec<Finding> {
        let errors = ErrorIndex::new(findings);
        let mut reasons = BTreeMap::<&Option<ObjectRef>, BTreeSet<&Finding>>::new();
        let reported = || self.entries.values().filter(|entry| errors.reports(&entry.rejection));
        for ExcludedEntry { rejection, .. } in reported() {
            reasons.entry(&rejection.object).or_default().insert(&rejection.finding);
        }
        let is_replaced = |finding: &Finding| {
            reasons
                .get(&finding.object)
                .is_some_and(|reasons| reasons.iter().any(|reason| repeats(finding, reason)))
        };
        let is_consequence = |finding: &Finding| {
            finding.reason() == CLOSED_REASON
                && reasons.contains_key(&finding.object)
                && errors.about(finding.object.as_ref()).all(is_replaced)
        };
        let others = findings
            .iter()
            .filter(|finding| !is_replaced(finding) && !is_consequence(finding))
            .cloned();

        // A library may replace a rejected route with a closed one, which the same rule then rejects too.
        let is_closed = |line: &&Arc<RouteLine>| line.action() == Action::Closed;
        let originals = reported()
            .flat_map(|entry| &entry.lines)
            .filter(|line| !is_closed(line));
        let places: BTreeSet<_> = originals.map(|line| (line.object(), line.host_and_path())).collect();
        let is_replacement = |entry: &ExcludedEntry| {
            entry
                .lines
                .first()
                .filter(is_closed)
                .is_some_and(|line| places.contains(&(line.object(), line.host_and_path())))
        };
        let shown: BTreeSet<_> = reported()
            .filter(|entry| !is_replacement(entry))
            .flat_map(|entry| &entry.reasons)
            .collect();
        others.chain(shown.into_iter().map(skipped_route)).collect()
    }
}

fn skipped_route(reason: &Finding) -> Finding {
    let message = format!("a route is skipped: {}", reason.message);
    Finding {
        message,
        detail: Some(detail::ROUTE_SKIPPED.into()),
        ..reason.clone()
    }
}

/// Returns whether `findings` report a skipped route of the object that `reason` is about.
pub(crate) fn is_skipped(reason: &Finding, findings: &[Finding]) -> bool {
    findings
        .iter()
        .any(|finding| finding.object == reason.object && finding.has_detail(detail::ROUTE_SKIPPED))
}

/// Returns whether a finding of the render reports an exclusion for this reason.
fn repeats(finding: &Finding, reason: &Finding) -> bool {
    finding.code == reason.code && finding.message.ends_with(&reason.message)
}

/// The errors of a render by object.
struct ErrorIndex<'a>(BTreeMap<Option<&'a ObjectRef>, Vec<&'a Finding>>);

impl<'a> ErrorIndex<'a> {
    fn new(findings: &'a [Finding]) -> Self {
        let mut errors = BTreeMap::<_, Vec<_>>::new();
        for finding in findings.iter().filter(|finding| finding.severity == Severity::Error) {
            errors.entry(finding.object.as_ref()).or_default().push(finding);
        }
        Self(errors)
    }

    fn about(&self, object: Option<&'a ObjectRef>) -> impl Iterator<Item = &'a Finding> {
        self.0.get(&object).into_iter().flatten().copied()
    }

    fn has_rejected_object(&self, rejection: &RejectedUnit) -> bool {
        self.0.contains_key(&rejection.object.as_ref())
    }

    /// Returns whether the render has tried to declare the rejected entry.
    fn reports(&self, rejection: &'a RejectedUnit) -> bool {
        self.about(rejection.object.as_ref())
            .any(|finding| repeats(finding, &rejection.finding))
    }
}

/// The objects that are new or different in a snapshot.
struct ChangedObjects {
    objects: BTreeSet<ObjectRef>,
    namespaces: BTreeSet<Arc<str>>,
}

impl ChangedObjects {
    fn between(earlier: &Snapshot, snapshot: &Snapshot) -> Self {
        // Both directions, so that deleted objects count.
        let changed = snapshot.resources().flat_map(|name| {
            [
                snapshot.changed_objects(earlier, name),
                earlier.changed_objects(snapshot, name),
            ]
            .concat()
        });
        let objects: BTreeSet<_> = changed.map(|object| object.reference().clone()).collect();
        let namespaces = objects.iter().filter(|object| &*object.kind == NAMESPACE_KIND);
        Self {
            namespaces: namespaces.map(|namespace| Arc::clone(&namespace.name)).collect(),
            objects,
        }
    }

    fn affect(&self, object: &ObjectRef) -> bool {
        self.objects.contains(object) || self.namespaces.contains(&object.namespace)
    }
}
