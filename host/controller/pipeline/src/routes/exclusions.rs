//! The routes that validators have rejected.
//!
//! A render is incremental only while its exclusions stay the same, so the next run starts with these. They are no cached
//! verdicts: each run puts their lines back into the list, and keeps only those that the validators reject again.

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
}

/// A map entry that declares a rejected route.
#[derive(Clone)]
struct ExcludedEntry {
    rejection: RejectedUnit,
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
        quarantined
    }

    /// Returns whether both exclude the same entries for the same reasons.
    pub(crate) fn has_same_effect(&self, other: &Self) -> bool {
        let own = self.rejections().map(|rejection| (&rejection.file, &rejection.finding));
        own.eq(other
            .rejections()
            .map(|rejection| (&rejection.file, &rejection.finding)))
    }

    /// Adds rejected lines. Returns whether the entry of any is new.
    pub(crate) fn extend(&mut self, rejected: Vec<(RejectedUnit, Arc<RouteLine>)>) -> bool {
        let known = self.entries.len();
        for (rejection, line) in rejected {
            let Some(lines) = self.insert(rejection) else { continue };
            if lines.iter().all(|known| known.text != line.text) {
                lines.push(line);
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
        let entry = self.entries.entry(rejection.file.clone()?);
        Some(
            &mut entry
                .or_insert(ExcludedEntry {
                    rejection,
                    lines: Vec::new(),
                })
                .lines,
        )
    }

    /// Returns `list` with the excluded lines that are still current, and the exclusions that need no validator.
    pub(crate) fn prepare_review(
        &self,
        list: &RouteFile,
        rendered: &Rendered,
        snapshot: &Snapshot,
    ) -> (RouteFile, Self) {
        let mut without_lines = Self::default();
        let mut lines = Vec::new();
        if let Some((earlier, earlier_list)) = self
            .basis
            .as_ref()
            .filter(|(_, earlier)| earlier.context == list.context)
        {
            // Another route for the same host and path can win or lose against an excluded one.
            let mut changed_places = BTreeSet::new();
            compare(&earlier_list.lines, &list.lines, |change, line| {
                if change != LineChange::Kept {
                    changed_places.insert(line.host_and_path());
                }
            });
            let changed = ChangedObjects::between(earlier, snapshot);
            let errors = ErrorIndex::new(&rendered.findings);
            let mut certificates = Certificates::new(rendered);
            for (file, entry) in &self.entries {
                let is_declared = errors.has_rejected_object(&entry.rejection);
                if !is_declared
                    || entry
                        .rejection
                        .object
                        .as_ref()
                        .is_some_and(|object| changed.affect(object))
                {
                    continue;
                }
                if entry.lines.is_empty() {
                    without_lines.entries.insert(file.clone(), entry.clone());
                } else if errors.reports(&entry.rejection) {
                    let current = entry.lines.iter().filter(|line| {
                        !changed_places.contains(&line.host_and_path())
                            && !line.has_other_certificates(&mut certificates)
                    });
                    lines.extend(current.cloned());
                }
            }
        }
        (list.with_lines(lines), without_lines)
    }

    /// Prepares the exclusions for the next run. Their lines must be from lists of `snapshot`.
    pub(crate) fn set_basis(&mut self, list: &Arc<RouteFile>, snapshot: &Arc<Snapshot>) {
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
            .map(|entry| &entry.rejection.finding)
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
