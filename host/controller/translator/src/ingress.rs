//! Translates an Ingress and its options into routes.

pub(crate) mod access;
mod api_keys;
pub(crate) mod backend;
pub(crate) mod canary;
pub(crate) mod certificates;
pub(crate) mod closed;
pub(crate) mod declarations;
mod facts;
pub(crate) mod guards;
mod headers;
mod marks;
pub(crate) mod owners;
mod passwords;
mod paths;
mod plan;
mod redirects;
pub(crate) mod references;
mod rewrites;
pub(crate) mod summary;
pub(crate) mod target;
pub(crate) mod trust;
pub(crate) mod url;
pub(crate) mod variables;

use std::collections::BTreeSet;

use crate::translation::{Metadata, Result, non_empty, parse, to_text};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The item of a unit. The spec is parsed later, so that its errors come after the unit has prepared to fail.
#[derive(Deserialize)]
pub(crate) struct Ingress {
    pub(crate) metadata: Metadata,
    #[serde(default)]
    pub(crate) spec: Value,
}

/// The fields of an Ingress that routes depend on. A field whose wrong type affects only its path is a JSON value.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Spec {
    rules: Option<Vec<Rule>>,
    default_backend: Value,
    tls: Option<Vec<Tls>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Rule {
    host: Value,
    http: Option<Http>,
}

#[derive(Deserialize)]
struct Http {
    paths: Option<Vec<Path>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[expect(clippy::struct_field_names, reason = "Kubernetes names the fields")]
pub(crate) struct Path {
    path: Value,
    path_type: Value,
    pub(crate) backend: Value,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Tls {
    hosts: Value,
    secret_name: Value,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ServiceRef {
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) port: Value,
}

/// Returns the wildcard for the first label of a host.
pub(crate) fn parent_wildcard(host: &str) -> String {
    format!("*{}", host.find('.').map_or("", |dot| &host[dot..]))
}

// === impl Spec ===

impl Spec {
    pub(crate) fn read(spec: &Value) -> Result<Self> {
        let spec: Option<Self> = parse(spec).map_err(|error| format!("spec: {error}"))?;
        Ok(spec.unwrap_or_default())
    }

    /// Parses the spec of another Ingress, whose errors must not affect this one.
    pub(crate) fn parse(spec: &Value) -> Option<Self> {
        parse(spec).ok()
    }

    /// Returns the host of each rule, which is empty for a rule without one.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = &str> {
        self.rules().map(Rule::host)
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.rules().flat_map(Rule::paths)
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = ServiceRef> {
        self.paths()
            .map(|path| &path.backend)
            .chain([&self.default_backend])
            .filter_map(ServiceRef::parse)
    }

    /// Returns the distinct hosts that have rules or the default backend.
    fn served_hosts(&self) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let hosts: Vec<_> = self
            .hosts()
            .filter(|host| seen.insert(*host))
            .map(str::to_owned)
            .collect();
        if hosts.is_empty() && self.has_default_backend() {
            vec![String::new()]
        } else {
            hosts
        }
    }

    fn has_default_backend(&self) -> bool {
        self.default_backend
            .as_object()
            .is_some_and(|fields| !fields.is_empty())
    }

    fn has_tls(&self) -> bool {
        self.tls.as_ref().is_some_and(|entries| !entries.is_empty())
    }

    /// Returns each path with the host of its rule.
    fn host_paths(&self) -> impl Iterator<Item = (&str, &Path)> {
        self.rules()
            .flat_map(|rule| rule.paths().map(|path| (rule.host(), path)))
    }

    fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.rules.iter().flatten()
    }

    /// Counts the hosts of all TLS entries. An entry without hosts has those of all rules.
    fn count_certificate_hosts(&self) -> usize {
        let rules = self.rules().count();
        let count = |tls: &Tls| match tls.hosts().count() {
            0 => rules,
            listed => listed,
        };
        self.tls.iter().flatten().map(count).sum()
    }

    /// Returns each entry of `tls` with its hosts, which are those of the rules unless it lists any.
    fn certificates(&self) -> impl Iterator<Item = (&Tls, Vec<&str>)> {
        let rule_hosts = || self.hosts().filter(|host| !host.is_empty()).collect();
        self.tls
            .iter()
            .flatten()
            .map(move |tls| (tls, non_empty(tls.hosts().collect()).unwrap_or_else(rule_hosts)))
    }
}

// === impl Rule ===

impl Rule {
    /// Returns the host. One that is not a string is an invalid name.
    fn host(&self) -> &str {
        if self.host.is_null() {
            ""
        } else {
            self.host.as_str().unwrap_or("(not a string)")
        }
    }

    fn paths(&self) -> impl Iterator<Item = &Path> {
        self.http.iter().flat_map(|http| &http.paths).flatten()
    }
}

// === impl Path ===

impl Path {
    pub(crate) fn written(&self) -> Option<String> {
        (!self.path.is_null()).then(|| to_text(&self.path))
    }

    /// Returns whether ingress-nginx makes two locations of the path: one as it is, and one with a slash appended.
    pub(crate) fn is_split_by_nginx(&self) -> bool {
        self.path_type == "Prefix" && !self.text().ends_with('/')
    }

    /// Returns the path as it is written, or its default.
    fn text(&self) -> String {
        self.written()
            .filter(|text| !text.is_empty())
            .unwrap_or_else(|| "/".to_owned())
    }
}

// === impl Tls ===

impl Tls {
    fn hosts(&self) -> impl Iterator<Item = &str> {
        self.hosts.as_array().into_iter().flatten().filter_map(Value::as_str)
    }
}

// === impl ServiceRef ===

impl ServiceRef {
    pub(crate) fn parse(backend: &Value) -> Option<Self> {
        let service = &backend["service"];
        Some(Self {
            name: service["name"].as_str()?.to_owned(),
            port: service["port"].clone(),
        })
    }

    /// Returns the port's name or number.
    pub(crate) fn port(&self) -> String {
        let name = self.port["name"].as_str().filter(|name| !name.is_empty());
        name.map_or_else(|| self.port["number"].to_string(), str::to_owned)
    }
}
