//! Assigns each name on the shared ports to the Ingresses or to a Gateway, and reports conflicts on the losing objects.

use crate::translation::{Collection, Detail, Finding, Metadata, Phase, Reason, Result, Translation};
use serde_json::json;

use super::{
    certificates::{keep_certificate, keep_listener_certificate, serve_certificates},
    claims::{
        COVERED_HOSTS, HostClaim, INGRESS_CLAIMS, INGRESS_NAMES, PROTECTED_CLAIMS, ParentNames, ROUTE_CLAIMS,
        ROUTE_NAMES, TENANT_CLAIMS, claimed_names, owner_against_ingress, owner_against_route,
    },
    moving::{self, GatewayHost},
};
use crate::{
    gateway::{
        conditions::{Conditions, PROGRAMMED, Problem},
        objects::GatewayInput,
        permissions::with_wildcards,
        route::{RouteInput, objects::ObjectHead},
    },
    ingress::owners::{CLAIMED_HOSTS, foreign},
};

/// The winning claim for each name that a route claims, by name.
const HOST_OWNERS: Collection<(String,), HostClaim> = Collection::new("_gateway-holders");

/// The value in the maps for a name that stays with the Ingresses.
const INGRESSES: &str = "-";

/// Selects the owner of a name that a route claims. The oldest object with that name wins, with two exceptions that
/// keep a route from bypassing access control.
///
/// An older protected Ingress wins if it has the name's wildcard. A protected Ingress with the same name in the route's
/// namespace wins even if it is newer, unless [`displaces_older_routes`] is true for it.
pub(crate) fn assign_host(translation: &mut Translation, input: GatewayInput<(String,)>) -> Result<()> {
    let (name,) = input.item;
    let Some(route) = ROUTE_CLAIMS.first(translation, (&name,))? else {
        return Ok(());
    };

    let host_owner = winning_ingress(translation, &name, &route)?.unwrap_or(route);
    if let Some(gateway) = &host_owner.gateway {
        keep_listener_certificate(translation, gateway, &name)?;
    }
    moving::publish_migrations(translation, &name)?;
    HOST_OWNERS.emit(translation, (name,), &host_owner);
    Ok(())
}

fn winning_ingress(translation: &mut Translation, name: &str, route: &HostClaim) -> Result<Option<HostClaim>> {
    if let Some(protected) = oldest_ingress_claim(translation, name, &format!("protected/{}", route.namespace))?
        && !displaces_older_routes(translation, name, &protected)?
    {
        return Ok(Some(protected));
    }

    if let Some(same_host) = oldest_ingress_claim(translation, name, "any")?
        && same_host.created <= route.created
    {
        return Ok(Some(same_host));
    }

    let Some(wildcard) = parent_wildcard(name) else {
        return Ok(None);
    };
    let wider = oldest_ingress_claim(translation, &wildcard, "protected")?;
    Ok(wider.filter(|wider| wider.created <= route.created))
}

/// Returns whether an Ingress would take a name from an older route that is in another namespace, or on a listener
/// whose RoutePolicies restrict access.
fn displaces_older_routes(translation: &mut Translation, name: &str, ingress: &HostClaim) -> Result<bool> {
    let mut claims = Vec::from_iter(PROTECTED_CLAIMS.first(translation, (name,))?);
    let keys = TENANT_CLAIMS.keys(translation, (name,))?;
    for key in keys
        .into_iter()
        .filter(|(_, namespace)| *namespace != ingress.namespace)
    {
        claims.extend(TENANT_CLAIMS.first(translation, key)?);
    }
    Ok(claims.iter().any(|claim| claim.created < ingress.created))
}

/// Declares the entries for the names that stay with an Ingress, and warns about those that a Gateway owns.
pub(crate) fn ingress_entries(translation: &mut Translation, input: GatewayInput<ObjectHead>) -> Result<()> {
    let metadata = input.item.metadata()?;
    let mut names = INGRESS_NAMES.first(translation, (metadata.id(),))?.unwrap_or_default();
    if input.settings.untrusted_tenants {
        names.extend(exposed_names(translation, metadata, &names)?);
    }

    for name in names {
        if let Some(HostClaim {
            object,
            gateway: Some(gateway),
            ..
        }) = find_host_owner(translation, &name)?
        {
            let message = format!("host {name} is not served, because the older {object} has it on Gateway {gateway}");
            let hint = "remove the host from the Ingress, or from the route to move it back";
            translation.warn(&Finding::warning(Reason::RouteConflict, message, hint));
        } else {
            keep_certificate(translation, &name);
            declare_owner(translation, &name, INGRESSES);
        }
    }
    Ok(())
}

