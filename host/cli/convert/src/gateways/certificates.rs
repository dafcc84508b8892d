//! Finds the certificate of a host among the `spec.tls` of all Ingresses.

use std::collections::BTreeMap;

use route_options::OptionName;

use crate::{ObjectName, SourceIngress, metadata, objects::with_wildcards};

pub(super) struct CertificateIndex<'a> {
    sources: &'a [SourceIngress],
    /// The Ingresses that list a name, with their Secrets. The oldest comes first.
    listings: BTreeMap<&'a str, Vec<(usize, ObjectName)>>,
    /// The aliases and redirecting names, each with the host whose certificate it needs.
    aliases: BTreeMap<&'a str, &'a str>,
}

pub(super) struct HostCertificate {
    /// The name under which a listener can request the certificate.
    pub(super) name: String,
    pub(super) source: usize,
    pub(super) secret: ObjectName,
}

/// Reports the hosts that a certificate may serve by its own names. The converter does not read certificates.
pub(super) fn report_unlisted_hosts(source: &mut SourceIngress, has_listener: impl Fn(&str) -> bool) {
    let SourceIngress {
        ingress,
        outline,
        rules,
        attempt_remarks,
        ..
    } = source;
    // An issuer puts only the listed hosts into a certificate.
    let is_issued = metadata::has_issuer(ingress) || metadata::has_default_issuer(ingress);
    let is_nginx = outline.plain.has(OptionName::LikeNginx) && !is_issued;
    let Some(certificate) = outline
        .certificates
        .iter()
        .find(|certificate| is_nginx || certificate.hosts.is_empty())
    else {
        return;
    };
    for host in rules.iter().map(|rule| &rule.host).filter(|host| !has_listener(host)) {
        attempt_remarks.unconverted.insert(format!(
            "the certificate for {host}, which spec.tls does not list; add a listener if Secret {} is valid for it",
            certificate.secret().name
        ));
    }
}

impl<'a> CertificateIndex<'a> {
    pub(super) fn new(sources: &'a [SourceIngress]) -> Self {
        let mut all = Self {
            sources,
            listings: BTreeMap::new(),
            aliases: BTreeMap::new(),
        };
        for (index, SourceIngress { outline, .. }) in sources.iter().enumerate() {
            for certificate in &outline.certificates {
                for host in &certificate.hosts {
                    all.listings
                        .entry(host)
                        .or_default()
                        .push((index, certificate.secret()));
                }
            }
            for (alias, host) in outline
                .plan
                .annotated
                .iter()
                .flat_map(|annotated| &annotated.extra_hosts)
            {
                all.aliases.entry(alias).or_insert(host);
            }
        }
        all
    }

    /// Returns the certificate for a host of the Ingress `user`.
    pub(super) fn find(&self, host: &str, user: usize) -> Option<HostCertificate> {
        let from_aliased_host = || {
            let found = self.find_listed(self.aliases.get(host)?, user)?;
            Some(HostCertificate {
                name: host.to_owned(),
                ..found
            })
        };
        self.find_listed(host, user).or_else(from_aliased_host)
    }

    fn find_listed(&self, host: &str, user: usize) -> Option<HostCertificate> {
        // The wildcard of a certificate matches exactly one label.
        let (name, listings) = with_wildcards(host)
            .take(2)
            .find_map(|name| self.listings.get_key_value(&*name))?;
        let namespace = &self.sources[user].ingress.name.namespace;
        // Each namespace has its own copy of a wildcard certificate.
        let own = listings
            .iter()
            .find(|(_, secret)| *name != host && secret.namespace == *namespace);
        let (first, secret) = own.unwrap_or(&listings[0]);
        // Of the Ingresses that share the Secret, only one needs to request it.
        let requests = |(source, other): &&(usize, ObjectName)| {
            other == secret && metadata::has_issuer(&self.sources[*source].ingress)
        };
        let source = listings.iter().find(requests).map_or(*first, |(source, _)| *source);
        Some(HostCertificate {
            name: (*name).to_owned(),
            source,
            secret: secret.clone(),
        })
    }
}
