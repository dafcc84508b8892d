//! The retained configuration: a copy of the last acknowledged file set, for new pods while no controller can render.
//!
//! The set contains private keys and passwords, so it is stored in Secrets only. Their names are fixed, which lets RBAC
//! grant them by name. The writer and the recovery live as long as the process, because the writer flushes at shutdown
//! and the recovery must also work when no configuration passes the load gate.
//!
//! ```text
//! events of a term ─▶ Tracker ─▶ TermState ─┬▶ Writer ─▶ Secrets
//!                                           └▶ Recovery ─▶ pods that have no configuration
//! ```

mod archive;
mod head;
mod recovery;
mod report;
mod writer;

use haptic_store::RawKey;
pub(super) use recovery::Recovery;
pub(super) use writer::Writer;

use crate::cluster::config::watch::ConfigName;

/// The number of Secrets that may hold parts of the archive. The chart grants the same names.
const MAX_PARTS: usize = 16;

/// Returns the names of all Secrets that may hold the retained configuration or the retained objects of `config`.
pub(super) fn secret_names(config: &str) -> impl Iterator<Item = String> {
    let parts = (0..MAX_PARTS).map(|index| part_name(config, index));
    std::iter::once(head_name(config)).chain(parts).chain([objects_name(config)])
}

/// Returns the keys of the same Secrets.
pub(super) fn secret_keys(config: &ConfigName) -> impl Iterator<Item = RawKey> {
    secret_names(&config.name).map(|name| RawKey {
        group: "".into(),
        kind: "Secret".into(),
        namespace: config.namespace.clone(),
        name: name.into(),
    })
}

fn head_name(config: &str) -> String {
    format!("{}-retained", config[..config.floor_char_boundary(200)].trim_end_matches(['.', '-']))
}

fn part_name(config: &str, index: usize) -> String {
    format!("{}-{index}", head_name(config))
}

/// Returns the name of the Secret with the retained objects.
pub(super) fn objects_name(config: &str) -> String {
    format!("{}-objects", head_name(config))
}

#[cfg(test)]
mod tests;
