//! Checks the imports between the modules of the host's crates.

use anyhow::{Context as _, Result};
use haptic_tidy::{ImportGraph, packages, root};

#[test]
fn modules_have_no_import_cycles() -> Result<()> {
    for (name, parent) in [
        ("pipeline", ""),
        ("stages", ""),
        ("status", ""),
        ("admin", ""),
        ("controller", "cluster"),
    ] {
        let graph = ImportGraph::read(name)?.between_children(parent);
        assert!(graph.edges().len() >= 3, "{name}: {graph:?}");
        let cyclic = graph.cyclic_modules();
        assert!(
            cyclic.is_empty(),
            "modules of {name} {parent} import each other: {cyclic:?}; move what they share"
        );
    }
    Ok(())
}

/// This is stricter than the check of siblings, because it includes cycles through `lib.rs` or a parent module.
#[test]
fn the_files_of_migrate_have_no_import_cycles() -> Result<()> {
    let graph = ImportGraph::read("migrate")?;
    assert!(graph.edges().contains(&("report", "difference")), "{graph:?}");
    let cyclic = graph.cyclic_modules();
    assert!(
        cyclic.is_empty(),
        "files of migrate import each other: {cyclic:?}; move what they share to its own module"
    );
    Ok(())
}

#[test]
fn no_module_imports_a_mode() -> Result<()> {
    let graph = ImportGraph::read("controller")?.between_children("");
    for (module, imported) in graph.edges() {
        let is_mode = ["cluster", "standalone"].contains(&imported);
        assert!(
            !is_mode,
            "`{module}` imports `{imported}`: move the item to a shared module"
        );
    }
    Ok(())
}

#[test]
fn the_readme_of_each_group_lists_its_crates() -> Result<()> {
    let host = root().join("host");
    let mut missing = Vec::new();
    for package in packages(&root())?.iter().filter(|package| package.name != "haptic") {
        let group = package
            .manifest_path
            .ancestors()
            .nth(2)
            .filter(|group| group.starts_with(&host));
        let Some(readme) = group.map(|group| group.join("README.md")) else {
            continue;
        };
        let text = std::fs::read_to_string(&readme).with_context(|| format!("read {}", readme.display()))?;
        let name = package.name.trim_start_matches("haptic-");
        if !text.contains(&format!("\n| `{name}` |")) {
            missing.push(format!("add `{name}` to the table in {}", readme.display()));
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
    Ok(())
}

#[test]
fn architecture_page_lists_every_event() -> Result<()> {
    let page = std::fs::read_to_string(root().join("docs/development/architecture.md"))?;
    let events = std::fs::read_to_string(root().join("host/controller/stages/src/events.rs"))?;
    let variants = events
        .lines()
        .skip_while(|line| *line != "events! {")
        .take_while(|line| *line != "}");
    let mut names: Vec<_> = variants
        .filter_map(|line| Some(line.strip_prefix("    ")?.split_once(" {")?.0.to_owned()))
        .collect();
    names.retain(|name| name.chars().all(char::is_alphanumeric));
    assert!(names.iter().any(|name| name == "TemplateRendered"), "{names:?}");
    names.retain(|name| !page.contains(&format!("\n| `{name}` |")));
    assert!(
        names.is_empty(),
        "add these to the table of events on the architecture page: {names:?}"
    );
    Ok(())
}
