//! The certificates of shared listeners. A listener never replaces the certificate that an Ingress has for a host.

use std::sync::Arc;

use crate::translation::{Collection, Finding, Reason, Result, Translation, distinct};

use super::{
    claims::{INGRESS_CERTIFICATES, INGRESS_CLAIMS, ROUTE_CLAIMS},
    holders::parent_wildcard,
};
use crate::{
    gateway::{
        listeners::{KeyPair, MAX_EXCLUSIONS, closest_certificates},
        permissions::{covers, with_wildcards},
    },
    ingress::certificates::CA_HOSTS,
};
use serde::{Deserialize, Serialize};

/// The certificates of each shared listener, by Gateway and host name.
const LISTENER_CERTIFICATES: Collection<(String, String), Vec<KeyPair>> =
    Collection::new("_gateway-shared-certificates");

/// The hosts that stay with the Ingresses and have their own certificates, by wildcard.
const INGRESS_EXCLUSIONS: Collection<(String,), String> = Collection::new("_gateway-kept-certificates");

/// The hosts that Gateways own, by wildcard.
const GATEWAY_EXCLUSIONS: Collection<(String,), MovedHost> = Collection::new("_gateway-moved-certificates");

/// A host that a Gateway owns, and the path of its certificate.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct MovedHost(String, String);

pub(crate) fn publish_certificates(translation: &mut Translation, gateway: &str, host: &str, pairs: &[KeyPair]) {
    LISTENER_CERTIFICATES.emit(translation, (gateway, host), pairs);
}

/// Excludes a host that stays with the Ingresses from the wildcard certificates of listeners, if it has its own.
pub(super) fn keep_certificate(translation: &mut Translation, name: &str) {
    if let Some(wildcard) = parent_wildcard(name)
        && INGRESS_CERTIFICATES.contains(translation, (name,))
    {
        INGRESS_EXCLUSIONS.emit(translation, (wildcard,), name);
    }
}

/// Excludes a host that a Gateway owns from the wildcard certificates of other listeners.
pub(super) fn keep_listener_certificate(translation: &mut Translation, gateway: &str, name: &str) -> Result<()> {
    let Some(wildcard) = parent_wildcard(name) else {
        return Ok(());
    };
    for pair in closest_certificates(&listener_certificates(translation, gateway, name)?, name) {
        GATEWAY_EXCLUSIONS.emit(
            translation,
            (&wildcard,),
            &MovedHost(name.to_owned(), pair.path.clone()),
        );
    }
    Ok(())
}

/// Adds the listener's certificates for a name to the crt-list of the Ingresses' HTTPS port.
pub(super) fn serve_certificates(translation: &mut Translation, gateway: &str, name: &str) -> Result<()> {
    let pairs = listener_certificates(translation, gateway, name)?;
    let mut names = vec![name];
    if name.starts_with('*') {
        // Hosts of Ingresses can be below a wildcard, so it gets only a certificate that is valid for them.
        names = pairs
            .iter()
            .flat_map(KeyPair::names)
            .filter(|covered| covers(name, covered))
            .collect();
        names.sort_unstable();
        names.dedup();
        names.retain(|covered| !has_narrower_claim(translation, name, covered));
    }
    for name in names {
        let closest = closest_certificates(&pairs, name);
        let mut filters = vec![name.to_owned()];
        if name.starts_with('*') {
            filters.extend(exclusions(translation, name, &pairs)?);
        }
        for pair in &closest {
            if closest.len() > 1 {
                // Only a unit that declares two certificates can combine their key algorithms.
                pair.declare(translation)?;
            }
            translation.crt_list_entry("https.crtlist", &pair.path, &filters);
        }
    }
    Ok(())
}

/// Serves the listener's certificate for a name that the Ingresses own, if no Ingress has a certificate for it.
pub(super) fn replace_certificate(translation: &mut Translation, gateway: &str, name: &str) -> Result<()> {
    let names: Vec<_> = [name.to_owned()].into_iter().chain(parent_wildcard(name)).collect();
    let has_own = names
        .iter()
        .any(|covered| INGRESS_CERTIFICATES.contains(translation, (covered,)));
    let pairs = listener_certificates(translation, gateway, name)?;
    let is_valid = pairs
        .iter()
        .flat_map(KeyPair::names)
        .any(|own| names.iter().any(|covered| covered == own));
    if has_own || !is_valid {
        return Ok(());
    }

    // A host with a client CA may borrow the default certificate.
    let with_ca = CA_HOSTS.all(translation, (names.last().map_or(name, String::as_str),))?;
    if with_ca.iter().any(|ca_host| ca_host.host == name) {
        return Ok(());
    }
    serve_certificates(translation, gateway, name)
}

/// Returns the certificates of the most specific listener for a name.
fn listener_certificates(translation: &mut Translation, gateway: &str, name: &str) -> Result<Arc<Vec<KeyPair>>> {
    for host in with_wildcards(name).chain([String::new()]) {
        if let Some(pairs) = LISTENER_CERTIFICATES.first_shared(translation, (gateway, host))? {
            return Ok(pairs);
        }
    }

    Ok(Arc::default())
}

/// Returns the filters for the hosts below a wildcard that have their own certificates. HAProxy prefers a wildcard's
/// ECDSA certificate to a host's own RSA one, and would lose its client CA too.
fn exclusions(translation: &mut Translation, wildcard: &str, pairs: &[KeyPair]) -> Result<Vec<String>> {
    let with_ca = CA_HOSTS.all(translation, (wildcard,))?;
    let kept = INGRESS_EXCLUSIONS.all(translation, (wildcard,))?;
    let moved = GATEWAY_EXCLUSIONS.all(translation, (wildcard,))?;

    let moved = moved
        .iter()
        .filter(|MovedHost(_, path)| pairs.iter().all(|pair| pair.path != *path))
        .map(|MovedHost(host, _)| host);
    let own = pairs
        .iter()
        .flat_map(KeyPair::names)
        .filter(|host| parent_wildcard(host).is_some_and(|parent| parent == wildcard));
    let hosts = with_ca
        .iter()
        .map(|ca_host| ca_host.host.as_str())
        .chain(kept.iter().chain(moved).map(String::as_str))
        .chain(own);
    let hosts = distinct(hosts.map(str::to_owned).collect());
    if let Some(host) = hosts.get(MAX_EXCLUSIONS) {
        let message = format!(
            "the listener's certificate for {wildcard} can replace that of {host}, because more than {MAX_EXCLUSIONS} \
             hosts under it have their own"
        );
        let hint = "list the route's hosts instead of the wildcard, or give the listener an RSA certificate";
        translation.warn(&Finding::warning(Reason::RouteConflict, message, hint));
    }
    Ok(hosts
        .iter()
        .take(MAX_EXCLUSIONS)
        .map(|host| format!("!{host}"))
        .collect())
}

/// Returns whether any object claims `name`, or a wildcard for it that is narrower than `wildcard`.
fn has_narrower_claim(translation: &mut Translation, wildcard: &str, name: &str) -> bool {
    with_wildcards(name)
        .take_while(|narrower_name| narrower_name != wildcard)
        .any(|narrower_name| {
            ROUTE_CLAIMS.contains(translation, (&narrower_name,))
                || INGRESS_CLAIMS.contains(translation, (&narrower_name,))
        })
}
