//! The programs that the Makefile installs.

use std::{env, fmt::Display, path::PathBuf};

use crate::{existing, path_from};

/// Returns the path of an HAProxy binary, given its minor version.
pub fn haproxy(version: impl Display) -> PathBuf {
    assert_declared("haproxy");
    let directory = path_from("HAPTIC_HAPROXY_DIR").unwrap_or_else(|| cache().join("haproxy/bin"));
    existing(directory.join(format!("haproxy-{version}")), "haproxies")
}

/// Returns the path of a program that `make_target` installs.
pub fn program(name: &str, make_target: &str) -> PathBuf {
    assert_declared(name);
    let directory = path_from("HAPTIC_REGISTRY_TOOLS_DIR").unwrap_or_else(|| cache().join("go/bin"));
    existing(directory.join(name), make_target)
}

/// Returns the directory of a tool that the make target of the same name installs.
pub fn directory(name: &str) -> PathBuf {
    assert_declared(name);
    existing(cache().join(name), name)
}

/// Returns the directory that has the installed tools.
pub fn cache() -> PathBuf {
    path_from("HAPTIC_CACHE").unwrap_or_else(|| env::home_dir().unwrap_or_default().join(".cache/haptic"))
}

/// Returns the value of `PATH`, which under a make target has only the programs of the test's layer.
pub fn search_path() -> String {
    env::var("PATH").expect("PATH is set")
}

/// Panics unless the test's layer declares the tool. Without a make target, there is no layer.
fn assert_declared(name: &str) {
    if let Ok(declared) = env::var("HAPTIC_DECLARED_TOOLS") {
        assert!(
            declared.lines().any(|tool| tool == name),
            "this layer does not declare `{name}`: move the test to one that does, or add it to tests/tools/programs.txt"
        );
    }
}
