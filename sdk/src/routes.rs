//! The route list: every route of a render, with its effective policy.
//!
//! A [`RenderedOutputValidator`](crate::RenderedOutputValidator) gets the list if the operator sets `routes: v1` on its
//! entry in `validators`. A finding at [`Route::position`] lands on the object that declares the route.
//!
//! ```
//! use haptic_plugin_sdk::{Report, Routes, testing};
//!
//! let request = testing::routes(r#"{"host":"shop.example","match":{"type":"exact","path":"/a"},"action":"forward"}"#);
//! let mut report = Report::default();
//! let mut routes = Routes::of(&request)?;
//! while let Some(route) = routes.next_route()? {
//!     if route.is_public() {
//!         report.error(route.position(), format!("{route} needs a login"));
//!     }
//! }
//! assert_eq!(report.errors()[0].message, "shop.example/a needs a login");
//! # Ok::<(), haptic_plugin_sdk::PluginError>(())
//! ```
//!
//! A rule about one route, or about the routes of one host, should use [`Routes::changed`], whose cost follows the size
//! of a change.
//!
//! The list may gain fields and values. Unknown fields are ignored, and an unknown value is its enum's `Unknown`.

mod fields;
#[cfg(test)]
mod tests;

use std::{borrow::Cow, collections::BTreeMap, fmt};

use serde::Deserialize;
use serde_json::{Map, Value};

use self::fields::Text;
pub use self::fields::{
    Access, Action, Backend, BackendRole, Certificate, Limits, Listener, LoginMethod, Match, MatchType, Owner, Port,
    Protocol, Rate, Rewrite, Tls,
};
use crate::{Lines, PluginError, Position, RenderedOutput, name::write_name};

/// The path of the list among the request's files.
pub const PATH: &str = "routes.v1.jsonl";

/// The path of the changed lines, each after its number and a space. Without this file, all routes count as changed.
pub const CHANGES_PATH: &str = "routes.v1.changed";

/// A reader that yields the routes of a request one by one, buffering one chunk of the list at a time.
pub struct Routes<'a> {
    lines: Lines<'a>,
    /// Whether each line starts with its number in the list.
    is_numbered: bool,
}

/// One host and one match, with its effective policy. Its text is borrowed from the reader's buffer.
///
/// It displays as its host and path, shortened and without control characters, which suits a message.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct Route<'a> {
    /// The object that declares the route. A route of the configuration itself has none.
    #[serde(borrow)]
    pub owner: Option<Owner<'a>>,
    /// `None` on the ports of the Ingresses.
    #[serde(borrow)]
    pub listener: Option<Listener<'a>>,
    /// The name of its IngressClass or GatewayClass.
    #[serde(borrow, default)]
    pub class: Cow<'a, str>,
    /// A name or a wildcard. Empty for any host.
    #[serde(borrow, default)]
    pub host: Cow<'a, str>,
    /// The namespace that owns the host, if the route is a guest there. Empty otherwise.
    #[serde(borrow, default, rename = "hostNamespace")]
    pub host_namespace: Cow<'a, str>,
    /// The kind of traffic.
    #[serde(default)]
    pub protocol: Protocol,
    /// The requests that the route takes.
    #[serde(borrow, default, rename = "match")]
    pub matches: Match<'a>,
    /// What HAProxy does with them.
    pub action: Action,
    /// How connections are encrypted.
    #[serde(default)]
    pub tls: Tls,
    /// Who can reach a backend.
    #[serde(default)]
    pub access: Access,
    /// The limits of requests and responses.
    #[serde(default)]
    pub limits: Limits,
    /// The parts of the URL that may differ at the backend.
    #[serde(default)]
    pub rewrites: Vec<Rewrite>,
    /// Whether a validator has rejected the route. It is listed only to be reviewed again, so it owns no host or path.
    #[serde(default)]
    pub skipped: bool,
    #[serde(skip)]
    source: Source<'a>,
}

