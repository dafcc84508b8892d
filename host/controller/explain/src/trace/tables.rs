//! Lists the candidates for a host and path in the route tables. `route.rs` in the crate `route-model` has the formats.

use std::{collections::BTreeMap, iter::repeat};

use route_model::{Fragments, Target, text};
use serde::Serialize;

use crate::{
    decision::{Decision, Protocol, Socket},
    frontend::Frontend,
    patterns,
    render::{Backend, MapEntry, RenderLookups},
    words,
};

const LISTENERS: &str = "maps/listeners.map";
const ROUTES: &str = "maps/routes.map";
/// The settings with the ports on which clients may reach the Ingresses.
const INGRESS_PORTS: [&str; 3] = ["http_port", "https_port", "public_https_port"];

#[derive(Serialize)]
pub(crate) struct ListenerRoutes {
    listener: String,
    socket: String,
    candidates: Vec<Candidate>,
    /// `None` if the listener gets no requests for the host.
    pub(crate) decision: Option<Decision>,
}

#[derive(Serialize)]
struct Candidate {
    route: String,
    conditions: Vec<String>,
    /// Empty if the candidate only points to a pattern in another entry.
    targets: Vec<WeightedTarget>,
    entry: MapEntry,
    /// The regular expression that the path must match.
    #[serde(skip)]
    pattern: Option<String>,
}

/// A port on which only a Gateway listens.
pub(crate) struct GatewayPort {
    pub(crate) number: u16,
    /// The name of its bind.
    pub(crate) socket: String,
}

#[derive(Serialize)]
struct WeightedTarget {
    name: String,
    weight: u32,
    filters: Vec<String>,
    policies: Vec<String>,
    backend: Option<Backend>,
}

/// Returns the port in the request's host, if it is a Gateway's. One with its own address may also use 80 and 443.
pub(crate) fn gateway_port(render: &mut RenderLookups<'_>, frontend: &Frontend) -> Option<GatewayPort> {
    let number: u16 = frontend.sent.authority.rsplit_once(':')?.1.parse().ok()?;
    if matches!(number, 80 | 443) || INGRESS_PORTS.iter().any(|name| render.setting(name) == number) {
        return None;
    }

    let entries = render.starting_with(LISTENERS, "routes:");
    let mut sockets = entries.iter().filter_map(|entry| entry.key.split('|').next());
    let socket = sockets.find(|socket| socket.ends_with(&format!(":{number}")))?;
    Some(GatewayPort {
        number,
        socket: socket.to_owned(),
    })
}

/// Returns the port of a socket such as `routes:NAMESPACE/NAME:PORT/HOP`.
fn port_of(socket: &str) -> Option<u16> {
    socket.rsplit_once(':')?.1.split('/').next()?.parse().ok()
}

/// Returns the listener of each bind that takes one of the host's names, with the most specific of those.
fn find_listeners<'a>(render: &mut RenderLookups<'_>, names: &'a [String]) -> BTreeMap<String, (&'a String, String)> {
    let mut sockets = BTreeMap::new();
    for name in names {
        for entry in render.ending_with(LISTENERS, &format!("|{name}")) {
            let socket = entry.key.split('|').next().unwrap_or_default();
            sockets.entry(socket.to_owned()).or_insert((name, entry.value));
        }
    }
    sockets
}

/// Returns the routes whose regular expression was entered in place of a path.
pub(crate) fn pattern_routes(
    render: &mut RenderLookups<'_>,
    frontend: &Frontend,
    names: &[String],
) -> Vec<ListenerRoutes> {
    let mut routes = Vec::new();
    for (bind, (_, listener)) in find_listeners(render, names) {
        let mut candidates = Vec::new();
        for name in names {
            if let Some(root) = render.entry(ROUTES, &format!("{listener}|{name}|/")) {
                candidates.extend(parse_candidates(render, &root));
            }
        }
        candidates.retain(|candidate| {
            let pattern = candidate.pattern.as_deref();
            pattern.is_some_and(|pattern| patterns::is_entered(render, frontend, pattern))
        });

        if !candidates.is_empty() {
            routes.push(ListenerRoutes {
                listener,
                socket: bind.trim_start_matches("routes:").to_owned(),
                candidates,
                decision: None,
            });
        }
    }
    routes
}

