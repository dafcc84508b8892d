//! The result of tracing a request, with the objects and templates behind it.

use std::collections::BTreeSet;

use haptic_model::{BackendRecord, ObjectRef, PlanId, ProxyMode};
use haptic_pipeline::{lookups::Lookups, redact::redacted_value};
use haptic_route_reader::{FoundEntry, read_bounded};
use route_model::OptionOrigin;
use serde::Serialize;

use crate::{Explainer, LineOrigin, RouteQuery, TemplateLine, notes::Note, trace};

/// Maximum number of servers listed for a backend.
const MAX_SERVERS: usize = 50;

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RouteResult {
    pub host: String,
    /// The render that was queried.
    pub plan: PlanId,
    #[serde(flatten)]
    pub trace: Trace,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Note>,
    /// The operator's own rules that could change the result.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub own_rules: Vec<TemplateLine>,
}

/// The way of a request through the maps.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Trace {
    pub path: String,
    /// The result in one sentence.
    pub summary: String,
    /// The names under which objects can claim the host.
    #[serde(skip_serializing)]
    pub(crate) names: Vec<String>,
    /// The map lookups in order, up to the match.
    pub tried: Vec<Lookup>,
    /// The matching map entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entry: Option<RouteEntry>,
    /// The regular expression that selected the entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pattern: Option<String>,
    /// What the route does to the request, in words.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<String>,
    /// The route's options with their origins, if the render has requested those.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<OptionOrigin>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend: Option<RouteBackend>,
    /// The port in the host, if only a Gateway listens on it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The decision on `port`, or else on the ports of the Ingresses. `None` if only listeners have routes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decision: Option<Decision>,
    /// The matches in the route tables, which have their own ports.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<ListenerRoutes>,
}

/// What the request engine does with the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Decision {
    pub steps: Vec<String>,
    /// The name that the library gave the route.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub route: Option<String>,
    #[serde(flatten)]
    pub action: Action,
    /// The action in words.
    pub summary: String,
    /// Whether the host is direct, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub direct: Option<String>,
    /// Whether another object of the route's namespace has closed the path.
    #[serde(skip)]
    pub(crate) is_closed_by_namespace: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "action", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Action {
    Forward {
        backend: String,
        /// The path and query that the backend gets. `None` for a TCP or TLS connection.
        #[serde(skip_serializing_if = "Option::is_none")]
        target: Option<String>,
        /// The names of the request headers that the route sets or removes.
        edited_headers: Vec<String>,
    },
    Reply {
        status: u16,
        #[serde(skip_serializing_if = "Option::is_none")]
        location: Option<String>,
    },
    /// HAProxy closes the connection without a response.
    Close,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Lookup {
    pub map: String,
    /// The key that was looked up.
    pub key: String,
    pub by: MatchKind,
    pub found: bool,
}

/// The kind of match that a map lookup uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum MatchKind {
    Exact,
    /// The path equals a prefix rule's path, with nothing after it.
    PrefixItself,
    /// The longest entry that is a prefix of the key.
    Prefix,
    /// The host's default backend.
    Host,
    Pattern,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RouteEntry {
    pub map: String,
    /// 1-based.
    pub line: u32,
    pub key: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub value: String,
    #[serde(flatten)]
    pub author: LineOrigin,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RouteBackend {
    pub name: String,
    /// The first servers of `total`.
    pub servers: Vec<RouteServer>,
    pub total: usize,
    /// The number of servers that are not disabled.
    #[serde(skip)]
    pub(crate) enabled: usize,
    #[serde(skip)]
    pub(crate) is_tcp: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RouteServer {
    pub name: String,
    /// The address and port.
    pub address: String,
    pub weight: u16,
    pub disabled: bool,
}

/// The routes of one listener that can match a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ListenerRoutes {
    pub listener: String,
    /// The name of the bind, without its prefix.
    pub socket: String,
    pub candidates: Vec<Candidate>,
    /// `None` if the listener gets no requests for the host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decision: Option<Decision>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Candidate {
    /// The name that the library gave the route.
    pub route: String,
    /// The tests that a request must pass, such as `header x-canary equals ***`.
    pub conditions: Vec<String>,
    /// Empty if the candidate only points to a pattern in another entry.
    pub targets: Vec<CandidateTarget>,
    /// The options of its targets with their origins, if the render has requested those.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<OptionOrigin>,
    /// The map entry. Its object is the first of those that share it.
    pub entry: RouteEntry,
    /// The regular expression that the path must match.
    #[serde(skip)]
    pub(crate) pattern: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CandidateTarget {
    pub name: String,
    pub weight: u32,
    /// The filter parameters. Header edits are only named, because their values may be credentials.
    pub filters: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<String>,
    /// `None` if no template declares the backend with `backend()`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend: Option<RouteBackend>,
}

// === impl Decision ===

impl Decision {
    /// Returns whether it is about a TCP or TLS connection, which has no request.
    pub(crate) fn is_connection(&self) -> bool {
        matches!(self.action, Action::Forward { target: None, .. } | Action::Close)
    }
}

// === impl RouteEntry ===

impl From<FoundEntry> for RouteEntry {
    fn from(FoundEntry { map, line, key, value }: FoundEntry) -> Self {
        Self {
            map,
            line,
            key,
            value,
            author: LineOrigin::default(),
        }
    }
}

// === impl RouteBackend ===

impl RouteBackend {
    pub(crate) fn from_record(record: &BackendRecord) -> Self {
        let servers = record.servers.iter().take(MAX_SERVERS).map(|server| RouteServer {
            name: server.name.to_string(),
            address: format!("{}:{}", server.address, server.port),
            weight: server.weight,
            disabled: server.disabled,
        });

        Self {
            name: record.name.to_string(),
            servers: servers.collect(),
            total: record.servers.len(),
            enabled: record.servers.iter().filter(|server| !server.disabled).count(),
            is_tcp: matches!(record.mode, ProxyMode::Tcp),
        }
    }
}

// === impl Explainer ===

impl Explainer<'_> {
    /// Traces a request. If that fails, the summary has the error.
    pub fn route(&self, query: &RouteQuery) -> RouteResult {
        let lookups = Lookups::new(self.rendered).with_settings(self.renderer);
        let traced = read_bounded(&lookups, |render| trace::follow(render, query.clone()));
        let mut trace = traced.unwrap_or_else(|error| Trace {
            path: query.path.clone(),
            summary: format!("cannot be traced: {error}"),
            ..Trace::default()
        });

        self.add_directness(&query.host, &mut trace);
        let objects = self.add_authors(&mut trace);
        let notes = self.notes(&objects, &trace.names);

        RouteResult {
            host: query.host.clone(),
            plan: self.rendered.plan.id,
            own_rules: self.own_rules(&trace),
            trace,
            notes,
        }
    }

    /// Sets the author of each entry and redacts its value. Returns their objects.
    fn add_authors(&self, trace: &mut Trace) -> BTreeSet<&ObjectRef> {
        let candidates = trace.listeners.iter_mut().flat_map(|listener| &mut listener.candidates);
        let entries = trace
            .entry
            .iter_mut()
            .chain(candidates.map(|candidate| &mut candidate.entry));
        let add = |entry: &mut RouteEntry| {
            let text = format!("{} {}", entry.key, entry.value);
            entry.value = redacted_value(&entry.key, &entry.value);
            let file = self.rendered.files.get(entry.map.as_str())?;
            entry.author = self.entry_author(file, entry.line, &text);
            self.rendered.sources.origin(&entry.map, entry.line)?.object.as_ref()
        };
        entries.filter_map(add).collect()
    }
}
