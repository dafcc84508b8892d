//! The programs that the Makefile installs.

use std::{env, fmt::Display, path::PathBuf};

use crate::{existing, path_from};

/// Returns the path of an HAProxy binary, given its minor version.
pub fn haproxy(version: impl Display) -> PathBuf {
    let directory = path_from("HAPTIC_HAPROXY_DIR").unwrap_or_else(|| cache().join("haproxy/bin"));
    existing(directory.join(format!("haproxy-{version}")), "haproxies")
}

/// Returns the path of a program that `make_target` installs.
pub fn program(name: &str, make_target: &str) -> PathBuf {
    let directory = path_from("HAPTIC_REGISTRY_TOOLS_DIR").unwrap_or_else(|| cache().join("go/bin"));
    existing(directory.join(name), make_target)
}

/// Returns the directory that has the installed tools.
pub fn cache() -> PathBuf {
    path_from("HAPTIC_CACHE").unwrap_or_else(|| env::home_dir().unwrap_or_default().join(".cache/haptic"))
}
