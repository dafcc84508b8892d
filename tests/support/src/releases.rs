//! The fixtures of the releases. tests/cases/compatibility/README.md describes them.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process,
    sync::Once,
};

use crate::{repository_path, scratch_path};

/// The commits of the releases, the oldest first.
pub const RELEASES: [&str; 7] = [
    "64ddbf7", "735fefbb", "b5dcb922", "175f22b6", "3de99fa8", "c8e0f4e3", "aab0179d",
];
const FIXTURES: &str = "tests/cases/compatibility";
const ARCHIVE: &str = "recorded.tar.zst";

/// Returns the path of one of a release's inputs, or else of a file or directory in its archive.
pub fn fixture(release: &str, name: &str) -> PathBuf {
    static UNPACKED: [Once; RELEASES.len()] = [const { Once::new() }; RELEASES.len()];
    let directory = repository_path(FIXTURES).join(release);
    if directory.join(name).exists() {
        return directory.join(name);
    }
    let position = RELEASES
        .iter()
        .position(|known| *known == release)
        .expect("the release is recorded");
    let unpacked = scratch_path("releases").join(release);
    UNPACKED[position].call_once(|| unpack(&directory.join(ARCHIVE), &unpacked));
    unpacked.join(name)
}

/// Returns each name of a list, after the first release that has it.
pub fn names(list: &str) -> Vec<(&'static str, String)> {
    let path = repository_path(FIXTURES).join("names").join(list);
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("cannot read {}: {error}", path.display()));
    let mut release = None;
    let mut names = Vec::new();
    for line in text.lines() {
        match line.strip_prefix("# ") {
            Some(heading) => release = RELEASES.into_iter().find(|known| *known == heading),
            None => names.push((
                release.expect("the name is below the heading of a release"),
                line.to_owned(),
            )),
        }
    }
    assert!(!names.is_empty(), "{list} is empty");
    names
}

/// Unpacks an archive atomically, because the processes of one run share the scratch directory.
fn unpack(archive: &Path, target: &Path) {
    if target.exists() {
        return;
    }
    let staged = target.with_extension(process::id().to_string());
    File::open(archive)
        .and_then(zstd::Decoder::new)
        .and_then(|decoder| tar::Archive::new(decoder).unpack(&staged))
        .unwrap_or_else(|error| panic!("cannot unpack {}: {error}", archive.display()));
    if let Err(error) = fs::rename(&staged, target) {
        assert!(target.exists(), "cannot create {}: {error}", target.display());
    }
}
