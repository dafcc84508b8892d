//! Derives the routes of the route list from the decoded routes.
//!
//! The routes of an object depend only on its own entries and fields, on the [`RouteListSources`], and on the maps that those
//! name as context. The pipeline therefore reads an object again only if one of them changes.

pub(crate) mod facts;
pub(crate) mod owner;
mod policy;
pub(crate) mod settings;

use std::{collections::BTreeMap, sync::Arc};

use haptic_model::FilePath;
use route_list::{Action, Backend, DeclaredRoute, HttpsUse, Route};
use route_model::{ListedFacts, TargetText};

use self::{
    facts::FactIndex,
    owner::{OwnerFields, SecretHosts},
    policy::TargetPolicy,
    settings::RouteListSettings,
};
use crate::{
    CLOSED_PATHS, DeclaredEntry, DecodedRoute, EntryDecoder, LISTENERS, ROUTES, ReadError, RenderLookups, RenderSource,
    decoded::{ROUTE_MAPS, map_path, targets},
    read_bounded, tcp_services,
};

const TCP_POLICIES: &str = "maps/tcp-services.map";
const REDIRECTS: &str = "maps/https-redirect.map";

/// The inputs of the route list besides the objects.
#[derive(PartialEq)]
pub struct RouteListSources {
    /// The maps whose entries an [`ObjectReader`] needs.
    pub maps: Vec<FilePath>,
    /// Pairs of maps. The reader looks up entries in the first map while it reads the entries of the second.
    pub context: Vec<[FilePath; 2]>,
    pub settings: RouteListSettings,
    /// The routes that are in no map.
    pub routes: Vec<Arc<DeclaredRoute>>,
}

/// A reader for the routes of one object.
pub struct ObjectReader<'a> {
    source: &'a dyn RenderSource,
    settings: &'a RouteListSettings,
    decoder: EntryDecoder,
    facts: FactIndex<'a>,
    /// The object's values in [`REDIRECTS`], by backend.
    redirects: BTreeMap<&'a str, &'a str>,
    /// The names in `spec.tls` without a route.
    tls_hosts: Vec<String>,
    secret_hosts: SecretHosts<'a>,
    /// `None` unless the object is an Ingress.
    ingress: Option<&'a OwnerFields>,
}

// === impl RouteListSources ===

impl RouteListSources {
    pub fn read(source: &dyn RenderSource) -> Result<Self, ReadError> {
        let settings = read_bounded(source, RouteListSettings::read)?;

        let mut routes = Vec::new();
        for mut route in read_bounded(source, tcp_services)? {
            read_bounded(source, |render| add_service_policy(render, &settings, &mut route))?;
            routes.push(Arc::new(DeclaredRoute {
                route,
                ..DeclaredRoute::default()
            }));
        }

        let maps = ROUTE_MAPS.into_iter().filter(|map| *map != CLOSED_PATHS);
        Ok(Self {
            maps: maps.chain([REDIRECTS, facts::MAP]).map(map_path).collect(),
            context: vec![[map_path(LISTENERS), map_path(ROUTES)]],
            settings,
            routes,
        })
    }
}

// === impl ObjectReader ===

impl<'a> ObjectReader<'a> {
    /// Creates a reader from all entries of an object. The configuration itself has no `fields`.
    pub fn new(
        source: &'a dyn RenderSource,
        settings: &'a RouteListSettings,
        entries: &'a [DeclaredEntry],
        fields: Option<&'a OwnerFields>,
    ) -> Self {
        let decoder = EntryDecoder::new(entries);
        let ingress = fields.filter(|fields| fields.is_ingress());

        let mut redirects = BTreeMap::new();
        for entry in entries.iter().filter(|entry| entry.map == REDIRECTS) {
            redirects.entry(entry.key.as_str()).or_insert(entry.value.as_str());
        }

        Self {
            source,
            settings,
            facts: FactIndex::new(entries),
            redirects,
            tls_hosts: ingress.map_or_default(|ingress| unrouted_hosts(source, &decoder, entries, ingress)),
            secret_hosts: ingress.map_or_default(OwnerFields::secret_hosts),
            decoder,
            ingress,
        }
    }

    /// Returns the routes in one of the object's entries.
    pub fn read(&self, entry: &DeclaredEntry) -> Result<Vec<DeclaredRoute>, ReadError> {
        read_bounded(self.source, |render| {
            let mut routes = Vec::new();
            for decoded in self.decoder.decode(render, entry) {
                routes.extend(self.read_route(render, &decoded));
            }
            routes
        })
    }

    /// Returns one route for each policy among the targets.
    fn read_route(&self, render: &mut RenderLookups<'_>, decoded: &DecodedRoute<'_>) -> Vec<DeclaredRoute> {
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
                tls_hosts: self.tls_hosts.clone(),
                action_as_winner: decoded.entry.is_lost.then_some(action),
                certificates: decoded.certificates.clone(),
                https: self.https_use(decoded, redirects_to_https),
                names_secret: self.secret_hosts.covers(&decoded.route.host),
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
        let backend = TargetText::split(decoded.value).backend;
        let own = self.redirects.get(backend);
        let redirects_by_default = own.map_or(self.settings.https_redirect, |value| *value == "true");

        match (redirects_to_https, &decoded.route.listener) {
            _ if decoded.is_passthrough => HttpsUse::Passthrough,
            (Some(true), _) => HttpsUse::Redirect,
            (_, Some(_)) => HttpsUse::ByListener,
            (None, None) if redirects_by_default => HttpsUse::Redirect,
            (_, None) => HttpsUse::Optional,
        }
    }
}

/// Adds the address lists and the limit of a TCP service.
fn add_service_policy(render: &mut RenderLookups<'_>, settings: &RouteListSettings, route: &mut Route) {
    let frontend = route.listener.as_ref().map_or("", |listener| &listener.name);
    let Some(entry) = render.entry(TCP_POLICIES, frontend.trim_start_matches("tcp:")) else {
        return;
    };

    for target in targets::read(render, &mut route.matching, &entry.value) {
        let facts = ListedFacts::default();
        let policy = TargetPolicy::read(render, &settings.trusted_peers, &route.matching, &target, &facts);
        route.action = policy.action;
        route.access = policy.access;
        route.limits = policy.limits;
    }
}

/// Returns the names in `spec.tls` for which the Ingress has no route.
fn unrouted_hosts(
    source: &dyn RenderSource,
    decoder: &EntryDecoder,
    entries: &[DeclaredEntry],
    ingress: &OwnerFields,
) -> Vec<String> {
    let mut hosts = ingress.tls_hosts();
    for entry in entries {
        if hosts.is_empty() {
            break;
        }

        // An entry that fails is reported when its routes are read.
        let routes = read_bounded(source, |render| decoder.decode(render, entry));
        for decoded in routes.unwrap_or_default() {
            hosts.remove(decoded.route.host.as_str());
        }
    }
    hosts.into_iter().map(str::to_owned).collect()
}
