//! Locates what the tests need: the checkout, the built modules, the installed tools and a scratch directory.
//!
//! Paths are found at run time, so that another checkout can reuse the compiled tests. A missing tool panics, so that no
//! test is skipped silently.

pub mod modules;
pub mod releases;
pub mod tools;

use std::{
    env, fs,
    path::{Path, PathBuf},
    sync::LazyLock,
};

/// Resolves a path that is relative to the root of the repository.
pub fn repository_path(path: impl AsRef<Path>) -> PathBuf {
    repository().join(path)
}

/// Returns the root of the repository, which contains the working directory of every test.
pub fn repository() -> PathBuf {
    let current = env::current_dir().expect("the working directory exists");
    let root = current
        .ancestors()
        .find(|directory| directory.join("host/haptic").is_dir());
    root.expect("the test runs inside the repository").to_owned()
}

/// Returns the path of the binary under test.
pub fn binary() -> PathBuf {
    let path = path_from("HAPTIC_BIN").unwrap_or_else(|| target_directory().join("debug/haptic"));
    existing(path, "build-debug")
}

/// Returns a path in a directory that the tests of one run share. The directory is empty when the run starts.
pub fn scratch_path(name: &str) -> PathBuf {
    static SCRATCH: LazyLock<PathBuf> = LazyLock::new(|| path_from("HAPTIC_SCRATCH").unwrap_or_else(reset_scratch));
    SCRATCH.join(name)
}

/// Empties the scratch directory of this test binary, which cannot remove it when it exits.
fn reset_scratch() -> PathBuf {
    let test = env::current_exe().expect("the test binary has a path");
    let directory = target_directory()
        .join("tmp")
        .join(test.file_name().expect("the test binary has a name"));
    if directory.exists() {
        fs::remove_dir_all(&directory).expect("the scratch directory can be removed");
    }
    fs::create_dir_all(&directory).expect("the target directory is writable");
    directory
}

fn target_directory() -> PathBuf {
    let test = env::current_exe().expect("the test binary has a path");
    test.ancestors()
        .nth(6)
        .expect("the test binary is in TARGET/PROFILE/build/PACKAGE/HASH/out")
        .to_owned()
}

fn path_from(variable: &str) -> Option<PathBuf> {
    env::var_os(variable).map(PathBuf::from)
}

fn existing(path: PathBuf, make_target: &str) -> PathBuf {
    assert!(path.exists(), "{} is missing: run `make {make_target}`", path.display());
    path
}
