//! The state of the configuration: the active one, and any newer one that was rejected.
//!
//! There is one value per process. A new leader writes its own state, regardless of what the previous leader wrote.

use std::sync::Arc;

use haptic_model::Finding;

use crate::config_inputs::{ConfigInputs, LatestInputs};

/// The `HAProxyTemplateConfig` of this controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigOwner {
    pub namespace: Arc<str>,
    pub name: Arc<str>,
    pub uid: Arc<str>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConfigState {
    /// `None` until the object is first read, and while it does not exist.
    pub owner: Option<ConfigOwner>,
    pub latest: LatestInputs,
    /// `None` until a configuration is accepted.
    pub active: Option<ActiveGeneration>,
    /// A rejected candidate that is newer than the active configuration. Cleared when one is accepted.
    pub rejected: Option<RejectedGeneration>,
    /// Findings about the credentials for agents. The previous credentials stay in use.
    pub credentials: Arc<[Finding]>,
    /// Findings that prevent the controller from issuing certificates, if that is enabled.
    pub certificates: Arc<[Finding]>,
    /// Watched resources that cannot be read. Their last known objects, if any, stay in use.
    pub watches: Arc<[Finding]>,
    /// Warnings about what a restart would lose.
    pub retention: Arc<[Finding]>,
}

/// The active configuration, which passed the load gate.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ActiveGeneration {
    /// `metadata.generation` of the configuration object.
    pub generation: i64,
    pub inputs: ConfigInputs,
    /// The warnings of the load gate. The findings of later renders replace those that templates gave.
    pub warnings: Arc<[Finding]>,
}

/// A rejected configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct RejectedGeneration {
    /// `metadata.generation` of the configuration object. It equals the active generation if only a library or plugin
    /// changed.
    pub generation: i64,
    pub inputs: ConfigInputs,
    pub findings: Arc<[Finding]>,
}

impl ConfigState {
    /// Returns the active generation, unless it is that of a deleted object with the same name.
    pub(crate) fn active_generation(&self) -> Option<i64> {
        self.active
            .as_ref()
            .filter(|active| !self.is_of_deleted_object(&active.inputs))
            .map(|active| active.generation)
    }

    /// Returns the rejection, unless it is that of a deleted object with the same name.
    pub(crate) fn current_rejection(&self) -> Option<&RejectedGeneration> {
        self.rejected
            .as_ref()
            .filter(|rejected| !self.is_of_deleted_object(&rejected.inputs))
    }

    fn is_of_deleted_object(&self, inputs: &ConfigInputs) -> bool {
        self.owner
            .as_ref()
            .is_some_and(|owner| inputs.has_other_owner(&owner.name, &owner.uid))
    }
}
