//! The certificates of listeners, and the names that each one serves.

use crate::secrets::{Certificate, declare_certificate};
use crate::translation::{Collection, Reason, Result, Translation};
use route_model::text;
use serde::{Deserialize, Serialize};

use serde_json::json;

use super::{ListenerReport, ObjectListeners, alpn};
use crate::gateway::{
    certificates::check_key_pair,
    conditions::Problem,
    objects::{Listener, ListenerMode},
    permissions::{Referrer, with_wildcards},
    ports::GatewayPort,
    sharing::publish_certificates,
    tenants,
};

/// The default certificates, by Gateway, port, mode and rank: 0 without a host name, 1 with a wildcard.
const DEFAULT_CERTIFICATES: Collection<(String, u64, ListenerMode, u64), DefaultCertificate> =
    Collection::new("gateway-default-certificates");

/// The set of the names in the certificates of each HTTPS listener without a host name, by its ID.
const CERTIFIED_NAMES: Collection<(String, String), bool> = Collection::new("_gateway-certified-names");

/// The number of names that one entry of a crt-list can exclude.
pub(crate) const MAX_EXCLUSIONS: usize = 100;

#[derive(Clone, PartialEq, Serialize)]
struct DefaultCertificate {
    path: String,
    /// The ALPN protocols of its listener.
    protocols: Option<String>,
}

/// A usable certificate of a listener.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct KeyPair {
    /// The field that refers to the Secret, and its namespace and name.
    secret: [String; 3],
    pub(crate) path: String,
    names: Vec<String>,
}

/// Returns the certificates that list `name`. Falls back to those that list its wildcard, and then to the first one.
pub(crate) fn closest_certificates<'a>(pairs: &'a [KeyPair], name: &str) -> Vec<&'a KeyPair> {
    let pairs_with_name = |name: String| {
        pairs
            .iter()
            .filter(|pair| pair.names.contains(&name))
            .collect::<Vec<_>>()
    };
    let found = with_wildcards(name)
        .take(2)
        .map(pairs_with_name)
        .find(|found| !found.is_empty());
    found.unwrap_or_else(|| pairs.iter().take(1).collect())
}

/// Returns whether an HTTPS listener without a host name has a certificate for a name. For the empty name, which stands
/// for all hosts, any certificate counts.
pub(crate) fn has_certificate_for(translation: &mut Translation, listener: &str, name: &str) -> bool {
    if name.is_empty() {
        return CERTIFIED_NAMES.contains(translation, (listener,));
    }

    with_wildcards(name)
        .take(2)
        .any(|name| CERTIFIED_NAMES.contains(translation, (listener, name)))
}

// === impl KeyPair ===

impl KeyPair {
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        let is_host = |name: &&str| text::is_lower_word(name.strip_prefix("*.").unwrap_or(name), 1..=253, "._-");
        self.names.iter().map(String::as_str).filter(is_host)
    }

    /// Declares the certificate in the current unit too.
    pub(crate) fn declare(&self, translation: &mut Translation) -> Result<()> {
        let [field, namespace, name] = &self.secret;
        declare_certificate(translation, field, namespace, name).map(drop)
    }
}

// === impl ObjectListeners ===