/// The labels and annotations of a route's owner and of its Namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Metadata {
    /// The owner's labels.
    pub labels: BTreeMap<String, String>,
    /// The owner's annotations. `None` unless the operator has named `annotations` in `validators`.
    pub annotations: Option<BTreeMap<String, String>>,
    /// The Namespace's labels. `None` unless the configuration watches `namespaces`.
    pub namespace_labels: Option<BTreeMap<String, String>>,
    /// The Namespace's annotations. `None` unless both conditions hold.
    pub namespace_annotations: Option<BTreeMap<String, String>>,
}

/// A route's line in the list.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Source<'a> {
    number: u32,
    text: &'a str,
}

// === impl Routes ===

impl<'a> Routes<'a> {
    /// Creates a reader at the first route. Fails if the operator has not enabled the list for this validator.
    pub fn of(request: &'a RenderedOutput) -> Result<Self, PluginError> {
        let file = find_file(request, PATH).ok_or_else(|| {
            PluginError::new("the request has no route list; set `routes: v1` on this plugin's entry in `validators`")
        })?;
        Ok(Self {
            lines: Lines::of(file),
            is_numbered: false,
        })
    }

    /// Creates a reader of the routes that have changed since the last request, or that had a finding in it, together
    /// with all other routes of their hosts. After a start, a new configuration or a drift check, those are all routes.
    ///
    /// The plugin must report each violation in them, because a route without a finding is not marked again.
    pub fn changed(request: &'a RenderedOutput) -> Result<Self, PluginError> {
        match find_file(request, CHANGES_PATH) {
            Some(file) => Ok(Self {
                lines: Lines::of(file),
                is_numbered: true,
            }),
            None => Self::of(request),
        }
    }

    /// Returns the next route, or `None` at the end of the list. Fails on a line that is not a route.
    pub fn next_route(&mut self) -> Result<Option<Route<'_>>, PluginError> {
        let Some(line) = self.lines.next_line() else {
            return Ok(None);
        };
        let text = std::str::from_utf8(line.text).map_err(|_| invalid_line(line.number))?;
        let source = if self.is_numbered {
            Source::from_numbered(text).ok_or_else(|| invalid_line(line.number))?
        } else {
            Source {
                number: line.number,
                text,
            }
        };
        let mut route: Route = source.parse()?;
        route.source = source;
        Ok(Some(route))
    }
}

fn find_file<'a>(request: &'a RenderedOutput, path: &str) -> Option<&'a crate::File> {
    // Each path costs a call to the host, which sorts the files. A request in a test may be unsorted.
    let sorted = request.files.binary_search_by(|file| file.path().cmp(path)).ok();
    sorted
        .map(|index| &request.files[index])
        .or_else(|| request.files.iter().find(|file| file.path() == path))
}

// === impl Route ===

impl<'a> Route<'a> {
    /// Returns whether any client can reach a backend without credentials. [`Action::Error`] counts, because such a
    /// route forwards requests as soon as its Service exists.
    pub fn is_public(&self) -> bool {
        matches!(self.action, Action::Forward | Action::Error) && !self.access.login && self.access.networks.is_empty()
    }

    /// Returns whether the route takes only paths below `directory`, which must end with `/`. A regular expression
    /// never counts, because it can take any path, however it starts.
    pub fn is_under(&self, directory: &str) -> bool {
        let path = &*self.matches.path;
        match self.matches.kind {
            MatchType::Exact | MatchType::Begin => path.starts_with(directory),
            MatchType::Prefix => path.starts_with(directory) || directory.strip_suffix('/') == Some(path),
            MatchType::Regex | MatchType::Any | MatchType::Unknown => false,
        }
    }

    /// Returns the position for [`Report::error`](crate::Report::error) and [`Report::warn`](crate::Report::warn) that
    /// puts a finding on the route's owner.
    pub fn position(&self) -> Position {
        Position::at(PATH, self.source.number, 1)
    }

