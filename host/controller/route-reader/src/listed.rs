//! Derives the routes of the route list from the decoded routes.
//!
//! The routes of an object depend only on its own entries and fields, on the [`RouteListSources`], and on the maps that those
//! name as context. The host therefore reads an object again only if one of them changes.

mod facts;
mod policy;
mod settings;

use std::collections::BTreeSet;

use crate::translation::Translation;
use ::route_list::{Action, Backend, DeclaredRoute, HttpsUse, Route};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::Value;

use self::{facts::FactIndex, policy::TargetPolicy, settings::RouteListSettings};
use crate::{
    list::{self, CLOSED_PATHS, DeclaredEntry, DecodedRoute, ROUTES, entries, listeners},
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
    facts: FactIndex<'a>,
    tls_hosts: Vec<String>,
    /// `None` unless the object is an Ingress.
    ingress: Option<&'a OwnerFields>,
}

#[expect(clippy::unnecessary_wraps, reason = "every translation returns a result")]
pub(crate) fn sources(translation: &mut Translation, _: IgnoredAny) -> crate::translation::Result<RouteListSources> {
    let render = &mut RenderLookups(translation);
    let services = list::tcp_services(render).into_iter();
    let maps = list::ROUTE_MAPS.into_iter().filter(|map| *map != CLOSED_PATHS);
    Ok(RouteListSources {
        maps: maps.chain([REDIRECTS, facts::MAP]).collect(),
        context: [[LISTENERS, ROUTES]],
        owner_fields: OWNER_FIELDS,
        settings: RouteListSettings::read(render),
        routes: services
            .map(|route| DeclaredRoute {
                route,
                ..DeclaredRoute::default()
            })
            .collect(),
    })
}

pub(crate) fn routes(
    translation: &mut Translation,
    (settings, entries): (RouteListSettings, Vec<DeclaredEntry>),
) -> crate::translation::Result<Vec<DeclaredRoute>> {
    let render = &mut RenderLookups(translation);
    let listeners = listeners::find(render, &entries);
    render.0.wait()?;
    let mut routes = Vec::new();
    for entries in entries.chunk_by(|first, second| first.owner == second.owner) {
        let ingress = entries[0].object.as_ref().filter(|object| object.kind == "Ingress");
        let decoded_routes = entries::decode(render, entries, &listeners);
        let object = ObjectReader {
            settings: &settings,
            entries,
            facts: FactIndex::new(entries),
            tls_hosts: ingress.map_or_default(|ingress| ingress.unrouted_hosts(&decoded_routes)),
            ingress,
        };
        for decoded in &decoded_routes {
            routes.extend(object.read(render, decoded));
        }
    }
    Ok(routes)
}

// === impl ObjectReader ===

impl ObjectReader<'_> {
    /// Returns one route for each policy among the targets.
    fn read(&self, render: &mut RenderLookups<'_>, decoded: &DecodedRoute<'_>) -> Vec<DeclaredRoute> {
        let gateway = decoded
            .route
            .listener
            .as_ref()
            .map_or("", |listener| listener.gateway.as_str());
        let is_verified = self.settings.requires_client_certificate(decoded);

        let mut routes = Vec::new();
        for (mut policy, backends) in self.group_by_policy(render, decoded) {
            if is_verified {
                policy.require_certificate();
            }
            let TargetPolicy {
                action,
                access,
                limits,
                rewrites,
                redirects_to_https,
                options,
            } = policy;
            let route = Route {
                class: self.class(gateway).to_owned(),
                backends,
                action: if decoded.entry.is_lost {
                    Action::Conflict
                } else {
                    action
                },
                access,
                limits,
                rewrites,
                options,
                ..decoded.route.clone()
            };
            routes.push(DeclaredRoute {
                route,
                entry: Some(decoded.entry.number),
                tls_hosts: self.tls_hosts.clone(),
                action_as_winner: decoded.entry.is_lost.then_some(action),
                certificates: decoded.certificates.clone(),
                https: self.https_use(decoded, redirects_to_https),
                names_secret: self
                    .ingress
                    .is_some_and(|ingress| ingress.names_secret_for(&decoded.route.host)),
            });
        }
        routes
    }

    fn group_by_policy(
        &self,
        render: &mut RenderLookups<'_>,
        decoded: &DecodedRoute<'_>,
    ) -> Vec<(TargetPolicy, Vec<Backend>)> {
        let mut groups: Vec<(TargetPolicy, Vec<Backend>)> = Vec::new();
        let all_facts = self.facts.read(decoded.value);
        for (index, target) in decoded.targets.iter().enumerate() {
            let facts = all_facts.get(index).cloned().flatten().unwrap_or_default();
            let policy = TargetPolicy::read(
                render,
                &self.settings.trusted_peers,
                &decoded.route.matching,
                target,
                &facts,
            );
            let backends = if policy.action == Action::Forward {
                policy::backends(target, &facts)
            } else {
                Vec::new()
            };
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

    fn https_use(&self, decoded: &DecodedRoute<'_>, redirects_to_https: Option<bool>) -> HttpsUse {
        let backend = decoded.value.split('|').next().unwrap_or_default();
        let redirects_by_default = || {
            let own = self
                .entries
                .iter()
                .find(|entry| entry.map == REDIRECTS && entry.key == backend);
            own.map_or(self.settings.https_redirect, |entry| entry.value == "true")
        };
        match (redirects_to_https, &decoded.route.listener) {
            _ if decoded.is_passthrough => HttpsUse::Passthrough,
            (Some(true), _) => HttpsUse::Redirect,
            (_, Some(_)) => HttpsUse::ByListener,
            (None, None) if redirects_by_default() => HttpsUse::Redirect,
            (_, None) => HttpsUse::Optional,
        }
    }
}

// === impl OwnerFields ===

impl OwnerFields {
    fn class(&self) -> Option<&str> {
        self.class_name.as_str().or(self.class_annotation.as_str())
    }

    fn unrouted_hosts(&self, routes: &[DecodedRoute<'_>]) -> Vec<String> {
        let entries = self.tls.as_array().into_iter().flatten();
        let names = entries.filter_map(|entry| entry["hosts"].as_array()).flatten();
        let mut hosts: BTreeSet<&str> = names.filter_map(Value::as_str).collect();
        for decoded in routes {
            hosts.remove(decoded.route.host.as_str());
        }
        hosts.into_iter().map(str::to_owned).collect()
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
