//! The names that routes and Ingresses claim on the shared ports.
//!
//! A name is a host or a wildcard. An object that only answers an ACME challenge claims the host followed by the path
//! instead, so that a certificate can be issued without moving its host.

use std::collections::BTreeSet;

use crate::translation::{Collection, Finding, Metadata, Reason, Result, Translation, policies::attached};
use route_model::regex;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::moving::protect_paths;
use crate::{
    gateway::{
        listeners::{PARENTS, ParentListener, RouteParent},
        objects::{GROUP, GatewayInput, GatewaySettings, Reference, items, read},
        permissions::{admits, with_wildcards},
        tenants,
    },
    ingress::{
        Ingress,
        guards::has_restriction,
        owners::{self, Claim, HostOwner},
        summary::SUMMARIES,
    },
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
#[derive(Clone, Serialize, Deserialize)]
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
#[derive(Serialize, Deserialize)]
pub(super) struct ParentNames {
    /// The parent's entry in the status, without conditions.
    pub(super) entry: Value,
    pub(super) gateway: String,
    pub(super) names: BTreeSet<String>,
    /// Whether neither the route nor a listener has a host name.
    #[serde(default)]
    pub(super) takes_any_host: bool,
    /// The names on listeners whose RoutePolicies restrict access.
    #[serde(skip)]
    protected: BTreeSet<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct IngressInput {
    metadata: Metadata,
    spec: Value,
    options: Value,
    is_protected: bool,
}

/// Claims a route's hosts for its namespace. It uses the same collections as the Ingresses,
/// so that routes and Ingresses compete for a host.
pub(crate) fn claim_for_tenant(translation: &mut Translation, input: GatewayInput) -> Result<()> {
    let metadata = input.metadata()?;
    for name in parent_names(translation, &input)?
        .iter()
        .flat_map(|parent| &parent.names)
        .filter(|name| !name.is_empty())
    {
        let host = claimed_host(name);
        Claim::for_route(translation, &metadata, host, &name[host.len()..]).emit(translation, host);
    }
    Ok(())
}

pub(crate) fn claim_for_route(translation: &mut Translation, input: GatewayInput) -> Result<()> {
    let metadata = input.metadata()?;
    let mut parents = parent_names(translation, &input)?;
    let object = format!("{} {}", input.kind(), metadata.id());
    for ParentNames {
        gateway,
        names,
        takes_any_host,
        protected,
        ..
    } in &mut parents
    {
        *takes_any_host = names.remove("");
        if *takes_any_host && names.is_empty() {
            let message = format!(
                "the route has no host name, so on the shared ports of Gateway {gateway} it serves only the hosts of other \
                 routes"
            );
            translation.warn(&Finding::warning(Reason::RouteConflict, message, "set spec.hostnames"));
        }
        let created = metadata.created().to_owned();
        let gateway = Some(gateway.clone());
        let namespace = metadata.namespace.clone();
        let claim = HostClaim {
            object: object.clone(),
            namespace,
            created,
            gateway,
            is_protected: false,
        };
        for name in &*names {
            if owner_against_route(translation, &metadata, name).is_none() {
                ROUTE_CLAIMS.emit(translation, (name,), &claim);
                TENANT_CLAIMS.emit(translation, (name, &metadata.namespace), &claim);
                if protected.contains(name) {
                    PROTECTED_CLAIMS.emit(translation, (name,), &claim);
                }
            }
        }
    }
    if !parents.is_empty() {
        ROUTE_NAMES.emit(translation, (object,), &parents);
    }
    Ok(())
}

/// Claims the hosts of an Ingress. A canary serves nothing without its main Ingress.
pub(crate) fn claim_for_ingress(translation: &mut Translation, Ingress { mut metadata, spec }: Ingress) -> Result<()> {
    let annotations = metadata.take_annotations();
    let (is_protected, options) = match SUMMARIES.first(translation, (&metadata.namespace, &metadata.name))? {
        Some(summary) if summary.is_canary() => return Ok(()),
        Some(summary) => (
            summary.has_own_restriction(translation, &metadata, &annotations)?,
            json!(summary.options),
        ),
        None => (
            has_restriction(&annotations, &translation.default_annotations()),
            Value::Null,
        ),
    };

    claim_ingress_names(
        translation,
        IngressInput {
            metadata,
            spec,
            options,
            is_protected,
        },
    );
    Ok(())
}

pub(super) fn claim_ingress_names(translation: &mut Translation, input: IngressInput) {
    let IngressInput {
        metadata,
        spec,
        options,
        is_protected,
    } = input;
    let mut names = ingress_names(&spec, &options);
    // The granted paths of an Ingress keep no host from a Gateway, but are served on the hosts that none has.
    let mut with_granted_paths = Vec::new();
    names.retain(|name| {
        let owner = owner_against_ingress(translation, &metadata, name);
        if owner
            .as_ref()
            .is_some_and(|owner| owner.admits_paths(&metadata.namespace))
        {
            with_granted_paths.push(name.clone());
        }
        owner.is_none()
    });
    let object = format!("Ingress {}", metadata.id());
    let created = metadata.created().to_owned();
    let claim = HostClaim {
        object,
        namespace: metadata.namespace.clone(),
        created,
        gateway: None,
        is_protected,
    };
    for name in &names {
        INGRESS_CLAIMS.emit(translation, (name, "any"), &claim);
        INGRESS_CLAIMS.emit(translation, (name, format!("any/{}", metadata.namespace)), &claim);
        if is_protected {
            protect_paths(translation, name, &spec);
            INGRESS_CLAIMS.emit(translation, (name, "protected"), &claim);
            INGRESS_CLAIMS.emit(translation, (name, format!("protected/{}", metadata.namespace)), &claim);
        }
        for wildcard in with_wildcards(name).filter(|wildcard| wildcard != name && !name.contains('/')) {
            COVERED_HOSTS.emit(translation, (wildcard,), name);
        }
    }
    names.remove("");
    for name in certified_names(&spec, &names) {
        if owner_against_ingress(translation, &metadata, name).is_none() {
            INGRESS_CERTIFICATES.insert(translation, (name,));
        }
    }
    names.extend(with_granted_paths.into_iter().filter(|name| !name.is_empty()));
    INGRESS_NAMES.emit(translation, (metadata.id(),), &Vec::from_iter(names));
}

/// Returns the owner of a name, unless an Ingress may use the name.
pub(super) fn owner_against_ingress(
    translation: &mut Translation,
    ingress: &Metadata,
    name: &str,
) -> Option<HostOwner> {
    let (host, path) = name.split_at(claimed_host(name).len());
    let owner = owners::OWNERS.find(translation, (host,))?;
    let is_admitted = owner.admits(&ingress.namespace)
        || (!path.is_empty() && owners::is_granted(translation, &ingress.namespace, host, path));
    (!is_admitted).then_some(owner)
}

/// Returns the owner of a name, unless a route may use the name.
pub(super) fn owner_against_route(translation: &mut Translation, route: &Metadata, name: &str) -> Option<HostOwner> {
    owner_against_ingress(translation, route, name).filter(|owner| !name.is_empty() && !owner.admits_routes)
}

/// Returns the names of a route on each parent that has shared listeners for it. The empty name stands for all hosts.
fn parent_names(translation: &mut Translation, input: &GatewayInput) -> Result<Vec<ParentNames>> {
    let own = input.metadata()?.namespace;
    let spec = &input.item["spec"];
    // The route's own unit reports fields of the wrong type.
    let hostnames: Vec<String> = read("spec.hostnames", &spec["hostnames"]).unwrap_or_default();
    let challenges = route_challenges(spec);
    let mut parents = Vec::new();
    for given in items(&spec["parentRefs"]) {
        let Some(reference) = read::<Reference>("spec.parentRefs", given)
            .ok()
            .filter(Reference::is_gateway_api)
        else {
            continue;
        };
        let key = (
            reference.kind_or("Gateway"),
            reference.namespace_or(&own),
            &reference.name,
        );
        let Some(parent) = PARENTS.first(translation, key)? else {
            continue;
        };
        let mut names = BTreeSet::new();
        let mut protected = BTreeSet::new();
        let kind = input.kind();
        for listener in parent
            .listeners
            .iter()
            .filter(|listener| listener.shared && listener.is_selected(&reference, kind))
        {
            if !admits(translation, &listener.namespaces, reference.namespace_or(&own), &own) {
                continue;
            }
            // An invalid listener keeps its hosts, so that their requests reach no wider Ingress.
            let is_checked =
                input.settings.untrusted_tenants && (!listener.is_unused || reference.kind == "ListenerSet");
            let is_protected = has_access_control(translation, &parent, &reference, &own, listener)?;
            for host in listener.names(&hostnames) {
                if !is_checked || tenants::competes_with_ingresses(translation, &parent.gateway, listener, host, &own)?
                {
                    names.extend(claimed_names(host, &challenges));
                    protected.extend(claimed_names(host, &challenges).into_iter().filter(|_| is_protected));
                }
            }
        }
        if !names.is_empty() {
            let entry = status_entry(given, &input.settings);
            parents.push(ParentNames {
                entry,
                gateway: parent.gateway,
                names,
                takes_any_host: false,
                protected,
            });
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
    // A policy whose unit has failed emits nothing, and closes its routes.
    Ok(keys
        .into_iter()
        .any(|key| RESTRICTS_ACCESS.find(translation, key) != Some(false)))
}

fn status_entry(given: &Value, settings: &GatewaySettings) -> Value {
    let mut reference = Map::from_iter([
        ("group".to_owned(), GROUP.into()),
        ("kind".to_owned(), "Gateway".into()),
    ]);
    reference.extend(read::<Map<String, Value>>("spec.parentRefs", given).unwrap_or_default());
    json!({ "parentRef": reference, "controllerName": settings.controller })
}

/// Returns the names that an Ingress serves. Those that are only in `spec.tls` do not count.
fn ingress_names(spec: &Value, options: &Value) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let rules = items(&spec["rules"]);
    if rules.is_empty() && spec["defaultBackend"].is_object() {
        names.insert(String::new());
    }
    for rule in rules {
        let host = rule["host"].as_str().unwrap_or_default();
        let paths = items(&rule["http"]["paths"]).iter().map(|path| &path["path"]);
        let challenges = if spec["defaultBackend"].is_null() {
            challenge_paths(paths)
        } else {
            Vec::new()
        };
        names.extend(claimed_names(host, &challenges));
        if options["www-redirect"] == true && !host.is_empty() && challenges.is_empty() {
            names.extend(claimed_names(
                &host
                    .strip_prefix("www.")
                    .map_or_else(|| format!("www.{host}"), str::to_owned),
                &[],
            ));
        }
    }
    let others = ["host-aliases", "redirect-from"]
        .into_iter()
        .flat_map(|name| items(&options[name]));
    names.extend(
        others
            .filter_map(Value::as_str)
            .flat_map(|host| claimed_names(host, &[])),
    );
    names
}

/// Returns the names for which an Ingress has a certificate. `served` is the result of [`ingress_names`].
fn certified_names<'a>(spec: &'a Value, served: &'a BTreeSet<String>) -> BTreeSet<&'a str> {
    let is_alias = |name: &str| items(&spec["rules"]).iter().all(|rule| rule["host"] != name);
    let mut names = BTreeSet::new();
    for tls in items(&spec["tls"])
        .iter()
        .filter(|tls| tls["secretName"].as_str().is_some_and(|secret| !secret.is_empty()))
    {
        let hosts = items(&tls["hosts"]);
        names.extend(hosts.iter().filter_map(Value::as_str));
        names.extend(
            served
                .iter()
                .map(String::as_str)
                .filter(|name| hosts.is_empty() || is_alias(name)),
        );
    }
    names
}

/// Returns whether a route has only ACME challenges on a host, and the operator grants its namespace all of them.
pub(crate) fn has_granted_challenges(translation: &mut Translation, namespace: &str, host: &str, spec: &Value) -> bool {
    let challenges = route_challenges(spec);
    let is_granted = |path: &&str| owners::is_granted(translation, namespace, host, path);
    !challenges.is_empty() && !host.is_empty() && !host.starts_with('*') && challenges.iter().all(is_granted)
}

fn route_challenges(spec: &Value) -> Vec<&str> {
    let paths = items(&spec["rules"])
        .iter()
        .flat_map(|rule| match items(&rule["matches"]) {
            [] => vec![&Value::Null],
            matches => matches.iter().map(|matching| &matching["path"]["value"]).collect(),
        });
    challenge_paths(paths)
}

/// Returns the paths if all of them are those of ACME challenges.
fn challenge_paths<'a>(paths: impl Iterator<Item = &'a Value>) -> Vec<&'a str> {
    let syntax = regex!(r"^/\.well-known/acme-challenge/[A-Za-z0-9_-]{1,128}$");
    paths
        .map(|path| path.as_str().filter(|path| syntax.is_match(path)))
        .collect::<Option<_>>()
        .unwrap_or_default()
}

pub(super) fn claimed_names(host: &str, challenges: &[&str]) -> Vec<String> {
    if host.len() > 253 || !regex!(r"^(?:(?:\*\.)?[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?)?$").is_match(host) {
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
