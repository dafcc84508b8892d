//! Embeds the request engine, and the first-party plugins with their machine code, so that `builtin` modules need no extra
//! files, no digest and no compilation.
//!
//! | Build | Source of the modules |
//! |---|---|
//! | With `HAPTIC_PLUGINS_DIR` | That directory |
//! | A debug build in a checkout, which includes `cargo check` | The last `make plugins` or `cargo test` |
//! | Any other | A nested build, unless `make plugins` has done it |

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

/// The inputs of the modules, relative to the repository root.
const INPUTS: [&str; 8] = [
    "plugins",
    "sdk/Cargo.toml",
    "sdk/src",
    "wit",
    "host/pod",
    "host/shared",
    "host/wasm/wasm-engine",
    "Cargo.lock",
];

/// Returns the source code of `PLUGINS` and `REQUEST_ENGINE`.
pub(crate) fn embed(repository: &Path, out: &Path) -> Result<String, String> {
    println!("cargo::rerun-if-env-changed=HAPTIC_PLUGINS_DIR");
    println!("cargo::rerun-if-env-changed=HAPTIC_IN_CHECKOUT");
    if let Some(directory) = env::var_os("HAPTIC_PLUGINS_DIR").map(PathBuf::from) {
        println!("cargo::rerun-if-changed={}", directory.display());
        return embed_directory(repository, &directory);
    }
    for input in INPUTS {
        println!("cargo::rerun-if-changed={}", repository.join(input).display());
    }
    let target = out
        .ancestors()
        .nth(5)
        .expect("OUT_DIR is TARGET/PROFILE/build/PACKAGE/HASH/out");
    let is_debug =
        env::var_os("HAPTIC_IN_CHECKOUT").is_some() && env::var("PROFILE").is_ok_and(|profile| profile == "debug");
    let directory = target
        .canonicalize()
        .expect("the target directory exists")
        .join(if is_debug { "builtin" } else { "builtin-release" });
    if is_debug {
        // Cargo would run this script for every build if the directory were missing.
        fs::create_dir_all(&directory).expect("the target directory is writable");
        println!("cargo::rerun-if-changed={}", directory.display());
        if run_script(repository, &directory, "--check").is_err() {
            println!("cargo::warning=the built-in plugins are missing or outdated, so this binary will not run");
            println!(
                "cargo::warning=run `make plugins` and build again; `cargo test` and `cargo check` do not need that"
            );
            return Ok(declarations("", "&[]"));
        }
    } else {
        run_script(repository, &directory, "--nested")?;
    }
    embed_directory(repository, &directory)
}

fn run_script(repository: &Path, directory: &Path, mode: &str) -> Result<(), String> {
    let output = Command::new("bash")
        .arg(repository.join("plugins/build-all.sh"))
        .arg(directory)
        .args([mode, "--target", &env::var("TARGET").expect("cargo sets TARGET")])
        .output()
        .map_err(|error| format!("cannot run bash to build the built-in plugins: {error}; install bash"))?;
    if !output.status.success() {
        return Err(format!(
            "cannot build the built-in plugins:\n{}",
            String::from_utf8_lossy(&output.stderr)
        ));
    }
    Ok(())
}

fn embed_directory(repository: &Path, directory: &Path) -> Result<String, String> {
    let mut rows = String::new();
    for name in find_plugins(&repository.join("plugins"))? {
        let module = directory.join(format!("{name}.wasm"));
        let image = directory.join(format!("images/{name}.image"));
        if fs::read(image.with_extension("module")).ok() != fs::read(&module).ok() {
            return Err(format!(
                "{} is missing or outdated\nrun `make plugins`",
                image.display()
            ));
        }
        rows += &format!("    ({name:?}, {}, {}),\n", include(&module)?, include(&image)?);
    }
    Ok(declarations(&rows, &include(&directory.join("request-engine.so"))?))
}

fn declarations(plugins: &str, request_engine: &str) -> String {
    format!(
        "static PLUGINS: &[(&str, &[u8], &[u8])] = &[\n{plugins}];\nstatic REQUEST_ENGINE: &[u8] = {request_engine};\n"
    )
}

fn include(file: &Path) -> Result<String, String> {
    let path = file
        .canonicalize()
        .map_err(|error| format!("cannot read {}: {error}\nrun `make plugins`", file.display()))?;
    Ok(format!("include_bytes!({:?})", path.display().to_string()))
}

/// Returns the name of each plugin in `sources`, sorted by name.
fn find_plugins(sources: &Path) -> Result<Vec<String>, String> {
    let mut names = Vec::new();
    for group in ["filters", "handlers", "rules", "validators"] {
        for entry in fs::read_dir(sources.join(group)).into_iter().flatten().flatten() {
            if entry.path().join("plugin.yaml").is_file() {
                names.push(entry.file_name().to_string_lossy().into_owned());
            }
        }
    }
    if names.is_empty() {
        return Err(format!(
            "{} contains no plugins: build from a complete checkout",
            sources.display()
        ));
    }
    names.sort();
    Ok(names)
}
