//! The world `component` in a project's `wit/`.

use std::path::Path;

use anyhow::Context as _;
use wit_parser::{Resolve, WorldId};

pub(super) struct World {
    pub(super) resolve: Resolve,
    pub(super) id: WorldId,
}

// === impl World ===

impl World {
    pub(super) fn read(project: &Path) -> anyhow::Result<Self> {
        let wit = project.join("wit");
        let mut resolve = Resolve::default();
        let (package, _) = resolve
            .push_dir(&wit)
            .with_context(|| format!("reading {}", wit.display()))?;
        let id = resolve
            .select_world(&[package], Some("component"))
            .context("reading wit/world.wit")?;
        Ok(Self { resolve, id })
    }

    pub(super) fn is_request_handler(&self) -> bool {
        let mut names = self.resolve.worlds[self.id]
            .exports
            .keys()
            .map(|key| self.resolve.name_world_key(key));
        names.any(|name| name.starts_with("haptic:plugin/request-handler@"))
    }

    /// Returns the versioned name of the logging interface. Every world of haptic imports it.
    pub(super) fn logging_import(&self) -> Option<String> {
        let mut names = self.resolve.worlds[self.id]
            .imports
            .keys()
            .map(|key| self.resolve.name_world_key(key));
        names.find(|name| name.starts_with("haptic:plugin/logging@"))
    }
}
