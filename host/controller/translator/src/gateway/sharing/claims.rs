//! The names that routes and Ingresses claim on the shared ports.
//!
//! A name is a host or a wildcard. An object that only answers an ACME challenge claims the host followed by the path
//! instead, so that a certificate can be issued without moving its host.

use std::{collections::BTreeSet, sync::Arc};

use crate::translation::{
    Collection, Finding, Metadata, Reason, Result, Translation, policies::attached, settings::DEFAULT_ANNOTATIONS,
};
use route_model::regex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{ingress::SharedIngress, moving::protect_paths};
use crate::{
    gateway::{
        listeners::{PARENTS, ParentListener, RouteParent},
        objects::Reference,
        permissions::{admits, is_name, with_wildcards},
        route::{
            RouteInput,
            objects::{RouteSpec, readable},
        },
        tenants,
    },
    ingress::{
        guards::has_restriction,
        owners::{self, Claim, HostOwner},
        summary::SUMMARIES,
    },
    options::Options,
    policies::RESTRICTS_ACCESS,
};

/// The claims of routes, by name.
pub(crate) const ROUTE_CLAIMS: Collection<(String,), HostClaim> = Collection::new("_gateway-route-claims");

/// The claims of routes, by name and namespace.
pub(super) const TENANT_CLAIMS: Collection<(String, String), HostClaim> = Collection::new("_gateway-tenant-claims");

/// The claims of routes on listeners whose RoutePolicies restrict access, by name.
pub(super) const PROTECTED_CLAIMS: Collection<(String,), HostClaim> = Collection::new("_gateway-protected-claims");

/// The claims of Ingresses, by name and by `any`, `protected`, `any/NAMESPACE` or `protected/NAMESPACE`.
pub(super) const INGRESS_CLAIMS: Collection<(String, String), HostClaim> = Collection::new("_gateway-ingress-claims");

/// The set of the names for which an Ingress has a certificate.
pub(super) const INGRESS_CERTIFICATES: Collection<(String,), bool> = Collection::new("_gateway-ingress-certificates");

/// The names of each route on its shared parents, by `KIND NAMESPACE/NAME`.
pub(super) const ROUTE_NAMES: Collection<(String,), Vec<ParentNames>> = Collection::new("_gateway-shared-routes");

/// The names that each Ingress serves, by `NAMESPACE/NAME`.
pub(super) const INGRESS_NAMES: Collection<(String,), Vec<String>> = Collection::new("_gateway-ingress-names");

/// The names of Ingresses, by each wildcard that covers them.
pub(super) const COVERED_HOSTS: Collection<(String,), String> = Collection::new("_gateway-covered-hosts");

/// The claim of a route or an Ingress to a name on the shared ports.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct HostClaim {
    /// The kind, namespace and name.
    pub(super) object: String,
    pub(super) namespace: String,
    pub(super) created: String,
    /// `None` for an Ingress.
    pub(super) gateway: Option<String>,
    pub(super) is_protected: bool,
}

/// The names of a route on one parent.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct ParentNames {
    /// The parent's entry in the status, without conditions.
    pub(super) entry: Value,
    pub(super) gateway: String,
    pub(super) names: BTreeSet<String>,
    /// Whether neither the route nor a listener has a host name.
    #[serde(default)]
    pub(super) takes_any_host: bool,
}

/// The names that a route asks for on one parent.
struct RequestedNames {
    parent: ParentNames,
    /// Those on listeners whose RoutePolicies restrict access.
    protected: BTreeSet<String>,
}

/// Claims a route's hosts for its namespace. It uses the same collections as the Ingresses,
/// so that routes and Ingresses compete for a host.
pub(crate) fn claim_for_tenant(translation: &mut Translation, input: RouteInput) -> Result<()> {
    let metadata = input.item.metadata()?;
    for name in parent_names(translation, &input)?
        .iter()
        .flat_map(|requested| &requested.parent.names)
        .filter(|name| !name.is_empty())
    {
        let host = claimed_host(name);
        Claim::for_route(translation, metadata, host, &name[host.len()..]).emit(translation, host);
    }
    Ok(())
}

pub(crate) fn claim_for_route(translation: &mut Translation, input: RouteInput) -> Result<()> {
    let metadata = input.item.metadata()?;
    let object = format!("{} {}", input.item.kind, metadata.id());

    let mut parents = Vec::new();
    for RequestedNames { mut parent, protected } in parent_names(translation, &input)? {
        parent.takes_any_host = parent.names.remove("");
        if parent.takes_any_host && parent.names.is_empty() {
            let message = format!(
                "the route has no host name, so on the shared ports of Gateway {} it serves only the hosts of other routes",
                parent.gateway
            );
            translation.warn(&Finding::warning(Reason::RouteConflict, message, "set spec.hostnames"));
        }

        let claim = HostClaim {
            object: object.clone(),
            namespace: metadata.namespace.clone(),
            created: metadata.created().to_owned(),
            gateway: Some(parent.gateway.clone()),
            is_protected: false,
        };
        for name in &parent.names {
            if owner_against_route(translation, metadata, name)?.is_some() {
                continue;
            }
            ROUTE_CLAIMS.emit(translation, (name,), &claim);
            TENANT_CLAIMS.emit(translation, (name, &metadata.namespace), &claim);
            if protected.contains(name) {
                PROTECTED_CLAIMS.emit(translation, (name,), &claim);
            }
        }
        parents.push(parent);
    }

    if !parents.is_empty() {
        ROUTE_NAMES.emit(translation, (object,), &parents);
    }
    Ok(())
}

