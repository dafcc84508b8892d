//! The project templates, embedded from `sdk/templates`.

use std::str;

use crate::new::{NewContract, NewLanguage};

include!(concat!(env!("OUT_DIR"), "/authoring.rs"));

/// The parameters of a new project.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Template<'a> {
    pub(crate) name: &'a str,
    pub(crate) language: NewLanguage,
    pub(crate) contract: NewContract,
}

/// One file of a project.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProjectFile {
    /// Relative to the project root.
    pub(crate) path: String,
    pub(crate) content: Vec<u8>,
}

/// The SDK dependency as written in the repository, where the templates are members of the SDK's workspace.
const SDK_IN_REPOSITORY: &str = r#"path = "../../..""#;
const SDK_IN_PROJECT: &str = r#"path = "vendor/haptic-plugin-sdk""#;
const OUR_LICENCE: &str = "license = \"Apache-2.0\"\n";
/// The name under which the tests of the Rust template for routes import it.
const ROUTES_CRATE: &str = "example_routes";
const OPTIMIZE_FOR_SIZE: &str = r#"opt-level = "s""#;
const OPTIMIZE_FOR_SPEED: &str = "opt-level = 3";

// === impl Template ===

impl Template<'_> {
    /// Returns all files of the project.
    pub(crate) fn parts(self) -> Vec<ProjectFile> {
        AUTHORING
            .iter()
            .filter_map(|(source, content)| self.part(source, content))
            .collect()
    }

    /// Maps an embedded file to a project file. Returns `None` if this project does not need it.
    fn part(self, source: &str, content: &[u8]) -> Option<ProjectFile> {
        if let Some(relative) = source.strip_prefix("wit/") {
            let dir = if self.language == NewLanguage::Rust {
                "vendor/wit"
            } else {
                "wit/deps"
            };
            let is_used = self.language != NewLanguage::Cel && relative.starts_with(self.generation());
            return is_used.then(|| ProjectFile {
                path: format!("{dir}/{relative}"),
                content: content.to_owned(),
            });
        }
        if let Some(relative) = source.strip_prefix("sdk/templates/") {
            let relative = relative.strip_prefix(self.language.dir())?;
            let (dir, relative) = relative.strip_prefix('/')?.split_once('/')?;
            if dir != self.contract.dir() && (dir != "common" || self.replaces_common(relative)) {
                return None;
            }
            return Some(ProjectFile {
                path: relative.replace("gitignore", ".gitignore"),
                content: self.substitute(relative, content),
            });
        }
        if self.language != NewLanguage::Rust {
            return None;
        }
        let relative = source.strip_prefix("sdk/")?;
        Some(match relative {
            // Start from the versions that the SDK is tested with. Cargo drops the unused entries.
            "Cargo.lock" => ProjectFile {
                path: relative.to_owned(),
                content: self.substitute(relative, content),
            },
            _ => ProjectFile {
                path: format!("vendor/haptic-plugin-sdk/{relative}"),
                content: vendored(relative, content),
            },
        })
    }

    /// Returns the directory of the WIT version that the template or its SDK is written against.
    fn generation(self) -> &'static str {
        match (self.language, self.contract) {
            (NewLanguage::Rust, _) | (_, NewContract::Request) => "haptic-plugin-1.2.0",
            _ => "haptic-plugin-1.0.0",
        }
    }

    /// Returns whether the contract's template has its own version of a file in `common/`.
    fn replaces_common(self, path: &str) -> bool {
        let own = format!("sdk/templates/{}/{}/{path}", self.language.dir(), self.contract.dir());
        AUTHORING.iter().any(|(source, _)| *source == own)
    }

    /// Substitutes the project's name into a template file.
    fn substitute(self, path: &str, content: &[u8]) -> Vec<u8> {
        let Ok(text) = str::from_utf8(content) else {
            return content.to_owned();
        };
        let mut text = text.replace(&format!("example-{}", self.contract.dir()), self.name);
        text = text.replace("example-plugin", self.name);
        text = text.replace(ROUTES_CRATE, &self.name.replace('-', "_"));
        if path == "Cargo.toml" {
            // The author chooses the license.
            text = text.replace(SDK_IN_REPOSITORY, SDK_IN_PROJECT).replace(OUR_LICENCE, "");
            text.push_str(embedded("sdk/templates/rust/standalone.toml"));
            if self.contract == NewContract::Routes {
                // Every change waits until this validator has parsed all routes.
                text = text.replace(OPTIMIZE_FOR_SIZE, OPTIMIZE_FOR_SPEED);
            }
        }
        text.into_bytes()
    }
}

