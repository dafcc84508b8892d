//! Embeds the manual, the template libraries and the plugins, and links the settings of the allocator.
//!
//! These files are in this crate because no other depends on it, so an edit of one recompiles nothing else.
#![allow(clippy::print_stdout, reason = "Cargo reads the output of a build script")]

mod plugins;

use std::{
    env,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
};

/// The pages of the manual outside of `docs/` and `plugins/`.
const OTHER_PAGES: [&str; 6] = [
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "README.md",
    "SECURITY.md",
    "charts/haptic/README.md",
    "wit/README.md",
];

fn main() {
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    let repository = Path::new("../..").canonicalize().expect("the repository root exists");
    embed_manual(&repository, &out);
    embed_libraries(&repository.join("charts/libraries"), &out);
    match plugins::embed(&repository, &out) {
        Ok(code) => fs::write(out.join("plugins.rs"), code).expect("OUT_DIR is writable"),
        Err(message) => message.lines().for_each(|line| println!("cargo::error={line}")),
    }
    configure_allocator();
}

/// Links jemalloc's settings as an object file. In an archive, they would not override jemalloc's weak default.
fn configure_allocator() {
    println!("cargo::rerun-if-changed=allocator.c");
    for object in cc::Build::new()
        .file("allocator.c")
        .debug(false)
        .compile_intermediates()
    {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
}

fn embed_libraries(directory: &Path, out: &Path) {
    println!("cargo::rerun-if-changed={}", directory.display());
    let mut rows = Vec::new();
    for entry in fs::read_dir(directory)
        .expect("repository directories are readable")
        .flatten()
    {
        let file = entry.file_name().display().to_string();
        if let Some(name) = file.strip_suffix(".yaml").filter(|name| !name.starts_with('.')) {
            rows.push(format!(
                "    ({name:?}, include_str!({:?})),\n",
                entry.path().display().to_string()
            ));
        }
    }
    rows.sort();
    let table = format!("static LIBRARIES: &[(&str, &str)] = &[\n{}];\n", rows.concat());
    fs::write(out.join("libraries.rs"), table).expect("OUT_DIR is writable");
}

fn embed_manual(repository: &Path, out: &Path) {
    println!("cargo::rerun-if-changed={}", repository.join("docs").display());
    let mut pages = OTHER_PAGES.map(str::to_owned).to_vec();
    for directory in ["docs", "plugins"] {
        find_pages(repository, directory, &mut pages);
    }
    pages.sort();
    let mut table = String::from("static PAGES: &[(&str, &str)] = &[\n");
    for name in pages {
        writeln!(
            table,
            "    ({name:?}, include_str!({:?})),",
            repository.join(&name).display().to_string()
        )
        .expect("writing to a String cannot fail");
    }
    table.push_str("];\n");
    fs::write(out.join("manual.rs"), table).expect("OUT_DIR is writable");
}

/// Adds the Markdown files below a directory. Skips hidden files, because an editor's lock file can be a broken link.
fn find_pages(repository: &Path, directory: &str, pages: &mut Vec<String>) {
    for entry in fs::read_dir(repository.join(directory))
        .expect("repository directories are readable")
        .flatten()
    {
        let name = format!("{directory}/{}", entry.file_name().display());
        if name.contains("/.") || name.ends_with("/target") {
            continue;
        }
        if entry.path().is_dir() {
            find_pages(repository, &name, pages);
        } else if entry.path().extension().is_some_and(|extension| extension == "md") {
            pages.push(name);
        }
    }
}
