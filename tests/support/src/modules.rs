//! The Wasm plugins and the request engine's module. Cargo cannot build them as dependencies, so the first test that needs
//! one runs the script that `make` uses.

use std::{env, fs, path::PathBuf, process::Command, sync::LazyLock};

use crate::{existing, path_from, repository_path, target_directory};

/// A built-in plugin, as the binary embeds it.
pub struct BuiltinPlugin {
    pub name: &'static str,
    pub module: &'static [u8],
    /// The module's compressed machine code.
    pub image: &'static [u8],
}

/// The prefixes of the variables that Cargo sets for a test. In a nested build, they would invalidate compiled crates.
const TEST_VARIABLES: [&str; 4] = ["CARGO_PKG_", "CARGO_MANIFEST_", "CARGO_BIN_", "OUT_DIR"];

static BUILTIN: LazyLock<PathBuf> =
    LazyLock::new(|| path_from("HAPTIC_PLUGINS_DIR").unwrap_or_else(|| build("plugins/build-all.sh", "builtin")));
static GUESTS: LazyLock<PathBuf> =
    LazyLock::new(|| path_from("HAPTIC_GUESTS_DIR").unwrap_or_else(|| build("tests/guests/build.sh", "guests")));

/// Returns the path of a first-party plugin.
pub fn plugin(name: &str) -> PathBuf {
    existing(BUILTIN.join(format!("{name}.wasm")), "plugins")
}

/// Returns the path of a test guest that misbehaves on demand.
pub fn guest(name: &str) -> PathBuf {
    existing(GUESTS.join(format!("{name}.wasm")), "guests")
}

/// Returns the path of the module that HAProxy loads.
pub fn request_engine() -> PathBuf {
    existing(BUILTIN.join("request-engine.so"), "plugins")
}

/// Returns all first-party plugins.
pub fn builtin_plugins() -> &'static [BuiltinPlugin] {
    static PLUGINS: LazyLock<Vec<BuiltinPlugin>> = LazyLock::new(|| {
        let entries = fs::read_dir(&*BUILTIN).expect("the plugins are built").flatten();
        let files = entries.filter_map(|entry| entry.file_name().into_string().ok());
        files
            .filter_map(|file| file.strip_suffix(".wasm").map(read_plugin))
            .collect()
    });
    assert!(!PLUGINS.is_empty(), "no plugins are built: run `make plugins`");
    &PLUGINS
}

fn read_plugin(name: &str) -> BuiltinPlugin {
    let image = existing(BUILTIN.join(format!("images/{name}.image")), "plugins");
    BuiltinPlugin {
        name: name.to_owned().leak(),
        module: fs::read(plugin(name)).expect("the module is readable").leak(),
        image: fs::read(image).expect("the image is readable").leak(),
    }
}

/// Runs a script with its progress on standard error, and returns its output directory.
fn build(script: &str, output: &str) -> PathBuf {
    let output = target_directory().join(output);
    let mut command = Command::new(repository_path(script));
    command.arg(&output).env("CARGO_TARGET_DIR", target_directory());
    for (name, _) in env::vars_os() {
        if TEST_VARIABLES
            .iter()
            .any(|prefix| name.to_string_lossy().starts_with(prefix))
        {
            command.env_remove(name);
        }
    }
    let status = command
        .status()
        .unwrap_or_else(|error| panic!("cannot run {script}: {error}"));
    assert!(status.success(), "{script} failed: see its output above");
    output
}