/// Claims the hosts of an Ingress. A canary serves nothing without its main Ingress.
pub(crate) fn claim_for_ingress(translation: &mut Translation, mut ingress: SharedIngress) -> Result<()> {
    let annotations = ingress.metadata.take_annotations();
    let metadata = &ingress.metadata;
    let summary = SUMMARIES.first_shared(translation, (&metadata.namespace, &metadata.name))?;
    let is_protected = match &summary {
        Some(summary) if summary.is_canary() => return Ok(()),
        Some(summary) => summary.has_own_restriction(translation, metadata, &annotations)?,
        None => has_restriction(&annotations, &*DEFAULT_ANNOTATIONS.get(translation)?),
    };

    let options = summary.as_ref().and_then(|summary| summary.options.as_ref());
    claim_ingress_names(
        translation,
        &ingress,
        options,
        &HostClaim::for_ingress(metadata, is_protected),
    )
}

pub(super) fn claim_ingress_names(
    translation: &mut Translation,
    SharedIngress { metadata, spec }: &SharedIngress,
    options: Option<&Options>,
    claim: &HostClaim,
) -> Result<()> {
    let mut names = BTreeSet::new();
    // The granted paths of an Ingress keep no host from a Gateway, but are served on the hosts that none has.
    let mut with_granted_paths = Vec::new();
    for name in spec.names(options) {
        match owner_against_ingress(translation, metadata, &name)? {
            None => {
                names.insert(name);
            }
            Some(owner) if owner.admits_paths(&metadata.namespace) => with_granted_paths.push(name),
            Some(_) => {}
        }
    }

    for name in &names {
        INGRESS_CLAIMS.emit(translation, (name, "any"), claim);
        INGRESS_CLAIMS.emit(translation, (name, format!("any/{}", metadata.namespace)), claim);
        if claim.is_protected {
            protect_paths(translation, name, &spec.matches(name));
            INGRESS_CLAIMS.emit(translation, (name, "protected"), claim);
            INGRESS_CLAIMS.emit(translation, (name, format!("protected/{}", metadata.namespace)), claim);
        }
        for wildcard in with_wildcards(name).filter(|wildcard| wildcard != name && !name.contains('/')) {
            COVERED_HOSTS.emit(translation, (wildcard,), name);
        }
    }

    names.remove("");
    for name in spec.certified_names(&names) {
        if owner_against_ingress(translation, metadata, name)?.is_none() {
            INGRESS_CERTIFICATES.insert(translation, (name,));
        }
    }

    names.extend(with_granted_paths.into_iter().filter(|name| !name.is_empty()));
    INGRESS_NAMES.emit(translation, (metadata.id(),), &Vec::from_iter(names));
    Ok(())
}

/// Returns the owner of a name, unless an Ingress may use the name.
pub(super) fn owner_against_ingress(
    translation: &mut Translation,
    ingress: &Metadata,
    name: &str,
) -> Result<Option<Arc<HostOwner>>> {
    let (host, path) = name.split_at(claimed_host(name).len());
    let Some(owner) = owners::OWNERS.first_shared(translation, (host,))? else {
        return Ok(None);
    };

    let is_admitted = owner.admits(&ingress.namespace)
        || (!path.is_empty() && owners::is_granted(translation, &ingress.namespace, host, path));
    Ok((!is_admitted).then_some(owner))
}

/// Returns the owner of a name, unless a route may use the name.
pub(super) fn owner_against_route(
    translation: &mut Translation,
    route: &Metadata,
    name: &str,
) -> Result<Option<Arc<HostOwner>>> {
    let owner = owner_against_ingress(translation, route, name)?;
    Ok(owner.filter(|owner| !name.is_empty() && !owner.admits_routes))
}

