//! Compatibility with each release, from the fixtures in `tests/compatibility`.

mod names;
mod overrides;
mod plugin;
mod settings;
mod state;

use std::path::PathBuf;

use crate::product::root;

const FIRST_RELEASE: &str = "64ddbf7";
const SECOND_RELEASE: &str = "735fefbb";
const RELEASES: [&str; 2] = [FIRST_RELEASE, SECOND_RELEASE];

fn fixture(release: &str, name: &str) -> PathBuf {
    root().join("tests/compatibility").join(release).join(name)
}
