//! Compatibility with each release, from the fixtures in `tests/cases/compatibility`.

mod checks;
mod imported_site;
mod libraries;
mod names;
mod plugin;
mod route_list;
mod state;
mod store;
mod tenants;

use haptic_test_support::releases::{RELEASES, fixture};

const FIRST_RELEASE: &str = RELEASES[0];
const SECOND_RELEASE: &str = RELEASES[1];
const THIRD_RELEASE: &str = RELEASES[2];
const FOURTH_RELEASE: &str = RELEASES[3];
const FIFTH_RELEASE: &str = RELEASES[4];
const SIXTH_RELEASE: &str = RELEASES[5];
const SEVENTH_RELEASE: &str = RELEASES[6];

/// The chart's default image tag is the version. With an equal one, an upgrade would keep the old images.
#[test]
fn version_differs_from_every_release() -> anyhow::Result<()> {
    for release in RELEASES {
        let released = std::fs::read_to_string(fixture(release, "version"))?;
        assert_ne!(
            released.trim(),
            env!("CARGO_PKG_VERSION"),
            "{release} has this version: run `make version`"
        );
    }
    Ok(())
}

/// Returns whether a release is `first` or a later one.
fn is_since(release: &str, first: &str) -> bool {
    RELEASES
        .iter()
        .skip_while(|known| **known != first)
        .any(|known| *known == release)
}
