//! The route list for validators, a released format that docs/plugins/routes.md#the-route-list specifies.
//!
//! The crate `route-reader` reads each [`Route`] from the maps. The pipeline adds its [`Owner`] and its [`Tls`] state, and
//! writes the [`Line`]. No field has the value of a header or of a Secret.

mod policy;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

pub use self::policy::{Access, Action, Limits, LoginMethod, Rate, Rewrite};

/// One line of the list.
#[derive(Serialize)]
pub struct Line<'a> {
    /// `None` for a route of the configuration itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<&'a Owner>,
    /// The namespace that owns the host, if the route is a guest there.
    #[serde(rename = "hostNamespace", skip_serializing_if = "Option::is_none")]
    pub host_namespace: Option<&'a str>,
    #[serde(skip_serializing_if = "is_default")]
    pub tls: Tls,
    #[serde(flatten)]
    pub route: &'a Route,
}

/// One host and one match, with the effective policy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Route {
    /// `None` on the ports of the Ingresses.
    #[serde(default, skip_serializing_if = "is_default")]
    pub listener: Option<Listener>,
    /// The name of its IngressClass or GatewayClass.
    #[serde(default, skip_serializing_if = "is_default")]
    pub class: String,
    /// A name or a wildcard. Empty for any host.
    #[serde(default, skip_serializing_if = "is_default")]
    pub host: String,
    /// The kind of traffic.
    pub protocol: Protocol,
    /// The requests that it matches.
    #[serde(rename = "match")]
    pub matching: Match,
    /// The backends, with canaries and mirrors.
    #[serde(default, skip_serializing_if = "is_default")]
    pub backends: Vec<Backend>,
    /// What HAProxy does with its requests.
    pub action: Action,
    /// Who can reach a backend.
    #[serde(default, skip_serializing_if = "is_default")]
    pub access: Access,
    /// The limits of requests and responses.
    #[serde(default, skip_serializing_if = "is_default")]
    pub limits: Limits,
    /// The parts of the URL that may differ at the backend.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rewrites: Vec<Rewrite>,
    /// The merged options, under the names of RoutePolicy's fields.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: serde_json::Map<String, serde_json::Value>,
    /// Whether the route is not served, and is listed only to be validated again.
    #[serde(default, skip_serializing_if = "is_default")]
    pub skipped: bool,
}

/// The object that declares a route.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Owner {
    /// Such as `Ingress`.
    pub kind: String,
    /// Empty for a cluster-scoped object.
    #[serde(default, skip_serializing_if = "is_default")]
    pub namespace: String,
    /// The object's name.
    pub name: String,
    /// Its `creationTimestamp`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub created: String,
    /// The labels that the validators have named, or all.
    #[serde(default, skip_serializing_if = "is_default")]
    pub labels: Metadata,
    /// `None` unless a validator has named annotations.
    #[serde(default, skip_serializing_if = "is_default")]
    pub annotations: Option<Metadata>,
    /// `None` unless Namespaces are watched.
    #[serde(default, skip_serializing_if = "is_default")]
    pub namespace_labels: Option<Metadata>,
    /// `None` unless Namespaces are watched and a validator has named annotations.
    #[serde(default, skip_serializing_if = "is_default")]
    pub namespace_annotations: Option<Metadata>,
}

/// Labels or annotations.
pub type Metadata = BTreeMap<String, String>;

/// The listener that a route is attached to.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Listener {
    /// The listener's name.
    pub name: String,
    /// Its Gateway as `NAMESPACE/NAME`, if it has one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub gateway: String,
    /// A number, or `http` or `https` for a shared port.
    #[serde(default, skip_serializing_if = "is_default")]
    pub port: String,
}

/// The kind of traffic that a route handles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Protocol {
    /// HTTP requests.
    #[default]
    Http,
    /// gRPC calls.
    Grpc,
    /// TLS connections, by server name.
    Tls,
    /// TCP connections.
    Tcp,
}

/// The requests that a route matches.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Match {
    /// How `path` is compared.
    #[serde(rename = "type")]
    pub kind: MatchType,
    /// The path or pattern.
    #[serde(default, skip_serializing_if = "is_default")]
    pub path: String,
    /// Whether the case of the path is ignored.
    #[serde(default, skip_serializing_if = "is_default")]
    pub ignore_case: bool,
    /// Further tests, such as `method POST`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub conditions: Vec<String>,
}

/// The way in which a path is compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MatchType {
    /// The whole path.
    Exact,
    /// A prefix of whole segments.
    Prefix,
    /// A prefix of the text.
    Begin,
    /// A regular expression.
    Regex,
    /// Every request that no other route matches.
    #[default]
    Any,
}

