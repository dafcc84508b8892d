//! The crt-list entries of a certificate. A host with a client CA needs one of its own.

use std::collections::BTreeMap;

use crate::translation::{
    Certificate, Collection, Finding, Metadata, Query, Reason, Result, Translation, distinct, pair,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Spec, facts::NamespaceHosts, owners, parent_wildcard};

/// The hosts with a client CA, by the wildcard directly above them.
pub(crate) const CA_HOSTS: Collection<(String,), CaHost> = Collection::new("ingress-ca-hosts");

/// The number of names that one entry excludes.
const MAX_EXCLUSIONS: usize = 100;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CertificateInput {
    metadata: Metadata,
    /// The names that the certificate is for.
    names: Vec<String>,
    /// The names in the certificate, if it also serves the rules' hosts that no entry of `spec.tls` lists.
    subjects: Vec<String>,
    spec: Option<Spec>,
    /// The aliases and redirecting names, each with the host whose certificate it needs.
    extra_hosts: BTreeMap<String, String>,
}

#[derive(Serialize)]
pub(crate) struct CrtListEntry {
    /// The SNI filters. With a CA, the first is its only host.
    sni: Vec<String>,
    ca: Option<String>,
}

/// A host without an entry in `spec.tls`, and the namespace and name of the Secret for it.
#[derive(Serialize)]
pub(super) struct BorrowedCertificate(pub(super) String, pub(super) [String; 2]);

/// A host with a client CA, and the namespace and creation time of its Ingress.
#[derive(Serialize, Deserialize)]
pub(crate) struct CaHost {
    pub(crate) host: String,
    pub(super) namespace: String,
    pub(super) created: String,
}

pub(crate) fn entries(
    translation: &mut Translation,
    CertificateInput {
        metadata,
        mut names,
        subjects,
        spec,
        extra_hosts,
    }: CertificateInput,
) -> Result<Vec<CrtListEntry>> {
    let hosts = NamespaceHosts::for_namespace(&metadata.namespace);
    if let Some(spec) = &spec {
        let candidates = spec.count_certificate_hosts() + names.len() + subjects.len();
        translation.spend_comparisons(spec.hosts().count() + extra_hosts.len(), candidates)?;
    }

    // An entry without hosts has the names in its certificate, which no Ingress has claimed.
    let listed: Vec<&str> = spec
        .iter()
        .flat_map(Spec::certificates)
        .flat_map(|(_, hosts)| hosts)
        .collect();
    if spec.is_some() && !names.is_empty() {
        remove_foreign_names(translation, &metadata.namespace, &listed, &mut names)?;
        if names.is_empty() {
            return Ok(Vec::new());
        }
    }

    let covered: Vec<_> = spec
        .iter()
        .flat_map(Spec::hosts)
        .filter(|host| !host.is_empty() && names.contains(&parent_wildcard(host)))
        .collect();
    for host in covered {
        if hosts.facts(translation, host)?.client_ca().is_some() {
            names.push(host.to_owned());
        }
    }
    let is_subject = |host: &&str| is_valid_for(&subjects, host);
    for (spec, host) in spec
        .iter()
        .flat_map(|spec| spec.hosts().filter(is_subject).map(move |host| (spec, host)))
    {
        // A host with a client CA is skipped, because `borrow` selects its certificate.
        if secret_for(spec, host).is_none()
            && !hosts.has_tls(translation, host)?
            && hosts.facts(translation, host)?.client_ca().is_none()
        {
            names.push(host.to_owned());
        }
    }
    if !subjects.is_empty() {
        leave_to_default(translation, &hosts, &subjects, &mut names)?;
        if names.is_empty() {
            return Ok(Vec::new());
        }
    }
    let extras: Vec<_> = extra_hosts
        .into_iter()
        .filter(|(_, host)| names.contains(host) || names.contains(&parent_wildcard(host)))
        .collect();
    names.extend(extras.into_iter().map(|(extra, _)| extra));
    let mut entries = Vec::new();
    let mut plain = Vec::new();
    for name in distinct(names) {
        match hosts.facts(translation, &name)?.client_ca().map(str::to_owned) {
            None => plain.push(name),
            ca => entries.push(CrtListEntry {
                sni: with_exclusions(translation, &metadata, vec![name])?,
                ca,
            }),
        }
    }
    if !plain.is_empty() || entries.is_empty() {
        entries.push(CrtListEntry {
            sni: with_exclusions(translation, &metadata, plain)?,
            ca: None,
        });
    }
    Ok(entries)
}

