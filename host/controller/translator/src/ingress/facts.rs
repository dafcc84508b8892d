//! The facts about hosts that the Ingresses of a namespace share with each other: names, aliases, client CAs and
//! canaries.

use std::collections::{BTreeMap, BTreeSet};

use crate::translation::{Collection, Metadata, Result, Translation, controller_key_name};
use route_model::text;
use route_options::OptionGroup;
use serde::{Deserialize, Serialize};

use super::{
    Spec,
    certificates::{self, CA_HOSTS, CaHost},
    owners::OWNERS,
    parent_wildcard,
    references::References,
};
use crate::options::{CertificateMode, OptionMap, Options};

/// The facts about hosts, by namespace and host.
const HOST_FACTS: Collection<(String, String), HostFact> = Collection::new("ingress-hosts");

/// The set of the hosts that Ingresses name, by namespace, host and `rule` or `tls`.
const HOST_NAMES: Collection<(String, String, String), bool> = Collection::new("ingress-host-names");

/// A setting of one Ingress that concerns all Ingresses of its namespace with the same host.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum HostFact {
    /// Another name of the host.
    Alias(String),
    /// The Secret that verifies its clients.
    Ca(String),
    /// The options with which all its paths require client certificates. They have no CA if one of them is invalid.
    Requirement(Box<Options>),
    /// One of its paths has a canary.
    Canary,
}

/// The facts about one host, the oldest first.
#[derive(Clone, Default)]
pub(crate) struct HostFacts(Vec<HostFact>);

/// The hosts of one namespace.
pub(crate) struct NamespaceHosts<'a> {
    pub(super) namespace: &'a str,
    /// The facts about the hosts of one Ingress's rules.
    known: BTreeMap<&'a str, HostFacts>,
}

/// Emits the hosts and the client CA of an Ingress.
pub(super) fn publish(
    translation: &mut Translation,
    metadata: &Metadata,
    spec: &Spec,
    options: &Options,
) -> Result<()> {
    let namespace = &*metadata.namespace;
    let mut hosts = spec.served_hosts();
    hosts.retain(|host| !host.is_empty());
    let aliases = options.host_aliases.as_deref().unwrap_or_default();
    translation.spend_names(spec.count_certificate_hosts())?;
    let with_tls = spec
        .certificates()
        .flat_map(|(_, hosts)| hosts)
        .map(|host| (host, "tls"));
    for (host, kind) in hosts.iter().map(|host| (&**host, "rule")).chain(with_tls) {
        HOST_NAMES.insert(translation, (namespace, host, kind));
    }
    if let Some(first) = hosts.first() {
        for alias in aliases {
            HostFact::Alias(alias.clone()).emit(translation, namespace, first);
        }
    }

    let Some(secret) = options.client_ca() else {
        return Ok(());
    };
    if !(References { namespace }).has_client_ca(translation, secret)? {
        return Ok(());
    }

    certificates::request_borrowing(translation, namespace, spec)?;
    for host in hosts.iter().chain(aliases) {
        HostFact::Ca(secret.to_owned()).emit(translation, namespace, host);
        if text::is_lower_word(host, 1..=253, ".-") && !host.starts_with(['.', '-']) {
            let ca_host = CaHost {
                host: host.clone(),
                namespace: namespace.to_owned(),
                created: metadata.created().to_owned(),
            };
            CA_HOSTS.emit(translation, (parent_wildcard(host),), &ca_host);
        }
    }
    Ok(())
}

/// Emits the options for client certificates if another controller's key sets them, because those controllers apply
/// them to the whole host.
pub(super) fn publish_client_requirement(
    translation: &mut Translation,
    metadata: &Metadata,
    spec: &Spec,
    options: &Options,
    annotations: &OptionMap,
) {
    let has_key = |name: &str| {
        let mut set = annotations
            .iter()
            .filter(|(_, value)| value.as_str().is_none_or(|text| !text.trim().is_empty()));
        set.any(|(key, _)| controller_key_name(key) == Some(name))
    };
    if !has_key("auth-tls-secret")
        || annotations.contains_key("haptic.rs/client-ca-secret")
        || options.client_certificate == Some(CertificateMode::Off)
    {
        return;
    }

    let mut required = options.only(|name| OptionGroup::ClientCertificate.contains(name));
    if has_key("auth-tls-match-cn") && required.client_subject_pattern.is_none() {
        required.client_ca_secret = None;
    }
    let fact = HostFact::Requirement(Box::new(required));
    for host in spec.served_hosts().iter().filter(|host| !host.is_empty()) {
        fact.emit(translation, &metadata.namespace, host);
    }
}