/// Returns the names that an Ingress owns without serving them, and that the wildcard of another namespace's route covers.
fn exposed_names(translation: &mut Translation, metadata: &Metadata, served: &[String]) -> Result<Vec<String>> {
    let claimed = CLAIMED_HOSTS
        .first(translation, (&metadata.namespace, &metadata.name))?
        .unwrap_or_default();
    let mut exposed = Vec::new();
    for name in claimed
        .iter()
        .filter(|host| !host.is_empty() && !served.contains(host))
        .flat_map(|host| claimed_names(host, &[]))
    {
        let is_foreign = gateway_owned_names(translation, &name)?
            .first()
            .is_some_and(|(_, host_owner)| host_owner.namespace != metadata.namespace);
        if is_foreign && owner_against_ingress(translation, metadata, &name)?.is_none() {
            exposed.push(name);
        }
    }
    Ok(exposed)
}

/// Declares the entries for the names that a route's Gateway owns, and reports a conflict for each of the others.
pub(crate) fn route_entries(translation: &mut Translation, input: RouteInput) -> Result<()> {
    let metadata = input.item.metadata()?;
    let object = format!("{} {}", input.item.kind, metadata.id());
    let parents = ROUTE_NAMES.first(translation, (object,))?.unwrap_or_default();

    let mut gateway_owned = Vec::new();
    let mut ingress_owned = Vec::new();
    for ParentNames {
        mut entry,
        gateway,
        names,
        takes_any_host,
        ..
    } in parents
    {
        ingress_owned.extend(takes_any_host.then(|| GatewayHost {
            name: String::new(),
            gateway: gateway.clone(),
        }));
        let mut conflicts = Vec::new();
        for name in names {
            let foreign_owner = owner_against_route(translation, metadata, &name)?;
            if !name.contains('/')
                && foreign_owner.is_none()
                && find_host_owner(translation, &name)?.is_some_and(|host_owner| host_owner.gateway.is_none())
            {
                ingress_owned.push(GatewayHost {
                    name: name.clone(),
                    gateway: gateway.clone(),
                });
            }

            if let Some(owner) = foreign_owner {
                translation.warn(&foreign::conflict(metadata, &name, &owner).at("spec.hostnames"));
                conflicts.push(format!("host {name} is skipped, because {}", owner.reason()));
            } else if let Some(message) = conflict(translation, &gateway, &name)? {
                translation.warn(&Finding::warning(Reason::RouteConflict, &message, ""));
                conflicts.push(message);
            } else {
                gateway_owned.push((name, gateway.clone()));
            }
        }

        if !conflicts.is_empty() {
            let mut conditions = Conditions::default();
            conditions.add(
                PROGRAMMED,
                Some(&Problem(Reason::HostnameConflict, conflicts.join("; "))),
            );
            entry["conditions"] = json!(conditions);
            translation.status(Phase::Rendered, json!({ "parents": [entry] }));
        }
    }

    ingress_owned.sort();
    ingress_owned.dedup();
    moving::publish_moving_hosts(translation, &input, ingress_owned)?;

    gateway_owned.sort();
    gateway_owned.dedup();
    for (name, gateway) in gateway_owned.iter().filter(|(name, _)| !name.contains('/')) {
        report_overlaps(translation, name)?;
        serve_certificates(translation, gateway, name)?;
        if input.settings.sharing.tls_passthrough {
            // Otherwise a wider or newer Ingress with passthrough would take the connections.
            translation.map_entry("tls-hosts.map", name, "haptic-terminate");
        }
    }
    for (name, gateway) in &gateway_owned {
        declare_owner(translation, name, gateway);
    }
    Ok(())
}

/// Returns why a name does not belong to a route's Gateway.
fn conflict(translation: &mut Translation, own: &str, name: &str) -> Result<Option<String>> {
    Ok(find_host_owner(translation, name)?
        .filter(|host_owner| host_owner.gateway.as_deref() != Some(own))
        .map(|host_owner| {
            let HostClaim {
                object,
                gateway,
                is_protected,
                ..
            } = host_owner;
            let detail = match gateway {
                Some(gateway) => format!(" on Gateway {gateway}"),
                None if is_protected => ", which has access control".to_owned(),
                None => String::new(),
            };
            format!("host {name} stays with {object}{detail}; remove the host there to move it")
        }))
}

