//! Combines the declarations of all units by object, and updates the result for the units that changed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_model::{
    Declarations, DeclaredObject, DeclaredStatus, Finding, FindingCode, ObjectKey, ObjectRef, SharedList, StatusPhase,
};
use imbl::{OrdMap, OrdSet};

use super::{Declared, status::with_default_message};
use crate::{
    align::UnitChange,
    records::{Precedence, UnitOutput},
    sensitive::SensitivePaths,
    session::SessionOutput,
};

/// The key that stands for the templates outside of units.
const TOP_LEVEL: &str = "";

/// The units that declare each object.
type Claimants = OrdMap<ObjectKey, OrdSet<Arc<str>>>;

/// The declarations of a render, with the indexes that keep an update proportional to the change.
#[derive(Clone, Default)]
pub(crate) struct DeclarationIndex {
    /// The units that the index describes.
    units: SharedList<Arc<UnitOutput>>,
    by_unit: OrdMap<Arc<str>, Claimant>,
    status_claimants: Claimants,
    object_claimants: Claimants,
    /// For each of the declarations' `skipped_units`, the number of reasons: its failure, and calls of `keep_resources`.
    protections: OrdMap<Arc<str>, usize>,
    /// The units that are skipped because they failed.
    failed_units: OrdSet<Arc<str>>,
    /// The units whose `failed` or `partial` statuses apply.
    failures: BTreeMap<Arc<str>, Failure>,
    conflicts: OrdMap<ObjectKey, Vec<Finding>>,
    declarations: Declarations,
}

/// The parts of joined map lines that do not apply in full, each with its unit and the reason.
pub(crate) struct LostMapParts<'a> {
    pub(crate) dropped: Vec<(&'a Arc<str>, &'a Finding)>,
    pub(crate) shadowed: Vec<(&'a Arc<str>, &'a Finding)>,
}

#[derive(Clone, PartialEq)]
struct Failure {
    message: String,
    is_partial: bool,
}

#[derive(Clone, PartialEq)]
struct Claimant {
    precedence: Precedence,
    object: Option<ObjectRef>,
    declared: Arc<Declared>,
}

/// The objects whose claims changed.
#[derive(Default)]
struct Touched {
    statuses: BTreeSet<ObjectKey>,
    objects: BTreeSet<ObjectKey>,
}

// === impl DeclarationIndex ===

impl DeclarationIndex {
    /// Returns the index for a new render. `steps` lead from this index's units to the new ones, if they are known.
    pub(crate) fn update(
        self,
        outcome: &SessionOutput,
        steps: Option<&[UnitChange]>,
        losses: &LostMapParts<'_>,
        sensitive: &SensitivePaths,
    ) -> Self {
        let mut index = if steps.is_some() { self } else { Self::default() };
        let mut touched = Touched::default();
        let old = std::mem::replace(&mut index.units, outcome.units.clone());
        match steps {
            Some(steps) => {
                for step in steps {
                    match step.indexes() {
                        (_, Some(new)) => index.set_unit(&outcome.units[new], &mut touched),
                        (Some(gone), None) => index.set(&unit_key(&old[gone]), None, &mut touched),
                        (None, None) => {}
                    }
                }
            }
            None => outcome.units.iter().for_each(|unit| index.set_unit(unit, &mut touched)),
        }
        let top_level = outcome.records.declared.clone().shared();
        let top_level = top_level.map(|declared| Claimant {
            precedence: Precedence::default(),
            object: None,
            declared,
        });
        index.set(&TOP_LEVEL.into(), top_level, &mut touched);

        let failures = index.find_failures(losses, sensitive);
        let earlier = std::mem::replace(&mut index.failures, failures);
        let differs = |unit: &&Arc<str>| earlier.get(*unit) != index.failures.get(*unit);
        for unit in earlier.keys().chain(index.failures.keys()).filter(differs) {
            let claims = index
                .by_unit
                .get(unit)
                .into_iter()
                .flat_map(|claimant| &claimant.declared.statuses);
            touched.statuses.extend(claims.map(|claim| claim.key.clone()));
        }
        for key in touched.statuses {
            let status = index.status(&key);
            store(&mut index.declarations.statuses, key, status);
        }
        for key in touched.objects {
            let (object, conflicts) = index.object(&key);
            if conflicts.is_empty() {
                index.conflicts.remove(&key);
            } else {
                index.conflicts.insert(key.clone(), conflicts);
            }
            store(&mut index.declarations.objects, key, object);
        }
        index
    }

