//! Finds the unit that produced a part of a render that HAProxy, a validator or a pod rejected.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_model::{
    BindRecord, DeclaredPart, Digest, EntryPart, FilePath, ObjectRef, Origin, OutputOwners, ServerLines, SharedList,
};

use super::merge::{ResolvedKey, ResolvedKeys};
use crate::records::{Claims, UnitOutput};

#[derive(Debug)]
pub(super) struct Owners {
    pub(super) units: SharedList<Arc<UnitOutput>>,
    /// Files that a `try_part` block declared outside of units.
    pub(super) optional_files: Vec<FilePath>,
    pub(super) resolved_keys: BTreeMap<FilePath, ResolvedKeys>,
    pub(super) keys_with_findings: imbl::OrdMap<(FilePath, Arc<str>), Arc<ResolvedKey>>,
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
            .find(|unit| {
                unit.binds
                    .iter()
                    .any(|line| line.records().any(|record| record == *bind))
            })
            .map(|unit| &unit.origin)
    }

    fn is_optional(&self, file: &str) -> bool {
        self.optional_files.iter().any(|path| path.as_str() == file)
    }

    fn entry_parts(&self, map: &str, key: &str) -> Vec<EntryPart> {
        let claims = self
            .resolved_keys
            .get(map)
            .and_then(|keys| keys.get(key))
            .into_iter()
            .flat_map(|resolved| &resolved.accepted);
        claims
            .filter(|accepted| accepted.claim.join.is_some())
            .map(|accepted| EntryPart {
                value: Arc::clone(&accepted.claim.value),
                origin: Arc::clone(&accepted.origin),
            })
            .collect()
    }

    fn lost_entries(&self, map: &str) -> Vec<(Arc<str>, EntryPart)> {
        let keys = self
            .keys_with_findings
            .iter()
            .filter(|((path, _), _)| path.as_str() == map);
        let rejected = keys.flat_map(|(_, key)| &key.rejected);
        let lost = rejected.filter(|(lost, finding)| {
            lost.claim.join.is_none() && finding.code == haptic_model::FindingCode::RouteConflict
        });
        lost.map(|(lost, _)| {
            (
                Arc::clone(&lost.claim.key),
                EntryPart {
                    value: Arc::clone(&lost.claim.value),
                    origin: Arc::clone(&lost.origin),
                },
            )
        })
        .collect()
    }

    fn objects_with_output(&self) -> BTreeSet<&ObjectRef> {
        let is_empty = |unit: &UnitOutput| {
            unit.text.trim().is_empty() && unit.backends.is_empty() && *unit.claims == Claims::default()
        };
        self.units
            .iter()
            .filter(|unit| !is_empty(unit))
            .filter_map(|unit| unit.origin.object.as_ref())
            .collect()
    }

    fn writers(&self, unit: &str, part: DeclaredPart<'_>) -> BTreeSet<Arc<str>> {
        let Some(output) = self
            .units
            .iter()
            .find(|output| output.origin.unit.as_deref() == Some(unit))
        else {
            return BTreeSet::new();
        };
        let backends = |name| {
            output
                .backends
                .iter()
                .filter(move |backend| &*backend.record.name == name)
        };
        match part {
            DeclaredPart::MapEntry { map, key } => {
                let claims = output
                    .claims
                    .map_entries
                    .iter()
                    .filter(|entry| entry.map.as_str() == map && &*entry.key == key);
                claims.filter_map(|claim| claim.writer.clone()).collect()
            }
            DeclaredPart::CrtListEntry { list, line } => {
                let name = |path: &str| path.rsplit('/').next().map(str::to_owned);
                let file = line.split_whitespace().next().and_then(name);
                let claims = output.claims.crt_list_entries.iter();
                let claims =
                    claims.filter(|claim| claim.list.as_str() == list && name(claim.certificate.as_str()) == file);
                claims.filter_map(|claim| claim.writer.clone()).collect()
            }
            DeclaredPart::Backend(name) => backends(name).filter_map(|backend| backend.writer.clone()).collect(),
            DeclaredPart::Servers(name) => backends(name)
                .filter_map(|backend| backend.server_writer.clone())
                .collect(),
        }
    }
}