/// Warns if Ingresses have names that are wider or narrower than a name that the route's Gateway owns.
fn report_overlaps(translation: &mut Translation, name: &str) -> Result<()> {
    let wider =
        parent_wildcard(name).map_or(Ok(None), |wildcard| oldest_ingress_claim(translation, &wildcard, "any"))?;
    for (claim, rules) in [
        (wider, "the wildcard"),
        (
            oldest_ingress_claim(translation, "", "protected")?,
            "the rules without a host",
        ),
    ] {
        if let Some(HostClaim {
            object, is_protected, ..
        }) = claim
        {
            let hint = if is_protected {
                "its access control does not apply to the route; use a RoutePolicy"
            } else {
                ""
            };
            let message = format!("the route takes host {name} from {rules} of {object}");
            translation
                .warn(&Finding::warning(Reason::RouteConflict, message, hint).with_detail(Detail::IngressOverlap));
        }
    }
    if name.starts_with('*')
        && let Some(host) = COVERED_HOSTS.first(translation, (name,))?
    {
        let message = format!("the hosts of Ingresses under {name}, such as {host}, stay with them");
        translation.warn(
            &Finding::warning(
                Reason::RouteConflict,
                message,
                "remove a host from its Ingress to move it",
            )
            .with_detail(Detail::IngressOverlap),
        );
    }
    Ok(())
}

/// Returns the claim that owns a name. If a route has a wildcard for the name on a listener with access control, a
/// newer Ingress cannot take the name from it.
fn find_host_owner(translation: &mut Translation, name: &str) -> Result<Option<HostClaim>> {
    let host_owner = HOST_OWNERS.first(translation, (&name,))?;
    if name.contains('/')
        || host_owner
            .as_ref()
            .is_some_and(|host_owner| host_owner.gateway.is_some())
    {
        return Ok(host_owner);
    }
    let mut routes = Vec::new();
    for (wildcard, _) in gateway_owned_names(translation, name)? {
        routes.extend(PROTECTED_CLAIMS.first(translation, (wildcard,))?);
    }
    let Some(route) = routes.into_iter().min_by(|one, other| one.created.cmp(&other.created)) else {
        return Ok(host_owner);
    };
    let wider =
        parent_wildcard(name).map_or(Ok(None), |wildcard| oldest_ingress_claim(translation, &wildcard, "any"))?;
    let oldest = oldest_ingress_claim(translation, name, "any")?
        .into_iter()
        .chain(wider)
        .map(|claim| claim.created)
        .min();
    Ok(if oldest.is_some_and(|oldest| route.created < oldest) {
        Some(route)
    } else {
        host_owner
    })
}

/// Looks up a name and its wildcards, the narrowest first, and returns the ones that a Gateway owns.
fn gateway_owned_names(translation: &mut Translation, name: &str) -> Result<Vec<(String, HostClaim)>> {
    let mut holders = Vec::new();
    for name in with_wildcards(name) {
        let host_owner = HOST_OWNERS.first(translation, (&name,))?;
        holders.extend(
            host_owner
                .filter(|host_owner| host_owner.gateway.is_some())
                .map(|host_owner| (name, host_owner)),
        );
    }
    Ok(holders)
}

/// Returns the claim of the oldest Ingress with a name. `which` is the second part of a key of [`INGRESS_CLAIMS`].
fn oldest_ingress_claim(translation: &mut Translation, name: &str, which: &str) -> Result<Option<HostClaim>> {
    INGRESS_CLAIMS.first(translation, (name, which))
}

/// Returns the wildcard with which an Ingress covers a host.
pub(super) fn parent_wildcard(name: &str) -> Option<String> {
    name.split_once('.')
        .filter(|_| !name.contains(['*', '/']))
        .map(|(_, domain)| format!("*.{domain}"))
}

/// Declares the entry that records the owner of a name.
fn declare_owner(translation: &mut Translation, name: &str, host_owner: &str) {
    // The wildcard of an Ingress stands for one label, and that of a route for any number.
    let domains = if host_owner == INGRESSES {
        "shared-parents.map"
    } else {
        "shared-domains.map"
    };
    match name.strip_prefix("*.") {
        Some(domain) => translation.map_entry(domains, domain, host_owner),
        None => translation.map_entry("shared-hosts.map", name, host_owner),
    }
}