    pub(crate) fn declarations(&self) -> Declarations {
        self.declarations.clone()
    }

    /// Returns the findings about objects that several units declare differently.
    pub(crate) fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.conflicts.values().flatten()
    }

    /// Returns the failure of each unit that declares a status. Its message is masked like the finding itself.
    fn find_failures(&self, losses: &LostMapParts<'_>, sensitive: &SensitivePaths) -> BTreeMap<Arc<str>, Failure> {
        let mut failures = BTreeMap::new();
        let emptied = self.emptied_units(losses);
        let failed = self.failed_units.iter().map(|unit| (unit, None, false));
        let dropped = losses
            .dropped
            .iter()
            .map(|(unit, finding)| (*unit, Some(*finding), false));
        let shadowed = losses
            .shadowed
            .iter()
            .map(|(unit, finding)| (*unit, Some(*finding), true));
        for (unit, loss, is_shadowed) in failed.chain(dropped).chain(shadowed) {
            let declared = self.by_unit.get(unit).map(|claimant| &*claimant.declared);
            let Some(declared) = declared.filter(|declared| !declared.statuses.is_empty()) else {
                continue;
            };
            let remains = declared.failure.is_none() && !emptied.contains(unit);
            let is_partial = remains && declared.statuses.iter().any(|claim| claim.is_partial);
            if failures.contains_key(unit) || (is_shadowed && !is_partial) {
                continue;
            }
            let Some(mut finding) = declared.failure.as_deref().or(loss).cloned() else {
                continue;
            };
            sensitive.mask(std::slice::from_mut(&mut finding));
            failures.insert(
                Arc::clone(unit),
                Failure {
                    message: finding.message,
                    is_partial,
                },
            );
        }
        failures
    }

    /// Returns the units that have lost all their parts of joined lines.
    fn emptied_units(&self, losses: &LostMapParts<'_>) -> BTreeSet<&Arc<str>> {
        if losses.dropped.is_empty() {
            return BTreeSet::new();
        }
        let mut dropped = BTreeMap::<&Arc<str>, usize>::new();
        for (unit, _) in &losses.dropped {
            *dropped.entry(unit).or_default() += 1;
        }
        let joined = |unit: &UnitOutput| {
            unit.claims
                .map_entries
                .iter()
                .filter(|claim| claim.join.is_some())
                .count()
        };
        let units = self
            .units
            .iter()
            .filter_map(|unit| Some((unit.origin.unit.as_ref()?, unit)));
        units
            .filter(|(key, unit)| dropped.get(key).is_some_and(|count| *count >= joined(unit)))
            .map(|(key, _)| key)
            .collect()
    }

    fn set_unit(&mut self, unit: &UnitOutput, touched: &mut Touched) {
        let claimant = unit.declared.clone().map(|declared| Claimant {
            precedence: unit.precedence.clone(),
            object: unit.origin.object.clone(),
            declared,
        });
        self.set(&unit_key(unit), claimant, touched);
    }

    /// Replaces the claims of one unit.
    fn set(&mut self, unit: &Arc<str>, claimant: Option<Claimant>, touched: &mut Touched) {
        if self.by_unit.get(unit) == claimant.as_ref() {
            return;
        }
        if let Some(Claimant { declared, object, .. }) = self.by_unit.remove(unit) {
            if let Some(object) = object.filter(|_| declared.is_accepted) {
                self.declarations.accepted.remove(&object);
            }
            for key in declared.statuses.iter().map(|claim| &claim.key) {
                withdraw(&mut self.status_claimants, key, unit);
                touched.statuses.insert(key.clone());
            }
            for key in declared.objects.iter().map(|claim| &claim.key) {
                withdraw(&mut self.object_claimants, key, unit);
                touched.objects.insert(key.clone());
            }
            let failed = self.failed_units.remove(unit);
            for protected in declared.kept.iter().chain(&failed) {
                let count = self.protections.entry(Arc::clone(protected)).or_insert(1);
                *count -= 1;
                if *count == 0 {
                    self.protections.remove(protected);
                    self.declarations.skipped_units.remove(protected);
                }
            }
        }
        let Some(claimant) = claimant else { return };
        if claimant.declared.is_accepted {
            self.declarations.accepted.extend(claimant.object.clone());
        }
        for key in claimant.declared.statuses.iter().map(|claim| &claim.key) {
            self.status_claimants
                .entry(key.clone())
                .or_default()
                .insert(Arc::clone(unit));
            touched.statuses.insert(key.clone());
        }
        for key in claimant.declared.objects.iter().map(|claim| &claim.key) {
            self.object_claimants
                .entry(key.clone())
                .or_default()
                .insert(Arc::clone(unit));
            touched.objects.insert(key.clone());
        }
        let failed = claimant.declared.failure.as_ref().map(|_| unit);
        self.failed_units.extend(failed.cloned());
        for protected in claimant.declared.kept.iter().chain(failed) {
            *self.protections.entry(Arc::clone(protected)).or_default() += 1;
            self.declarations.skipped_units.insert(Arc::clone(protected));
        }
        self.by_unit.insert(Arc::clone(unit), claimant);
    }

    /// Returns the units that claim a key: the configuration itself, then the oldest object first.
    fn in_order<'a>(&'a self, claimants: &'a Claimants, key: &ObjectKey) -> Vec<(&'a Arc<str>, &'a Claimant)> {
        let units = claimants.get(key).into_iter().flatten();
        let mut units: Vec<_> = units.filter_map(|unit| Some((unit, self.by_unit.get(unit)?))).collect();
        units.sort_by(|a, b| (&a.1.precedence, a.0).cmp(&(&b.1.precedence, b.0)));
        units
    }

    fn status(&self, key: &ObjectKey) -> Option<DeclaredStatus> {
        let mut subject = None;
        let mut layers = Vec::new();
        for (unit, claimant) in self.in_order(&self.status_claimants, key) {
            let failure = self.failures.get(unit);
            for claim in claimant.declared.statuses.iter().filter(|claim| claim.key == *key) {
                layers.push(match (claim.layer.phase, failure) {
                    (StatusPhase::Failed, Some(failure)) if failure.is_partial == claim.is_partial => {
                        with_default_message(&claim.layer, &failure.message)
                    }
                    (StatusPhase::Failed, _) => continue,
                    _ => claim.layer.clone(),
                });
                subject.get_or_insert(&claim.subject);
            }
        }
        layers.sort_by_key(|layer| layer.phase);
        Some(DeclaredStatus {
            subject: subject?.clone(),
            layers,
        })
    }

    /// Returns the winning declaration of an object, and a finding for each one that differs from it.
    fn object(&self, key: &ObjectKey) -> (Option<DeclaredObject>, Vec<Finding>) {
        let mut winner = None::<DeclaredObject>;
        let mut conflicts = Vec::new();
        for (unit, claimant) in self.in_order(&self.object_claimants, key) {
            for claim in claimant.declared.objects.iter().filter(|claim| claim.key == *key) {
                let winner = winner.get_or_insert_with(|| DeclaredObject {
                    object: claim.object.clone(),
                    manifest: Arc::clone(&claim.manifest),
                    unit: (**unit != *TOP_LEVEL).then(|| Arc::clone(unit)),
                    declared_by: claimant.object.clone(),
                });
                if winner.manifest != claim.manifest {
                    let owner = winner.declared_by.as_ref();
                    let owner = owner.map_or_else(|| "the configuration itself".to_owned(), ToString::to_string);
                    let message = format!(
                        "{} is already declared by {owner}, with different content",
                        claim.object
                    );
                    let finding = Finding::warning(FindingCode::RouteConflict, message).about(claimant.object.clone());
                    conflicts.push(finding.hint("give one of them another name; until then the older object wins"));
                }
            }
        }
        (winner, conflicts)
    }
}

fn unit_key(unit: &UnitOutput) -> Arc<str> {
    unit.origin.unit.clone().unwrap_or_default()
}

fn withdraw(claimants: &mut Claimants, key: &ObjectKey, unit: &Arc<str>) {
    let Some(units) = claimants.get_mut(key) else { return };
    units.remove(unit);
    if units.is_empty() {
        claimants.remove(key);
    }
}

/// Sets or removes an entry. An equal entry stays in place, so that it remains shared with earlier renders.
fn store<T: PartialEq>(map: &mut OrdMap<ObjectKey, Arc<T>>, key: ObjectKey, value: Option<T>) {
    if map.get(&key).map(Arc::as_ref) == value.as_ref() {
        return;
    }
    match value {
        Some(value) => map.insert(key, Arc::new(value)),
        None => map.remove(&key),
    };
}
