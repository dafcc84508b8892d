//! Finds a source file that changed after a project's module was built.
//!
//! Modification times are only evidence, because a checkout or a copy also sets them. The result is therefore a warning.

use std::{
    collections::HashSet,
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
};

use haptic_plugin_testing::manifest::{Language, MANIFEST, Manifest};

use crate::project::ProjectDirectory;

/// Directories in which every file can be an input of the build.
const SOURCE_DIRS: [&str; 2] = ["src", "wit"];

/// Directories at the top of a project that hold output or tests.
const OTHER_DIRS: [&str; 6] = ["benches", "cases", "dist", "examples", "target", "tests"];

/// Returns the newest source that is newer than the module. Files that cannot be read are left for the build to report.
pub(crate) fn newer_source(project: &ProjectDirectory) -> Option<PathBuf> {
    let modified = |path: &Path| fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
    let built = modified(&project.module())?;
    let sources = sources(project)
        .into_iter()
        .filter_map(|path| Some((modified(&path)?, path)));
    sources
        .max()
        .filter(|(changed, _)| *changed > built)
        .map(|(_, path)| path)
}

fn sources(ProjectDirectory { dir, manifest }: &ProjectDirectory) -> Vec<PathBuf> {
    let mut sources = Vec::new();
    // The builds follow symlinks, which can form a loop.
    let mut visited = HashSet::new();
    let mut pending = vec![PathBuf::new()];
    while let Some(parent) = pending.pop() {
        let Ok(resolved) = Path::new(".").join(dir).join(&parent).canonicalize() else {
            continue;
        };
        let Ok(entries) = fs::read_dir(&resolved) else { continue };
        if !visited.insert(resolved) {
            continue;
        }
        for entry in entries.flatten().filter(|entry| !is_ignored(&entry.file_name())) {
            let relative = parent.join(entry.file_name());
            if entry.path().is_dir() {
                pending.extend(may_hold_sources(manifest.language, &relative).then_some(relative));
            } else if is_source(manifest, &relative) {
                sources.push(dir.join(relative));
            }
        }
    }
    sources
}

/// Returns whether editors, version control or unit tests write files of this name.
fn is_ignored(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    name.starts_with(['.', '#']) || name.ends_with('~') || name.ends_with("_test.go") || name == "__pycache__"
}

fn may_hold_sources(language: Language, dir: &Path) -> bool {
    match language {
        Language::Rust | Language::Go => !is_inside(dir, &OTHER_DIRS),
        Language::Python | Language::JavaScript => is_inside(dir, &SOURCE_DIRS),
        Language::Cel | Language::Other => false,
    }
}

fn is_source(manifest: &Manifest, file: &Path) -> bool {
    let extension = file.extension().and_then(OsStr::to_str).unwrap_or_default();
    is_inside(file, &SOURCE_DIRS)
        || match manifest.language {
            Language::Rust => matches!(extension, "rs" | "toml" | "lock" | "wit"),
            Language::Go => matches!(extension, "go" | "mod" | "sum"),
            Language::Python | Language::Other => false,
            Language::Cel => file == Path::new("rules.yaml"),
            // Only a JavaScript module has its grants built in.
            Language::JavaScript => {
                let grants = manifest.request.as_ref().map(|request| &request.grants);
                file == Path::new(MANIFEST) && grants.is_some_and(|grants| grants.clock || grants.random)
            }
        }
}

fn is_inside(path: &Path, dirs: &[&str]) -> bool {
    dirs.iter().any(|dir| path.starts_with(dir))
}
