//! Embeds the first-party plugins with their machine code, so that `builtin` modules need no extra files, no digest and
//! no compilation. They and the request engine's module are taken from `HAPTIC_PLUGINS_DIR` if it is set, and built
//! from `plugins/` otherwise.
//!
//! Also embeds the SDK, its templates and the WIT contract, so that `haptic plugin new` needs only the binary, and the
//! manual for `haptic docs`.

use std::{
    env,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// The sources of `haptic plugin new`, relative to the repository root.
const AUTHORING: [&str; 6] = [
    "sdk/Cargo.toml",
    "sdk/Cargo.lock",
    "sdk/src",
    "sdk/templates",
    "wit/haptic-plugin-1.0.0",
    "wit/haptic-plugin-1.2.0",
];

/// The pages of the manual outside of `docs/`, besides the README of each plugin.
const OTHER_PAGES: [&str; 5] =
    ["README.md", "SECURITY.md", "charts/haptic/README.md", "plugins/README.md", "wit/README.md"];

fn main() {
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    let repository =
        PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets CARGO_MANIFEST_DIR")).join("../..");
    let repository = repository.canonicalize().expect("the repository root exists");
    if let Err(message) = embed_plugins(&repository, &out) {
        for line in message.lines() {
            println!("cargo::error={line}");
        }
        return;
    }
    embed_authoring(&repository, &out);
    embed_manual(&repository, &out);
    configure_allocator();
}

/// Links jemalloc's settings as an object file. In an archive, they would not override jemalloc's weak default.
fn configure_allocator() {
    println!("cargo::rerun-if-changed=allocator.c");
    for object in cc::Build::new().file("allocator.c").debug(false).compile_intermediates() {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
}

fn embed_authoring(repository: &Path, out: &Path) {
    let mut files = Vec::new();
    for part in AUTHORING {
        println!("cargo::rerun-if-changed={}", repository.join(part).display());
        collect(&repository.join(part), part, &mut files);
    }
    files.sort();
    let mut table = String::from("pub(crate) const AUTHORING: &[(&str, &[u8])] = &[\n");
    for (name, path) in files {
        writeln!(table, "    ({name:?}, include_bytes!({:?})),", path.display().to_string())
            .expect("writing to a String cannot fail");
    }
    table.push_str("];\n");
    write(&out.join("authoring.rs"), &table);
}

/// The pages are in this crate because no other depends on it, so an edit of a page recompiles nothing else.
fn embed_manual(repository: &Path, out: &Path) {
    println!("cargo::rerun-if-changed={}", repository.join("docs").display());
    let mut files = Vec::new();
    collect(&repository.join("docs"), "docs", &mut files);
    let plugins = find_plugins(&repository.join("plugins")).unwrap_or_default();
    let readmes = plugins.iter().map(|(name, group)| format!("plugins/{group}/{name}/README.md"));
    let others = readmes.filter(|name| repository.join(name).exists()).chain(OTHER_PAGES.map(str::to_owned));
    files.extend(others.map(|name| (name.clone(), repository.join(name))));
    // An editor's lock file can be a broken link with the name of a page.
    files.retain(|(name, path)| path.extension().is_some_and(|extension| extension == "md") && !name.contains("/."));
    files.sort();
    let mut table = String::from("static PAGES: &[(&str, &str)] = &[\n");
    for (name, path) in files {
        writeln!(table, "    ({name:?}, include_str!({:?})),", path.display().to_string())
            .expect("writing to a String cannot fail");
    }
    table.push_str("];\n");
    write(&out.join("manual.rs"), &table);
}

/// Collects all files under `path`. Follows symlinks, because the templates of all languages link to the same cases.
fn collect(path: &Path, name: &str, files: &mut Vec<(String, PathBuf)>) {
    if !path.is_dir() {
        files.push((name.to_owned(), path.to_owned()));
        return;
    }
    let entries = fs::read_dir(path).unwrap_or_else(|error| panic!("reading {}: {error}", path.display()));
    for entry in entries {
        let entry = entry.expect("repository directories are readable");
        let file_name = entry.file_name().into_string().expect("repository file names are UTF-8");
        if !matches!(file_name.as_str(), "target" | "__pycache__" | "node_modules") {
            collect(&entry.path(), &format!("{name}/{file_name}"), files);
        }
    }
}

fn write(path: &Path, text: &str) {
    fs::write(path, text).unwrap_or_else(|error| panic!("writing {}: {error}", path.display()));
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
    for (name, _) in find_plugins(&sources)? {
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
    write(&out.join("embedded.rs"), &table);
    Ok(())
}

/// Builds the plugins below `out` and returns the directory of the modules.
fn build_plugins(sources: &Path, out: &Path) -> Result<PathBuf, String> {
    // The SDK and the WIT contract are tracked as part of `AUTHORING`.
    println!("cargo::rerun-if-changed={}", sources.display());
    let modules = out.join("plugins");
    println!("cargo::rerun-if-changed={}", sources.join("../host/wasm-engine").display());
    println!("cargo::rerun-if-changed={}", sources.join("../Cargo.lock").display());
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

/// Returns the name and the group of each package in `sources` that builds a component, sorted by name.
fn find_plugins(sources: &Path) -> Result<Vec<(String, &'static str)>, String> {
    let is_component = |line: &str| line.starts_with("crate-type = ") && line.contains("\"cdylib\"");
    let mut names = Vec::new();
    for group in ["filters", "handlers", "routing", "validators"] {
        for entry in fs::read_dir(sources.join(group)).into_iter().flatten().flatten() {
            if fs::read_to_string(entry.path().join("Cargo.toml")).is_ok_and(|text| text.lines().any(is_component)) {
                names.push((entry.file_name().to_string_lossy().into_owned(), group));
            }
        }
    }
    if names.is_empty() {
        return Err(format!("{} contains no plugins: build from a complete checkout", sources.display()));
    }
    names.sort();
    Ok(names)
}
