//! Embeds the SDK, its templates and the WIT contract, so that `haptic plugin new` needs only the binary.

use std::{
    env,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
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

fn main() {
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    let repository = Path::new("../../..")
        .canonicalize()
        .expect("the repository root exists");
    embed_authoring(&repository, &out);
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
        writeln!(
            table,
            "    ({name:?}, include_bytes!({:?})),",
            path.display().to_string()
        )
        .expect("writing to a String cannot fail");
    }
    table.push_str("];\n");
    fs::write(out.join("authoring.rs"), table).expect("OUT_DIR is writable");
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
        let file_name = entry
            .file_name()
            .into_string()
            .expect("repository file names are UTF-8");
        if !matches!(file_name.as_str(), "target" | "__pycache__" | "node_modules") {
            collect(&entry.path(), &format!("{name}/{file_name}"), files);
        }
    }
}
