//! The files and variables that the operator has declared for the HAProxy pods.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    path::Path,
};

use haptic_model::{FileSet, syntax};
use serde::{Deserialize, Serialize};

use crate::file_uses::{loaded_words, tested_variables};

/// The declarations travel as a file of the set, so that every check of that set gets them, also of a stored one.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct PodContents {
    /// The paths of files and directories, each with the content that the operator has given for the check.
    pub files: BTreeMap<String, Option<String>>,
    pub variables: BTreeMap<String, String>,
    /// `None` if the ports are unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ports: Option<PodPorts>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct PodPorts {
    pub tcp: BTreeSet<u16>,
    pub udp: BTreeSet<u16>,
}

impl PodContents {
    /// The path in the file set. The function `file` cannot write into a directory, so no object can supply it.
    pub const PATH: &'static str = "general/haptic-check/pod.json";

    pub fn from_files(files: &FileSet) -> Self {
        files
            .get(Self::PATH)
            .and_then(|file| serde_json::from_slice(&file.content).ok())
            .unwrap_or_default()
    }

    /// Reads the declarations of the file set in a directory.
    pub(crate) fn from_directory(base: &Path) -> Self {
        let content = std::fs::read(base.join(Self::PATH)).unwrap_or_default();
        serde_json::from_slice(&content).unwrap_or_default()
    }

    /// Returns lines that make HAProxy reject `config` without a declared variable that one of its conditions reads.
    /// The condition would select other lines than the check has seen, such as none of those that deny requests.
    pub(crate) fn condition_guards(&self, config: &str) -> String {
        if self.variables.is_empty() {
            return String::new();
        }

        let read = RefCell::new(BTreeSet::new());
        let mut assigned = BTreeSet::new();
        for line in config.lines() {
            match syntax::keyword(line) {
                ".if" | ".elif" => {
                    let words = loaded_words(line, &|name| {
                        read.borrow_mut().insert(name.to_owned());
                        self.variables.get(name).cloned()
                    });
                    read.borrow_mut().extend(tested_variables(&words));
                }
                "setenv" | "presetenv" => assigned.extend(line.split_whitespace().nth(1)),
                _ => {}
            }
        }

        let mut guards = String::new();
        for name in read.take() {
            if self.variables.contains_key(&name) && !assigned.contains(name.as_str()) {
                let remedy = "set it, or remove it from haproxyPod.variables to make it optional";
                let alert = format!("a condition in haproxy.cfg needs the variable {name}; {remedy}");
                let _ = writeln!(guards, ".if !defined({name})\n  .alert \"{alert}\"\n.endif");
            }
        }
        guards
    }

    /// Returns the declaration of a path, or of the innermost directory that contains it.
    pub fn declaration(&self, path: &Path) -> Option<&Option<String>> {
        self.files
            .iter()
            .rfind(|(declared, _)| path.starts_with(declared))
            .map(|(_, content)| content)
    }

    /// Returns the `global` lines that set the variables. In the environment, they could configure the dynamic loader.
    pub(super) fn variable_lines(&self) -> String {
        let mut lines = String::new();
        for (name, value) in self.variables.iter().filter(|(_, value)| !value.is_empty()) {
            let _ = writeln!(lines, "  presetenv {} {}", escaped(name), escaped(value));
        }
        lines
    }
}

fn escaped(text: &str) -> String {
    text.bytes()
        .fold(String::new(), |escaped, byte| escaped + &format!("\\x{byte:02x}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_declared_variable_of_a_condition_is_required() {
        let pod = PodContents {
            variables: [("OFFICE".to_owned(), String::new())].into(),
            ..PodContents::default()
        };
        for (config, is_required) in [
            (".if defined(OFFICE)", true),
            (".if 0\n.elif streq(\"$OFFICE\",yes)", true),
            (".if defined(DEBUG)", false),
            ("  log-tag \"${OFFICE-none}\"", false),
            ("global\n  presetenv OFFICE 1\n.if defined(OFFICE)", false),
        ] {
            let guards = pod.condition_guards(config);
            assert_eq!(guards.starts_with(".if !defined(OFFICE)"), is_required, "{config}");
            assert_eq!(guards.is_empty(), !is_required, "{config}");
        }
    }
}
