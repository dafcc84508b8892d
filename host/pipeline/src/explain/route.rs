//! Traces a request through the built-in plugin `explain`, which knows the map formats of the bundled libraries.

use std::collections::BTreeSet;

use haptic_model::{ObjectRef, PlanId};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{
    explain::{Explainer, LineOrigin, lookups::Lookups, notes::Note},
    plugin_loader::{BuiltinPlugin, PluginLoader},
};

/// The plugin `explain`.
pub struct RouteTracer(pub(super) BuiltinPlugin);

/// A host and path in the form that HAProxy matches on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RouteQuery {
    host: String,
    path: String,
}

#[derive(Clone, Debug, Serialize)]
pub struct RouteResult {
    pub host: String,
    /// The render that was queried.
    pub plan: PlanId,
    #[serde(flatten)]
    pub trace: Trace,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Note>,
}

/// The plugin's result.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Trace {
    pub path: String,
    /// The result in one sentence.
    pub summary: String,
    /// The names under which objects can claim the host.
    #[serde(skip_serializing)]
    names: Vec<String>,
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
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend: Option<RouteBackend>,
    /// The matches in the route tables, which have their own ports.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<ListenerRoutes>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lookup {
    pub map: String,
    /// The key that was looked up.
    pub key: String,
    pub by: MatchKind,
    pub found: bool,
}

/// The kind of match that a map lookup uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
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

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteEntry {
    pub map: String,
    /// 1-based.
    pub line: u32,
    pub key: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub value: String,
    #[serde(flatten, skip_deserializing)]
    pub author: LineOrigin,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteBackend {
    pub name: String,
    /// The first servers of `total`.
    pub servers: Vec<RouteServer>,
    pub total: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteServer {
    pub name: String,
    /// The address and port.
    pub address: String,
    pub weight: u16,
    pub disabled: bool,
}

/// The routes of one listener that can match a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListenerRoutes {
    pub listener: String,
    /// The name of the bind, without its prefix.
    pub socket: String,
    pub candidates: Vec<Candidate>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidate {
    /// The name that the library gave the route.
    pub route: String,
    /// The tests that a request must pass, such as `header x-canary equals yes`.
    pub conditions: Vec<String>,
    pub targets: Vec<Target>,
    /// The map entry. Its object is the first of those that share it.
    pub entry: RouteEntry,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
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

// === impl RouteTracer ===

impl RouteTracer {
    pub fn new(loader: &PluginLoader) -> Self {
        Self(BuiltinPlugin::new(loader, "explain"))
    }
}

// === impl RouteQuery ===

impl RouteQuery {
    /// Creates a query. `host` may also be a full URL.
    pub fn new(host: &str, path: &str) -> Self {
        let host = host.trim();
        let host = host.split_once("://").map_or(host, |(_, rest)| rest);
        let (host, url_path) = host.find('/').map_or((host, ""), |slash| host.split_at(slash));
        let path = Some(path.trim()).filter(|path| !path.is_empty()).unwrap_or(url_path);
        let path = path.split(['?', '#']).next().unwrap_or_default();
        let slash = if path.starts_with('/') { "" } else { "/" };
        // Normalize like the frontend: strip the port and any trailing dot, and convert to lower case.
        let host = host.split(':').next().unwrap_or_default().trim_end_matches('.').to_ascii_lowercase();
        Self { host, path: format!("{slash}{path}") }
    }
}

// === impl Explainer ===

impl Explainer<'_> {
    /// Traces a request. If the plugin fails, the summary has its error.
    pub fn route(&self, RouteTracer(plugin): &RouteTracer, query: &RouteQuery) -> RouteResult {
        let traced = Lookups::new(plugin, self.rendered).call("haptic_explain_request", json!(query));
        let traced = traced.and_then(|mut trace: Trace| {
            let objects = self.add_authors(&mut trace);
            Ok((self.notes(plugin, &objects, &trace.names)?, trace))
        });
        let (notes, trace) = traced.unwrap_or_else(|error| {
            let summary = format!("cannot be traced: {error}");
            (Vec::new(), Trace { path: query.path.clone(), summary, ..Trace::default() })
        });
        RouteResult { host: query.host.clone(), plan: self.rendered.plan.id, trace, notes }
    }

    /// Sets the author of each entry, and returns their objects.
    fn add_authors(&self, trace: &mut Trace) -> BTreeSet<&ObjectRef> {
        let candidates = trace.listeners.iter_mut().flat_map(|listener| &mut listener.candidates);
        let entries = trace.entry.iter_mut().chain(candidates.map(|candidate| &mut candidate.entry));
        let add = |entry: &mut RouteEntry| {
            let file = self.rendered.files.get(entry.map.as_str())?;
            entry.author = self.author(file, entry.line, &format!("{} {}", entry.key, entry.value), None);
            self.rendered.sources.origin(&entry.map, entry.line)?.object.as_ref()
        };
        entries.filter_map(add).collect()
    }
}
