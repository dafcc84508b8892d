//! Checks the imports between the modules of the controller's crates.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use haptic_tidy::{Package, packages, root, sources};

/// For each module, the sibling modules that it imports.
type Graph = BTreeMap<String, BTreeSet<String>>;

#[test]
fn modules_have_no_import_cycles() -> Result<()> {
    for (name, parent) in [("pipeline", ""), ("stages", ""), ("status", ""), ("admin", ""), ("controller", "cluster")] {
        let graph = imports(name, parent)?;
        assert!(graph.values().filter(|imported| !imported.is_empty()).count() >= 3, "{name}: {graph:?}");
        let cyclic: Vec<_> = graph.keys().filter(|module| reachable(&graph, module).contains(*module)).collect();
        assert!(cyclic.is_empty(), "modules of {name} {parent} import each other: {cyclic:?}; move what they share");
    }
    Ok(())
}

#[test]
fn no_module_imports_a_mode() -> Result<()> {
    for (module, imported) in imports("controller", "")? {
        for mode in ["cluster", "standalone"] {
            assert!(!imported.contains(mode), "`{module}` imports `{mode}`: move the item to a shared module");
        }
    }
    Ok(())
}

#[test]
fn the_readme_of_each_group_lists_its_crates() -> Result<()> {
    let host = root().join("host");
    let mut missing = Vec::new();
    for package in packages(&root())?.iter().filter(|package| package.name != "haptic") {
        let group = package.manifest_path.ancestors().nth(2).filter(|group| group.starts_with(&host));
        let Some(readme) = group.map(|group| group.join("README.md")) else { continue };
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
    let variants = events.lines().skip_while(|line| *line != "events! {").take_while(|line| *line != "}");
    let mut names: Vec<_> =
        variants.filter_map(|line| Some(line.strip_prefix("    ")?.split_once(" {")?.0.to_owned())).collect();
    names.retain(|name| name.chars().all(char::is_alphanumeric));
    assert!(names.iter().any(|name| name == "TemplateRendered"), "{names:?}");
    names.retain(|name| !page.contains(&format!("\n| `{name}` |")));
    assert!(names.is_empty(), "add these to the table of events on the architecture page: {names:?}");
    Ok(())
}

#[test]
fn nested_imports_are_expanded() {
    let paths = crate_paths("use crate::{a::{B, c::D}, e};\nfn f() { crate::g::h(1, x::y) }");
    assert_eq!(paths, ["a::B", "a::c::D", "e", "g::h"]);
}

/// Returns the imports between the child modules of `parent` in a host crate. Tests are ignored.
fn imports(name: &str, parent: &str) -> Result<Graph> {
    let is_named = |package: &&Package| package.name.trim_start_matches("haptic-") == name;
    let manifest = packages(&root())?.iter().find(is_named).context("no such crate")?.manifest_path.clone();
    let dir = manifest.with_file_name("src").join(parent);
    let prefix = if parent.is_empty() { String::new() } else { format!("{parent}::") };
    let mut graph = Graph::new();
    for source in sources()? {
        let path = root().join(&source.path).with_extension("");
        let Ok(path) = path.strip_prefix(&dir).map(|path| path.to_string_lossy()) else { continue };
        if path.is_empty() || path.contains("tests") || path.contains("testing") {
            continue;
        }
        let module = path.split('/').next().unwrap_or_default();
        let code: Vec<_> = source.text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
        let paths = crate_paths(&code.join("\n"));
        let siblings = paths.iter().filter_map(|path| path.strip_prefix(&prefix)?.split("::").next());
        graph
            .entry(module.to_owned())
            .or_default()
            .extend(siblings.filter(|sibling| *sibling != module).map(str::to_owned));
    }
    Ok(graph)
}

/// Returns every path that starts with `crate::`, without that prefix and with braces expanded.
fn crate_paths(code: &str) -> Vec<String> {
    let mut paths = Vec::new();
    for rest in code.split("crate::").skip(1) {
        let mut prefixes = Vec::new();
        let mut path = String::new();
        for character in rest.chars() {
            match character {
                '{' if path.is_empty() || path.ends_with(':') => prefixes.push(std::mem::take(&mut path)),
                ':' | '_' => path.push(character),
                _ if character.is_alphanumeric() => path.push(character),
                _ => {
                    if !path.is_empty() {
                        paths.push(prefixes.concat() + &std::mem::take(&mut path));
                    }
                    if character == '}' {
                        prefixes.pop();
                    }
                    if prefixes.is_empty() {
                        break;
                    }
                }
            }
        }
    }
    paths
}

fn reachable(graph: &Graph, start: &str) -> BTreeSet<String> {
    let mut seen = BTreeSet::new();
    let mut pending = vec![start];
    while let Some(module) = pending.pop() {
        let imported = graph.get(module).into_iter().flatten();
        pending.extend(imported.filter(|next| seen.insert((*next).clone())).map(String::as_str));
    }
    seen
}
