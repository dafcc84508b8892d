//! Embeds the first-party plugins with their machine code, so that `builtin` modules need no extra files, no digest and
//! no compilation. They and the request engine's module are taken from `HAPTIC_PLUGINS_DIR` if it is set, and built
//! from `plugins/` otherwise.

use std::{
    env,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

fn main() {
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    let repository = Path::new("../..").canonicalize().expect("the repository root exists");
    if let Err(message) = embed_plugins(&repository, &out) {
        for line in message.lines() {
            println!("cargo::error={line}");
        }
    }
}

fn embed_plugins(repository: &Path, out: &Path) -> Result<(), String> {
    println!("cargo::rerun-if-env-changed=HAPTIC_PLUGINS_DIR");
    let sources = repository.join("plugins");
    let directory = match env::var_os("HAPTIC_PLUGINS_DIR").map(PathBuf::from) {
        Some(directory) => {
            println!("cargo::rerun-if-changed={}", directory.display());
            directory
        }
        None => build_plugins(&sources, out)?,
    };
    let mut table = String::from("static EMBEDDED: &[(&str, &[u8], &[u8])] = &[\n");
    for name in find_plugins(&sources)? {
        let module = directory.join(format!("{name}.wasm"));
        let path = module.canonicalize().map_err(|error| {
            format!(
                "cannot read the built-in plugin {}: {error}\n\
                 run `make plugins`, or unset HAPTIC_PLUGINS_DIR to build the plugins as part of this build",
                module.display()
            )
        })?;
        let image = path.with_file_name(format!("images/{name}.image"));
        if fs::read(image.with_extension("module")).ok() != fs::read(&path).ok() {
            return Err(format!("{} is missing or outdated\nrun `make plugins`", image.display()));
        }
        let [path, image] = [path, image].map(|path| path.display().to_string());
        writeln!(table, "    ({name:?}, include_bytes!({path:?}), include_bytes!({image:?})),")
            .expect("writing to a String cannot fail");
    }
    table.push_str("];\n");
    let engine = directory.join("request-engine.so");
    let engine = engine
        .canonicalize()
        .map_err(|error| format!("cannot read the request engine {}: {error}\nrun `make plugins`", engine.display()))?;
    writeln!(table, "static ENGINE_CONTENT: &[u8] = include_bytes!({:?});", engine.display().to_string())
        .expect("writing to a String cannot fail");
    fs::write(out.join("embedded.rs"), table).expect("OUT_DIR is writable");
    Ok(())
}

/// Builds the plugins below `out` and returns the directory of the modules.
fn build_plugins(sources: &Path, out: &Path) -> Result<PathBuf, String> {
    for input in ["plugins", "sdk/Cargo.toml", "sdk/src", "wit", "host/wasm-engine", "Cargo.lock"] {
        println!("cargo::rerun-if-changed={}", sources.with_file_name(input).display());
    }
    let modules = out.join("plugins");
    let target = env::var_os("TARGET");
    for (script, triple) in
        [("build.sh", None), ("precompile.sh", target.as_ref()), ("build-module.sh", target.as_ref())]
    {
        let output = Command::new("bash")
            .args([&sources.join(script), &modules, &out.join("target")])
            .args(triple)
            .output()
            .map_err(|error| format!("cannot run bash to build the built-in plugins: {error}; install bash"))?;
        if !output.status.success() {
            return Err(format!("cannot build the built-in plugins:\n{}", String::from_utf8_lossy(&output.stderr)));
        }
    }
    Ok(modules)
}

/// Returns the name of each package in `sources` that builds a component, sorted by name.
fn find_plugins(sources: &Path) -> Result<Vec<String>, String> {
    let is_component = |line: &str| line.starts_with("crate-type = ") && line.contains("\"cdylib\"");
    let mut names = Vec::new();
    for group in ["filters", "handlers", "routing", "validators"] {
        for entry in fs::read_dir(sources.join(group)).into_iter().flatten().flatten() {
            if fs::read_to_string(entry.path().join("Cargo.toml")).is_ok_and(|text| text.lines().any(is_component)) {
                names.push(entry.file_name().to_string_lossy().into_owned());
            }
        }
    }
    if names.is_empty() {
        return Err(format!("{} contains no plugins: build from a complete checkout", sources.display()));
    }
    names.sort();
    Ok(names)
}
