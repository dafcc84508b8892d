//! Derives the requests from Ingresses.

mod paths;

use std::collections::{BTreeMap, BTreeSet};

use haptic_util::json::{items, text};
use rustls::pki_types::DnsName;
use serde::Serialize;
use serde_json::Value;

pub use self::paths::sample_paths;
use self::paths::{PathSyntax, SamplePaths};
use crate::request::{ComparisonRequest, Method, Protocol, Scheme};

/// The requests for a set of Ingresses.
#[derive(Debug, Default)]
pub struct RequestPlan {
    targets: BTreeMap<HostAndPath, PlannedRequests>,
    pub(crate) ingresses: usize,
    pub(crate) skipped: BTreeSet<SkippedPath>,
}

/// A part of an Ingress for which there is no request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct SkippedPath {
    pub(crate) ingress: String,
    pub(crate) host: String,
    pub(crate) path: String,
    pub(crate) reason: &'static str,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct HostAndPath {
    host: String,
    path: String,
}

#[derive(Debug, Default)]
struct PlannedRequests {
    role: PathRole,
    ingresses: BTreeSet<String>,
    origins: BTreeSet<String>,
}

/// The reason for requesting a path. The report attributes a path to the Ingresses with the highest role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum PathRole {
    #[default]
    Neighbour,
    Declared,
}

struct IngressManifest<'a> {
    name: String,
    value: &'a Value,
}

/// The label that replaces a wildcard, and the segment below a path.
const SAMPLE: &str = "haptic-compare";
/// The host for rules without one. RFC 2606 reserves its top-level domain.
const UNKNOWN_HOST: &str = "haptic-compare.invalid";
const TRANSPORTS: [(Scheme, Protocol); 3] = [
    (Scheme::Http, Protocol::Http1),
    (Scheme::Https, Protocol::Http1),
    (Scheme::Https, Protocol::Http2),
];

// === impl RequestPlan ===

impl RequestPlan {
    /// Adds the requests for an Ingress.
    pub fn add(&mut self, namespace: &str, value: &Value) {
        let ingress = IngressManifest {
            name: format!("{namespace}/{}", text(&value["metadata"]["name"])),
            value,
        };
        let spec = &value["spec"];
        self.ingresses += 1;
        let mut roots: Vec<String> = Vec::new();
        for rule in items(&spec["rules"]) {
            let host = text(&rule["host"]);
            roots.push(host.to_owned());
            roots.extend(ingress.www_counterpart(host));
            for path in items(&rule["http"]["paths"]) {
                self.add_path(&ingress, host, path);
            }
        }
        roots.extend(
            items(&spec["tls"])
                .iter()
                .flat_map(|tls| items(&tls["hosts"]))
                .map(|host| text(host).to_owned()),
        );
        roots.extend(ingress.listed("server-alias").map(str::to_owned));
        if spec["defaultBackend"].is_object() || spec["backend"].is_object() {
            roots.push(String::new());
        }
        if roots.is_empty() {
            self.skip(&ingress, "", "", "the Ingress has no rules and no default backend");
        }
        for root in roots {
            match sample_host(&root) {
                Some(host) => self.insert(&ingress, &host, "/".to_owned(), PathRole::Neighbour),
                None => self.skip(&ingress, &root, "", "the host is not a DNS name"),
            }
        }
    }

    /// Returns each request and the Ingresses that it concerns. Every path gets GET, and a declared one also gets HEAD
    /// with an Origin.
    pub(crate) fn requests(&self) -> impl Iterator<Item = (ComparisonRequest, &BTreeSet<String>)> {
        self.targets.iter().flat_map(|(HostAndPath { host, path }, target)| {
            let heads = target.origins.iter().map(|origin| (Method::Head, Some(origin)));
            [(Method::Get, None)]
                .into_iter()
                .chain(heads)
                .flat_map(move |(method, origin)| {
                    TRANSPORTS.map(|(scheme, protocol)| {
                        let host = host.clone();
                        let path = path.clone();
                        let origin = origin.cloned();
                        (
                            ComparisonRequest {
                                host,
                                path,
                                method,
                                scheme,
                                protocol,
                                origin,
                            },
                            &target.ingresses,
                        )
                    })
                })
        })
    }

