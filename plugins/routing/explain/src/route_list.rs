//! Reads the routes of the route list from the maps.
//!
//! The routes of an object depend only on its own entries and fields, on the [`RouteListSources`], and on the maps that those
//! name as context. The host therefore reads an object again only if one of them changes.

mod policy;
mod settings;

use ::route_list::{Action, Backend, DeclaredRoute, HttpsUse, Listener, Match, Protocol, Route};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::Value;
use translation::Translation;

use self::{policy::TargetPolicy, settings::RouteListSettings};
use crate::{
    list::{
        self, CLOSED_PATHS, DeclaredEntry, ROUTES, RouteRow, entries, entries::RouteValue, listeners,
        matching::Matching, targets,
    },
    render::RenderLookups,
};

const REDIRECTS: &str = "maps/https-redirect.map";
const LISTENERS: &str = "maps/listeners.map";
/// The paths of the [`OwnerFields`], in their order.
const OWNER_FIELDS: [&[&str]; 4] = [
    &["kind"],
    &["spec", "ingressClassName"],
    &["metadata", "annotations", "kubernetes.io/ingress.class"],
    &["spec", "tls"],
];

#[derive(Serialize)]
pub(crate) struct RouteListSources {
    /// The maps whose entries [`routes`] reads.
    maps: Vec<&'static str>,
    /// Pairs of maps. [`routes`] looks up entries in the first map while it reads the entries of the second.
    context: [[&'static str; 2]; 1],
    owner_fields: [&'static [&'static str]; 4],
    settings: RouteListSettings,
    /// The routes that are in no map.
    routes: Vec<DeclaredRoute>,
}

/// The fields of a route's owner that the maps lack. An object of another kind may have any values there.
#[derive(Deserialize)]
pub(crate) struct OwnerFields {
    kind: Value,
    class_name: Value,
    class_annotation: Value,
    tls: Value,
}

/// Reads the routes of one object.
struct ObjectReader<'a> {
    settings: &'a RouteListSettings,
    entries: &'a [DeclaredEntry],
    /// `None` unless the object is an Ingress.
    ingress: Option<&'a OwnerFields>,
}

#[expect(clippy::unnecessary_wraps, reason = "every translation returns a result")]
pub(crate) fn sources(translation: &mut Translation, _: IgnoredAny) -> translation::Result<RouteListSources> {
    let render = &mut RenderLookups(translation);
    let tcp_service = |(frontend, port): (String, u16)| {
        let name = frontend.strip_prefix("tcp:")?;
        let route = Route {
            backends: vec![policy::backend(&format!("tcp-service:{name}"), None)],
            listener: Some(Listener { name: frontend, gateway: String::new(), port: port.to_string() }),
            protocol: Protocol::Tcp,
            ..Route::default()
        };
        Some(DeclaredRoute { route, ..DeclaredRoute::default() })
    };
    let maps = list::ROUTE_MAPS.into_iter().filter(|map| *map != CLOSED_PATHS);
    Ok(RouteListSources {
        maps: maps.chain([REDIRECTS]).collect(),
        context: [[LISTENERS, ROUTES]],
        owner_fields: OWNER_FIELDS,
        settings: RouteListSettings::read(render),
        routes: render.binds("tcp:").into_iter().filter_map(tcp_service).collect(),
    })
}

pub(crate) fn routes(
    translation: &mut Translation,
    (settings, entries): (RouteListSettings, Vec<DeclaredEntry>),
) -> translation::Result<Vec<DeclaredRoute>> {
    let render = &mut RenderLookups(translation);
    let listeners = listeners::find(render, &entries);
    render.0.wait()?;
    let mut routes = Vec::new();
    for entries in entries.chunk_by(|first, second| first.owner == second.owner) {
        let ingress = entries[0].object.as_ref().filter(|object| object.kind == "Ingress");
        let object = ObjectReader { settings: &settings, entries, ingress };
        for (row, value) in entries::rows(entries, &listeners) {
            let socket = value.listener.and_then(|name| listeners[name].socket.as_deref());
            routes.extend(object.read(render, row, &value, socket));
        }
    }
    Ok(routes)
}

// === impl ObjectReader ===

