//! Decides who holds each name on the shared ports, and reports the decision to the objects that claim it.

use serde::Serialize;
use serde_json::{Value, json};
use translation::{Finding, Metadata, Phase, Query, Reason, Result, Translation, parse};

use super::{
    certificates::{keep_certificate, keep_listener_certificate, serve_certificates},
    claims::{
        Claim, INGRESS_CLAIMS, PROTECTED_CLAIMS, ParentNames, ROUTE_CLAIMS, TENANT_CLAIMS, claimed_names, foreign_owner,
    },
    moving::{self, Place},
};
use crate::{
    conditions::{Conditions, PROGRAMMED, Problem},
    objects::GatewayInput,
    permissions::with_wildcards,
};

const HOLDERS: &str = "_gateway-holders";
/// The value in the maps for a name that stays with the Ingresses.
const INGRESSES: &str = "-";

/// The map, the key and the value that give a name to its holder.
#[derive(Serialize)]
pub(crate) struct HolderEntry(&'static str, String, String);

/// Decides a name that a route claims. The older object keeps it, but a route does not end the access control of an
/// older Ingress that has its wildcard. Nor does it end that of a newer one with the same name and namespace, unless that
/// would cost another namespace its routes or a Gateway its access control.
pub(crate) fn decide(translation: &mut Translation, input: GatewayInput) -> Result<()> {
    let (name,): (String,) = parse(&input.item)?;
    let route: Option<Claim> = translation.get(Query::first(ROUTE_CLAIMS, json!([name])))?;
    let same = ingress(translation, &name, "any")?;
    let wider = parent_wildcard(&name).map_or(Ok(None), |wildcard| ingress(translation, &wildcard, "protected"))?;
    let Some(route) = route else { return Ok(()) };
    let protected = match ingress(translation, &name, &format!("protected/{}", route.namespace))? {
        Some(claim) if !affects_others(translation, &name, &claim)? => Some(claim),
        _ => None,
    };
    let is_older = |claim: &Claim| claim.created <= route.created;
    let holder = protected.or(same.filter(is_older)).or(wider.filter(is_older));
    let holder = holder.unwrap_or(route);
    if let Some(gateway) = &holder.gateway {
        keep_listener_certificate(translation, gateway, &name)?;
    }
    translation.emit(HOLDERS, json!([name]), json!(holder));
    Ok(())
}

/// Returns whether an Ingress would take a name from older routes that its namespace cannot change on its own.
fn affects_others(translation: &mut Translation, name: &str, ingress: &Claim) -> Result<bool> {
    let mut claims = Vec::from_iter(translation.get::<Option<Claim>>(Query::first(PROTECTED_CLAIMS, json!([name])))?);
    let keys: Vec<Value> = translation.get(Query::keys(TENANT_CLAIMS, json!([name])))?;
    for key in keys.into_iter().filter(|key| key[1] != *ingress.namespace) {
        claims.extend(translation.get::<Option<Claim>>(Query::first(TENANT_CLAIMS, key))?);
    }
    Ok(claims.iter().any(|claim| claim.created < ingress.created))
}

/// Returns the entries for the names that stay with an Ingress, and reports the others.
pub(crate) fn ingress_entries(translation: &mut Translation, input: GatewayInput) -> Result<Vec<HolderEntry>> {
    let metadata = input.metadata()?;
    let mut names: Vec<String> = translation.get(Query::first("_gateway-ingress-names", json!([metadata.id()])))?;
    if input.settings.untrusted_tenants {
        names.extend(exposed_names(translation, &metadata, &names)?);
    }
    let mut entries = Vec::new();
    for name in names {
        if let Some(Claim { object, gateway: Some(gateway), .. }) = holder(translation, &name)? {
            let message = format!("host {name} is not served, because the older {object} has it on Gateway {gateway}");
            let hint = "remove the host from the Ingress, or from the route to move it back";
            translation.warn(&Finding::warning(Reason::RouteConflict, message, hint));
        } else {
            keep_certificate(translation, &name);
            entries.push(HolderEntry::new(&name, INGRESSES));
        }
    }
    Ok(entries)
}

/// Returns the names that an Ingress owns without serving them, and that the wildcard of another namespace's route covers.
fn exposed_names(translation: &mut Translation, metadata: &Metadata, served: &[String]) -> Result<Vec<String>> {
    let claimed: Vec<String> =
        translation.get(Query::first("ingress-claimed-hosts", json!([metadata.namespace, metadata.name])))?;
    let mut exposed = Vec::new();
    for name in claimed
        .iter()
        .filter(|host| !host.is_empty() && !served.contains(host))
        .flat_map(|host| claimed_names(host, &[]))
    {
        let is_foreign = gateway_holders(translation, &name)?
            .first()
            .is_some_and(|(_, holder)| holder.namespace != metadata.namespace);
        if is_foreign && foreign_owner(translation, true, metadata, &name).is_none() {
            exposed.push(name);
        }
    }
    Ok(exposed)
}

/// Returns the entries for the names that a route's Gateway holds, and reports the others.
pub(crate) fn route_entries(translation: &mut Translation, input: GatewayInput) -> Result<Vec<HolderEntry>> {
    let metadata = input.metadata()?;
    let object = format!("{} {}", input.kind.as_deref().unwrap_or_default(), metadata.id());
    let parents: Vec<ParentNames> = translation.get(Query::first("_gateway-shared-routes", json!([object])))?;
    let mut held = Vec::new();
    let mut with_ingresses = Vec::new();
    for ParentNames { mut entry, gateway, names, takes_any_host, .. } in parents {
        with_ingresses.extend(takes_any_host.then(|| Place { name: String::new(), gateway: gateway.clone() }));
        let mut conflicts = Vec::new();
        for name in names {
            if !name.contains('/')
                && foreign_owner(translation, input.settings.untrusted_tenants, &metadata, &name).is_none()
                && holder(translation, &name)?.is_some_and(|holder| holder.gateway.is_none())
            {
                with_ingresses.push(Place { name: name.clone(), gateway: gateway.clone() });
            }
            match conflict(translation, &input, &metadata, &gateway, &name)? {
                Some(message) => conflicts.push(message),
                None => held.push((name, gateway.clone())),
            }
        }
        for message in &conflicts {
            translation.warn(&Finding::warning(Reason::RouteConflict, message, ""));
        }
        if !conflicts.is_empty() {
            let mut conditions = Conditions::default();
            conditions.add(PROGRAMMED, Some(&Problem(Reason::HostnameConflict, conflicts.join("; "))));
            entry["conditions"] = json!(conditions);
            translation.status(Phase::Rendered, json!({ "parents": [entry] }));
        }
    }
    translation.wait()?;
    with_ingresses.sort();
    with_ingresses.dedup();
    moving::offer(translation, &input, with_ingresses)?;
    held.sort();
    held.dedup();
    for (name, gateway) in held.iter().filter(|(name, _)| !name.contains('/')) {
        report_overlaps(translation, name)?;
        serve_certificates(translation, gateway, name)?;
        if input.settings.sharing.tls_passthrough {
            // Otherwise a wider or newer Ingress with passthrough would take the connections.
            translation.map_entry("tls-hosts.map", name, "haptic-terminate");
        }
    }
    Ok(held.iter().map(|(name, gateway)| HolderEntry::new(name, gateway)).collect())
}

/// Returns why a name does not belong to a route's Gateway.
fn conflict(
    translation: &mut Translation,
    input: &GatewayInput,
    metadata: &Metadata,
    own: &str,
    name: &str,
) -> Result<Option<String>> {
    if let Some(owner) = foreign_owner(translation, input.settings.untrusted_tenants, metadata, name) {
        return Ok(Some(format!("host {name} belongs to the older namespace {owner}; use another host")));
    }
    Ok(holder(translation, name)?.filter(|holder| holder.gateway.as_deref() != Some(own)).map(|holder| {
        let Claim { object, gateway, is_protected, .. } = holder;
        let detail = match gateway {
            Some(gateway) => format!(" on Gateway {gateway}"),
            None if is_protected => ", which has access control".to_owned(),
            None => String::new(),
        };
        format!("host {name} stays with {object}{detail}; remove the host there to move it")
    }))
}

/// Reports the Ingresses that have wider or narrower names than one that a Gateway holds.
fn report_overlaps(translation: &mut Translation, name: &str) -> Result<()> {
    let wider = parent_wildcard(name).map_or(Ok(None), |wildcard| ingress(translation, &wildcard, "any"))?;
    for (claim, rules) in
        [(wider, "the wildcard"), (ingress(translation, "", "protected")?, "the rules without a host")]
    {
        if let Some(Claim { object, is_protected, .. }) = claim {
            let hint =
                if is_protected { "its access control does not apply to the route; use a RoutePolicy" } else { "" };
            let message = format!("the route takes host {name} from {rules} of {object}");
            translation.warn(&Finding::warning(Reason::RouteConflict, message, hint));
        }
    }
    let covered =
        name.starts_with('*').then(|| translation.value(Query::first("_gateway-covered-hosts", json!([name]))));
    if let Some(host) = covered.as_ref().and_then(|host| host.as_str()) {
        let message = format!("the hosts of Ingresses under {name}, such as {host}, stay with them");
        translation.warn(&Finding::warning(
            Reason::RouteConflict,
            message,
            "remove a host from its Ingress to move it",
        ));
    }
    Ok(())
}

/// Returns who holds a name. A newer Ingress takes no host from the wildcard of a route under a Gateway's access control.
fn holder(translation: &mut Translation, name: &str) -> Result<Option<Claim>> {
    let holder: Option<Claim> = translation.get(Query::first(HOLDERS, json!([name])))?;
    if name.contains('/') || holder.as_ref().is_some_and(|holder| holder.gateway.is_some()) {
        return Ok(holder);
    }
    let mut routes = Vec::new();
    for (wildcard, _) in gateway_holders(translation, name)? {
        routes.extend(translation.get::<Option<Claim>>(Query::first(PROTECTED_CLAIMS, json!([wildcard])))?);
    }
    let Some(route) = routes.into_iter().min_by(|one, other| one.created.cmp(&other.created)) else {
        return Ok(holder);
    };
    let wider = parent_wildcard(name).map_or(Ok(None), |wildcard| ingress(translation, &wildcard, "any"))?;
    let oldest = ingress(translation, name, "any")?.into_iter().chain(wider).map(|claim| claim.created).min();
    Ok(if oldest.is_some_and(|oldest| route.created < oldest) { Some(route) } else { holder })
}

/// Returns those of a name and its wildcards that Gateways hold, the narrowest first.
fn gateway_holders(translation: &mut Translation, name: &str) -> Result<Vec<(String, Claim)>> {
    let mut holders = Vec::new();
    for name in with_wildcards(name) {
        let holder: Option<Claim> = translation.get(Query::first(HOLDERS, json!([name])))?;
        holders.extend(holder.filter(|holder| holder.gateway.is_some()).map(|holder| (name, holder)));
    }
    Ok(holders)
}

/// Returns the oldest Ingress that has a name.
fn ingress(translation: &mut Translation, name: &str, which: &str) -> Result<Option<Claim>> {
    translation.get(Query::first(INGRESS_CLAIMS, json!([name, which])))
}

/// Returns the wildcard with which an Ingress covers a host.
pub(super) fn parent_wildcard(name: &str) -> Option<String> {
    name.split_once('.').filter(|_| !name.contains(['*', '/'])).map(|(_, domain)| format!("*.{domain}"))
}

impl HolderEntry {
    fn new(name: &str, holder: &str) -> Self {
        // The wildcard of an Ingress stands for one label, and that of a route for any number.
        let domains = if holder == INGRESSES { "shared-parents.map" } else { "shared-domains.map" };
        let (map, key) = name.strip_prefix("*.").map_or(("shared-hosts.map", name), |domain| (domains, domain));
        Self(map, key.to_owned(), holder.to_owned())
    }
}
