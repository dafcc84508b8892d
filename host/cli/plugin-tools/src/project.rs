//! A project's directory and manifest, without the cases, which only `test` and `bench` need.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use haptic_plugin_testing::manifest::{MANIFEST, Manifest};

const NEXT_STEP: &str = "specify a project directory, or create one with `haptic plugin new`";

pub(crate) struct ProjectDirectory {
    /// The directory as the user typed it. It is empty for the parent of a relative path.
    pub(crate) dir: PathBuf,
    pub(crate) manifest: Manifest,
}

// === impl ProjectDirectory ===

impl ProjectDirectory {
    pub(crate) fn open(dir: &Path) -> anyhow::Result<Self> {
        ensure!(dir.is_dir(), "{} is not a directory; {NEXT_STEP}", dir.display());
        let manifest =
            Manifest::read(dir)?.with_context(|| format!("{} contains no {MANIFEST}; {NEXT_STEP}", dir.display()))?;
        Ok(Self {
            dir: dir.to_owned(),
            manifest,
        })
    }

    /// Finds the project that builds `module`, among the directories in that path.
    pub(crate) fn from_module(module: &Path) -> Option<Self> {
        module.ancestors().skip(1).find_map(|dir| {
            let manifest = Manifest::read(dir).ok()??;
            (module.strip_prefix(dir).ok()? == manifest.module()).then(|| Self {
                dir: dir.to_owned(),
                manifest,
            })
        })
    }

    pub(crate) fn module(&self) -> PathBuf {
        self.dir.join(self.manifest.module())
    }

    /// Returns the command that builds the project from the current directory.
    pub(crate) fn build_command(&self) -> String {
        match &*self.dir.to_string_lossy() {
            "" | "." => "haptic plugin build".to_owned(),
            dir if dir.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c)) => {
                format!("haptic plugin build {dir}")
            }
            dir => format!("haptic plugin build '{}'", dir.replace('\'', r"'\''")),
        }
    }
}
