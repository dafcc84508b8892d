//! Decides which listeners of tenants' ListenerSets keep their host names.
//!
//! A listener takes all requests and TLS handshakes for its name away from wider listeners, so this decision is made
//! before any listener is programmed. A wildcard listener is rejected entirely if it covers a name to which another
//! namespace has a better claim.

use crate::translation::{Collection, Parsed, Result, Translation};

use super::{
    ClaimPhase, ClaimingSpec, GatewayClaims, NEXT_STEP, NamespaceClaim, OwnedName, is_tenant, wider_wildcards,
};
use crate::annotations::unenforced::UnenforcedKeys;
use crate::gateway::{
    claims::ListenerOwner,
    listeners::{ParentListener, RouteParent},
    objects::{ApiObject, GatewayInput, GatewaySpec, Listener, ProtocolFamily, Reference},
    permissions::{AllowedNamespaces, admits, with_wildcards},
};

/// The `allowedListeners.namespaces` of each Gateway that is shared or allows ListenerSets, by Gateway.
pub(crate) const GATEWAYS: Collection<(String,), AllowedNamespaces> = Collection::new("_gateway-early-gateways");

/// The claims of tenants' listeners, by Gateway, wildcard and namespace.
const WILDCARDS: Collection<(String, String, String), NamespaceClaim> = Collection::new("_gateway-set-wildcards");

/// The names that such a wildcard would take, by Gateway, wildcard, namespace and name.
const COVERED_HOSTS: Collection<(String, String, String, String), OwnedName> = Collection::new("_gateway-set-takings");

/// The hosts of the listeners in a Gateway's namespace, by Gateway, port as JSON and the wildcard directly above.
const OWN_HOSTS: Collection<(String, String, String), String> = Collection::new("_gateway-own-hosts");

/// Emits the listeners of a Gateway, or of a ListenerSet in its namespace, so that routes can claim names on them.
pub(crate) fn publish_listeners(
    translation: &mut Translation,
    input: GatewayInput<ApiObject<GatewaySpec>>,
) -> Result<()> {
    let metadata = input.item.metadata()?;
    let empty = GatewaySpec::default();
    let spec = input.item.valid_spec().unwrap_or(&empty);

    let (gateway, owner) = if input.item.kind == "ListenerSet" {
        let gateway = parent(translation, &metadata.namespace, &spec.parent_ref)?;
        let Some(gateway) = gateway.filter(|gateway| !is_tenant(gateway, &metadata.namespace)) else {
            return Ok(());
        };
        (gateway, ListenerOwner::from_set(metadata))
    } else {
        let allowed = spec.allowed_listeners.namespaces(AllowedNamespaces::None);
        if allowed == AllowedNamespaces::None && !input.settings.sharing.includes(&metadata.id()) {
            return Ok(());
        }
        GATEWAYS.emit(translation, (metadata.id(),), &allowed);
        (metadata.id(), ListenerOwner::from_gateway(metadata))
    };

    let listeners: Vec<_> = spec
        .listeners
        .iter()
        .filter(|listener| has_hosts(listener))
        .map(ParentListener::from_listener)
        .collect();
    for listener in &listeners {
        ClaimPhase::EARLY
            .for_gateway(&gateway)
            .add_listener(translation, &metadata.namespace, listener);
        if let Some(wildcard) = wider_wildcards(&listener.host)
            .next()
            .filter(|_| !listener.host.starts_with('*'))
        {
            OWN_HOSTS.emit(
                translation,
                (&gateway, listener.port.to_string(), wildcard),
                &listener.host,
            );
        }
    }
    let parent = RouteParent {
        gateway,
        client: String::new(),
        listeners,
        unenforced: UnenforcedKeys::default(),
    };
    ClaimPhase::EARLY.parents.emit(translation, owner.key(), &parent);
    Ok(())
}

/// Claims the names of a tenant's ListenerSet, or those of a route on the listeners from [`publish_listeners`].
pub(crate) fn claim_early_hosts(translation: &mut Translation, object: ApiObject<ClaimingSpec>) -> Result<()> {
    let metadata = object.metadata()?;
    if object.kind != "ListenerSet" {
        return ClaimPhase::EARLY.for_each_route_host(translation, &object, |translation, gateway_claims, _, name| {
            gateway_claims.claim(translation, metadata, name)
        });
    }

    let Some(ClaimingSpec {
        parent_ref: Parsed(Ok(reference)),
        listeners: Parsed(Ok(listeners)),
        ..
    }) = object.valid_spec()
    else {
        return Ok(());
    };
    let gateway = parent(translation, &metadata.namespace, reference)?;
    let Some(gateway) = gateway.filter(|gateway| is_tenant(gateway, &metadata.namespace)) else {
        return Ok(());
    };

    let gateway_claims = ClaimPhase::EARLY.for_gateway(&gateway);
    for Listener { hostname, port, .. } in listeners
        .iter()
        .filter(|listener| has_hosts(listener) && !listener.hostname.is_empty())
    {
        if gateway_claims
            .listeners(translation, hostname)?
            .iter()
            .any(|other| other.port == *port)
        {
            continue;
        }
        if hostname.starts_with('*') {
            let claim = gateway_claims.new_claim(translation, metadata, hostname)?;
            WILDCARDS.emit(translation, (&gateway, hostname, &metadata.namespace), &claim);
            ClaimPhase::EARLY.names.insert(translation, (&gateway, hostname));
        } else {
            gateway_claims.claim(translation, metadata, hostname)?;
        }
    }
    Ok(())
}

