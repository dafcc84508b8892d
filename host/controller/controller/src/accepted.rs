//! The accepted state: the part of the retained configuration with which a new controller continues where the last one was.
//!
//! Each [`Section`] is an archive in [`parts`], whose digests are in the [`Index`].

mod objects;
mod parts;
mod restore;
mod writer;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_config::ConfigObjects;
use haptic_model::Digest;
use haptic_plugin_fetch::{DataSlot, ModuleRequest};
use serde::{Deserialize, Serialize};

pub(crate) use self::{
    restore::{Restored, not_loaded, restore, restore_last_good},
    writer::RetainedConfigWriter,
};

/// What the active configuration was loaded from.
#[derive(Debug)]
pub(crate) struct ConfigSource {
    pub objects: ConfigObjects,
    /// The modules and data files that a new process could not read from its cache.
    pub modules: Vec<ModuleRequest>,
    /// The data files, whose last good versions are stored too.
    pub data: Vec<DataSlot>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Section {
    Config,
    Plugins,
    LastGood,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Index {
    pub(crate) parts: BTreeMap<Section, Vec<Digest>>,
    /// The entries of [`Section::LastGood`] that have changed since it was written.
    outdated: BTreeSet<String>,
    /// The decisions that were made since then. A crash must not give a host to another namespace.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    decided: BTreeMap<Arc<str>, Arc<str>>,
}

/// Secrets in a cluster, and files in standalone mode.
pub(crate) trait Storage {
    type Error;

    fn index(&self) -> &Index;

    async fn put_index(&mut self, index: Index) -> Result<(), Self::Error>;

    /// Reads a part. A missing one is empty.
    async fn part(&self, name: &str) -> Result<Vec<u8>, Self::Error>;

    async fn put_part(&self, name: &str, content: &[u8]) -> Result<(), Self::Error>;
}

impl Section {
    pub(crate) const ALL: [Self; 3] = [Self::Config, Self::Plugins, Self::LastGood];

    /// Returns the names of all parts that the section may use. The chart grants the same names.
    pub(crate) fn part_names(self) -> Vec<String> {
        let (name, count) = match self {
            Self::Config => ("config", 4),
            Self::Plugins => ("plugins", 32),
            Self::LastGood => ("last-good", 16),
        };
        (0..count).map(|number| format!("{name}-{number}")).collect()
    }
}

#[cfg(test)]
mod tests;
