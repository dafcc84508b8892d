//! Resolves a host and path in the route tables of the library `routing`. docs/development/routing.md has the formats.
//!
//! A query has no method, headers or port. The result therefore lists every listener for the host, and for each one the
//! candidates in the order in which HAProxy tries them, up to the first without conditions.

use std::collections::BTreeMap;

use route_model::{Target, text};
use serde::Serialize;

use crate::{
    render::{Backend, MapEntry, Render},
    request::Request,
    words,
};

#[derive(Serialize)]
pub(crate) struct ListenerRoutes {
    listener: String,
    socket: String,
    candidates: Vec<Candidate>,
}

#[derive(Serialize)]
struct Candidate {
    route: String,
    conditions: Vec<String>,
    targets: Vec<WeightedTarget>,
    entry: MapEntry,
}

#[derive(Serialize)]
struct WeightedTarget {
    name: String,
    weight: u32,
    filters: Vec<String>,
    policies: Vec<String>,
    backend: Option<Backend>,
}

pub(crate) fn listener_routes(render: &mut Render<'_>, request: &Request) -> Vec<ListenerRoutes> {
    let names = host_names(&request.host);
    let mut sockets = BTreeMap::new();
    for name in &names {
        for entry in render.ending_with("maps/listeners.map", &format!("|{name}")) {
            let socket = entry.key.split('|').next().unwrap_or_default();
            sockets.entry(socket.trim_start_matches("routes:").to_owned()).or_insert((name, entry.value));
        }
    }
    let routes = |(socket, (name, listener)): (String, (&String, String))| {
        let mut candidates = candidates(render, &listener, &names, &request.path);
        // A TCP route without host names would otherwise be part of every result.
        candidates.retain(|candidate| !name.is_empty() || !candidate.is_plain_tcp());
        (!candidates.is_empty()).then_some(ListenerRoutes { listener, socket, candidates })
    };
    sockets.into_iter().filter_map(routes).collect()
}

/// Returns the candidates of an entry in the path maps.
pub(crate) fn of_default_listener(render: &mut Render<'_>, entry: &MapEntry) -> ListenerRoutes {
    let candidates = Candidate::parse(render, &entry.value, entry).into_iter().collect();
    ListenerRoutes { listener: "default".to_owned(), socket: "the HTTP and HTTPS ports".to_owned(), candidates }
}

/// Returns the host names that match a host, the most specific first.
pub(crate) fn host_names(host: &str) -> Vec<String> {
    let wildcards = host.match_indices('.').map(|(dot, _)| format!("*{}", &host[dot..]));
    [host.to_owned()].into_iter().chain(wildcards).chain((!host.is_empty()).then(String::new)).collect()
}

fn candidates(render: &mut Render<'_>, listener: &str, names: &[String], path: &str) -> Vec<Candidate> {
    let mut candidates = Vec::new();
    for name in names {
        for entry in render.prefixes("maps/routes.map", &format!("{listener}|{name}|{path}/?")) {
            for candidate in entry.value.split('^').filter_map(|text| Candidate::parse(render, text, &entry)) {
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

fn decode(encoded: &str) -> String {
    words::printable(&text::decode(encoded).unwrap_or_default())
}

impl Candidate {
    /// Returns `None` for a value that names no route, such as the hop to another frontend.
    fn parse(render: &mut Render<'_>, text: &str, entry: &MapEntry) -> Option<Self> {
        let (tests, targets): (&str, Vec<(u32, &str)>) = match text.strip_prefix('?') {
            None => ("", vec![(1, text)]),
            Some(rest) => {
                let (tests, targets) = rest.split_once('>')?;
                let weighted = targets.split('!').filter_map(|target| target.split_once('*'));
                (tests, weighted.map(|(weight, target)| (weight.parse().unwrap_or(0), target)).collect())
            }
        };
        let words = |test: &str| test.split(':').filter(|word| !word.is_empty()).map(decode).collect::<Vec<_>>();
        Some(Self {
            route: decode(targets.first()?.1.split('|').nth(1)?),
            conditions: tests.split('&').skip(1).map(|test| words(test).join(" ")).collect(),
            targets: targets.into_iter().map(|(weight, text)| WeightedTarget::parse(render, weight, text)).collect(),
            entry: MapEntry { value: String::new(), ..entry.clone() },
        })
    }

    fn is_plain_tcp(&self) -> bool {
        self.entry.key.contains("||") && self.targets.iter().flat_map(|it| &it.backend).any(|it| it.mode == "tcp")
    }
}

impl WeightedTarget {
    fn parse(render: &mut Render<'_>, weight: u32, text: &str) -> Self {
        let mut fields = text.split('|');
        let name = fields.next().unwrap_or_default();
        // The values of headers may be credentials.
        let describe = |(name, value): (&str, &str)| {
            let is_secret = name == "policy" || name.starts_with("request_") || name.starts_with("response_");
            if is_secret { name.to_owned() } else { format!("{name}={}", decode(value)) }
        };
        let parameters = fields.nth(1).unwrap_or_default().split('&');
        Self {
            name: name.to_owned(),
            weight,
            filters: parameters.filter_map(|parameter| parameter.split_once('=')).map(describe).collect(),
            policies: Target::decode(text).map(|(target, _)| words::of_policy(&target.policy)).unwrap_or_default(),
            backend: render.backend(name),
        }
    }
}
