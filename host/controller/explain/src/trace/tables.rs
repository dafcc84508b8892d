//! Lists the candidates for a host and path in the route tables.

use std::collections::BTreeMap;

use haptic_route_reader::{
    FoundEntry, LISTENERS, ROUTES, RenderLookups,
    display::{INVALID_TEST, decode},
};
use route_model::{CandidateText, Operator, Subject, Target, TargetText, TestText, WeightedText, text};

use super::{
    decision::{Protocol, Socket},
    frontend::Frontend,
    patterns, words,
};
use crate::{
    LineOrigin,
    route::{Candidate, CandidateTarget, ListenerRoutes, RouteBackend, RouteEntry},
};

/// The settings with the ports on which clients may reach the Ingresses.
const INGRESS_PORTS: [&str; 3] = ["http_port", "https_port", "public_https_port"];
/// The sizes that a target and a listed server take in a trace. They count towards its budget, which limits its memory.
const TARGET_BYTES: usize = 1024;
const SERVER_BYTES: usize = 128;

/// A port on which only a Gateway listens.
pub(super) struct GatewayPort {
    pub(super) number: u16,
    /// The name of its bind.
    pub(super) socket: String,
}

/// Returns `None` if no template declares the backend with `backend()`.
pub(super) fn find_backend(render: &mut RenderLookups<'_>, name: &str) -> Option<RouteBackend> {
    let record = render.backend(name)?;
    let backend = RouteBackend::from_record(&record);
    render.spend(backend.servers.len() * SERVER_BYTES);
    Some(backend)
}

/// Returns the port in the request's host, if it is a Gateway's. One with its own address may also use 80 and 443.
pub(super) fn gateway_port(render: &mut RenderLookups<'_>, frontend: &Frontend) -> Option<GatewayPort> {
    let number = sent_port(frontend)?;
    if matches!(number, 80 | 443) || is_ingress_port(render, number) {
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

fn sent_port(frontend: &Frontend) -> Option<u16> {
    frontend.sent.authority.rsplit_once(':')?.1.parse().ok()
}

fn is_ingress_port(render: &mut RenderLookups<'_>, number: u16) -> bool {
    INGRESS_PORTS.iter().any(|name| render.setting(name) == number)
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
pub(super) fn pattern_routes(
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
pub(super) fn listener_routes(
    render: &mut RenderLookups<'_>,
    frontend: &Frontend,
    names: &[String],
    shared_gateway: Option<&str>,
    port: Option<u16>,
) -> Vec<ListenerRoutes> {
    let mut sockets = find_listeners(render, names);
    // A Gateway with its own address may have the same port as the Ingresses.
    let wanted = port.or_else(|| sent_port(frontend).filter(|number| is_ingress_port(render, *number)));
    sockets.retain(|bind, _| match port_of(bind) {
        None => port.is_none(),
        own => wanted.is_none() || own == wanted,
    });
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
        let has_other_scheme = frontend.sent.has_scheme && is_https != frontend.sent.is_https;
        if has_other_scheme && !matches!(protocol, Protocol::Stream) {
            return None;
        }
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
pub(super) fn default_listener_routes(render: &mut RenderLookups<'_>, entry: &FoundEntry) -> ListenerRoutes {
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
fn parse_candidates(render: &mut RenderLookups<'_>, entry: &FoundEntry) -> Vec<Candidate> {
    let mut candidates = Vec::new();
    for page in pages(render, entry) {
        for text in CandidateText::split(&page.value) {
            let Some(candidate) = Candidate::parse(render, text, &page) else {
                continue;
            };
            let is_final = candidate.conditions.is_empty();
            candidates.push(candidate);
            if is_final {
                return candidates;
            }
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
fn pages(render: &mut RenderLookups<'_>, entry: &FoundEntry) -> Vec<FoundEntry> {
    let mut pages = Vec::new();
    for text in CandidateText::split(&entry.value) {
        let (line, value) = match CandidateText::parse(text) {
            Some(CandidateText::Page(key)) => match render.entry(ROUTES, key) {
                Some(page) => (page.line, page.value),
                None => continue,
            },
            _ => (entry.line, text.to_owned()),
        };
        pages.push(FoundEntry {
            map: entry.map.clone(),
            line,
            key: entry.key.clone(),
            value,
        });
    }
    pages
}

/// Describes a test. The value of a header or a query parameter is masked, because it may be a credential.
fn describe_test(text: &str) -> String {
    let Some(test) = TestText::parse(text) else {
        return INVALID_TEST.to_owned();
    };

    let name = decode(test.name);
    let value = match test.subject {
        Subject::Header | Subject::Query => "***".to_owned(),
        Subject::Method | Subject::Path => decode(test.value),
    };

    let mut words = vec![test.subject.name(), name.as_str(), test.operator.name(), value.as_str()];
    words.retain(|word| !word.is_empty());
    words.join(" ")
}

fn path_pattern(encoded: &str) -> Option<String> {
    let test = TestText::parse(encoded)?;
    if test.subject != Subject::Path || test.operator != Operator::Matches {
        return None;
    }
    text::decode(test.value)
}

/// Describes a parameter of a target. The values of headers are omitted, because they may be credentials.
fn describe_filter(name: &str, value: &str) -> String {
    let is_secret =
        matches!(name, "policy" | "levels") || name.starts_with("request_") || name.starts_with("response_");
    if is_secret {
        name.to_owned()
    } else {
        format!("{name}={}", decode(value))
    }
}

// === impl Candidate ===

impl Candidate {
    /// Returns `None` for a value that names no route, such as the hop to another frontend.
    fn parse(render: &mut RenderLookups<'_>, text: &str, entry: &FoundEntry) -> Option<Self> {
        let candidate = CandidateText::parse(text)?;
        let route = decode(candidate.route()?);

        let mut tests = Vec::new();
        let mut targets = Vec::new();
        match candidate {
            CandidateText::Target(target) => targets.push(CandidateTarget::read(render, 1, target)),
            CandidateText::Conditional(conditional) => {
                tests.extend(conditional.tests().map(|test| render.expand(test)));
                let list = render.expand_list(conditional.targets);
                for WeightedText { weight, target } in WeightedText::parse_all(&list).flatten() {
                    targets.push(CandidateTarget::read(render, weight, target));
                }
            }
            CandidateText::Page(_) => return None,
        }

        Some(Self {
            options: haptic_route_reader::option_origins(render, text),
            route,
            conditions: tests.iter().map(|test| describe_test(test)).collect(),
            pattern: tests.iter().find_map(|test| path_pattern(test)),
            targets,
            entry: RouteEntry {
                map: entry.map.clone(),
                line: entry.line,
                key: entry.key.clone(),
                value: String::new(),
                author: LineOrigin::default(),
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
                .any(|backend| backend.is_tcp)
    }
}

// === impl CandidateTarget ===

impl CandidateTarget {
    fn read(render: &mut RenderLookups<'_>, weight: u32, stored: &str) -> Self {
        render.spend(TARGET_BYTES);

        let expanded = render.expand(stored);
        let text = TargetText::split(&expanded);
        let target = Target::decode(&expanded).map_or_default(|(target, _)| target);

        let filters = text.named_values().filter(|(name, _)| !name.starts_with("check"));
        Self {
            name: text.backend.to_owned(),
            weight,
            filters: filters.map(|(name, value)| describe_filter(name, value)).collect(),
            policies: words::describe_access(&target),
            backend: find_backend(render, text.backend),
        }
    }
}
