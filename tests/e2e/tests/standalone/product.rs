//! Reads haptic's public surface from the binary, for the generated references and the compatibility tests.

pub(crate) mod libraries;
pub(crate) mod listeners;
pub(crate) mod sources;
pub(crate) mod templates;
pub(crate) mod workspace;

use std::path::PathBuf;

use anyhow::Result;
use haptic_e2e::{binary, builds};
pub(crate) use haptic_generate::{
    files::{list, read},
    names::between,
};
use haptic_test_support::repository;

/// Returns the root of this repository.
pub(crate) fn root() -> PathBuf {
    repository()
}

/// Returns the path of the newest supported HAProxy.
pub(crate) fn haproxy() -> String {
    builds(&["3.4"]).remove(0).path.to_string_lossy().into_owned()
}

/// Runs haptic and returns its standard output. Fails if it reports any error or warning.
pub(crate) fn haptic(arguments: &[&str]) -> Result<String> {
    haptic_generate::binary::run(&binary(), arguments)
}