impl ObjectReader<'_> {
    /// Returns one route for each policy among the targets of a row. The socket of a Gateway is `NAMESPACE/NAME:PORT`.
    fn read(
        &self,
        render: &mut RenderLookups<'_>,
        mut row: RouteRow,
        value: &RouteValue<'_>,
        socket: Option<&str>,
    ) -> Vec<DeclaredRoute> {
        let Some(weighted) = targets::read(render, &mut row, value.text) else { return Vec::new() };
        let (gateway, port) = socket.and_then(|socket| socket.split_once(':')).unwrap_or_default();
        let listener =
            value.listener.map(|name| Listener { name: name.into(), gateway: gateway.into(), port: port.into() });
        let matching = Match {
            kind: row.matching.match_type(),
            path: row.path.clone(),
            ignore_case: matches!(row.matching, Matching::PathInAnyCase(_)),
            conditions: row.conditions.clone(),
        };
        let is_verified = socket.is_some_and(|socket| self.settings.requires_client_certificate(socket, row.matching));
        let mut routes = Vec::new();
        for (mut policy, backends) in self.group_by_policy(render, &row, &matching, &weighted) {
            if is_verified {
                policy.require_certificate();
            }
            let TargetPolicy { action, access, limits, rewrites, redirects_to_https } = policy;
            let route = Route {
                listener: listener.clone(),
                class: self.class(gateway).to_owned(),
                host: row.host.clone(),
                protocol: protocol(&row),
                matching: matching.clone(),
                backends,
                action: if value.is_lost { Action::Conflict } else { action },
                access,
                limits,
                rewrites,
            };
            routes.push(DeclaredRoute {
                route,
                entry: Some(value.position.0),
                certificates: row.certificates.clone(),
                https: self.https_use(&row, value, redirects_to_https),
                names_secret: self.ingress.is_some_and(|ingress| ingress.names_secret_for(&row.host)),
            });
        }
        routes
    }

    fn group_by_policy(
        &self,
        render: &mut RenderLookups<'_>,
        row: &RouteRow,
        matching: &Match,
        weighted: &[(Option<u64>, String)],
    ) -> Vec<(TargetPolicy, Vec<Backend>)> {
        let mut groups: Vec<(TargetPolicy, Vec<Backend>)> = Vec::new();
        for (weight, text) in weighted {
            let target = targets::decode(text).map_or_else(|target| *target, |(target, _)| target);
            if targets::only_claims_host(row, &target) {
                continue;
            }
            let policy = TargetPolicy::read(render, &self.settings.trusted_peers, matching, &target, text);
            let mut backends = Vec::new();
            if policy.action == Action::Forward {
                backends = policy::backends(&target, weight.filter(|_| weighted.len() > 1));
            }
            match groups.iter_mut().find(|(known, _)| *known == policy) {
                Some((_, known)) => known.extend(backends),
                None => groups.push((policy, backends)),
            }
        }
        groups
    }

    fn class(&self, gateway: &str) -> &str {
        match self.ingress {
            Some(ingress) => ingress.class().unwrap_or(&self.settings.default_ingress_class),
            None if gateway.is_empty() => "",
            None => self.settings.gateway_class(gateway),
        }
    }

    fn https_use(&self, row: &RouteRow, value: &RouteValue<'_>, redirects_to_https: Option<bool>) -> HttpsUse {
        let backend = value.text.split('|').next().unwrap_or_default();
        let redirects_by_default = || {
            let own = self.entries.iter().find(|entry| entry.map == REDIRECTS && entry.key == backend);
            own.map_or(self.settings.https_redirect, |entry| entry.value == "true")
        };
        match (redirects_to_https, value.listener) {
            _ if row.matching == Matching::TlsPassthrough => HttpsUse::Passthrough,
            (Some(true), _) => HttpsUse::Redirect,
            (_, Some(_)) => HttpsUse::ByListener,
            (None, None) if redirects_by_default() => HttpsUse::Redirect,
            (_, None) => HttpsUse::Optional,
        }
    }
}

fn protocol(row: &RouteRow) -> Protocol {
    match row.matching {
        Matching::Tcp => Protocol::Tcp,
        Matching::Tls | Matching::TlsPassthrough => Protocol::Tls,
        _ if row.is_grpc => Protocol::Grpc,
        Matching::Nothing | Matching::Path(_) | Matching::PathInAnyCase(_) | Matching::ClosedPaths => Protocol::Http,
    }
}

// === impl OwnerFields ===

impl OwnerFields {
    fn class(&self) -> Option<&str> {
        self.class_name.as_str().or(self.class_annotation.as_str())
    }

    fn names_secret_for(&self, host: &str) -> bool {
        let wildcard = host.split_once('.').map(|(_, parent)| format!("*.{parent}"));
        let is_host = |name: &Value| name == host || name.as_str() == wildcard.as_deref();
        self.tls.as_array().into_iter().flatten().any(|entry| {
            let has_secret = entry["secretName"].as_str().is_some_and(|name| !name.is_empty());
            has_secret && entry["hosts"].as_array().is_none_or(|hosts| hosts.iter().any(is_host))
        })
    }
}