fn remove_foreign_names(
    translation: &mut Translation,
    namespace: &str,
    listed: &[&str],
    names: &mut Vec<String>,
) -> Result<()> {
    for name in std::mem::take(names) {
        if listed.contains(&name.as_str()) || owners::may_certify(translation, namespace, &name)? {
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
    let setting = translation.value(Query::setting("default_certificate"));
    let Some((namespace, name)) = default_secret(&setting).filter(|secret| exists(translation, *secret)) else {
        return Ok(None);
    };
    translation.get(Query::certificate("the default certificate", namespace, name))
}

/// Removes the names that this certificate does not cover but the default certificate does, so that they get the
/// default one, as in ingress-nginx.
fn leave_to_default(
    translation: &mut Translation,
    hosts: &NamespaceHosts<'_>,
    subjects: &[String],
    names: &mut Vec<String>,
) -> Result<()> {
    // A wildcard is kept, because the certificate may list the hosts below it individually.
    let is_foreign = |name: &String| !name.starts_with('*') && !is_valid_for(subjects, name);
    if !names.iter().any(is_foreign) {
        return Ok(());
    }
    let Some(default) = read_default(translation)? else {
        return Ok(());
    };
    for name in std::mem::take(names) {
        let is_left = is_foreign(&name) && is_valid_for(&default.names, &name);
        if !is_left || hosts.facts(translation, &name)?.client_ca().is_some() {
            names.push(name);
        }
    }
    Ok(())
}

fn is_valid_for(subjects: &[String], host: &str) -> bool {
    subjects
        .iter()
        .any(|name| name == host || *name == parent_wildcard(host))
}

/// Returns the namespace and the name in the setting `default_certificate`.
fn default_secret(setting: &Value) -> Option<(&str, &str)> {
    setting["namespace"]
        .as_str()
        .zip(setting["name"].as_str().filter(|name| !name.is_empty()))
}

fn exists(translation: &mut Translation, (namespace, name): (&str, &str)) -> bool {
    !translation
        .value(Query::object("secrets", &[namespace, name]).field(&["metadata", "name"]))
        .is_null()
}

/// Finds the certificates for hosts with a client CA: that of another Ingress of the namespace, or the default one.
pub(super) fn borrow(
    translation: &mut Translation,
    namespace: &str,
    spec: &Spec,
    hosts: &[String],
) -> Result<Vec<BorrowedCertificate>> {
    translation.spend_comparisons(hosts.len(), spec.count_certificate_hosts())?;
    let mut borrowed = Vec::new();
    let lacking: Vec<_> = hosts.iter().filter(|host| secret_for(spec, host).is_none()).collect();
    if lacking.is_empty() {
        return Ok(borrowed);
    }
    let others: Vec<Value> = translation.get(Query::objects("ingresses", &[namespace]).field(&["spec"]))?;
    let others: Vec<_> = others.iter().filter_map(Spec::parse).collect();
    translation.spend_comparisons(lacking.len(), others.iter().map(Spec::count_certificate_hosts).sum())?;
    let default = translation.value(Query::setting("default_certificate"));
    let default = default_secret(&default);
    for host in lacking {
        let source = others
            .iter()
            .find_map(|other| secret_for(other, host))
            .map(|name| (namespace, name))
            .or(default);
        if let Some((namespace, name)) = source.filter(|secret| exists(translation, *secret)) {
            borrowed.push(BorrowedCertificate(host.clone(), pair(namespace, name)));
        } else {
            let message =
                format!("host {host} cannot request client certificates, because it has no server certificate");
            let hint = "add the host to spec.tls, or set default_certificate; until then clients without a certificate \
                are rejected";
            translation.warn(&Finding::warning(Reason::UnresolvedReference, message, hint));
        }
    }
    Ok(borrowed)
}

fn secret_for<'a>(spec: &'a Spec, host: &str) -> Option<&'a str> {
    let wildcard = parent_wildcard(host);
    let covering = spec
        .certificates()
        .filter(|(_, names)| names.contains(&host) || names.contains(&&*wildcard));
    covering
        .filter_map(|(tls, _)| tls.secret_name.as_str())
        .find(|name| !name.is_empty())
}

/// Excludes the older hosts of other namespaces that have a client CA. HAProxy prefers a wildcard's ECDSA certificate
/// to a host's own RSA one, and with it the wildcard's CA.
fn with_exclusions(translation: &mut Translation, metadata: &Metadata, names: Vec<String>) -> Result<Vec<String>> {
    let mut filters = names.clone();
    for wildcard in names.iter().filter(|name| name.starts_with("*.")) {
        let others = CA_HOSTS.all(translation, (wildcard,))?;
        let older = others
            .iter()
            .filter(|other| other.namespace != metadata.namespace && *other.created < *metadata.created());
        filters.extend(
            older
                .take(MAX_EXCLUSIONS / names.len())
                .map(|other| format!("!{}", other.host)),
        );
    }
    Ok(filters)
}
