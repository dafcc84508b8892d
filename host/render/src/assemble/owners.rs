//! Finds the unit that produced a part of a render that HAProxy, a validator or a pod rejected.

use std::{collections::BTreeMap, sync::Arc};

use haptic_model::{BindRecord, Digest, EntryPart, FilePath, Origin, OutputOwners, ServerLines};
use imbl::Vector;

use super::merge::ResolvedKeys;
use crate::records::UnitOutput;

#[derive(Debug)]
pub(super) struct Owners {
    pub(super) units: Vector<Arc<UnitOutput>>,
    /// Files that a `try_part` block declared outside of units.
    pub(super) optional_files: Vec<FilePath>,
    pub(super) resolved_keys: BTreeMap<FilePath, ResolvedKeys>,
}

impl OutputOwners for Owners {
    fn unit_digest(&self, unit: &str, servers: ServerLines) -> Option<Digest> {
        self.units
            .iter()
            .find(|output| output.origin.unit.as_deref() == Some(unit))
            .map(|output| output.digest(servers))
    }

    fn bind_origin(&self, bind: &BindRecord) -> Option<&Arc<Origin>> {
        self.units
            .iter()
            .find(|unit| unit.binds.iter().any(|line| line.records().any(|record| record == *bind)))
            .map(|unit| &unit.origin)
    }

    fn is_optional(&self, file: &str) -> bool {
        self.optional_files.iter().any(|path| path.as_str() == file)
    }

    fn entry_parts(&self, map: &str, key: &str) -> Vec<EntryPart> {
        let claims = self.resolved_keys.get(map).and_then(|keys| keys.get(key)).into_iter().flat_map(|it| &it.accepted);
        claims
            .filter(|it| it.claim.join.is_some())
            .map(|it| EntryPart { value: Arc::clone(&it.claim.value), origin: Arc::clone(&it.origin) })
            .collect()
    }
}
