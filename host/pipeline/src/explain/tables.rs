//! Resolves a host and path in the route tables of the `routing` library. `docs/development/routing.md` has the formats.
//!
//! A query has no method, headers or port. The result therefore lists every listener for the host, and for each one the
//! candidates in the order in which HAProxy tries them, up to the first without conditions.

use std::collections::{BTreeMap, HashMap};

use haptic_model::{MapEntry, ProxyMode};
use percent_encoding::percent_decode_str;
use serde::Serialize;

use crate::explain::{
    Explainer,
    route::{RouteBackend, RouteEntry},
};

/// The routes of one listener that can match a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ListenerRoutes {
    pub listener: String,
    /// The name of the bind, without its prefix.
    pub socket: String,
    pub candidates: Vec<Candidate>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Candidate {
    /// The name that the library gave the route.
    pub route: String,
    /// The tests that a request must pass, such as `header x-canary equals yes`.
    pub conditions: Vec<String>,
    pub targets: Vec<Target>,
    /// The map entry. Its object is the first of those that share it.
    pub entry: RouteEntry,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Target {
    pub name: String,
    pub weight: u32,
    /// The filter parameters. Header edits are only named, because their values may be credentials.
    pub filters: Vec<String>,
    /// `None` if no template declares the backend with `backend()`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend: Option<RouteBackend>,
}

const LISTENERS: &str = "maps/listeners.map";
const ROUTES: &str = "maps/routes.map";

// === impl Explainer ===

impl Explainer<'_> {
    pub(super) fn listener_routes(&self, host: &str, path: &str) -> Vec<ListenerRoutes> {
        let mut sockets: BTreeMap<&str, HashMap<&str, &str>> = BTreeMap::new();
        for entry in self.entries(LISTENERS).into_iter().flatten() {
            if let Some((socket, name)) = entry.key.split_once('|') {
                sockets.entry(socket).or_default().insert(name, &entry.value);
            }
        }
        let names = host_names(host);
        let routes = |(socket, listeners): (&str, HashMap<&str, &str>)| {
            let (name, listener) = names.iter().find_map(|name| Some((name, *listeners.get(name.as_str())?)))?;
            let mut candidates = self.candidates(listener, &names, path);
            // A TCP route without host names would otherwise be part of every result.
            candidates.retain(|candidate| !name.is_empty() || !self.is_plain_tcp(candidate));
            let socket = socket.strip_prefix("routes:").unwrap_or(socket).to_owned();
            (!candidates.is_empty()).then(|| ListenerRoutes { listener: listener.to_owned(), socket, candidates })
        };
        sockets.into_iter().filter_map(routes).collect()
    }

    fn candidates(&self, listener: &str, names: &[String], path: &str) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for name in names {
            let key = format!("{listener}|{name}|{path}/?");
            let entries = self.entries(ROUTES).into_iter().flatten().enumerate();
            let mut matches: Vec<_> = entries.filter(|(_, entry)| key.starts_with(&*entry.key)).collect();
            matches.sort_by_key(|(_, entry)| std::cmp::Reverse(entry.key.len()));
            for (index, entry) in matches {
                for candidate in entry.value.split('^').filter_map(|text| self.candidate(text, index, entry)) {
                    let is_final = candidate.conditions.is_empty();
                    candidates.push(candidate);
                    if is_final {
                        return candidates;
                    }
                }
            }
        }
        candidates
    }

    /// Parses one candidate. Returns `None` for a value that names no route, such as the hop to another frontend.
    fn candidate(&self, text: &str, index: usize, entry: &MapEntry) -> Option<Candidate> {
        let (tests, targets): (&str, Vec<(u32, &str)>) = match text.strip_prefix('?') {
            None => ("", vec![(1, text)]),
            Some(rest) => {
                let (tests, targets) = rest.split_once('>')?;
                let weighted = targets.split('!').filter_map(|target| target.split_once('*'));
                (tests, weighted.map(|(weight, target)| (weight.parse().unwrap_or(0), target)).collect())
            }
        };
        let route = decode(targets.first()?.1.split('|').nth(1)?);
        let words = |test: &str| test.split(':').filter(|word| !word.is_empty()).map(decode).collect::<Vec<_>>();
        let conditions = tests.split('&').skip(1).map(|test| words(test).join(" ")).collect();
        let targets = targets.into_iter().map(|(weight, target)| self.target(weight, target)).collect();
        let entry = RouteEntry { value: String::new(), ..self.entry(ROUTES, index, entry) };
        Some(Candidate { route, conditions, targets, entry })
    }

    fn target(&self, weight: u32, text: &str) -> Target {
        let mut fields = text.split('|');
        let name = fields.next().unwrap_or_default();
        let describe = |(name, value): (&str, &str)| {
            let is_header_edit = name.starts_with("request_") || name.starts_with("response_");
            if is_header_edit { name.to_owned() } else { format!("{name}={}", decode(value)) }
        };
        let parameters = fields.nth(1).unwrap_or_default().split('&');
        Target {
            name: name.to_owned(),
            weight,
            filters: parameters.filter_map(|parameter| parameter.split_once('=')).map(describe).collect(),
            backend: self.rendered.plan.backends.get(name).map(|record| RouteBackend::from_record(record)),
        }
    }

    fn is_plain_tcp(&self, candidate: &Candidate) -> bool {
        let is_tcp = |target: &Target| {
            self.rendered.plan.backends.get(target.name.as_str()).is_some_and(|record| record.mode == ProxyMode::Tcp)
        };
        candidate.entry.key.contains("||") && candidate.targets.iter().any(is_tcp)
    }
}

/// Returns the host names that match a host, the most specific first.
fn host_names(host: &str) -> Vec<String> {
    let wildcards = host.match_indices('.').map(|(dot, _)| format!("*{}", &host[dot..]));
    [host.to_owned()].into_iter().chain(wildcards).chain((!host.is_empty()).then(String::new)).collect()
}

/// Reverses the percent-encoding of the filter `url_encode`.
fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().chars().map(|c| if c.is_control() { '\u{fffd}' } else { c }).collect()
}
