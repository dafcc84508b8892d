//! The crt-list entries of a certificate. A host with a client CA needs one of its own.

mod index;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use self::index::DependentNames;
pub(super) use self::index::TlsIndex;
use super::{
    Spec,
    facts::NamespaceHosts,
    neighbours::{self, NeighbourIndex},
    owners, parent_wildcard,
};
use crate::{
    secrets::{Certificate, declare_certificate},
    translation::{
        Collection, Finding, Metadata, Reason, Resource, Result, Translation, distinct, settings::DEFAULT_CERTIFICATE,
    },
};

/// The hosts with a client CA, by the wildcard directly above them.
pub(crate) const CA_HOSTS: Collection<(String,), CaHost> = Collection::new("ingress-ca-hosts");

/// The number of names that one entry can exclude.
const MAX_EXCLUSIONS: usize = 100;

/// The hosts of an Ingress that its certificates may serve besides their own.
pub(crate) struct CertificateHosts<'a> {
    metadata: &'a Metadata,
    tls: TlsIndex<'a>,
    rule_hosts: DependentNames<'a>,
    /// The aliases and redirecting names.
    extra_hosts: DependentNames<'a>,
}

#[derive(Serialize)]
pub(crate) struct CrtListEntry {
    /// The SNI filters. With a CA, the first is its only host.
    pub(super) sni: Vec<String>,
    pub(super) ca: Option<String>,
}

/// A host without an entry in `spec.tls`, and the namespace and name of the Secret for it.
#[derive(Serialize)]
pub(super) struct BorrowedCertificate(pub(super) String, pub(super) [String; 2]);

/// A host with a client CA, and the namespace and creation time of its Ingress.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct CaHost {
    pub(crate) host: String,
    pub(super) namespace: String,
    pub(super) created: String,
}

/// Returns the entries of a certificate for some names. `subjects` are the names in the certificate, if it also serves the
/// rules' hosts that no entry of `spec.tls` lists.
pub(crate) fn entries(
    translation: &mut Translation,
    ingress: &CertificateHosts<'_>,
    mut names: Vec<String>,
    subjects: &[String],
) -> Result<Vec<CrtListEntry>> {
    let namespace = &ingress.metadata.namespace;
    let hosts = NamespaceHosts::for_namespace(namespace);

    // An entry without hosts has the names in its certificate, which no Ingress has claimed.
    if !names.is_empty() {
        remove_foreign_names(translation, namespace, &ingress.tls, &mut names)?;
        if names.is_empty() {
            return Ok(Vec::new());
        }
    }

    for host in ingress.rule_hosts.below(translation, &names)? {
        if hosts.facts(translation, host)?.client_ca().is_some() {
            names.push(host.to_owned());
        }
    }

    for host in ingress.rule_hosts.covered_by(translation, subjects)? {
        // A host with a client CA is skipped, because `borrow` selects its certificate.
        if !ingress.tls.has_secret_for(host)
            && !hosts.has_tls(translation, host)?
            && hosts.facts(translation, host)?.client_ca().is_none()
        {
            names.push(host.to_owned());
        }
    }
    if !subjects.is_empty() {
        leave_to_default(translation, &hosts, subjects, &mut names)?;
        if names.is_empty() {
            return Ok(Vec::new());
        }
    }

    let extra_hosts = ingress.extra_hosts.covered_by(translation, &names)?;
    names.extend(extra_hosts.into_iter().map(str::to_owned));
    split_by_client_ca(translation, ingress.metadata, names)
}

/// Returns one entry for each name with a client CA or with exclusions, and one for all others.
fn split_by_client_ca(
    translation: &mut Translation,
    metadata: &Metadata,
    names: Vec<String>,
) -> Result<Vec<CrtListEntry>> {
    let hosts = NamespaceHosts::for_namespace(&metadata.namespace);
    let mut entries = Vec::new();
    let mut plain = Vec::new();
    for name in distinct(names) {
        let ca = hosts.facts(translation, &name)?.client_ca().map(str::to_owned);
        let exclusions = exclusions(translation, metadata, &name)?;
        if ca.is_none() && exclusions.is_empty() {
            plain.push(name);
        } else {
            let sni = std::iter::once(name).chain(exclusions).collect();
            entries.push(CrtListEntry { sni, ca });
        }
    }

    if !plain.is_empty() || entries.is_empty() {
        entries.push(CrtListEntry { sni: plain, ca: None });
    }
    Ok(entries)
}

fn remove_foreign_names(
    translation: &mut Translation,
    namespace: &str,
    tls: &TlsIndex<'_>,
    names: &mut Vec<String>,
) -> Result<()> {
    for name in std::mem::take(names) {
        if tls.lists(&name) || owners::may_certify(translation, namespace, &name)? {
            names.push(name);
        } else {
            let message = format!("the certificate is not used for {name}, which belongs to another namespace");
            translation.warn(&Finding::warning(
                Reason::RouteConflict,
                message,
                "list its hosts in spec.tls",
            ));
        }
    }
    Ok(())
}

/// Returns whether the certificate of the setting `default_certificate` has a name.
pub(super) fn is_name_of_default(translation: &mut Translation, name: &str) -> Result<bool> {
    Ok(read_default(translation)?.is_some_and(|default| default.names.iter().any(|own| own == name)))
}

/// Returns whether the certificate of the setting `default_certificate` is valid for a host.
pub(super) fn default_covers(translation: &mut Translation, host: &str) -> Result<bool> {
    Ok(read_default(translation)?.is_some_and(|default| is_valid_for(&default.names, host)))
}

