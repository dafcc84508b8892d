//! Adds the fallback entries of each unit whose value was rejected from a joined map line, which is a line that
//! combines the values of several units.

use std::{collections::BTreeSet, sync::Arc};

use haptic_model::SharedList;

use super::merge::{self, SharedFiles};
use crate::{RenderError, align::UnitChange, records::UnitOutput};

/// Returns the merged files with the fallback entries, or `None` if no unit needs them.
pub(super) fn add(
    shared: &SharedFiles,
    units: &SharedList<Arc<UnitOutput>>,
) -> Result<Option<SharedFiles>, RenderError> {
    let dropped = shared
        .rejected_claims()
        .map(|(rejected, _)| rejected)
        .filter(|rejected| rejected.claim.join.is_some());
    let losers: BTreeSet<_> = dropped.filter_map(|claim| claim.origin.unit.as_ref()).collect();
    if losers.is_empty() {
        return Ok(None);
    }
    let mut amended = units.clone();
    let mut steps = Vec::new();
    for (index, unit) in units.iter().enumerate() {
        if !unit.fallback.is_empty() && unit.origin.unit.as_ref().is_some_and(|key| losers.contains(key)) {
            amended[index] = Arc::new(unit.with_fallback());
            steps.push(UnitChange::Changed(index, index));
        }
    }
    if steps.is_empty() {
        return Ok(None);
    }
    match shared.patch(&shared.top_level, units, &amended, &steps) {
        Some(patched) => Ok(Some(patched)),
        None => merge::shared_files(shared.top_level.clone(), &amended, Some(shared)).map(Some),
    }
}
