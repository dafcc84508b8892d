//! Chooses the version of each data file: that of its source if the handler can use it, otherwise the last good one.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use haptic_api::PluginDataFile;
use haptic_config::NamedPlugin;
use haptic_model::Digest;
use haptic_plugin_fetch::{DataSlot, MAX_DATA_BYTES, ModuleRequest, ModuleState, Modules};
use haptic_store::RawObject;

use crate::{PluginError, module::Module, request_checks::DataFile, unpack::unpack};

/// The unpacked data files of a plugin, by name.
pub(crate) type DataFiles = BTreeMap<String, DataFile>;

/// The state of one data file.
#[derive(Clone, Debug)]
pub struct DataState {
    name: String,
    /// `None` for a ConfigMap, and for a source that cannot be resolved.
    request: Option<ModuleRequest>,
    /// The digest of the newest version that the load has seen. Any other needs another load.
    seen: Option<Digest>,
    /// Why the load did not use the version of the source.
    pub(crate) rejection: Option<PluginError>,
    /// Why the latest fetch failed.
    outage: Option<PluginError>,
}

/// A data file during a load.
struct Choice<'a> {
    file: &'a PluginDataFile,
    slot: DataSlot,
    state: DataState,
    /// The version of the source, unless it is unavailable or rejected.
    newest: Option<DataFile>,
}

/// Returns data files that pass `check`, and stores them as the last good versions. If none pass, the cause may be
/// another, so it returns the newest ones. Blocks.
pub(crate) fn load(
    modules: &Modules,
    named: &NamedPlugin,
    attached: &[Arc<RawObject>],
    check: impl Fn(&DataFiles) -> Result<(), PluginError>,
) -> (Result<DataFiles, PluginError>, Vec<DataState>) {
    let mut choices: Vec<_> = files(named)
        .map(|file| Choice::open(modules, named, file, attached))
        .collect();
    let newest: Result<DataFiles, PluginError> = choices
        .iter_mut()
        .map(|choice| Ok((choice.file.name.clone(), choice.newest_available(modules)?)))
        .collect();
    let chosen = newest.map(|newest| {
        let Some(usable) = usable(modules, &mut choices, newest.clone(), &check) else {
            return newest;
        };
        for choice in &choices {
            choice.store(modules);
        }
        usable
    });
    (chosen, choices.into_iter().map(|choice| choice.state).collect())
}

pub(crate) fn files(named: &NamedPlugin) -> impl Iterator<Item = &PluginDataFile> {
    named.plugin.spec.request.iter().flat_map(|request| &request.data)
}

pub(crate) fn slot(named: &NamedPlugin, file: &PluginDataFile) -> DataSlot {
    DataSlot::new(&named.raw.namespace, &named.raw.name, &file.name)
}

