//! A plugin project: manifest, component and cases.

use std::{
    fs,
    path::{Path, PathBuf},
};

use haptic_api::RouteListVersion;
use haptic_plugin_host::{EmbeddedModule, HostError, Limits, PluginHost, Purity};
use haptic_plugin_metadata::{Metadata, call_limits};
use serde_json::{Map, Value};
use thiserror::Error;

use crate::{
    case::{self, Case, CaseError, RenderedManifests, UnreadableCase},
    manifest::{Language, MANIFEST, Manifest, ManifestError, ManifestRequest},
};

/// A plugin project read from disk.
#[derive(Clone, Debug)]
pub struct Project {
    pub name: String,
    /// `None` for a directory without a `plugin.yaml`.
    pub language: Option<Language>,
    /// Path of the component, which may not be built yet.
    pub module: PathBuf,
    /// The plugin config used when a case has none.
    pub config: Value,
    pub limits: Limits,
    pub purity: Purity,
    /// The version of the route list that the rendered-output validator reads.
    pub routes: Option<RouteListVersion>,
    pub request: ManifestRequest,
    /// Sorted by name.
    pub cases: Vec<Case>,
    /// Sorted by name. A test run reports each as a failure.
    pub unreadable_cases: Vec<UnreadableCase>,
    /// The built-in plugins that the host has. A rule set needs its interpreter.
    pub built_in: Vec<EmbeddedModule>,
}

/// An error opening a project.
#[derive(Debug, Error)]
pub enum ProjectError {
    #[error("{0} is not a directory; specify one that contains `{MANIFEST}` or `cases/`, or a .wasm file")]
    NotADirectory(PathBuf),
    #[error(
        "{0} contains no `{MANIFEST}`; create one with `haptic plugin new`, or specify the component with --module \
         FILE"
    )]
    NoManifest(PathBuf),
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    #[error(transparent)]
    Case(#[from] CaseError),
}

// === impl Project ===

impl Project {
    /// Opens the project in a directory, using the component named in `plugin.yaml`.
    pub fn open(dir: &Path) -> Result<Self, ProjectError> {
        Self::read(dir, None)
    }

    /// Opens the project in a directory, using `module` as its component. Without a `plugin.yaml`, the plugin is named
    /// after the directory, and has the config and the limits that the module states.
    pub fn open_with_module(dir: &Path, module: &Path) -> Result<Self, ProjectError> {
        Self::read(dir, Some(module))
    }

    /// Creates a project for a bare component, with no cases, and with the config and the limits that it states.
    pub fn from_module(module: &Path) -> Self {
        // A test run reports a module that is missing or has an invalid description.
        let metadata = Metadata::read(&fs::read(module).unwrap_or_default());
        let stated = metadata.unwrap_or_default().manifest;
        Self {
            name: file_label(module.file_stem()),
            language: None,
            module: module.to_owned(),
            config: config_value(stated.config),
            limits: call_limits(stated.limits),
            purity: Purity::Wasi,
            routes: stated.routes,
            request: ManifestRequest::without_project(),
            cases: Vec::new(),
            unreadable_cases: Vec::new(),
            built_in: Vec::new(),
        }
    }

    /// Renders the directory `manifests` of each case that has one. A case becomes unreadable if `render` fails.
    pub fn render_manifests(&mut self, render: impl Fn(&Path) -> Result<RenderedManifests, String>) {
        for mut case in std::mem::take(&mut self.cases) {
            match case.render_manifests(&render) {
                Ok(()) => self.cases.push(case),
                Err(error) => self.unreadable_cases.push(UnreadableCase { name: case.name, error }),
            }
        }
        self.unreadable_cases.sort_by(|a, b| a.name.cmp(&b.name));
    }

    pub(crate) fn create_host(&self, cache_dir: Option<PathBuf>) -> Result<PluginHost, HostError> {
        Ok(PluginHost::new(cache_dir)?.with_embedded(self.built_in.clone()))
    }

    fn read(dir: &Path, module: Option<&Path>) -> Result<Self, ProjectError> {
        if !dir.is_dir() {
            return Err(ProjectError::NotADirectory(dir.to_owned()));
        }
        let mut project = match (Manifest::read(dir)?, module) {
            (Some(manifest), module) => Self {
                module: module.map_or_else(|| dir.join(manifest.module()), Path::to_owned),
                limits: manifest.limits.limits(),
                purity: manifest.purity(),
                routes: manifest.routes,
                name: manifest.name,
                request: manifest.request.unwrap_or_default(),
                language: Some(manifest.language),
                config: config_value(manifest.config),
                cases: Vec::new(),
                unreadable_cases: Vec::new(),
                built_in: Vec::new(),
            },
            (None, Some(module)) => {
                let dir = dir.canonicalize().unwrap_or_else(|_| dir.to_owned());
                Self {
                    name: file_label(dir.file_name()),
                    ..Self::from_module(module)
                }
            }
            (None, None) => return Err(ProjectError::NoManifest(dir.to_owned())),
        };
        (project.cases, project.unreadable_cases) = case::read_all(&dir.join("cases"))?;
        Ok(project)
    }
}

fn config_value(config: Map<String, Value>) -> Value {
    if config.is_empty() { Value::Null } else { config.into() }
}

fn file_label(file: Option<&std::ffi::OsStr>) -> String {
    file.map_or_else(|| "plugin".to_owned(), |name| name.to_string_lossy().into_owned())
}