/// Prepares an SDK file for vendoring by removing the workspace members, which are not copied.
fn vendored(path: &str, content: &[u8]) -> Vec<u8> {
    if path != "Cargo.toml" {
        return content.to_owned();
    }
    let text = str::from_utf8(content).expect("the manifest is UTF-8");
    let lines = text.lines().filter(|line| !line.starts_with("members ="));
    lines.flat_map(|line| [line, "\n"]).collect::<String>().into_bytes()
}

fn embedded(path: &str) -> &'static str {
    let (_, content) = AUTHORING
        .iter()
        .find(|(source, _)| *source == path)
        .expect("the file is embedded");
    str::from_utf8(content).expect("the file is UTF-8")
}

// === impl NewLanguage ===

impl NewLanguage {
    fn dir(self) -> &'static str {
        match self {
            Self::Rust => "rust",
            Self::Python => "python",
            Self::JavaScript => "javascript",
            Self::Go => "go",
            Self::Cel => "cel",
        }
    }
}

// === impl NewContract ===

impl NewContract {
    fn dir(self) -> &'static str {
        match self {
            Self::AuxiliaryFile => "auxiliary-file",
            Self::RenderedOutput => "rendered-output",
            Self::Routes => "routes",
            Self::Filters => "filters",
            Self::Request => "request",
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::path::{Component, Path};

    use clap::ValueEnum as _;

    use super::*;

    fn every() -> impl Iterator<Item = Template<'static>> {
        [
            NewLanguage::Rust,
            NewLanguage::Python,
            NewLanguage::JavaScript,
            NewLanguage::Go,
        ]
        .into_iter()
        .flat_map(|language| {
            NewContract::value_variants().iter().map(move |&contract| Template {
                name: "my-check",
                language,
                contract,
            })
        })
    }

    #[test]
    fn generated_project_is_complete_and_self_contained() {
        for template in every() {
            let parts = template.parts();
            let has = |path: &str| parts.iter().any(|part| part.path == path);
            for path in ["plugin.yaml", "README.md", ".gitignore"] {
                assert!(has(path), "{template:?} has no {path}");
            }
            assert!(
                parts.iter().filter(|part| part.path.ends_with("/case.json")).count() >= 2,
                "{template:?}"
            );
            for ProjectFile { path, content } in &parts {
                assert!(
                    Path::new(path)
                        .components()
                        .all(|part| matches!(part, Component::Normal(_))),
                    "{path}"
                );
                assert_eq!(
                    parts.iter().filter(|part| part.path == *path).count(),
                    1,
                    "{path} is generated twice"
                );
                let text = str::from_utf8(content).unwrap();
                let ours = format!("example-{}", template.contract.dir());
                assert!(
                    !text.contains("example-plugin") && !text.contains(&ours),
                    "{path} contains the template's name"
                );
                assert!(!text.contains("../../.."), "{path} refers to the repository");
                assert!(
                    path.starts_with("vendor/") || !text.contains("Apache-2.0"),
                    "{path} sets a license"
                );
            }
        }
    }

    #[test]
    fn routes_example_has_at_most_30_lines_and_reads_the_route_list() {
        for template in every().filter(|template| template.contract == NewContract::Routes) {
            let parts = template.parts();
            let text = |paths: &[&str]| {
                str::from_utf8(
                    &parts
                        .iter()
                        .find(|part| paths.contains(&part.path.as_str()))
                        .unwrap()
                        .content,
                )
                .unwrap()
            };
            let code = text(&["src/lib.rs", "src/plugin.py", "src/plugin.js", "plugin.go"]);
            assert!(code.lines().count() <= 30, "{template:?}");
            assert!(text(&["plugin.yaml"]).contains("\nroutes: v1\n"), "{template:?}");
            if template.language == NewLanguage::Rust {
                assert!(text(&["Cargo.toml"]).contains(OPTIMIZE_FOR_SPEED));
                assert!(text(&["tests/plugin.rs"]).contains("use my_check::Validator;"));
            }
        }
    }

    #[test]
    fn vendors_sdk_only_for_rust_and_wit_for_all_languages() {
        for template in every() {
            let parts = template.parts();
            let count = |ends: &str| parts.iter().filter(|part| part.path.ends_with(ends)).count();
            assert_eq!(count("/types.wit"), 1, "{template:?}");
            let rust = usize::from(template.language == NewLanguage::Rust);
            assert_eq!(count("vendor/haptic-plugin-sdk/src/lib.rs"), rust, "{template:?}");
            assert_eq!(count("Cargo.lock"), rust, "{template:?}");
        }
    }
}