    /// Returns whether the owner has this label with this value. Each call parses the route again, so test it last.
    pub fn has_label(&self, name: &str, value: &str) -> Result<bool, PluginError> {
        Ok(self
            .parse_labels()?
            .iter()
            .any(|(key, text)| key.0 == name && text.0 == value))
    }

    /// Returns the owner's labels. Each call parses the route again.
    pub fn labels(&self) -> Result<BTreeMap<Cow<'a, str>, Cow<'a, str>>, PluginError> {
        Ok(self
            .parse_labels()?
            .into_iter()
            .map(|(key, text)| (key.0, text.0))
            .collect())
    }

    /// Returns the labels and annotations of the owner and of its Namespace. Each call parses the route again.
    pub fn metadata(&self) -> Result<Metadata, PluginError> {
        #[derive(Deserialize)]
        struct WithOwner {
            #[serde(default)]
            owner: Metadata,
        }
        Ok(self.source.parse::<WithOwner>()?.owner)
    }

    /// Returns whether the backend may get another path than the one that the route matches.
    pub fn rewrites_path(&self) -> bool {
        self.rewrites.contains(&Rewrite::Path)
    }

    /// Returns the route's line, a JSON object.
    pub fn json(&self) -> &'a str {
        self.source.text
    }

    /// Returns the backends. Each call parses the route again.
    pub fn backends(&self) -> Result<Vec<Backend<'a>>, PluginError> {
        #[derive(Deserialize)]
        struct WithBackends<'a> {
            #[serde(borrow, default)]
            backends: Vec<Backend<'a>>,
        }
        Ok(self.source.parse::<WithBackends>()?.backends)
    }

    /// Returns the merged options that are set, under the names of RoutePolicy's fields. Sizes are in bytes, and
    /// durations in milliseconds. Each call parses the route again.
    pub fn options(&self) -> Result<Map<String, Value>, PluginError> {
        #[derive(Deserialize)]
        struct WithOptions {
            #[serde(default)]
            options: Map<String, Value>,
        }
        Ok(self.source.parse::<WithOptions>()?.options)
    }

    /// Returns all host names in the `spec.tls` of the route's Ingress. Each call parses the route again.
    pub fn tls_hosts(&self) -> Result<Vec<String>, PluginError> {
        #[derive(Deserialize)]
        struct WithTls {
            #[serde(default)]
            tls: WithHosts,
        }
        #[derive(Default, Deserialize)]
        struct WithHosts {
            #[serde(default)]
            hosts: Vec<String>,
        }
        Ok(self.source.parse::<WithTls>()?.tls.hosts)
    }

    fn parse_labels(&self) -> Result<BTreeMap<Text<'a>, Text<'a>>, PluginError> {
        #[derive(Deserialize)]
        struct WithOwner<'a> {
            #[serde(borrow, default)]
            owner: WithLabels<'a>,
        }
        #[derive(Default, Deserialize)]
        struct WithLabels<'a> {
            #[serde(borrow, default)]
            labels: BTreeMap<Text<'a>, Text<'a>>,
        }
        Ok(self.source.parse::<WithOwner>()?.owner.labels)
    }
}

impl fmt::Display for Route<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let host = if self.host.is_empty() { "*" } else { &self.host };
        write_name(f, host.chars().chain(self.matches.path.chars()))
    }
}

// === impl Source ===

impl<'a> Source<'a> {
    fn from_numbered(line: &'a str) -> Option<Self> {
        let (number, text) = line.split_once(' ')?;
        Some(Self {
            number: number.parse().ok()?,
            text,
        })
    }

    fn parse<T: Deserialize<'a>>(self) -> Result<T, PluginError> {
        serde_json::from_str(self.text).map_err(|_| invalid_line(self.number))
    }
}

fn invalid_line(number: u32) -> PluginError {
    PluginError::new(format!(
        "line {number} of {PATH} is not a route; `haptic render --routes` prints a valid list"
    ))
}
