//! Finds the port, the host name and the certificates of the listeners in the route tables.

use std::collections::BTreeMap;

use super::{CLOSED_PATHS, DeclaredEntry, ROUTES, RouteRow, matching::Matching};
use crate::render::RenderLookups;

#[derive(Default)]
pub(crate) struct Listener {
    /// `NAMESPACE/NAME:PORT`, if the listener belongs to a Gateway.
    pub(crate) socket: Option<String>,
    description: String,
    host: String,
    certificates: Vec<String>,
    is_passthrough: bool,
}

/// Returns the listeners that the entries name.
pub(crate) fn find<'a>(render: &mut RenderLookups<'_>, entries: &'a [DeclaredEntry]) -> BTreeMap<&'a str, Listener> {
    let name = |entry: &'a DeclaredEntry| match entry.map.as_str() {
        ROUTES => Some(entry.key.split_once('|')?.0),
        CLOSED_PATHS => entry.key.split_once('|')?.1.strip_suffix('|'),
        _ => None,
    };
    let mut listeners = BTreeMap::new();
    for name in entries.iter().filter_map(name) {
        listeners.entry(name).or_insert_with(|| Listener::find(render, name));
    }
    listeners
}

impl Listener {
    /// Returns the certificates of the HTTPS port of the library `ssl`.
    pub(super) fn default_certificates() -> Vec<String> {
        vec!["ssl/https.crtlist".to_owned(), "ssl/default.pem".to_owned()]
    }

    /// Puts a row on this listener.
    pub(super) fn assign_row(&self, mut row: RouteRow) -> RouteRow {
        let covers_listener = row.host.strip_prefix('*').is_some_and(|domain| self.host.ends_with(domain));
        if row.host.is_empty() || covers_listener {
            row.host.clone_from(&self.host);
        }
        if self.is_passthrough {
            row.matching = Matching::TlsPassthrough;
        }
        RouteRow { listener: Some(self.description.clone()), certificates: self.certificates.clone(), ..row }
    }

    fn find(render: &mut RenderLookups<'_>, name: &str) -> Self {
        let entries = render.with_value("maps/listeners.map", name);
        let (socket, host) = entries.first().and_then(|entry| entry.key.split_once('|')).unwrap_or_default();
        let mut listener = Self { description: format!("listener {name}"), host: host.to_owned(), ..Self::default() };
        // The socket of a Gateway is `routes:NAMESPACE/NAME:PORT`, and a suffix names its hop.
        let Some((gateway, rest)) = socket.strip_prefix("routes:").and_then(|address| address.split_once(':')) else {
            return listener;
        };
        let (port, hop) = rest.split_once('/').unwrap_or((rest, ""));
        let lists = |mode: &str| {
            let start = format!("ssl/gateway_{}_{port}_{mode}", gateway.replace('/', "_"));
            vec![format!("{start}.crtlist"), format!("{start}_default.crtlist")]
        };
        listener.certificates = match (port, hop) {
            ("https", _) => Self::default_certificates(),
            (_, "tls") => lists("terminate"),
            (_, "sni") => Vec::new(),
            // A port without TLS has no such files.
            _ => lists("https"),
        };
        listener.socket = Some(format!("{gateway}:{port}"));
        listener.is_passthrough = hop == "sni";
        listener.description = format!("listener {name}, port {port}");
        listener
    }
}
