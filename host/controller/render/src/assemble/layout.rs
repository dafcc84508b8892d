//! The content of `haproxy.cfg`, merged from all units. If changed units affect only backends, the layout is patched
//! instead of being rebuilt.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_model::{BackendRecord, BindRecord, Finding, Origin, ProfileRecord, SharedList};
use imbl::OrdMap;

use super::{
    config::{self, BackendEdit},
    conflict, cookies,
    core::{CoreSections, Line},
    inheritance::Inheritance,
    missing_pods, written,
};
use crate::{
    RenderError,
    align::{UnitChange, align},
    compile::Compiled,
    records::{BackendSection, ProfileSection, Records, UnitOutput},
    session::SessionOutput,
    sink::MARK,
};

/// Profiles by name. The name is derived from the content's digest, so equal names mean equal profiles.
pub(super) type Profiles = BTreeMap<Arc<str>, UsedProfile>;

#[derive(Clone)]
pub(super) struct UsedProfile {
    pub(super) section: Arc<ProfileSection>,
    /// The number of units that declare the profile, plus one if it is also declared outside of units.
    uses: usize,
    /// The first unit that declares the profile, which is quarantined if HAProxy rejects it. `None` if it is declared
    /// outside of units.
    pub(super) owner: Option<usize>,
    /// The number of sections that inherit from the profile.
    inheritors: usize,
}

/// Backends by name, each with the origin of the unit that declared it.
pub(super) type Backends = BTreeMap<Arc<str>, (Arc<BackendSection>, Option<Arc<Origin>>)>;

#[derive(Clone)]
pub(super) struct Layout {
    /// The main template's text, with unit markers.
    core: String,
    /// The records declared outside of units.
    records: Records,
    units: SharedList<Arc<UnitOutput>>,
    /// Units that failed or have findings, by key.
    pub(super) with_findings: BTreeMap<Arc<str>, Arc<UnitOutput>>,
    profiles: Profiles,
    backends: Backends,
    /// The records of the main template's sections that contain `server()` lines.
    written: Vec<Arc<BackendRecord>>,
    inheritance: Inheritance,
    pub(super) binds: Vec<BindRecord>,
    /// Backend names that several units declare, whether or not the content is equal.
    declared_twice: BTreeSet<Arc<str>>,
    /// Findings for missing pods, and for backends that two objects declare with different content.
    pub(super) findings: Vec<Finding>,
    pub(super) config_text: config::ConfigText,
}

/// The backends that were added, changed or removed.
#[derive(Default)]
pub(super) struct ChangedBackends {
    pub(super) now: Vec<Arc<BackendRecord>>,
    pub(super) removed: Vec<Arc<str>>,
}

