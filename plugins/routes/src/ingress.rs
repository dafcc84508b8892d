//! Translates an Ingress and its options into routes.

pub(crate) mod access;
pub(crate) mod backend;
mod headers;
pub(crate) mod passwords;
pub(crate) mod paths;
pub(crate) mod redirects;
pub(crate) mod target;
pub(crate) mod url;

use serde::{Deserialize, Serialize};

/// The fields of an Ingress that routes depend on.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Spec {
    rules: Option<Vec<Rule>>,
    default_backend: Option<Backend>,
}

#[derive(Deserialize)]
struct Rule {
    host: Option<String>,
    http: Option<Http>,
}

#[derive(Deserialize)]
struct Http {
    paths: Option<Vec<Path>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Path {
    pub(crate) path: Option<String>,
    path_type: Option<String>,
    backend: Option<Backend>,
}

#[derive(Deserialize)]
struct Backend {
    service: Option<ServiceRef>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ServiceRef {
    pub(crate) name: String,
    #[serde(default)]
    port: serde_json::Value,
}

impl Spec {
    /// Returns the host of each rule, which is empty for a rule without one.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = &str> {
        self.rules.iter().flatten().map(|rule| rule.host.as_deref().unwrap_or_default())
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.rules.iter().flatten().flat_map(Rule::paths)
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = &ServiceRef> {
        self.paths().flat_map(|path| &path.backend).chain(&self.default_backend).flat_map(|backend| &backend.service)
    }
}

impl Rule {
    fn paths(&self) -> impl Iterator<Item = &Path> {
        self.http.iter().flat_map(|http| &http.paths).flatten()
    }
}

impl ServiceRef {
    /// Returns the port's name or number.
    pub(crate) fn port(&self) -> String {
        let name = self.port["name"].as_str().filter(|name| !name.is_empty());
        name.map_or_else(|| self.port["number"].to_string(), str::to_owned)
    }
}