// === impl HostFact ===

impl HostFact {
    pub(super) fn emit(&self, translation: &mut Translation, namespace: &str, host: &str) {
        HOST_FACTS.emit(translation, (namespace, host), self);
    }
}

// === impl HostFacts ===

impl HostFacts {
    /// Returns whether even a plain Ingress needs a policy on the host.
    fn need_policy(&self) -> bool {
        self.0.iter().any(|fact| !matches!(fact, HostFact::Alias(_)))
    }

    pub(super) fn aliases(&self) -> BTreeSet<String> {
        self.0
            .iter()
            .filter_map(|fact| {
                if let HostFact::Alias(name) = fact {
                    Some(name.clone())
                } else {
                    None
                }
            })
            .collect()
    }

    pub(super) fn client_ca(&self) -> Option<&str> {
        self.0.iter().find_map(|fact| {
            if let HostFact::Ca(secret) = fact {
                Some(&**secret)
            } else {
                None
            }
        })
    }

    pub(super) fn client_requirement(&self) -> Option<&Options> {
        self.0.iter().find_map(|fact| match fact {
            HostFact::Requirement(options) => Some(&**options),
            _ => None,
        })
    }

    pub(super) fn has_canary(&self) -> bool {
        self.0.contains(&HostFact::Canary)
    }
}

// === impl NamespaceHosts ===

impl<'a> NamespaceHosts<'a> {
    /// Reads the facts about the hosts of an Ingress.
    pub(super) fn read(translation: &mut Translation, namespace: &'a str, spec: &'a Spec) -> Result<Self> {
        let mut known = BTreeMap::new();
        for host in spec.hosts().collect::<BTreeSet<_>>() {
            known.insert(host, HostFacts(HOST_FACTS.all(translation, (namespace, host))?));
        }
        Ok(Self { namespace, known })
    }

    pub(super) fn has_facts(&self) -> bool {
        self.known.values().any(|facts| !facts.0.is_empty())
    }

    pub(super) fn for_namespace(namespace: &'a str) -> Self {
        Self {
            namespace,
            known: BTreeMap::new(),
        }
    }

    pub(super) fn any_requires_clients(&self) -> bool {
        self.known.values().any(|facts| facts.client_requirement().is_some())
    }

    pub(super) fn any_needs_policy(&self) -> bool {
        self.known.values().any(HostFacts::need_policy)
    }

    pub(super) fn facts(&self, translation: &mut Translation, host: &str) -> Result<HostFacts> {
        match self.known.get(host) {
            Some(facts) => {
                translation.spend_names(facts.0.len())?;
                Ok(facts.clone())
            }
            None => HOST_FACTS.all(translation, (self.namespace, host)).map(HostFacts),
        }
    }

    /// Returns whether an Ingress of the namespace has a certificate for the host.
    pub(super) fn has_tls(&self, translation: &mut Translation, host: &str) -> Result<bool> {
        Ok(self.is_named(translation, host, "tls")? || self.is_named(translation, &parent_wildcard(host), "tls")?)
    }

    /// Returns whether no rule of the namespace has the name, and no other namespace owns it.
    pub(super) fn is_available(&self, translation: &mut Translation, host: &str) -> Result<bool> {
        let owner = OWNERS.first_shared(translation, (host,))?;
        Ok(!self.is_named(translation, host, "rule")? && owner.is_none_or(|owner| owner.admits(self.namespace)))
    }

    pub(super) fn filter_available(
        &self,
        translation: &mut Translation,
        names: impl Iterator<Item = String>,
    ) -> Result<Vec<String>> {
        names
            .filter_map(|name| {
                self.is_available(translation, &name)
                    .map(|is_available| is_available.then_some(name))
                    .transpose()
            })
            .collect()
    }

    fn is_named(&self, translation: &mut Translation, host: &str, kind: &str) -> Result<bool> {
        let keys = HOST_NAMES.keys(translation, (self.namespace, host, kind))?;
        Ok(!keys.is_empty())
    }
}
