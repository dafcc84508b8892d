//! The retained configuration: a copy of the last acknowledged file set, for new pods while no controller can render,
//! and the [accepted state](crate::accepted), for new controllers.
//!
//! The set contains private keys and passwords, so it is stored in Secrets only. Their names are fixed, which lets RBAC
//! grant them by name. The writer and the recovery live as long as the process, because the writer flushes at shutdown
//! and the recovery must also work when no configuration passes the load gate.
//!
//! ```text
//! events of a term ─▶ Tracker ─▶ TermState ─┬▶ Writer ─▶ Secrets
//!                                           └▶ Recovery ─▶ pods that have no configuration
//! ```

mod head;
mod recovery;
mod report;
mod resume;
mod writer;

use std::fmt::Display;

use haptic_store::RawKey;
pub(super) use recovery::Recovery;
pub(super) use resume::last_accepted;
pub use resume::stored_decisions;
pub(super) use writer::Writer;

use crate::{accepted::Section, cluster::config::watch::ConfigName};

/// The number of Secrets that may hold parts of the archive. The chart grants the same names.
const MAX_PARTS: usize = 16;

/// Returns the names of all Secrets that may hold the retained configuration or the retained objects of `config`.
pub(super) fn secret_names(config: &str) -> impl Iterator<Item = String> {
    let parts = (0..MAX_PARTS).map(|index| part_name(config, index));
    let accepted = Section::ALL
        .into_iter()
        .flat_map(Section::part_names)
        .map(|part| part_name(config, part));
    std::iter::once(head_name(config))
        .chain(parts)
        .chain(accepted)
        .chain([objects_name(config)])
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
    format!(
        "{}-retained",
        config[..config.floor_char_boundary(200)].trim_end_matches(['.', '-'])
    )
}

fn part_name(config: &str, part: impl Display) -> String {
    format!("{}-{part}", head_name(config))
}

/// Returns the name of the Secret with the retained objects.
pub(super) fn objects_name(config: &str) -> String {
    format!("{}-objects", head_name(config))
}

#[cfg(test)]
mod tests;
