//! The route list for validators, which docs/reference/route-list.md specifies.
//!
//! The lines of an object depend only on its own entries, on the [`Sources`], and on the maps that those name as context.
//! The host therefore reads an object again only if one of them changes. It adds the owner and the certificate.

mod line;

use serde::{Deserialize, Serialize, de::IgnoredAny};
use translation::Translation;

use self::line::{Action, Backend, Line, Listener, Match, MatchType, Protocol, TargetPolicy};
use crate::{
    list::{self, CLOSED_PATHS, Entry, ROUTES, Row, entries, listeners, targets},
    render::Render,
};

const REDIRECTS: &str = "maps/https-redirect.map";
/// The line that `_gateway-binds` writes beside a bind with `verify required`.
const VERIFIED_SOCKET: &str = "  acl gateway_mtls so_name -m str routes:";
const LISTENERS: &str = "maps/listeners.map";

#[derive(Serialize)]
pub(crate) struct Sources {
    /// The maps whose entries [`routes`] reads.
    maps: Vec<&'static str>,
    /// Pairs of a map that [`routes`] searches, and the map whose entries lead to those searches.
    context: [[&'static str; 2]; 1],
    settings: Settings,
    /// The routes that are in no map.
    routes: Vec<Route>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Settings {
    https_redirect: bool,
    /// The sockets of Gateways whose binds require a client certificate.
    verified_sockets: Vec<String>,
}

#[derive(Serialize)]
pub(crate) struct Route {
    /// The host's number for the entry that declares the route.
    entry: Option<usize>,
    host: String,
    /// The route in a few words, for findings.
    description: String,
    /// The crt-lists and the default certificate of its bind.
    certificates: Vec<String>,
    https: HttpsUse,
    /// A JSON object with the other fields.
    fields: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum HttpsUse {
    Optional,
    Redirect,
    /// The listener has one protocol, so TLS is required if it has a certificate.
    ByListener,
    Passthrough,
}

#[expect(clippy::unnecessary_wraps, reason = "every translation returns a result")]
pub(crate) fn sources(translation: &mut Translation, _: IgnoredAny) -> translation::Result<Sources> {
    let render = &mut Render(translation);
    let tcp_service = |(frontend, port): (String, u16)| {
        let name = frontend.strip_prefix("tcp:")?;
        let listener = Listener { name: frontend.clone(), gateway: None, port: Some(port.to_string()) };
        let line = Line {
            listener: Some(listener),
            protocol: Protocol::Tcp,
            backends: vec![Backend::new(&format!("tcp-service:{name}"), None)],
            ..Line::default()
        };
        Some(Route::new(&line, format!("TCP service {name}")))
    };
    let maps = list::ROUTE_MAPS.into_iter().filter(|map| *map != CLOSED_PATHS);
    Ok(Sources {
        maps: maps.chain([REDIRECTS]).collect(),
        context: [[LISTENERS, ROUTES]],
        settings: Settings {
            https_redirect: render.setting("https_redirect") == true,
            verified_sockets: render.config_after(VERIFIED_SOCKET),
        },
        routes: render.binds("tcp:").into_iter().filter_map(tcp_service).collect(),
    })
}

pub(crate) fn routes(
    translation: &mut Translation,
    (settings, entries): (Settings, Vec<Entry>),
) -> translation::Result<Vec<Route>> {
    let render = &mut Render(translation);
    let listeners = listeners::find(render, &entries);
    render.0.wait()?;
    let mut routes = Vec::new();
    for of_object in entries.chunk_by(|a, b| a.owner == b.owner) {
        let redirects = |backend: &str| {
            let own = of_object.iter().find(|entry| entry.map == REDIRECTS && entry.key == backend);
            own.map_or(settings.https_redirect, |entry| entry.value == "true")
        };
        for (mut row, value) in entries::rows(of_object, &listeners) {
            let Some(weighted) = targets::read(render, &mut row, value.text) else { continue };
            let socket = value.listener.and_then(|name| listeners[name].socket.as_deref());
            let listener = value.listener.map(|name| Listener::new(name, socket));
            let is_verified = socket.is_some_and(|socket| settings.verifies(socket, &row));
            for (mut policy, backends) in groups(render, &row, &weighted) {
                if is_verified {
                    policy.require_certificate();
                }
                let backend = value.text.split('|').next().unwrap_or_default();
                let https = match (policy.redirects_to_https, &listener) {
                    _ if row.matching == "TLS passthrough" => HttpsUse::Passthrough,
                    (Some(true), _) => HttpsUse::Redirect,
                    (_, Some(_)) => HttpsUse::ByListener,
                    (None, None) if redirects(backend) => HttpsUse::Redirect,
                    (_, None) => HttpsUse::Optional,
                };
                let line = Line {
                    listener: listener.clone(),
                    host: row.host.clone(),
                    protocol: Protocol::of(&row),
                    matching: Match::of(&row),
                    backends,
                    policy,
                };
                routes.push(Route {
                    entry: Some(value.position.0),
                    certificates: row.certificates.clone(),
                    https,
                    ..Route::new(&line, describe(&line))
                });
            }
        }
    }
    Ok(routes)
}

/// Groups the backends of a route by their policy.
fn groups(render: &mut Render<'_>, row: &Row, weighted: &[(Option<u64>, String)]) -> Vec<(TargetPolicy, Vec<Backend>)> {
    let mut groups: Vec<(TargetPolicy, Vec<Backend>)> = Vec::new();
    for (weight, text) in weighted {
        let target = targets::decode(text).map_or_else(|target| *target, |(target, _)| target);
        if targets::only_claims_host(row, &target) {
            continue;
        }
        let policy = TargetPolicy::of(render, &Match::of(row), &target, text);
        let mut backends = Vec::new();
        if policy.action == Action::Forward {
            backends = Backend::all_of(&target, weight.filter(|_| weighted.len() > 1));
        }
        match groups.iter_mut().find(|(known, _)| *known == policy) {
            Some((_, known)) => known.extend(backends),
            None => groups.push((policy, backends)),
        }
    }
    groups
}

fn describe(line: &Line) -> String {
    let Match { kind, path, conditions, .. } = &line.matching;
    let host = if line.host.is_empty() { "*" } else { &line.host };
    let place = if *kind == MatchType::Regex { format!("{host} ~ {path}") } else { format!("{host}{path}") };
    if conditions.is_empty() { place } else { format!("{place} with {}", conditions.join(", ")) }
}

impl Settings {
    /// Returns whether the bind of a route requires a client certificate. A port's TLSRoutes have binds of their own.
    fn verifies(&self, socket: &str, row: &Row) -> bool {
        let suffix = match row.matching {
            "TLS passthrough" | "TCP" => return false,
            "TLS" => "/tls",
            _ => "",
        };
        self.verified_sockets.iter().any(|name| name.strip_suffix(suffix) == Some(socket))
    }
}

impl Route {
    fn new(line: &Line, description: String) -> Self {
        Self {
            entry: None,
            host: line.host.clone(),
            description,
            certificates: Vec::new(),
            https: HttpsUse::Optional,
            fields: serde_json::to_string(line).expect("a line has only texts as keys"),
        }
    }
}