    fn add_path(&mut self, ingress: &IngressManifest<'_>, declared_host: &str, path: &Value) {
        let Some(host) = sample_host(declared_host) else { return };
        let samples = SamplePaths::for_path(text(&path["path"]), ingress.path_syntax(path));
        if samples.matching.is_empty() {
            self.skip(
                ingress,
                declared_host,
                text(&path["path"]),
                "found no request path that matches it",
            );
        }
        for (paths, role) in [
            (samples.matching, PathRole::Declared),
            (samples.neighbours, PathRole::Neighbour),
        ] {
            for path in paths {
                self.insert(ingress, &host, path, role);
            }
        }
    }

    fn insert(&mut self, ingress: &IngressManifest<'_>, host: &str, path: String, role: PathRole) {
        let target = self
            .targets
            .entry(HostAndPath {
                host: host.to_owned(),
                path,
            })
            .or_default();
        if role > target.role {
            *target = PlannedRequests {
                role,
                ..PlannedRequests::default()
            };
        }
        if role == target.role {
            target.ingresses.insert(ingress.name.clone());
        }
        if role == PathRole::Declared {
            target.origins.extend(ingress.allowed_origin());
            target.origins.insert(format!("https://origin.{UNKNOWN_HOST}"));
        }
    }

    fn skip(&mut self, ingress: &IngressManifest<'_>, host: &str, path: &str, reason: &'static str) {
        self.skipped.insert(SkippedPath {
            ingress: ingress.name.clone(),
            host: host.into(),
            path: path.into(),
            reason,
        });
    }
}

// === impl IngressManifest ===

impl IngressManifest<'_> {
    /// Returns the value of an annotation with any controller's prefix.
    fn annotation(&self, name: &str) -> Option<&str> {
        let mut annotations = self.value["metadata"]["annotations"].as_object()?.iter();
        annotations
            .find(|(key, _)| key.rsplit('/').next() == Some(name))
            .and_then(|(_, value)| value.as_str())
    }

    fn listed(&self, name: &str) -> impl Iterator<Item = &str> {
        self.annotation(name)
            .unwrap_or_default()
            .split([',', ' ', '\n'])
            .filter(|item| !item.is_empty())
    }

    fn path_syntax(&self, path: &Value) -> PathSyntax {
        if self.annotation("use-regex") == Some("true")
            || self.annotation("rewrite-target").is_some()
            || self.annotation("path-type") == Some("regex")
        {
            PathSyntax::Regex
        } else if path["pathType"] == "Exact" {
            PathSyntax::Literal
        } else {
            PathSyntax::Either
        }
    }

    fn www_counterpart(&self, host: &str) -> Option<String> {
        let applies = self.annotation("from-to-www-redirect") == Some("true") && DnsName::try_from(host).is_ok();
        applies.then(|| {
            host.strip_prefix("www.")
                .map_or_else(|| format!("www.{host}"), str::to_owned)
        })
    }

    fn allowed_origin(&self) -> Option<String> {
        let is_origin = |text: &&str| text.contains("://") && text.bytes().all(|byte| byte.is_ascii_graphic());
        self.listed("cors-allow-origin")
            .find(is_origin)
            .map(|origin| origin.replace('*', SAMPLE))
    }
}

/// Returns a name that the host of a rule matches.
fn sample_host(host: &str) -> Option<String> {
    let sample = match host.strip_prefix("*.") {
        _ if host.is_empty() => UNKNOWN_HOST.to_owned(),
        Some(domain) => format!("{SAMPLE}.{domain}"),
        None => host.to_owned(),
    };
    DnsName::try_from(sample.as_str())
        .is_ok()
        .then(|| sample.to_ascii_lowercase())
}

#[cfg(test)]
mod tests;