/// The old and new version of a unit. One is `None` if the unit was added or removed.
struct UnitVersions<'a> {
    /// The old unit and its index.
    old: Option<(usize, &'a UnitOutput)>,
    new: Option<(usize, &'a UnitOutput)>,
    /// The number of old units that precede this one.
    after: usize,
}

// === impl Layout ===

impl Layout {
    pub(super) fn new(
        compiled: &Compiled,
        outcome: SessionOutput,
        quarantined: &crate::Quarantined,
    ) -> Result<Self, RenderError> {
        let mut core = CoreSections::parse(compiled, &outcome)?;
        let mut findings = Vec::new();
        for section in &mut core.sections {
            written::resolve_repeated_names(&mut section.lines);
            findings.extend(written::skip_rejected_servers(section, quarantined));
        }
        findings.extend(missing_pods::add_to_sections(compiled, &mut core));
        for index in 0..core.sections.len() {
            if core.sections[index].lines.iter().any(Line::is_pod) {
                cookies::add_to_section(&mut core, index);
            }
        }
        let written = written::backends(&mut core);
        let mut profiles = profiles(&outcome);
        let inheritance = Inheritance::new(&mut core, &mut profiles, &outcome.records.backends);
        let mut declared_twice = BTreeSet::new();
        let mut backends = backends(&outcome, &mut declared_twice, &mut findings);
        for (section, _) in backends.values_mut() {
            *section = inheritance.complete(section);
            profiles
                .entry(Arc::clone(&section.record.profile))
                .and_modify(|used| used.inheritors += 1);
        }
        let binds = outcome
            .records
            .binds
            .iter()
            .chain(outcome.units.iter().flat_map(|unit| unit.binds.iter()));
        let mut binds: Vec<_> = binds.flat_map(crate::bind::BindLine::records).collect();
        binds.sort();
        binds.dedup();
        let config_text = config::write(&core, &profiles, &backends, &outcome.units);
        let SessionOutput {
            core, records, units, ..
        } = outcome;
        let with_findings = units
            .iter()
            .filter_map(with_findings)
            .map(|(key, unit)| (Arc::clone(key), Arc::clone(unit)))
            .collect();
        Ok(Self {
            core,
            records,
            units,
            with_findings,
            profiles,
            backends,
            written,
            inheritance,
            binds,
            declared_twice,
            findings,
            config_text,
        })
    }

    /// Diffs the units against this layout's. Returns `None` if they were reordered.
    pub(super) fn steps(&self, units: &SharedList<Arc<UnitOutput>>) -> Option<Vec<UnitChange>> {
        align(&self.units, units, Arc::ptr_eq, |unit| {
            unit.origin.unit.as_deref().unwrap_or_default()
        })
    }

    pub(super) fn units(&self) -> &SharedList<Arc<UnitOutput>> {
        &self.units
    }

    /// Patches the layout and returns it with the changed backends. Returns `outcome` as the error if anything other
    /// than backends changed, so that the caller can rebuild the layout.
    pub(super) fn patch(
        mut self,
        outcome: SessionOutput,
        steps: &[UnitChange],
    ) -> Result<(Self, ChangedBackends), Box<SessionOutput>> {
        let Some(edits) = self.edits(&outcome, steps) else {
            return Err(Box::new(outcome));
        };
        self.update_profile_counts(&outcome.units, steps);
        if self.update_inheritor_counts(&edits) || self.profiles.values().any(|used| used.uses == 0) {
            return Err(Box::new(outcome));
        }
        self.renumber(steps);
        self.update_findings(&outcome.units, steps);
        let mut changed = ChangedBackends::default();
        for edit in &edits {
            match edit {
                BackendEdit::Removed { section } => {
                    self.backends.remove(&section.record.name);
                    changed.removed.push(Arc::clone(&section.record.name));
                }
                BackendEdit::Replaced { updated: now } => {
                    if let Some((existing, _)) = self.backends.get_mut(&now.record.name) {
                        *existing = Arc::clone(now);
                    }
                    changed.now.push(Arc::clone(&now.record));
                }
                BackendEdit::Inserted { section, origin } => {
                    let backend = (Arc::clone(section), Some(Arc::clone(origin)));
                    self.backends.insert(Arc::clone(&section.record.name), backend);
                    changed.now.push(Arc::clone(&section.record));
                }
            }
        }
        if !edits.is_empty() {
            self.config_text.edit(&edits);
        }
        self.core = outcome.core;
        self.units = outcome.units;
        Ok((self, changed))
    }

    /// Returns the backend edits sorted by name, or `None` if anything other than backends changed.
    fn edits(&self, outcome: &SessionOutput, steps: &[UnitChange]) -> Option<Vec<BackendEdit>> {
        if !self.has_same_core(outcome) || !self.records.same_configuration(&outcome.records) {
            return None;
        }
        let mut edits = Vec::new();
        for step in steps {
            let (old, new) = step.indexes();
            let versions = UnitVersions {
                old: old.map(|index| (index, &*self.units[index])),
                new: new.map(|index| (index, &*outcome.units[index])),
                after: step.after(),
            };
            if !versions.only_backends() || !self.keeps_profiles(&versions) {
                return None;
            }
            self.collect_edits(&versions, &mut edits)?;
        }
        edits.sort_by(|a, b| a.name().cmp(b.name()));
        let twice = edits.windows(2).any(|pair| pair[0].name() == pair[1].name());
        let is_written = |edit: &BackendEdit| self.written.iter().any(|backend| backend.name == *edit.name());
        (!twice && !edits.iter().any(is_written)).then_some(edits)
    }

    /// Returns true if the main template's text differs at most in the indexes of the same units.
    fn has_same_core(&self, outcome: &SessionOutput) -> bool {
        let origin = |units: &SharedList<Arc<UnitOutput>>, index: &str| {
            Some(Arc::clone(&units.get(index.parse().ok()?)?.origin))
        };
        let is_same_unit = |old, new| {
            origin(&self.units, old).is_some_and(|old_origin| Some(old_origin) == origin(&outcome.units, new))
        };
        let [old, new]: [Vec<_>; 2] = [self.core.split(MARK).collect(), outcome.core.split(MARK).collect()];
        // MARK index MARK text MARK MARK
        old.len() == new.len()
            && (0..old.len())
                .all(|part| old[part] == new[part] || (part % 4 == 1 && is_same_unit(old[part], new[part])))
    }

    /// Collects the edits for one unit's backends. Returns `None` if they affect another unit's backend.
    fn collect_edits(&self, versions: &UnitVersions<'_>, edits: &mut Vec<BackendEdit>) -> Option<()> {
        let before = versions.old.map_or_default(|(_, unit)| &*unit.backends);
        let now = versions.new.map_or_default(|(_, unit)| &*unit.backends);
        let named = |sections: &[Arc<BackendSection>], name: &str| {
            sections.iter().find(|section| *section.record.name == *name).cloned()
        };
        for section in before {
            let name = &section.record.name;
            let now = named(now, name);
            if now.as_ref().is_some_and(|now| Arc::ptr_eq(now, section)) {
                continue;
            }
            let owner = self.backends.get(name).and_then(|(_, owner)| owner.as_ref());
            if owner != versions.old.map(|(_, unit)| &unit.origin) || self.declared_twice.contains(name) {
                return None;
            }
            let removed = || BackendEdit::Removed {
                section: Arc::clone(section),
            };
            edits.push(now.map_or_else(removed, |now| BackendEdit::Replaced {
                updated: self.inheritance.complete(&now),
            }));
        }
        if let Some((_, output)) = versions.new {
            for section in now
                .iter()
                .filter(|section| named(before, &section.record.name).is_none())
            {
                if self.backends.contains_key(&section.record.name) {
                    return None;
                }
                let section = self.inheritance.complete(section);
                let origin = Arc::clone(&output.origin);
                edits.push(BackendEdit::Inserted { section, origin });
            }
        }
        Some(())
    }

    /// Returns true if no profile is added or removed and none changes its owner.
    fn keeps_profiles(&self, versions: &UnitVersions<'_>) -> bool {
        let declared = |unit: Option<&UnitOutput>, name: &str| {
            unit.is_some_and(|unit| unit.profiles.iter().any(|profile| *profile.record.name == *name))
        };
        let old = versions.old.map(|(_, unit)| unit);
        let new = versions.new.map(|(_, unit)| unit);
        let owner = |name: &str| self.profiles.get(name).and_then(|used| used.owner);
        let lost =
            |name: &str| versions.old.is_some_and(|(index, _)| owner(name) == Some(index)) && !declared(new, name);
        let won = |name: &str| !declared(old, name) && owner(name).is_some_and(|owner| owner >= versions.after);
        let before = old.iter().flat_map(|unit| unit.profiles.iter());
        let mut now = new.iter().flat_map(|unit| unit.profiles.iter());
        !before.into_iter().any(|profile| lost(&profile.record.name))
            && now.all(|profile| self.profiles.contains_key(&profile.record.name) && !won(&profile.record.name))
    }

    fn update_profile_counts(&mut self, units: &SharedList<Arc<UnitOutput>>, steps: &[UnitChange]) {
        for step in steps {
            let (old, new) = step.indexes();
            if let (Some(old), Some(new)) = (old, new)
                && Arc::ptr_eq(&self.units[old].profiles, &units[new].profiles)
            {
                continue;
            }
            for profile in new.iter().flat_map(|index| units[*index].profiles.iter()) {
                if let Some(used) = self.profiles.get_mut(&profile.record.name) {
                    used.uses += 1;
                }
            }
            for profile in old.iter().flat_map(|index| self.units[*index].profiles.iter()) {
                if let Some(used) = self.profiles.get_mut(&profile.record.name) {
                    used.uses -= 1;
                }
            }
        }
    }

    /// Updates the number of backends that inherit from each profile. Returns true if a profile becomes or stops being
    /// spare, which moves it in the text.
    fn update_inheritor_counts(&mut self, edits: &[BackendEdit]) -> bool {
        let mut changes = BTreeMap::<&Arc<str>, isize>::new();
        for edit in edits {
            if let Some((old, _)) = self.backends.get(edit.name()) {
                *changes.entry(&old.record.profile).or_default() -= 1;
            }
            if let Some(new) = edit.updated() {
                *changes.entry(&new.record.profile).or_default() += 1;
            }
        }
        let mut has_moved = false;
        for (name, change) in changes {
            if let Some(used) = self.profiles.get_mut(name) {
                let was_spare = used.is_spare();
                used.inheritors = used.inheritors.saturating_add_signed(change);
                has_moved |= was_spare != used.is_spare();
            }
        }
        has_moved
    }

    /// Updates the indexes of the profiles' owners after units were added or removed. The removal of an owner has
    /// already forced a rebuild.
    fn renumber(&mut self, steps: &[UnitChange]) {
        for owner in self.profiles.values_mut().filter_map(|used| used.owner.as_mut()) {
            let old = *owner;
            let added = steps
                .iter()
                .filter(|step| matches!(step, UnitChange::Added { after, .. } if *after <= old));
            let removed = steps
                .iter()
                .filter(|step| matches!(step, UnitChange::Removed(index) if *index < old));
            *owner = old + added.count() - removed.count();
        }
    }

    fn update_findings(&mut self, units: &SharedList<Arc<UnitOutput>>, steps: &[UnitChange]) {
        for step in steps {
            let (old, new) = step.indexes();
            if let Some((key, _)) = old.and_then(|index| with_findings(&self.units[index])) {
                self.with_findings.remove(key);
            }
            if let Some((key, unit)) = new.and_then(|index| with_findings(&units[index])) {
                self.with_findings.insert(Arc::clone(key), Arc::clone(unit));
            }
        }
    }

    pub(super) fn profile_records(&self) -> BTreeMap<Arc<str>, ProfileRecord> {
        self.profiles
            .iter()
            .map(|(name, used)| (Arc::clone(name), used.section.record.clone()))
            .collect()
    }

    pub(super) fn backend_records(&self) -> OrdMap<Arc<str>, Arc<BackendRecord>> {
        let records = self
            .written
            .iter()
            .chain(self.backends.values().map(|(section, _)| &section.record));
        records
            .map(|record| (Arc::clone(&record.name), Arc::clone(record)))
            .collect()
    }
}

// === impl UsedProfile ===

impl UsedProfile {
    /// Creates a profile that is derived from a core section. It always counts as in use, so only a rebuild of the
    /// layout removes it.
    pub(super) fn from_core_section(section: Arc<ProfileSection>) -> Self {
        Self {
            section,
            uses: 1,
            owner: None,
            inheritors: 1,
        }
    }

    /// Returns whether the profile is loaded only for backends that may be added later.
    pub(super) fn is_spare(&self) -> bool {
        self.inheritors == 0
    }
}

// === impl UnitVersions ===

impl UnitVersions<'_> {
    /// Returns true if the two versions differ only in their backends.
    fn only_backends(&self) -> bool {
        let has_only_backends = |unit: &UnitOutput| !unit.prints() && unit.binds.is_empty();
        match (self.old, self.new) {
            (Some((_, old)), Some((_, new))) => {
                old.prints_like(new) && Arc::ptr_eq(&old.binds, &new.binds) && old.precedence == new.precedence
            }
            (Some((_, unit)), None) | (None, Some((_, unit))) => has_only_backends(unit),
            (None, None) => true,
        }
    }
}