/// A backend of a route. Only those of the bundled libraries name a Service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Backend {
    /// Its name in HAProxy.
    pub name: String,
    /// The Service's namespace.
    #[serde(default, skip_serializing_if = "is_default")]
    pub namespace: String,
    /// The Service's name.
    #[serde(default, skip_serializing_if = "is_default")]
    pub service: String,
    /// The number or name of the Service's port.
    #[serde(default, skip_serializing_if = "is_default")]
    pub port: String,
    /// The number of the Service's port.
    #[serde(default, rename = "portNumber", skip_serializing_if = "is_default")]
    pub port_number: Option<u16>,
    /// `None` for a backend that gets the route's ordinary requests.
    #[serde(default, skip_serializing_if = "is_default")]
    pub role: Option<BackendRole>,
    /// Its weight, if the route has several backends. That of a mirror is 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub weight: Option<u64>,
    /// Whether HAProxy uses TLS to it, and verifies its certificate.
    #[serde(default, skip_serializing_if = "is_default")]
    pub verified: bool,
}

/// The job of a backend that gets no ordinary requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum BackendRole {
    /// It gets copies.
    Mirror,
    /// It serves error pages, or replaces a backend without endpoints.
    Errors,
}

/// The encryption of a route's connections.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "a released format")]
pub struct Tls {
    /// The certificate that HAProxy presents, or `None` without TLS.
    #[serde(default, skip_serializing_if = "is_default")]
    pub certificate: Option<Certificate>,
    /// Whether that certificate names the host.
    #[serde(default, skip_serializing_if = "is_default")]
    pub valid: bool,
    /// The names in the owner's `spec.tls` for which it has no route.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hosts: Vec<String>,
    /// Whether the owner names a Secret for the host that is not in use yet.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pending: bool,
    /// Whether plain HTTP is redirected, or the listener has only TLS.
    #[serde(default, skip_serializing_if = "is_default")]
    pub required: bool,
    /// Whether the backend terminates TLS.
    #[serde(default, skip_serializing_if = "is_default")]
    pub passthrough: bool,
}

/// The certificate that HAProxy presents for a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Certificate {
    /// A certificate that is configured for the host, and is valid for that name.
    Own,
    /// A certificate that is configured for the host, but is not valid for that name.
    Other,
    /// The default one.
    Default,
}

/// A route as it is read from the maps.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DeclaredRoute {
    /// The fields that the maps determine.
    pub route: Route,
    /// The crt-lists and the default certificate of its bind.
    pub certificates: Vec<String>,
    /// Whether it accepts plain connections.
    pub https: HttpsUse,
    /// Whether the owner names a Secret with a certificate for the host.
    pub names_secret: bool,
    /// The value of [`Tls::hosts`].
    pub tls_hosts: Vec<String>,
    /// The action that the loser of a conflict would have as the winner.
    pub action_as_winner: Option<Action>,
}

/// A route's use of TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HttpsUse {
    /// It accepts both plain and encrypted connections.
    #[default]
    Optional,
    /// It redirects plain HTTP.
    Redirect,
    /// The listener has one protocol, so TLS is required if it has a certificate.
    ByListener,
    /// The backend terminates TLS.
    Passthrough,
}

impl Route {
    /// Returns the host and the match in a few words, for findings.
    pub fn description(&self) -> String {
        let Match {
            kind, path, conditions, ..
        } = &self.matching;
        if let Some(name) = self
            .listener
            .as_ref()
            .and_then(|listener| listener.name.strip_prefix("tcp:"))
        {
            return format!("TCP service {name}");
        }
        let host = if self.host.is_empty() { "*" } else { &self.host };
        let place = if *kind == MatchType::Regex {
            format!("{host} ~ {path}")
        } else {
            format!("{host}{path}")
        };
        if conditions.is_empty() {
            place
        } else {
            format!("{place} with {}", conditions.join(", "))
        }
    }
}

impl fmt::Display for Match {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.kind {
            MatchType::Exact => "exact",
            MatchType::Prefix => "prefix",
            MatchType::Begin => "begin",
            MatchType::Regex => "regex",
            MatchType::Any => "any",
        })?;
        if !self.path.is_empty() {
            write!(f, " {}", self.path)?;
        }
        if self.ignore_case {
            f.write_str(" in any case")?;
        }
        if !self.conditions.is_empty() {
            write!(f, " with {}", self.conditions.join(", "))?;
        }
        Ok(())
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