/// Returns `chosen`, with the last good version in place of each file that fails `check`.
fn usable(
    modules: &Modules,
    choices: &mut [Choice<'_>],
    mut chosen: DataFiles,
    check: impl Fn(&DataFiles) -> Result<(), PluginError>,
) -> Option<DataFiles> {
    if check(&chosen).is_ok() {
        return Some(chosen);
    }
    // Start from the last good versions and add each new one, so that a bad file does not hold back the others.
    for choice in choices.iter().filter(|choice| choice.newest.is_some()) {
        chosen.extend(
            choice
                .last_good(modules)
                .map(|version| (choice.file.name.clone(), version)),
        );
    }
    check(&chosen).ok()?;
    for choice in choices {
        let Some(newest) = &choice.newest else { continue };
        let mut next = chosen.clone();
        next.insert(choice.file.name.clone(), newest.clone());
        match check(&next) {
            Ok(()) => chosen = next,
            Err(error) => (choice.newest, choice.state.rejection) = (None, Some(choice.state.locate(error))),
        }
    }
    Some(chosen)
}

fn unpacked(file: &PluginDataFile, digest: Digest, content: Bytes) -> Result<DataFile, PluginError> {
    let Some(format) = file.unpack else {
        return Ok(DataFile { digest, content });
    };
    let content = unpack(
        &content,
        format,
        file.entry.as_deref().unwrap_or(&file.name),
        MAX_DATA_BYTES,
    )?;
    Ok(DataFile {
        digest: Digest::compute(&content),
        content,
    })
}

// === impl DataState ===

impl DataState {
    /// Records the result of the latest fetch. Returns whether a version has arrived that no load has seen.
    pub(crate) fn refresh(&mut self, modules: &Modules) -> bool {
        let Some(request) = self.request.as_ref().filter(|_| self.may_change()) else {
            return false;
        };
        let has_arrived = modules
            .available(request)
            .is_some_and(|digest| Some(digest) != self.seen);
        self.outage = match modules.state(request) {
            ModuleState::Failed(error) => Some(self.locate(error.into())),
            ModuleState::Pending | ModuleState::Ready => None,
        };
        has_arrived
    }

    pub(crate) fn may_change(&self) -> bool {
        self.request
            .as_ref()
            .is_some_and(|request| request.pin.is_none() || request.pin != self.seen)
    }

    /// Returns why the version in use may not be that of the source.
    pub(crate) fn error(&self) -> Option<PluginError> {
        self.outage.as_ref().or(self.rejection.as_ref()).cloned()
    }

    /// Returns why the file has no version at all, if a fetch has failed.
    pub(crate) fn outage_without_version(&self) -> Option<PluginError> {
        self.outage.clone().filter(|_| self.seen.is_none())
    }

    fn locate(&self, error: PluginError) -> PluginError {
        PluginError {
            message: format!("the data file `{}`: {}", self.name, error.message),
            ..error
        }
    }
}

// === impl Choice ===

impl<'a> Choice<'a> {
    fn open(modules: &Modules, named: &NamedPlugin, file: &'a PluginDataFile, attached: &[Arc<RawObject>]) -> Self {
        let mut state = DataState {
            name: file.name.clone(),
            request: None,
            seen: None,
            rejection: None,
            outage: None,
        };
        let content = Module::from_data_file(named, file, attached).map(|source| match source {
            Module::Local(content) => Some(content),
            Module::Remote(request) => modules.open(state.request.insert(request)),
        });
        let newest = content.transpose().map(|content| {
            let content = content?;
            let digest = *state.seen.insert(Digest::compute(&content));
            unpacked(file, digest, content)
        });
        let newest = newest.transpose().unwrap_or_else(|error| {
            state.rejection = Some(state.locate(error));
            None
        });
        state.refresh(modules);
        Self {
            file,
            slot: slot(named, file),
            state,
            newest,
        }
    }

    /// Returns the version of the source, or the last good one if that is unavailable or cannot be unpacked.
    fn newest_available(&mut self, modules: &Modules) -> Result<DataFile, PluginError> {
        if let Some(newest) = &self.newest {
            return Ok(newest.clone());
        }
        let state = &self.state;
        let error = match (state.rejection.clone().or_else(|| state.outage.clone()), &state.request) {
            (Some(error), _) => error,
            (None, Some(request)) => state.locate(PluginError::fetching(request)),
            (None, None) => unreachable!("a file that is not fetched has a version or a rejection"),
        };
        let Some(version) = self.last_good(modules) else {
            return Err(error);
        };
        self.state.seen = self.state.seen.or(Some(version.digest));
        // The outage of a refreshed file can end without another load, so only the condition reports it.
        if self.file.refresh.is_none() {
            self.state.rejection = Some(error);
        }
        Ok(version)
    }

    fn last_good(&self, modules: &Modules) -> Option<DataFile> {
        let (digest, content) = modules.cache()?.last_good(&self.slot)?;
        Some(DataFile { digest, content })
    }

    fn store(&self, modules: &Modules) {
        let (Some(cache), Some(newest)) = (modules.cache(), &self.newest) else {
            return;
        };
        match cache.set_last_good(&self.slot, newest.digest, &newest.content) {
            Ok(Some(previous)) if self.file.refresh.is_some() => cache.discard(previous),
            Ok(_) => {}
            Err(error) => {
                let error: &(dyn std::error::Error + 'static) = &error;
                let plugin = &self.slot.plugin;
                let file = &self.file.name;
                tracing::warn!(%plugin, %file, error, "cannot store the last good version of a data file");
            }
        }
    }
}

#[cfg(test)]
mod tests;