/// Returns the unit and its key if it failed or has findings.
fn with_findings(unit: &Arc<UnitOutput>) -> Option<(&Arc<str>, &Arc<UnitOutput>)> {
    let with_findings = unit.failed || !unit.findings.is_empty();
    unit.origin
        .unit
        .as_ref()
        .filter(|_| with_findings)
        .map(|key| (key, unit))
}

fn profiles(outcome: &SessionOutput) -> Profiles {
    let mut profiles = Profiles::new();
    let mut count = |declared: &[Arc<ProfileSection>], owner: Option<usize>| {
        for section in declared {
            if let Some(used) = profiles.get_mut(&section.record.name) {
                used.uses += 1;
            } else {
                let used = UsedProfile {
                    section: Arc::clone(section),
                    uses: 1,
                    owner,
                    inheritors: 0,
                };
                profiles.insert(Arc::clone(&section.record.name), used);
            }
        }
    };
    count(&outcome.records.profiles, None);
    outcome
        .units
        .iter()
        .enumerate()
        .for_each(|(index, unit)| count(&unit.profiles, Some(index)));
    profiles
}

fn backends(
    outcome: &SessionOutput,
    declared_twice: &mut BTreeSet<Arc<str>>,
    conflicts: &mut Vec<Finding>,
) -> Backends {
    let mut backends = BTreeMap::<Arc<str>, (Arc<BackendSection>, Option<&Arc<UnitOutput>>)>::new();
    for section in &outcome.records.backends {
        backends.insert(Arc::clone(&section.record.name), (Arc::clone(section), None));
    }
    for unit in &outcome.units {
        for section in unit.backends.iter() {
            let Some((existing, owner)) = backends.get(&section.record.name) else {
                backends.insert(Arc::clone(&section.record.name), (Arc::clone(section), Some(unit)));
                continue;
            };
            declared_twice.insert(Arc::clone(&section.record.name));
            if existing.digest == section.digest {
                continue;
            }
            let newcomer_wins = owner.is_some_and(|owner| unit.precedence < owner.precedence);
            let loser = if newcomer_wins { *owner } else { Some(unit) };
            conflicts.push(conflict(
                loser,
                format!(
                    "backend `{}` is also declared by another object, with different content",
                    section.record.name
                ),
            ));
            if newcomer_wins {
                backends.insert(Arc::clone(&section.record.name), (Arc::clone(section), Some(unit)));
            }
        }
    }
    let origin = |unit: &Arc<UnitOutput>| Arc::clone(&unit.origin);
    backends
        .into_iter()
        .map(|(name, (section, owner))| (name, (section, owner.map(origin))))
        .collect()
}
