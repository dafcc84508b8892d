//! Reads the accepted state when a process starts.

use std::{fmt::Display, sync::Arc};

use haptic_config::ConfigObjects;
use haptic_model::{FileSet, Finding, FindingCode};
use haptic_pipeline::load_gate::LastGood;
use haptic_plugin_fetch::Modules;
use tokio::task::spawn_blocking;

use super::{Section, Storage, objects, parts::read};
use crate::archive::decode;

#[derive(Default)]
pub(crate) struct Restored {
    /// `None` on a first start.
    pub objects: Option<ConfigObjects>,
    pub last_good: LastGood,
    /// The parts that do not match their digests, or cannot be read.
    pub damaged: Vec<String>,
}

/// Reads all intact sections, and puts the modules into the cache, which verifies them on every use.
pub(crate) async fn restore<S: Storage>(
    storage: &S,
    live: ConfigObjects,
    modules: Arc<Modules>,
) -> Result<Restored, S::Error> {
    let mut damaged = Vec::new();
    let config = read(storage, Section::Config, &mut damaged).await?;
    let last_good = restore_last_good(storage, &mut damaged).await?;
    let plugins = read(storage, Section::Plugins, &mut damaged).await?;
    let unpack = move || {
        for file in files(&plugins).values() {
            if let Err(error) = modules.import(file) {
                tracing::warn!(%error, "cannot restore a plugin's module; it is fetched again");
            }
        }
        let objects = objects::from_files(&files(&config), &live);
        if objects.is_none() && !config.is_empty() {
            damaged.push("config".to_owned());
        }
        Restored {
            objects,
            last_good,
            damaged,
        }
    };
    Ok(spawn_blocking(unpack).await.unwrap_or_default())
}

/// Reads the last good versions and the decisions. They are empty if their section is damaged.
pub(crate) async fn restore_last_good<S: Storage>(
    storage: &S,
    damaged: &mut Vec<String>,
) -> Result<LastGood, S::Error> {
    let archive = read(storage, Section::LastGood, damaged).await?;
    let index = storage.index().clone();
    let unpack = move || {
        let mut last_good = LastGood::from_files(files(&archive), &index.outdated).unwrap_or_default();
        // Only a release without decisions omits the whole section for its size.
        last_good.predates_decisions |= index.parts.get(&Section::LastGood).is_some_and(Vec::is_empty);
        last_good.add_decisions(index.decided);
        last_good
    };
    Ok(spawn_blocking(unpack).await.unwrap_or_default())
}

fn files(archive: &[u8]) -> FileSet {
    decode(archive).unwrap_or_else(|_| FileSet::new())
}

/// Logs and returns the warning for a stored configuration that does not pass the load gate.
pub(crate) fn not_loaded(error: impl Display) -> Finding {
    loss(format!(
        "haptic started without the last accepted configuration, which failed to load: {error}"
    ))
}

fn loss(message: String) -> Finding {
    let hint = "check that the active configuration is the intended one; its next change clears this warning";
    let warning = Finding::warning(FindingCode::ConfigInvalid, message).hint(hint);
    tracing::warn!(target: "haptic::config", "{warning}");
    warning
}

impl Restored {
    /// Logs and returns a warning for each damaged part.
    pub(crate) fn report_damage(&self) -> Vec<Finding> {
        let message = |part| format!("haptic started without the damaged part `{part}` of the retained configuration");
        self.damaged.iter().map(message).map(loss).collect()
    }
}
