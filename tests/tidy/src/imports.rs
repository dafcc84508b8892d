//! Reads the imports between the modules of a crate from its source text.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use anyhow::{Context as _, Result};

use crate::{Source, packages, root, sources};

/// For each module, the other modules of its crate that it imports.
///
/// A module is a file, named by its path such as `convert::cluster`. The crate root has the empty name. An item that a
/// module defines or re-exports counts as an import of that module.
#[derive(Debug)]
pub struct ImportGraph(BTreeMap<String, BTreeSet<String>>);

// === impl ImportGraph ===

impl ImportGraph {
    /// Reads a crate of the main workspace, given by its name without `haptic-`. Test code is skipped.
    pub fn read(name: &str) -> Result<Self> {
        let packages = packages(&root())?;
        let package = packages
            .iter()
            .find(|package| package.name.trim_start_matches("haptic-") == name);
        let directory = package
            .with_context(|| format!("no crate is named {name}"))?
            .manifest_path
            .with_file_name("src");
        let mut modules = BTreeMap::new();
        for source in sources()?.into_iter().filter(Source::is_rust) {
            let path = root().join(&source.path).with_extension("");
            let Ok(path) = path.strip_prefix(&directory) else {
                continue;
            };
            if path.iter().any(|segment| segment == "tests" || segment == "testing") {
                continue;
            }
            let module = path.to_string_lossy().replace('/', "::");
            modules.insert(if module == "lib" { String::new() } else { module }, source.text);
        }
        Ok(Self::from_modules(&modules))
    }

    /// Returns the imports between the children of `parent`. Each child includes its descendants.
    #[must_use]
    pub fn between_children(&self, parent: &str) -> Self {
        let prefix = join(parent, "");
        let find_child = |module: &str| {
            let child = module.strip_prefix(prefix.as_str())?.split("::").next()?;
            (!child.is_empty()).then(|| child.to_owned())
        };
        let mut children: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (module, imported) in &self.0 {
            let Some(child) = find_child(module) else { continue };
            let siblings = imported
                .iter()
                .filter_map(|other| find_child(other))
                .filter(|other| *other != child);
            children.entry(child.clone()).or_default().extend(siblings);
        }
        Self(children)
    }

    /// Returns each import as the importing and the imported module.
    pub fn edges(&self) -> Vec<(&str, &str)> {
        let mut edges = Vec::new();
        for (module, imported) in &self.0 {
            edges.extend(imported.iter().map(|other| (module.as_str(), other.as_str())));
        }
        edges
    }

    /// Returns the modules that import themselves through others.
    pub fn cyclic_modules(&self) -> Vec<&str> {
        self.0
            .keys()
            .map(String::as_str)
            .filter(|module| self.reaches_itself(module))
            .collect()
    }

    /// Builds the graph from the source text of each module.
    fn from_modules(modules: &BTreeMap<String, String>) -> Self {
        let mut graph = BTreeMap::new();
        for (module, text) in modules {
            let paths = expand_paths(&production_code(text));
            let imported = paths.iter().filter_map(|path| resolve(path, module, modules));
            graph.insert(module.clone(), imported.filter(|other| other != module).collect());
        }
        Self(graph)
    }

    fn reaches_itself(&self, start: &str) -> bool {
        let mut seen = BTreeSet::new();
        let mut pending = vec![start];
        while let Some(module) = pending.pop() {
            let imported = self.0.get(module).into_iter().flatten().map(String::as_str);
            pending.extend(imported.filter(|next| seen.insert(*next)));
        }
        seen.contains(start)
    }
}

/// Removes comment lines and the inline module of tests.
fn production_code(text: &str) -> String {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    code.lines()
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect::<Vec<_>>()
        .join("\n")
}

/// Returns every path with at least two segments, with the braces of `use` declarations expanded.
fn expand_paths(code: &str) -> Vec<String> {
    let mut paths = Vec::new();
    let mut prefixes: Vec<String> = Vec::new();
    let mut word = String::new();
    let mut is_alias = false;
    for character in code.chars().chain([' ']) {
        if character.is_alphanumeric() || matches!(character, ':' | '_') {
            word.push(character);
        } else if character == '{' && word.ends_with("::") {
            prefixes.push(mem::take(&mut word));
        } else {
            if word == "as" {
                is_alias = !prefixes.is_empty();
            } else if !word.is_empty() && !mem::take(&mut is_alias) {
                paths.push(format!("{}{word}", prefixes.concat()));
            }
            word.clear();
            if character == '}' {
                prefixes.pop();
            }
        }
    }
    paths.retain(|path| path.contains("::"));
    paths
}

/// Returns the module that a path in the module `from` leads to, or `None` if it does not start at a module of the crate.
fn resolve(path: &str, from: &str, modules: &BTreeMap<String, String>) -> Option<String> {
    let mut module = from.to_owned();
    for (index, segment) in path.split("::").enumerate() {
        module = match segment {
            "crate" => String::new(),
            "self" => module,
            "super" => module.rsplit_once("::").map_or("", |(parent, _)| parent).to_owned(),
            _ if !segment.is_empty() && modules.contains_key(&join(&module, segment)) => join(&module, segment),
            _ => return (index > 0).then_some(module),
        };
    }
    Some(module)
}

fn join(parent: &str, child: &str) -> String {
    if parent.is_empty() {
        child.to_owned()
    } else {
        format!("{parent}::{child}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(modules: &[(&str, &str)]) -> ImportGraph {
        ImportGraph::from_modules(
            &modules
                .iter()
                .map(|&(module, text)| (module.to_owned(), text.to_owned()))
                .collect(),
        )
    }

    #[test]
    fn nested_imports_are_expanded() {
        let paths = expand_paths("use crate::{a::{B as C, c::D}, e};\nfn f() { super::g::h(1, x::y) }");
        assert_eq!(
            paths,
            ["crate::a::B", "crate::a::c::D", "crate::e", "super::g::h", "x::y"]
        );
    }

    #[test]
    fn a_cycle_through_super_is_found() {
        let graph = graph(&[
            ("a", "use super::b::B;"),
            ("b", "use crate::a::A;"),
            ("c", "use super::a;"),
        ]);
        assert_eq!(graph.cyclic_modules(), ["a", "b"]);
    }

    #[test]
    fn a_cycle_through_an_item_of_a_parent_is_found() {
        assert_eq!(
            graph(&[("", "fn f() { a::g() }"), ("a", "use crate::Item;")]).cyclic_modules(),
            ["", "a"]
        );
        assert_eq!(
            graph(&[("a", "use self::b::B;"), ("a::b", "use super::*;")]).cyclic_modules(),
            ["a", "a::b"]
        );
    }

    #[test]
    fn a_child_includes_its_descendants() {
        let graph = graph(&[("a", ""), ("a::x", "use crate::b::B;"), ("b", "use super::a::A;")]);
        assert_eq!(graph.cyclic_modules(), [] as [&str; 0]);
        assert_eq!(graph.between_children("").cyclic_modules(), ["a", "b"]);
    }

    #[test]
    fn comments_tests_and_other_crates_are_not_imports() {
        let text = "/// See [`a::A`].\nuse other::{a::A};\n#[cfg(test)]\nmod tests {\n    use crate::a;\n}";
        assert_eq!(graph(&[("", text), ("a", "")]).edges(), []);
    }
}
