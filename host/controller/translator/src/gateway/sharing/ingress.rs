//! The hosts, paths and certificates that an Ingress has on the shared ports.
//!
//! A malformed Ingress must keep its hosts, or a route could take them without its access control. A field of the wrong
//! type therefore counts as not set here. The Ingress's own unit reports it.

use std::collections::BTreeSet;

use route_model::{Match, PathType};
use serde::{Deserialize, Deserializer, de::DeserializeOwned};
use serde_json::Value;

use super::claims::{challenge_paths, claimed_names};
use crate::{
    gateway::objects::or_default,
    options::Options,
    translation::{Metadata, Parsed},
};

#[derive(Deserialize)]
pub(crate) struct SharedIngress {
    pub(super) metadata: Metadata,
    #[serde(default, deserialize_with = "tolerant")]
    pub(super) spec: IngressOutline,
}

/// The readable fields of an Ingress's spec.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct IngressOutline {
    #[serde(deserialize_with = "tolerant_items")]
    rules: Vec<HostRule>,
    default_backend: Option<Value>,
    #[serde(deserialize_with = "tolerant_items")]
    tls: Vec<TlsEntry>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct HostRule {
    #[serde(deserialize_with = "tolerant")]
    host: String,
    #[serde(deserialize_with = "tolerant")]
    http: HostPaths,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct HostPaths {
    #[serde(deserialize_with = "tolerant_items")]
    paths: Vec<HostPath>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct HostPath {
    #[serde(deserialize_with = "tolerant")]
    path: String,
    #[serde(deserialize_with = "tolerant")]
    path_type: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct TlsEntry {
    #[serde(deserialize_with = "tolerant_items")]
    hosts: Vec<Option<String>>,
    #[serde(deserialize_with = "tolerant")]
    secret_name: String,
}

fn tolerant<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(deserializer: D) -> Result<T, D::Error> {
    Ok(Parsed::deserialize(deserializer)?.0.unwrap_or_default())
}

fn tolerant_items<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    let items: Vec<Parsed<T>> = tolerant(deserializer)?;
    Ok(items.into_iter().map(|item| item.0.unwrap_or_default()).collect())
}

// === impl IngressOutline ===

impl IngressOutline {
    /// Returns the names that the Ingress serves. Those that are only in `spec.tls` do not count.
    pub(super) fn names(&self, options: Option<&Options>) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        if self.rules.is_empty() && self.has_default_backend() {
            names.insert(String::new());
        }

        let redirects_www = options.is_some_and(|options| options.www_redirect == Some(true));
        for HostRule { host, http } in &self.rules {
            let challenges = match self.default_backend {
                None => challenge_paths(http.paths.iter().map(|path| path.path.as_str())),
                Some(_) => Vec::new(),
            };
            names.extend(claimed_names(host, &challenges));

            if redirects_www && !host.is_empty() && challenges.is_empty() {
                let twin = host
                    .strip_prefix("www.")
                    .map_or_else(|| format!("www.{host}"), str::to_owned);
                names.extend(claimed_names(&twin, &[]));
            }
        }

        if let Some(options) = options {
            for host in options.host_aliases.iter().chain(&options.redirect_from).flatten() {
                names.extend(claimed_names(host, &[]));
            }
        }
        names
    }

    /// Returns the names for which the Ingress has a certificate. `served` is the result of [`Self::names`].
    pub(super) fn certified_names<'a>(&'a self, served: &'a BTreeSet<String>) -> BTreeSet<&'a str> {
        let entries = self.tls.iter().filter(|tls| !tls.secret_name.is_empty());
        let listed = entries.clone().flat_map(|tls| &tls.hosts).flatten();
        let mut names: BTreeSet<_> = listed.map(String::as_str).collect();
        if entries.clone().next().is_none() {
            return names;
        }

        // An entry without hosts covers all names, and every entry covers the aliases.
        let covers_all = entries.clone().any(|tls| tls.hosts.is_empty());
        let rule_hosts: BTreeSet<_> = self.rules.iter().map(|rule| &rule.host).collect();
        let covered = served.iter().filter(|name| covers_all || !rule_hosts.contains(name));
        names.extend(covered.map(String::as_str));
        names
    }

    /// Returns the paths that the Ingress has under a name. An alias has those of all rules.
    pub(super) fn matches(&self, name: &str) -> Vec<Match> {
        let is_alias = self.rules.iter().all(|rule| rule.host != name);
        let rules = self.rules.iter().filter(|rule| is_alias || rule.host == name);

        let mut matches: Vec<_> = rules
            .flat_map(|rule| &rule.http.paths)
            .map(HostPath::to_match)
            .collect();
        if self.has_default_backend() {
            matches.push(Match::default());
        }
        matches
    }

    fn has_default_backend(&self) -> bool {
        self.default_backend.as_ref().is_some_and(Value::is_object)
    }
}

// === impl HostPath ===

impl HostPath {
    /// Returns the match. `ImplementationSpecific` gets its widest meaning, a pattern.
    fn to_match(&self) -> Match {
        let kind = match self.path_type.as_str() {
            "Exact" => PathType::Exact,
            "Prefix" => PathType::Prefix,
            _ => PathType::Regex,
        };
        Match {
            kind,
            path: or_default(&self.path, "/").to_owned(),
            ..Match::default()
        }
    }
}