/// Returns the names of a route on each parent that has shared listeners for it. The empty name stands for all hosts.
fn parent_names(translation: &mut Translation, input: &RouteInput) -> Result<Vec<RequestedNames>> {
    let own = &input.item.metadata()?.namespace;
    let spec = &input.item.spec;
    // The route's own unit reports fields of the wrong type.
    let hostnames = readable(&spec.hostnames);
    let challenges = route_challenges(spec);

    let mut parents = Vec::new();
    for given in readable(&spec.parent_refs).iter().flat_map(|given| &given.0) {
        let Some(reference) = given
            .target
            .0
            .as_ref()
            .ok()
            .filter(|reference| reference.is_gateway_api())
        else {
            continue;
        };
        let namespace = reference.namespace_or(own);
        let Some(parent) =
            PARENTS.first_shared(translation, (reference.kind_or("Gateway"), namespace, &reference.name))?
        else {
            continue;
        };

        let mut names = BTreeSet::new();
        let mut protected = BTreeSet::new();
        for listener in &parent.listeners {
            let is_selected = listener.shared && listener.is_selected(reference, &input.item.kind);
            if !is_selected || !admits(translation, &listener.namespaces, namespace, own) {
                continue;
            }

            // An invalid listener keeps its hosts, so that their requests reach no wider Ingress.
            let is_checked =
                input.settings.untrusted_tenants && (!listener.is_unused || reference.kind == "ListenerSet");
            let is_protected = has_access_control(translation, &parent, reference, own, listener)?;
            for host in listener.names(hostnames) {
                if !is_checked || tenants::competes_with_ingresses(translation, &parent.gateway, listener, host, own)? {
                    names.extend(claimed_names(host, &challenges));
                    protected.extend(claimed_names(host, &challenges).into_iter().filter(|_| is_protected));
                }
            }
        }

        if !names.is_empty() {
            let parent = ParentNames {
                entry: given.status_entry(&input.settings.controller),
                gateway: parent.gateway.clone(),
                names,
                takes_any_host: false,
            };
            parents.push(RequestedNames { parent, protected });
        }
    }
    Ok(parents)
}

/// Returns whether a RoutePolicy of a listener, its ListenerSet or its Gateway restricts access.
fn has_access_control(
    translation: &mut Translation,
    parent: &RouteParent,
    reference: &Reference,
    own: &str,
    listener: &ParentListener,
) -> Result<bool> {
    let namespace = reference.namespace_or(own);
    let kind = reference.kind_or("Gateway");
    // A policy for a section that does not exist closes all listeners.
    let applies =
        |section: &str| section == listener.name || parent.listeners.iter().all(|listener| listener.name != section);
    let policies = attached(translation, namespace, kind, &reference.name)?;
    let mut keys: Vec<_> = policies
        .iter()
        .filter(|policy| applies(&policy.section))
        .map(|policy| (namespace, policy.name.clone()))
        .collect();
    if let Some((namespace, name)) = parent.gateway.split_once('/').filter(|_| kind == "ListenerSet") {
        let policies = attached(translation, namespace, "Gateway", name)?;
        keys.extend(
            policies
                .iter()
                .filter(|policy| policy.section.is_empty())
                .map(|policy| (namespace, policy.name.clone())),
        );
    }

    for key in keys {
        // A policy whose unit has failed emits nothing, and closes its routes.
        if RESTRICTS_ACCESS.first(translation, key)? != Some(false) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether a route has only ACME challenges on a host, and the operator grants its namespace all of them.
pub(crate) fn has_granted_challenges(
    translation: &mut Translation,
    namespace: &str,
    host: &str,
    spec: &RouteSpec,
) -> bool {
    let challenges = route_challenges(spec);
    let is_granted = |path: &&str| owners::is_granted(translation, namespace, host, path);
    !challenges.is_empty() && !host.is_empty() && !host.starts_with('*') && challenges.iter().all(is_granted)
}

fn route_challenges(spec: &RouteSpec) -> Vec<&str> {
    let matches = spec.outlines().flat_map(|rule| &rule.matches);
    challenge_paths(matches.map(|matching| matching.path.value.as_str()))
}

/// Returns the paths if all of them are those of ACME challenges.
pub(super) fn challenge_paths<'a>(paths: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let syntax = regex!(r"^/\.well-known/acme-challenge/[A-Za-z0-9_-]{1,128}$");
    paths
        .map(|path| syntax.is_match(path).then_some(path))
        .collect::<Option<_>>()
        .unwrap_or_default()
}

pub(super) fn claimed_names(host: &str, challenges: &[&str]) -> Vec<String> {
    if !host.is_empty() && !is_name(host) {
        Vec::new()
    } else if challenges.is_empty() || host.is_empty() || host.starts_with('*') {
        vec![host.to_owned()]
    } else {
        challenges.iter().map(|path| [host, path].concat()).collect()
    }
}

fn claimed_host(name: &str) -> &str {
    name.split_once('/').map_or(name, |(host, _)| host)
}

// === impl HostClaim ===

impl HostClaim {
    pub(super) fn for_ingress(metadata: &Metadata, is_protected: bool) -> Self {
        Self {
            object: format!("Ingress {}", metadata.id()),
            namespace: metadata.namespace.clone(),
            created: metadata.created().to_owned(),
            gateway: None,
            is_protected,
        }
    }
}