impl ObjectListeners<'_> {
    /// Declares the certificates of the listeners that are accepted and terminate TLS.
    pub(super) fn add_certificates(
        &self,
        translation: &mut Translation,
        checked: &mut [(&Listener, Option<GatewayPort>, ListenerReport)],
    ) -> Result<()> {
        let referrer = Referrer {
            kind: self.owner.kind(),
            namespace: &self.owner.1,
        };
        let mut terminating_listeners = Vec::new();
        for (listener, port, report) in checked {
            let Some(port) = port
                .as_ref()
                .filter(|_| report.rejected.is_none() && listener.mode().terminates_tls())
            else {
                continue;
            };
            let mut secrets = Vec::new();
            for reference in &listener.tls.certificate_refs {
                let key_pair = check_key_pair(translation, referrer, reference, Reason::InvalidCertificateRef)?;
                report.unresolved = key_pair.problem.or(report.unresolved.take());
                let namespace = reference.namespace_or(referrer.namespace);
                let name = &reference.name;
                let field = format!("listener {}: Secret {namespace}/{name}", listener.name);
                // A Secret with unusable content is still requested, because its last valid version is used instead.
                secrets.extend(key_pair.exists.then(|| [field, namespace.to_owned(), name.clone()]));
            }
            terminating_listeners.push((*listener, port, report, secrets));
        }
        for (listener, port, report, secrets) in terminating_listeners {
            let mut loaded = Vec::new();
            for secret in secrets {
                let [field, namespace, name] = &secret;
                let found = declare_certificate(translation, field, namespace, name)?;
                loaded.extend(found.map(|Certificate { path, names }| KeyPair { secret, path, names }));
            }
            // A listener on the shared port needs no certificate, because the Ingresses' default one applies.
            if (loaded.is_empty() && port.shared.is_none()) || loaded.len() < listener.tls.certificate_refs.len() {
                let message = "the listener has no usable certificate; see tls.certificateRefs and the Events";
                report
                    .unresolved
                    .get_or_insert(Problem::new(Reason::InvalidCertificateRef, message));
                report.valid &= !loaded.is_empty();
            }

            if listener.mode() == ListenerMode::Https && listener.hostname.is_empty() {
                for name in loaded.iter().flat_map(KeyPair::names) {
                    CERTIFIED_NAMES.insert(translation, (&report.id, name));
                }
            }
            if port.shared.is_some() {
                publish_certificates(translation, self.id, &listener.hostname, &loaded);
            } else {
                self.add_crt_list_entries(translation, listener, port, &loaded)?;
            }
        }
        Ok(())
    }

    /// Adds the listener's certificates to its crt-list. The best-matching certificates get the listener's host name as
    /// an SNI filter. Each certificate also gets those of its own names for which this is the most specific listener.
    fn add_crt_list_entries(
        &self,
        translation: &mut Translation,
        listener: &Listener,
        port: &GatewayPort,
        loaded: &[KeyPair],
    ) -> Result<()> {
        let host = &listener.hostname;
        let mode = listener.mode();
        let protocols = alpn::protocols(listener);
        let closest = if host.is_empty() {
            Vec::new()
        } else {
            closest_certificates(loaded, host)
        };
        let mut served = Vec::new();
        for pair in loaded {
            let mut names = Vec::from_iter(
                closest
                    .iter()
                    .any(|other| other.path == pair.path)
                    .then(|| host.clone()),
            );
            for name in pair.names().filter(|name| name != host) {
                if self.is_closest(translation, listener, name)? {
                    names.push(name.to_owned());
                }
            }
            served.push(names);
        }
        for (index, (KeyPair { path, .. }, names)) in loaded.iter().zip(&served).enumerate() {
            // HAProxy prefers a wildcard's ECDSA certificate to a host's own RSA one.
            let is_covered = |name: &&String| {
                with_wildcards(name)
                    .nth(1)
                    .is_some_and(|wildcard| names.contains(&wildcard))
            };
            let mut gateway_hosts = Vec::new();
            for wildcard in names
                .iter()
                .filter(|name| self.host_conflicts.is_some() && name.starts_with('*'))
            {
                gateway_hosts.extend(tenants::sets::own_hosts(translation, self.id, port.number, wildcard)?);
            }
            let own = served
                .iter()
                .flatten()
                .filter(|name| !names.contains(name))
                .filter(is_covered);
            let others = gateway_hosts.iter().chain(own);
            let exclusions = others.take(MAX_EXCLUSIONS).map(|name| format!("!{name}"));
            if !names.is_empty() {
                let filters: Vec<_> = names.iter().cloned().chain(exclusions).collect();
                let list = format!("{}_{}.crtlist", port.files, mode.name());
                if let Some(protocols) = &protocols {
                    let entry = json!({ "list": list, "pem": path, "sni": filters, "protocols": protocols });
                    translation.include("_gateway-alpn-entry", json!({ "entry": entry }))?;
                } else {
                    translation.crt_list_entry(&list, path, &filters);
                }
            }
            // A wildcard in a crt-list covers one label, so deeper names depend on the default certificate.
            if index == 0 && (host.is_empty() || host.starts_with("*.")) {
                let key = (self.id, port.number, mode, u8::from(!host.is_empty()));
                let default = DefaultCertificate {
                    path: path.clone(),
                    protocols: protocols.clone(),
                };
                DEFAULT_CERTIFICATES.emit(translation, key, &default);
            }
        }
        Ok(())
    }

    /// Returns whether the listener covers a name, and no listener of its port covers it more specifically.
    fn is_closest(&self, translation: &mut Translation, listener: &Listener, name: &str) -> Result<bool> {
        let candidates: Vec<_> = with_wildcards(name).chain([String::new()]).collect();
        let Some(own) = candidates.iter().position(|candidate| *candidate == listener.hostname) else {
            return Ok(false);
        };
        for candidate in &candidates[..own] {
            if self.find_owner(translation, listener, candidate)?.is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