/// Returns the candidate routes of each listener for the request's host. `names` are the host names that match the
/// request, and `shared_gateway` is the Gateway that owns its host on the ports of the Ingresses. With a `port`,
/// only the listeners on it count.
pub(crate) fn listener_routes(
    render: &mut RenderLookups<'_>,
    frontend: &Frontend,
    names: &[String],
    shared_gateway: Option<&str>,
    port: Option<u16>,
) -> Vec<ListenerRoutes> {
    let mut sockets = find_listeners(render, names);
    sockets.retain(|bind, _| port.is_none() || port_of(bind) == port);
    let routes = |(bind, (name, listener)): (String, (&String, String))| {
        let mut candidates = candidates(render, &listener, names, &frontend.path);
        // A TCP route without host names would otherwise be part of every result.
        if port.is_none() && name.is_empty() {
            candidates.retain(|candidate| !(candidate.entry.key.contains("||") && candidate.is_tcp()));
        }
        candidates.first()?;
        let socket = bind.trim_start_matches("routes:").to_owned();
        // The socket of a Gateway is `NAMESPACE/NAME:PORT`. That of a shared one has the scheme in place of the port.
        let (is_https, is_reached) = match socket.split_once(':') {
            Some((gateway, scheme @ ("http" | "https"))) => (scheme == "https", shared_gateway == Some(gateway)),
            Some(_) => (render.entry(LISTENERS, &format!("{bind}/sni|{name}")).is_some(), true),
            None => (frontend.sent.is_https, true),
        };
        let protocol = match is_https {
            _ if candidates.iter().any(Candidate::is_tcp) => Protocol::Stream,
            true => Protocol::Https,
            false => Protocol::Http,
        };
        let decision = is_reached.then(|| {
            frontend
                .run(
                    render,
                    Socket {
                        name: Some(&bind),
                        protocol,
                    },
                    None,
                )
                .decision
        });
        Some(ListenerRoutes {
            listener,
            socket,
            candidates,
            decision,
        })
    };
    sockets.into_iter().filter_map(routes).collect()
}

/// Returns the candidates of an entry in the path maps.
pub(crate) fn default_listener_routes(render: &mut RenderLookups<'_>, entry: &MapEntry) -> ListenerRoutes {
    let candidates = Candidate::parse(render, &entry.value, entry).into_iter().collect();
    ListenerRoutes {
        listener: "default".to_owned(),
        socket: "the HTTP and HTTPS ports".to_owned(),
        candidates,
        decision: None,
    }
}

