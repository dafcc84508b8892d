//! Records in `metadata.managedFields` which entries of an address list are haptic's, so that the record outlasts an
//! uninstallation.
//!
//! The API server tracks only the last writer of the whole list. If the list has entries of other controllers, the name
//! of the field manager therefore ends with their positions, as in `haptic:edge/main+5` for the first and the third.

use std::{collections::BTreeSet, sync::Arc};

use haptic_kubernetes::FIELD_MANAGER;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::MAX_MANAGER_BYTES;
use crate::applier::load_balancer::LoadBalancerEntry;

/// Maximum size of the suffix: a plus sign and a hexadecimal `u64`.
const MAX_SUFFIX_BYTES: usize = 17;

/// Returns the field manager that writes `entries`, of which only those with an address in `own` are haptic's.
pub(super) fn list_manager(manager: &str, entries: &[LoadBalancerEntry], own: &BTreeSet<Arc<str>>) -> String {
    let foreign = with_bits(entries).filter(|(entry, _)| entry.address().is_none_or(|address| !own.contains(&address)));
    match foreign.fold(0, |positions, (_, bit)| positions | bit) {
        0 => manager.to_owned(),
        positions => format!("{}+{positions:x}", prefix(manager)),
    }
}

/// Returns the addresses that this configuration wrote. There are none if another client wrote the list last.
pub(super) fn written_addresses(
    metadata: &ObjectMeta,
    manager: &str,
    path: &[String],
    entries: &[LoadBalancerEntry],
) -> Vec<Arc<str>> {
    let Some(foreign) = writers(metadata, path).find_map(|name| foreign_positions(name, manager)) else {
        return Vec::new();
    };
    with_bits(entries)
        .filter(|(_, bit)| foreign & bit == 0)
        .filter_map(|(entry, _)| entry.address())
        .collect()
}

/// Returns whether the list was last written by this configuration, or by the generic field manager of older releases.
pub(super) fn is_written_by(metadata: &ObjectMeta, manager: &str, path: &[String]) -> bool {
    writers(metadata, path).any(|name| name == FIELD_MANAGER || foreign_positions(name, manager).is_some())
}

fn writers<'a>(metadata: &'a ObjectMeta, path: &[String]) -> impl Iterator<Item = &'a str> {
    let pointer = format!("/f:status/f:{}", path.join("/f:"));
    let entries = metadata.managed_fields.iter().flatten();
    // `fieldsV1` is a free-form tree of field names.
    entries
        .filter(move |entry| {
            entry
                .fields_v1
                .as_ref()
                .is_some_and(|fields| fields.0.pointer(&pointer).is_some())
        })
        .filter_map(|entry| entry.manager.as_deref())
}

/// Decodes the name of a field manager. Returns `None` unless it is one of this configuration.
fn foreign_positions(name: &str, manager: &str) -> Option<u64> {
    if name == manager {
        return Some(0);
    }
    u64::from_str_radix(name.strip_prefix(prefix(manager))?.strip_prefix('+')?, 16).ok()
}

fn prefix(manager: &str) -> &str {
    &manager[..manager.floor_char_boundary(MAX_MANAGER_BYTES - MAX_SUFFIX_BYTES)]
}

/// Pairs the first 64 entries with their bits. Later ones are never attributed to haptic.
fn with_bits(entries: &[LoadBalancerEntry]) -> impl Iterator<Item = (&LoadBalancerEntry, u64)> {
    entries.iter().zip((0..u64::BITS).map(|position| 1 << position))
}
