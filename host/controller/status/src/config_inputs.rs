//! The versions of the configuration object, its libraries and its plugins.

use std::{cmp::Ordering, sync::Arc};

/// The versions of the objects that make up a configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigInputs(pub Arc<[InputVersion]>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InputVersion {
    pub kind: Arc<str>,
    pub name: Arc<str>,
    pub uid: String,
    pub generation: i64,
    /// Identifies the content within this process, also for a kind without generations.
    pub serial: u64,
}

/// The newest objects in the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LatestInputs {
    pub inputs: ConfigInputs,
    /// The libraries and plugins of the namespace that the configuration does not reference.
    pub unreferenced: ConfigInputs,
    /// How the release of the chart's objects compares with this controller's. `None` if it is unknown.
    pub release: Option<Ordering>,
    /// Whether their rejection has lasted long enough. A tool applies several objects one after the other.
    pub is_rejection_final: bool,
}

impl ConfigInputs {
    pub(crate) fn find(&self, kind: &str, name: &str) -> Option<&InputVersion> {
        self.0.iter().find(|input| *input.kind == *kind && *input.name == *name)
    }

    /// Returns whether these inputs belong to an earlier configuration object of the same name.
    pub(crate) fn has_other_owner(&self, name: &str, uid: &str) -> bool {
        self.find("HAProxyTemplateConfig", name)
            .is_some_and(|config| config.uid != uid)
    }
}
