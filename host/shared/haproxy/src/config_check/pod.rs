//! The files and variables that the operator has declared for the HAProxy pods.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    path::Path,
};

use haptic_model::FileSet;
use serde::{Deserialize, Serialize};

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
