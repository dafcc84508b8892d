//! Selects the warnings from `warn(while_entry=…)` whose map entries exist, without iterating over all units.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_model::{Entries, FilePath, Finding, SharedList};
use imbl::OrdMap;

use super::merge::SharedFiles;
use crate::{
    align::UnitChange,
    records::{ConditionalFinding, UnitOutput},
};

type Units = SharedList<Arc<UnitOutput>>;

/// The units that have conditional findings, by map.
#[derive(Clone, Default)]
pub(super) struct ConditionalIndex(BTreeMap<FilePath, OrdMap<EntryDependency, Arc<UnitOutput>>>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct EntryDependency {
    key: Arc<str>,
    unit: Option<Arc<str>>,
}

impl ConditionalIndex {
    pub(super) fn from_units(units: &Units) -> Self {
        let mut index = Self::default();
        for unit in units {
            index.set(unit, Some(unit));
        }
        index
    }

    pub(super) fn update(mut self, old: &Units, new: &Units, steps: &[UnitChange]) -> Self {
        for before in steps.iter().filter_map(|step| step.indexes().0) {
            self.set(&old[before], None);
        }
        for now in steps.iter().filter_map(|step| step.indexes().1) {
            self.set(&new[now], Some(&new[now]));
        }
        self
    }

    /// Returns the findings whose entries exist, each with its unit.
    pub(super) fn findings(&self, shared: &SharedFiles) -> Vec<(Arc<str>, Finding)> {
        let mut findings = Vec::new();
        for (map, units) in self.0.iter().filter(|(_, units)| !units.is_empty()) {
            let Some(Entries::Map { entries, ordered }) = shared.records.get(map).map(|record| &record.entries) else {
                continue;
            };
            // Iterate over the smaller collection, because either can have an item for every route.
            let keys: BTreeSet<_> = if *ordered || entries.len() < units.len() {
                entries.iter().map(|entry| &entry.key).collect()
            } else {
                units
                    .keys()
                    .map(|dependency| &dependency.key)
                    .filter(|key| entries.binary_search_by(|entry| entry.key.cmp(key)).is_ok())
                    .collect()
            };
            for key in keys {
                let from_key = units.range(
                    EntryDependency {
                        key: Arc::clone(key),
                        unit: None,
                    }..,
                );
                for (EntryDependency { unit: name, .. }, unit) in
                    from_key.take_while(|(dependency, _)| dependency.key == *key)
                {
                    let own = unit
                        .claims
                        .conditional_findings
                        .iter()
                        .filter(|conditional| conditional.map == *map && conditional.keys.contains(key));
                    let own = own.map(|conditional| conditional.finding.clone().about(unit.origin.object.clone()));
                    findings.extend(own.filter_map(|finding| Some((name.clone()?, finding))));
                }
            }
        }
        findings
    }

    fn set(&mut self, unit: &UnitOutput, value: Option<&Arc<UnitOutput>>) {
        for ConditionalFinding { map, keys, .. } in &unit.claims.conditional_findings {
            let units = self.0.entry(map.clone()).or_default();
            for key in keys {
                let dependency = EntryDependency {
                    key: Arc::clone(key),
                    unit: unit.origin.unit.clone(),
                };
                match value {
                    Some(value) => units.insert(dependency, Arc::clone(value)),
                    None => units.remove(&dependency),
                };
            }
        }
    }
}
