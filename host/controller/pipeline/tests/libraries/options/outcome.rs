//! The parts of a render that must not depend on the source of an option.

use std::collections::BTreeMap;

use haptic_model::{CONFIG_PATH, Finding, Rendered};
use haptic_render::RenderError;
use route_options::field_name;
use serde_json::Value;

use super::installation::HOST;

const CHECKS: &str = "general/request-checks/";
/// Its keys have the namespace that chose the URL, and a default has none.
const AUTH_ENDPOINTS: &str = "maps/auth-endpoints.map";

pub(super) struct Outcome {
    /// The maps, the certificate lists, and the backends of `haproxy.cfg`. Empty if the render has failed.
    files: BTreeMap<String, String>,
    pub(super) findings: Vec<String>,
}

// === impl Outcome ===

impl Outcome {
    pub(super) fn new(result: Result<Rendered, RenderError>) -> Self {
        let (files, findings) = match result {
            Ok(rendered) => (comparable_files(&rendered), rendered.findings),
            Err(error) => (BTreeMap::new(), error.findings),
        };
        Self {
            files,
            findings: findings.iter().map(describe).collect(),
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.files.is_empty()
    }

    /// Returns whether the path of the Ingress leads to its backend.
    pub(super) fn is_served(&self) -> bool {
        let entry = format!("{HOST}/shop/ shop_web_");
        self.files.values().any(|text| text.contains(&entry))
    }

    /// Returns whether a finding has the option's key or field as a word.
    pub(super) fn names(&self, key: &str) -> bool {
        let field = field_name(key);
        let mut words = self.words().flat_map(|word| word.split(['.', '/']));
        words.any(|word| word == key || word == field)
    }

    pub(super) fn names_annotation(&self, key: &str) -> bool {
        self.words().any(|word| word.strip_prefix("haptic.rs/") == Some(key))
    }

    /// Describes the first line that differs.
    pub(super) fn difference(&self, other: &Self) -> Option<String> {
        let mut paths = self.files.keys().chain(other.files.keys());
        let path = paths.find(|path| self.files.get(*path) != other.files.get(*path))?;

        let mut own_lines = self.files.get(path).map_or("", String::as_str).lines();
        let mut other_lines = other.files.get(path).map_or("", String::as_str).lines();
        loop {
            let own_line = own_lines.next();
            let other_line = other_lines.next();
            if own_line != other_line || own_line.is_none() {
                return Some(format!("  {path}\n  - {own_line:?}\n  + {other_line:?}"));
            }
        }
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        self.findings
            .iter()
            .flat_map(|finding| finding.split(is_separator))
            .map(|word| word.trim_end_matches('.'))
    }
}

fn is_separator(character: char) -> bool {
    !character.is_alphanumeric() && !"./-".contains(character)
}

fn describe(finding: &Finding) -> String {
    format!("{} {}", finding.message, finding.field.as_deref().unwrap_or_default())
}

fn comparable_files(rendered: &Rendered) -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    let mut checks = Vec::new();
    for (path, file) in rendered.files.iter() {
        let path = path.as_str();
        let text = || String::from_utf8(file.content.to_vec()).unwrap();
        if let Some(digest) = path.strip_prefix(CHECKS).and_then(|name| name.strip_suffix(".json")) {
            checks.push((digest, without_owner(&text())));
        } else if path == CONFIG_PATH {
            files.insert(path.to_owned(), backends(&text()));
        } else if path != AUTH_ENDPOINTS && (path.starts_with("maps/") || path.starts_with("ssl/")) {
            files.insert(path.to_owned(), text());
        }
    }

    // A map names a check by a digest that covers its owner, which is the source.
    for text in files.values_mut() {
        for (digest, check) in &checks {
            *text = text.replace(*digest, check);
        }
    }
    files
}

fn without_owner(check: &str) -> String {
    let mut check: Value = serde_json::from_str(check).unwrap();
    check.as_object_mut().unwrap().remove("owner");
    check.to_string()
}

/// Returns the backends of the namespace and all profiles. The frontends have further rules once there is any default.
fn backends(config: &str) -> String {
    let mut sections = String::new();
    let mut is_selected = false;
    for line in config.lines().filter(|line| !line.is_empty()) {
        if !line.starts_with(' ') {
            is_selected = line.starts_with("backend shop_") || line.starts_with("defaults ");
        }
        if is_selected {
            sections.push_str(line);
            sections.push('\n');
        }
    }
    sections
}
