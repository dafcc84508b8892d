//! The certificates of shared listeners. They serve only names that their Gateway holds, so that a listener never
//! changes the handshake for the host of an Ingress.

use serde_json::{Value, json};
use translation::{Query, Result, Translation};

use super::claims::{INGRESS_CLAIMS, ROUTE_CLAIMS};
use crate::{
    listeners::{KeyPair, MAX_EXCLUSIONS, closest_certificates},
    permissions::{covers, with_wildcards},
};

const OFFERS: &str = "_gateway-shared-certificates";

pub(crate) fn offer_certificates(translation: &mut Translation, gateway: &str, host: &str, pairs: &[KeyPair]) {
    translation.emit(OFFERS, json!([gateway, host]), json!(pairs));
}

/// Adds the certificates for a name to those of the Ingresses.
pub(super) fn serve_certificates(translation: &mut Translation, gateway: &str, name: &str) -> Result<()> {
    let hosts = with_wildcards(name).chain([String::new()]);
    let offers =
        hosts.map(|host| translation.get::<Option<Vec<KeyPair>>>(Query::first(OFFERS, json!([gateway, host]))));
    let offers: Vec<_> = offers.collect::<Result<_>>()?;
    translation.wait()?;
    let pairs = offers.into_iter().flatten().next().unwrap_or_default();
    let mut names = vec![name];
    if name.starts_with('*') {
        // Hosts of Ingresses can be below a wildcard, so it gets only a certificate that is valid for them.
        names = pairs.iter().flat_map(KeyPair::names).filter(|it| covers(name, it)).collect();
        names.sort_unstable();
        names.dedup();
        names.retain(|it| !has_closer_claim(translation, name, it));
    }
    translation.wait()?;
    for name in names {
        let closest = closest_certificates(&pairs, name);
        let mut filters = vec![name.to_owned()];
        if name.starts_with('*') {
            // HAProxy prefers a wildcard's ECDSA certificate to a host's own RSA one, and would lose its client CA too.
            let with_ca: Vec<Value> = translation.get(Query::collected("ingress-ca-hosts", json!([name])))?;
            let is_below = |host: &&str| with_wildcards(host).nth(1).is_some_and(|wildcard| wildcard == name);
            let own = pairs.iter().flat_map(KeyPair::names).filter(|host| *host != name).filter(is_below);
            let hosts = with_ca.iter().filter_map(|it| it["host"].as_str()).chain(own);
            filters.extend(hosts.take(MAX_EXCLUSIONS).map(|host| format!("!{host}")));
        }
        for pair in &closest {
            if closest.len() > 1 {
                // Only a unit that declares two certificates can combine their key algorithms.
                translation.value(pair.declaration());
            }
            translation.crt_list_entry("https.crtlist", &pair.path, &filters);
        }
    }
    Ok(())
}

/// Returns whether any object claims `name`, or a wildcard for it that is narrower than `wildcard`.
fn has_closer_claim(translation: &mut Translation, wildcard: &str, name: &str) -> bool {
    with_wildcards(name).take_while(|it| it != wildcard).any(|closer| {
        [ROUTE_CLAIMS, INGRESS_CLAIMS]
            .iter()
            .any(|claims| !translation.value(Query::first(claims, json!([closer]))).is_null())
    })
}
