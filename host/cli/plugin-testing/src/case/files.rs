//! The files that the validator of a case gets: those under `files/`, or the render of `manifests/`.

use std::{
    fmt, fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use haptic_model::{FilePath, FileSet, Finding, ObjectRef, traits::Diagnostic};

use crate::case::{CaseError, file, list};

#[derive(Clone, Debug)]
pub(crate) enum CaseFiles {
    Written(FileSet),
    /// A directory that [`Project::render_manifests`](crate::Project::render_manifests) has yet to render.
    Manifests(PathBuf),
    Rendered(RenderedManifests),
}

/// The render of a case's manifests.
#[derive(Clone)]
pub struct RenderedManifests {
    /// Includes the route list if the project asks for it.
    pub files: FileSet,
    pub warnings: Vec<Finding>,
    pub owner: Arc<FindOwner>,
}

/// A function that returns the object that a diagnostic is about.
pub type FindOwner = dyn Fn(&Diagnostic) -> Option<ObjectRef> + Send + Sync;

// === impl CaseFiles ===

impl CaseFiles {
    pub(super) fn read(case: &Path) -> Result<Self, CaseError> {
        let files = case.join("files");
        let manifests = case.join("manifests");
        let invalid = |what: &str| {
            Err(CaseError::Invalid {
                path: case.to_owned(),
                what: what.to_owned(),
            })
        };
        if !manifests.is_dir() {
            read_files(&files).map(Self::Written)
        } else if files.exists() {
            invalid("a case has either `files/` or `manifests/`; remove one")
        } else if list(&manifests)?.is_empty() {
            invalid("`manifests/` is empty; add a manifest, such as an Ingress")
        } else {
            Ok(Self::Manifests(manifests))
        }
    }

    /// Returns the files, unless they have yet to be rendered.
    pub(crate) fn get(&self) -> Option<&FileSet> {
        match self {
            Self::Written(files) | Self::Rendered(RenderedManifests { files, .. }) => Some(files),
            Self::Manifests(_) => None,
        }
    }

    pub(super) fn rendered(&self) -> Option<&RenderedManifests> {
        match self {
            Self::Rendered(rendered) => Some(rendered),
            Self::Written(_) | Self::Manifests(_) => None,
        }
    }
}

// === impl RenderedManifests ===

impl fmt::Debug for RenderedManifests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RenderedManifests")
            .field("warnings", &self.warnings)
            .finish_non_exhaustive()
    }
}

fn read_files(root: &Path) -> Result<FileSet, CaseError> {
    let mut files = FileSet::new();
    let mut dirs = vec![root.to_owned()];
    while let Some(dir) = dirs.pop() {
        if !dir.is_dir() {
            continue;
        }
        for path in list(&dir)? {
            if path.is_dir() {
                dirs.push(path);
                continue;
            }
            let relative = path
                .strip_prefix(root)
                .expect("the path was listed under the root")
                .to_string_lossy()
                .into_owned();
            let name = FilePath::new(&relative).map_err(|source| CaseError::FilePath {
                path: path.clone(),
                source,
            })?;
            let content = fs::read(&path).map_err(|source| CaseError::Read { path, source })?;
            files.insert(name.clone(), file(&name, &content.into()));
        }
    }
    Ok(files)
}