fn read_default(translation: &mut Translation) -> Result<Option<Certificate>> {
    let setting = DEFAULT_CERTIFICATE.get(translation)?;
    let Some([namespace, name]) = setting.secret() else {
        return Ok(None);
    };
    declare_certificate(translation, "the default certificate", namespace, name)
}

/// Removes the names that this certificate does not cover but the default certificate does, so that they get the
/// default one, as in ingress-nginx.
fn leave_to_default(
    translation: &mut Translation,
    hosts: &NamespaceHosts<'_>,
    subjects: &[String],
    names: &mut Vec<String>,
) -> Result<()> {
    let subjects: BTreeSet<_> = subjects.iter().collect();
    // A wildcard is kept, because the certificate may list the hosts below it individually.
    let is_foreign = |name: &String| {
        !name.starts_with('*') && !subjects.contains(name) && !subjects.contains(&parent_wildcard(name))
    };
    if !names.iter().any(is_foreign) {
        return Ok(());
    }
    let Some(default) = read_default(translation)? else {
        return Ok(());
    };

    translation.spend_comparisons(names.len(), default.names.len())?;
    for name in std::mem::take(names) {
        let is_left = is_foreign(&name) && is_valid_for(&default.names, &name);
        if !is_left || hosts.facts(translation, &name)?.client_ca().is_some() {
            names.push(name);
        }
    }
    Ok(())
}

fn is_valid_for(subjects: &[String], host: &str) -> bool {
    let wildcard = parent_wildcard(host);
    subjects.iter().any(|name| name == host || *name == wildcard)
}

/// Requests the index that [`borrow`] needs for an Ingress with a client CA.
pub(super) fn request_borrowing(translation: &mut Translation, namespace: &str, spec: &Spec) -> Result<()> {
    let tls = TlsIndex::new(translation, spec)?;

    // A wildcard loses its entry if another namespace has the certificate for it.
    if spec
        .hosts()
        .any(|host| host.starts_with('*') || !tls.has_secret_for(host))
    {
        NeighbourIndex::Secrets.request(translation, namespace);
    }
    Ok(())
}

/// Finds the certificates for hosts with a client CA: that of another Ingress of the namespace, or the default one.
pub(super) fn borrow(
    translation: &mut Translation,
    namespace: &str,
    tls: &TlsIndex<'_>,
    hosts: &[String],
) -> Result<Vec<BorrowedCertificate>> {
    let mut borrowed = Vec::new();
    for host in hosts.iter().filter(|host| !tls.has_secret_for(host)) {
        if let Some(secret) = secret_to_borrow(translation, namespace, host)? {
            borrowed.push(BorrowedCertificate(host.clone(), secret));
            continue;
        }

        let message = format!("host {host} cannot request client certificates, because it has no server certificate");
        let hint = "add the host to spec.tls, or set default_certificate; until then clients without a certificate \
            are rejected";
        translation.warn(&Finding::warning(Reason::UnresolvedReference, message, hint));
    }
    Ok(borrowed)
}

/// Returns the namespace and the name of the Secret for a host, if it exists.
fn secret_to_borrow(translation: &mut Translation, namespace: &str, host: &str) -> Result<Option<[String; 2]>> {
    let listed = neighbours::secret_for(translation, namespace, host)?;
    let default = DEFAULT_CERTIFICATE.get(translation)?;
    let Some(key) = listed.as_deref().map(|name| [namespace, name]).or(default.secret()) else {
        return Ok(None);
    };

    let exists = translation.exists(Resource::Secrets, &key)?;
    Ok(exists.then(|| key.map(str::to_owned)))
}

/// Returns the filters that exclude the older hosts of other namespaces with a client CA from a wildcard. HAProxy prefers
/// a wildcard's ECDSA certificate to a host's own RSA one, and with it the wildcard's CA.
fn exclusions(translation: &mut Translation, metadata: &Metadata, name: &str) -> Result<Vec<String>> {
    if !name.starts_with("*.") {
        return Ok(Vec::new());
    }

    let others = CA_HOSTS.all(translation, (name,))?;
    let mut older = others
        .iter()
        .filter(|other| other.namespace != metadata.namespace && *other.created < *metadata.created())
        .map(|other| format!("!{}", other.host));
    let filters = older.by_ref().take(MAX_EXCLUSIONS).collect();

    if older.next().is_some() {
        let message = format!(
            "{name} covers more than {MAX_EXCLUSIONS} hosts of other namespaces with a client CA; \
             an ECDSA certificate keeps the further ones from requesting client certificates"
        );
        let hint = "list the hosts in spec.tls instead of the wildcard";
        translation.warn(&Finding::warning(Reason::LimitExceeded, message, hint));
    }
    Ok(filters)
}

// === impl CertificateHosts ===

impl<'a> CertificateHosts<'a> {
    /// `extra_hosts` has the aliases and redirecting names, each with the host whose certificate it needs.
    pub(crate) fn new(
        translation: &mut Translation,
        metadata: &'a Metadata,
        spec: &'a Spec,
        extra_hosts: &'a BTreeMap<String, String>,
    ) -> Result<Self> {
        Ok(Self {
            tls: TlsIndex::new(translation, spec)?,
            rule_hosts: DependentNames::new(spec.named_hosts().map(|host| (host, host))),
            ..Self::without_rules(metadata, extra_hosts)
        })
    }

    /// Returns the hosts for a borrowed certificate, which serves no other rule.
    pub(crate) fn without_rules(metadata: &'a Metadata, extra_hosts: &'a BTreeMap<String, String>) -> Self {
        let extra_hosts = extra_hosts.iter().map(|(name, host)| (name.as_str(), host.as_str()));
        Self {
            metadata,
            tls: TlsIndex::default(),
            rule_hosts: DependentNames::default(),
            extra_hosts: DependentNames::new(extra_hosts),
        }
    }
}