fn candidates(render: &mut RenderLookups<'_>, listener: &str, names: &[String], path: &str) -> Vec<Candidate> {
    let mut candidates = Vec::new();
    for name in names {
        let root = format!("{listener}|{name}|/");
        for entry in render.prefixes(ROUTES, &format!("{listener}|{name}|{path}/?")) {
            let (pointers, others): (Vec<_>, _) = parse_candidates(render, &entry)
                .into_iter()
                .partition(|candidate| candidate.targets.is_empty());
            for candidate in others {
                if !pointers.is_empty() {
                    candidates.extend(patterns_before(render, &root, &pointers, &candidate));
                }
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

/// Returns the candidates of a line, up to the first without conditions.
fn parse_candidates(render: &mut RenderLookups<'_>, entry: &MapEntry) -> Vec<Candidate> {
    let mut candidates = Vec::new();
    for (text, entry) in pages(render, entry)
        .iter()
        .flat_map(|page| page.value.split('^').zip(repeat(page)))
    {
        candidates.extend(Candidate::parse(render, text, entry));
        if candidates
            .last()
            .is_some_and(|candidate| candidate.conditions.is_empty())
        {
            break;
        }
    }
    candidates
}

/// Returns the patterns of the line `root` that compete with a prefix with these pointers.
fn patterns_before(
    render: &mut RenderLookups<'_>,
    root: &str,
    pointers: &[Candidate],
    prefix: &Candidate,
) -> Vec<Candidate> {
    let mut patterns = render
        .entry(ROUTES, root)
        .map_or_default(|entry| parse_candidates(render, &entry));
    let is_pointed_at = |pattern: &Candidate| pointers.iter().any(|pointer| pointer.conditions == pattern.conditions);
    patterns.truncate(patterns.iter().rposition(is_pointed_at).map_or(0, |last| last + 1));
    for pattern in &mut patterns {
        if !is_pointed_at(pattern) {
            pattern
                .conditions
                .push("a pattern that names the prefix matches too".to_owned());
        }
        pattern.conditions.extend(prefix.conditions.iter().cloned());
    }
    patterns
}

/// Returns the entries over which the candidates of a line are split. Each gets the line's key, which names the path.
fn pages(render: &mut RenderLookups<'_>, entry: &MapEntry) -> Vec<MapEntry> {
    if !entry.value.starts_with("?@") {
        return vec![entry.clone()];
    }
    let page = |text: &str| match text.strip_prefix('?') {
        Some(key) => Some(MapEntry {
            key: entry.key.clone(),
            ..render.entry(ROUTES, key)?
        }),
        None => Some(MapEntry {
            value: text.to_owned(),
            ..entry.clone()
        }),
    };
    entry.value.split('^').filter_map(page).collect()
}

pub(crate) fn expand(render: &mut RenderLookups<'_>, text: &str) -> String {
    if !Fragments::are_in(text) {
        return text.to_owned();
    }
    Fragments::expand(text, |key| {
        render.entry(ROUTES, key).map_or_default(|entry| entry.value)
    })
}

pub(crate) fn decode(encoded: &str) -> String {
    words::printable(&text::decode(encoded).unwrap_or_default())
}

/// Describes a test. The value of a header or a query parameter is masked, because it may be a credential.
fn describe_test(test: &str) -> String {
    // A fifth field is the digest of the value.
    let mut words: Vec<_> = test.split(':').take(4).map(decode).collect();
    if let [subject, _, _, value] = &mut words[..]
        && matches!(subject.as_str(), "header" | "query")
    {
        "***".clone_into(value);
    }

    words.retain(|word| !word.is_empty());
    words.join(" ")
}

fn path_pattern(test: &str) -> Option<String> {
    match test.split(':').collect::<Vec<_>>()[..] {
        ["path", _, "matches", pattern, ..] => text::decode(pattern),
        _ => None,
    }
}

impl Candidate {
    /// Returns `None` for a value that names no route, such as the hop to another frontend.
    fn parse(render: &mut RenderLookups<'_>, text: &str, entry: &MapEntry) -> Option<Self> {
        let (tests, targets) = if text.starts_with('?') {
            text.split_once('>')?
        } else {
            ("", text)
        };
        let route = decode(targets.split('!').next()?.split('|').nth(1)?);
        let list = if targets.starts_with('@') {
            expand(render, targets.split('|').next()?)
        } else {
            targets.to_owned()
        };
        let weighted = |text: &str| {
            let (weight, target) = text.split_once('*').unwrap_or(("1", text));
            let target = expand(render, target);
            WeightedTarget::parse(render, weight.parse().unwrap_or(0), &target)
        };
        let targets = list
            .split('!')
            .filter(|text| !text.starts_with('|'))
            .map(weighted)
            .collect();
        let tests: Vec<_> = tests.split('&').skip(1).map(|test| expand(render, test)).collect();
        Some(Self {
            route,
            conditions: tests.iter().map(|test| describe_test(test)).collect(),
            pattern: tests.iter().find_map(|test| path_pattern(test)),
            targets,
            entry: MapEntry {
                map: entry.map.clone(),
                line: entry.line,
                key: entry.key.clone(),
                value: String::new(),
            },
        })
    }

    fn is_tcp(&self) -> bool {
        ["TCPRoute/", "TLSRoute/"]
            .iter()
            .any(|kind| self.route.starts_with(kind))
            || self
                .targets
                .iter()
                .flat_map(|target| &target.backend)
                .any(|backend| backend.mode == "tcp")
    }
}

impl WeightedTarget {
    fn parse(render: &mut RenderLookups<'_>, weight: u32, text: &str) -> Self {
        let mut fields = text.split('|');
        let name = fields.next().unwrap_or_default();
        // The values of headers may be credentials.
        let describe = |(name, value): (&str, &str)| {
            let is_secret =
                matches!(name, "policy" | "levels") || name.starts_with("request_") || name.starts_with("response_");
            if is_secret {
                name.to_owned()
            } else {
                format!("{name}={}", decode(value))
            }
        };
        let parameters = fields.nth(1).unwrap_or_default().split('&');
        let target = Target::decode(text).map_or_default(|(target, _)| target);
        Self {
            name: name.to_owned(),
            weight,
            filters: parameters
                .filter_map(|parameter| parameter.split_once('='))
                .filter(|(name, _)| !name.starts_with("check"))
                .map(describe)
                .collect(),
            policies: words::describe_access(&target),
            backend: render.backend(name),
        }
    }
}
