//! Decides who holds each name on the shared ports, and reports the decision to the objects that claim it.

use serde::Serialize;
use serde_json::json;
use translation::{Finding, Metadata, Phase, Query, Reason, Result, Translation, parse};

use super::{
    certificates::{keep_certificate, keep_listener_certificate, serve_certificates},
    claims::{Claim, INGRESS_CLAIMS, ParentNames, ROUTE_CLAIMS, foreign_owner},
};
use crate::{
    conditions::{Conditions, PROGRAMMED, Problem},
    objects::Input,
};

const HOLDERS: &str = "_gateway-holders";
/// The value in the maps for a name that stays with the Ingresses.
const INGRESSES: &str = "-";

/// The map, the key and the value that give a name to its holder.
#[derive(Serialize)]
pub(crate) struct HolderEntry(&'static str, String, String);

/// Decides a name that a route claims. The older object keeps it, but a route never ends the access control of an
/// Ingress of its own namespace that has the same name, or of an older one that has its wildcard.
pub(crate) fn decide(translation: &mut Translation, input: Input) -> Result<()> {
    let (name,): (String,) = parse(&input.item)?;
    let route: Option<Claim> = translation.get(Query::first(ROUTE_CLAIMS, json!([name])))?;
    let same = ingress(translation, &name, "any")?;
    let wider = wildcard_of(&name).map_or(Ok(None), |wildcard| ingress(translation, &wildcard, "protected"))?;
    let Some(route) = route else { return Ok(()) };
    let protected = ingress(translation, &name, &format!("protected/{}", route.namespace))?;
    let is_older = |claim: &Claim| claim.created <= route.created;
    let holder = protected.or(same.filter(is_older)).or(wider.filter(is_older));
    let holder = holder.unwrap_or(route);
    if let Some(gateway) = &holder.gateway {
        keep_listener_certificate(translation, gateway, &name)?;
    }
    translation.emit(HOLDERS, json!([name]), json!(holder));
    Ok(())
}

/// Returns the entries for the names that stay with an Ingress, and reports the others.
pub(crate) fn of_ingress(translation: &mut Translation, input: Input) -> Result<Vec<HolderEntry>> {
    let names: Vec<String> =
        translation.get(Query::first("_gateway-ingress-names", json!([input.metadata()?.id()])))?;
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

/// Returns the entries for the names that a route's Gateway holds, and reports the others.
pub(crate) fn of_route(translation: &mut Translation, input: Input) -> Result<Vec<HolderEntry>> {
    let metadata = input.metadata()?;
    let object = format!("{} {}", input.kind.as_deref().unwrap_or_default(), metadata.id());
    let parents: Vec<ParentNames> = translation.get(Query::first("_gateway-shared-routes", json!([object])))?;
    let mut held = Vec::new();
    for ParentNames { mut entry, gateway, names } in parents {
        let mut conflicts = Vec::new();
        for name in names {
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
    input: &Input,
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
    let wider = wildcard_of(name).map_or(Ok(None), |wildcard| ingress(translation, &wildcard, "any"))?;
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

fn holder(translation: &mut Translation, name: &str) -> Result<Option<Claim>> {
    translation.get(Query::first(HOLDERS, json!([name])))
}

/// Returns the oldest Ingress that has a name.
fn ingress(translation: &mut Translation, name: &str, which: &str) -> Result<Option<Claim>> {
    translation.get(Query::first(INGRESS_CLAIMS, json!([name, which])))
}

/// Returns the wildcard with which an Ingress covers a host.
pub(super) fn wildcard_of(name: &str) -> Option<String> {
    name.split_once('.').filter(|_| !name.contains(['*', '/'])).map(|(_, domain)| format!("*.{domain}"))
}

impl HolderEntry {
    fn new(name: &str, holder: &str) -> Self {
        // The wildcard of an Ingress stands for one label, and that of a route for any number.
        let domains = if holder == INGRESSES { "shared-parents.map" } else { "shared-domains.map" };
        let (map, key) = name.strip_prefix("*.").map_or(("shared-hosts.map", name), |it| (domains, it));
        Self(map, key.to_owned(), holder.to_owned())
    }
}