/// Rejects the wildcards of ListenerSets that would take a name from its namespace.
pub(crate) fn reject_covering_wildcards(
    translation: &mut Translation,
    (gateway, name): (String, String),
) -> Result<()> {
    let gateway_claims = ClaimPhase::EARLY.for_gateway(&gateway);
    let mut wider_claims = Vec::new();
    for wildcard in wider_wildcards(&name) {
        wider_claims.extend(
            wildcard_claims(translation, gateway_claims, &wildcard)?
                .into_iter()
                .map(|claim| (wildcard.clone(), claim)),
        );
    }
    if wider_claims.is_empty() {
        return Ok(());
    }
    translation.spend_comparisons(wider_claims.len(), wider_claims.len())?;

    let mut claims = Vec::from_iter(gateway_claims.winning_claim(translation, &name)?);
    if name.starts_with('*') {
        claims.extend(wildcard_claims(translation, gateway_claims, &name)?);
    }
    let Some(winner) = gateway_claims.select_winner(translation, &name, claims)? else {
        return Ok(());
    };
    for (wildcard, NamespaceClaim { namespace, .. }) in wider_claims
        .iter()
        .filter(|(_, wider_claim)| wider_claim.namespace != winner.namespace)
    {
        // Compare with the wildcard's claim as it was emitted. A listener for the name itself may not allow that
        // namespace, but such a listener keeps the name's requests anyway.
        let oldest = wider_claims
            .iter()
            .map(|(_, wider_claim)| wider_claim)
            .filter(|wider_claim| wider_claim.namespace == *namespace)
            .min();
        if oldest.is_some_and(|oldest| winner < *oldest) {
            let covered = OwnedName(name.clone(), winner.namespace.clone());
            COVERED_HOSTS.emit(translation, (&gateway, wildcard, namespace, &name), &covered);
        }
    }
    Ok(())
}

/// Returns why each listener of a tenant's ListenerSet cannot have its host name, or `None` if no names are claimed.
pub(crate) fn host_conflicts(
    translation: &mut Translation,
    gateway: &str,
    namespace: &str,
    listeners: &[Listener],
) -> Result<Option<Vec<String>>> {
    if !GATEWAYS.contains(translation, (gateway,)) {
        return Ok(None);
    }
    let gateway_claims = ClaimPhase::EARLY.for_gateway(gateway);
    let host_conflict = |listener: &Listener| {
        if has_hosts(listener) {
            host_conflict(translation, gateway_claims, namespace, &listener.hostname)
        } else {
            Ok(String::new())
        }
    };
    listeners.iter().map(host_conflict).collect::<Result<_>>().map(Some)
}

/// Returns the hosts below a wildcard whose certificates a tenant's certificate must not replace.
pub(crate) fn own_hosts(
    translation: &mut Translation,
    gateway: &str,
    port: u64,
    wildcard: &str,
) -> Result<Vec<String>> {
    OWN_HOSTS.all(translation, (gateway, port.to_string(), wildcard))
}

/// Returns why a namespace cannot have a listener for a host name, or an empty string if it can.
fn host_conflict(
    translation: &mut Translation,
    gateway_claims: GatewayClaims<'_>,
    namespace: &str,
    host: &str,
) -> Result<String> {
    if host.is_empty() {
        return Ok("the setting untrusted_tenants requires a host name outside the Gateway's namespace".to_owned());
    }
    if let Some(OwnedName(name, owner)) = find_covered_host(translation, gateway_claims, host, namespace)? {
        return Ok(format!("{host} covers {name} of the namespace {owner}; {NEXT_STEP}"));
    }
    let mut claims = Vec::from_iter(gateway_claims.winning_claim(translation, host)?);
    for wildcard in with_wildcards(host).filter(|name| name.starts_with('*')) {
        for claim in wildcard_claims(translation, gateway_claims, &wildcard)? {
            if find_covered_host(translation, gateway_claims, &wildcard, &claim.namespace)?.is_none() {
                claims.push(claim);
            }
        }
    }
    Ok(match gateway_claims.select_winner(translation, host, claims)? {
        Some(best) if best.namespace == namespace => String::new(),
        Some(best) => format!("the namespace {} has the name {host}; {NEXT_STEP}", best.namespace),
        None => {
            format!(
                "an earlier listener of Gateway {} has this port and host name; change it",
                gateway_claims.gateway
            )
        }
    })
}

/// Returns a name that a namespace's wildcard would take from another namespace, and that name's owner.
fn find_covered_host(
    translation: &mut Translation,
    gateway_claims: GatewayClaims<'_>,
    wildcard: &str,
    namespace: &str,
) -> Result<Option<OwnedName>> {
    COVERED_HOSTS.first(translation, (gateway_claims.gateway, wildcard, namespace))
}

/// Returns the oldest claim of each namespace whose ListenerSets have a wildcard.
fn wildcard_claims(
    translation: &mut Translation,
    gateway_claims: GatewayClaims<'_>,
    wildcard: &str,
) -> Result<Vec<NamespaceClaim>> {
    let mut claims = Vec::new();
    for key in WILDCARDS.keys(translation, (gateway_claims.gateway, wildcard))? {
        claims.extend(WILDCARDS.first(translation, key)?);
    }
    Ok(claims)
}

/// Returns the Gateway of a ListenerSet, if it allows the set.
fn parent(translation: &mut Translation, own: &str, reference: &Reference) -> Result<Option<String>> {
    if !reference.is_gateway_api() || reference.kind_or("Gateway") != "Gateway" {
        return Ok(None);
    }

    let namespace = reference.namespace_or(own);
    let gateway = format!("{namespace}/{}", reference.name);
    let Some(allowed) = GATEWAYS.first_shared(translation, (&gateway,))? else {
        return Ok(None);
    };
    Ok(admits(translation, &allowed, namespace, own).then_some(gateway))
}

fn has_hosts(listener: &Listener) -> bool {
    matches!(listener.family(), Some(ProtocolFamily::Http | ProtocolFamily::Tls))
}
