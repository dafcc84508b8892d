//! The certificates of an Ingress, and its claims on TLS connections.

use std::collections::{BTreeMap, BTreeSet};

use route_model::{regex, text};
use serde::Serialize;
use serde_json::json;

use super::admission::AppliedAnnotations;
use crate::{
    ingress::{
        Spec,
        certificates::{self, BorrowedCertificate, CertificateHosts},
        plan::AnnotatedPlan,
    },
    options::OptionMap,
    secrets::{DataObject, OnInvalidPair},
    translation::{
        Detail, Finding, Metadata, PartLabel, Reason, Resource, Result, Translation, annotation_field, non_empty, pair,
    },
};

const CRT_LIST: &str = "https.crtlist";

/// A Secret that an Ingress presents for some hosts.
#[derive(Serialize)]
pub(super) struct Certificate {
    /// The path of its entry in `spec.tls`, or a description.
    field: String,
    /// The namespace and the name.
    secret: [String; 2],
    /// Without any host, the names in the certificate apply.
    hosts: Vec<String>,
    invalid_hosts: Vec<String>,
    entries: Entries,
}

/// What the crt-list entries of a certificate depend on, besides its hosts.
#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Entries {
    Plain,
    /// The client CAs of its hosts.
    Borrowed,
    /// Also the rules of the Ingress.
    Annotated,
}

pub(super) fn certificates(
    namespace: &str,
    spec: &Spec,
    applied: &AppliedAnnotations,
    annotated: Option<&AnnotatedPlan>,
) -> Vec<Certificate> {
    let borrowed = annotated.iter().flat_map(|annotated| &annotated.borrowed_certificates);
    let mut certificates: Vec<_> = borrowed.map(Certificate::from).collect();
    if applied.passthrough.is_some() || applied.is_canary {
        return certificates;
    }

    for (index, tls) in spec.tls.iter().enumerate() {
        let Some(secret) = tls.secret() else {
            continue;
        };

        let names = non_empty(tls.hosts.written()).unwrap_or_else(|| spec.named_hosts().collect());
        let names = names.into_iter().map(str::to_owned);
        let (hosts, invalid_hosts): (Vec<_>, _) = names.partition(|host| text::is_host(host));
        let has_wildcard = hosts.iter().any(|host| host.starts_with("*."));
        let entries = if annotated.is_some() || has_wildcard || hosts.is_empty() {
            Entries::Annotated
        } else {
            Entries::Plain
        };

        certificates.push(Certificate {
            field: format!("spec.tls[{index}]"),
            secret: pair(namespace, secret),
            hosts,
            invalid_hosts,
            entries,
        });
    }
    certificates
}

/// Declares each certificate as a part of its own. `extra_hosts` has the aliases and redirecting names, each with the host
/// whose certificate it needs.
pub(super) fn declare(
    translation: &mut Translation,
    metadata: &Metadata,
    spec: &Spec,
    certificates: &[Certificate],
    extra_hosts: &BTreeMap<String, String>,
    applied: &AppliedAnnotations,
) -> Result<()> {
    let without_rules = CertificateHosts::without_rules(metadata, extra_hosts);
    let mut with_rules = None;
    if certificates
        .iter()
        .any(|certificate| certificate.entries == Entries::Annotated)
    {
        with_rules = Some(CertificateHosts::new(translation, metadata, spec, extra_hosts)?);
    }

    for certificate in certificates {
        let hosts = match &with_rules {
            Some(with_rules) if certificate.entries == Entries::Annotated => with_rules,
            _ => &without_rules,
        };
        certificate.declare(translation, hosts, applied)?;
    }
    Ok(())
}

/// Claims the TLS connections of every host, so that a newer Ingress cannot divert them with passthrough.
pub(super) fn claim_connections(translation: &mut Translation, spec: &Spec, granted_hosts: &BTreeSet<String>) {
    let hosts: BTreeSet<_> = spec.hosts().chain(spec.tls_hosts()).collect();
    for host in hosts
        .into_iter()
        .filter(|host| text::is_host(host) && !granted_hosts.contains(*host))
    {
        translation.map_entry("tls-hosts.map", host, "haptic-terminate");
    }
}

/// Reports what needs HTTP on an Ingress with TLS passthrough. `spec.tls` does not count, because cert-manager issues
/// the backend's certificate from it.
pub(super) fn report_unused(translation: &mut Translation, spec: &Spec, annotations: &OptionMap) {
    let for_http = regex!(r"^haptic\.rs/(?:backend-.*|timeout-.*|request-header|hsts|https-redirect)$");
    let mut unused: Vec<_> = annotations
        .keys()
        .map(String::as_str)
        .filter(|key| for_http.is_match(key) && *key != "haptic.rs/backend-protocol")
        .collect();
    unused.extend(spec.has_default_backend().then_some("spec.defaultBackend"));
    if !unused.is_empty() {
        let message = format!("these have no effect with TLS passthrough: {}", unused.join(", "));
        let field = if annotations.contains_key(unused[0]) {
            annotation_field(unused[0])
        } else {
            unused[0].to_owned()
        };
        translation.warn(
            &Finding::warning(Reason::TemplateWarning, message, "remove them")
                .at(field)
                .with_detail(Detail::UnusedWithPassthrough),
        );
    }
}

// === impl Certificate ===

impl Certificate {
    fn declare(
        &self,
        translation: &mut Translation,
        hosts: &CertificateHosts<'_>,
        applied: &AppliedAnnotations,
    ) -> Result<()> {
        if !translation.is_watched(Resource::Secrets)? {
            let message = format!("{} has no effect, because the library ssl is not loaded", self.field);
            let finding = Finding::warning(Reason::TemplateWarning, message, "add ssl to spec.libraryRefs");
            translation.warn(&finding.at_optional(self.path()));
            return Ok(());
        }

        // A Secret that cannot be read fails only this part.
        let [namespace, name] = &self.secret;
        let Some(secret) = DataObject::secret(translation, namespace, name).transpose() else {
            translation.warn(&self.missing_secret());
            return Ok(());
        };

        let mut label = PartLabel::new(format!("{} (Secret {namespace}/{name})", self.field));
        if let Some(path) = self.path() {
            label = label.at(path);
        }
        // An issuer may create the Secret empty, and fill it once a challenge has passed through this Ingress.
        if secret.as_ref().is_ok_and(|secret| !secret.has_certificate()) {
            label = label.optional();
        }

        translation.try_part(label, |translation| {
            self.declare_entries(translation, &secret?, hosts, applied)
        })?;
        Ok(())
    }

    fn declare_entries(
        &self,
        translation: &mut Translation,
        secret: &DataObject,
        hosts: &CertificateHosts<'_>,
        applied: &AppliedAnnotations,
    ) -> Result<()> {
        if !self.invalid_hosts.is_empty() {
            let invalid = self.invalid_hosts.join(", ");
            let message = format!(
                "{}: hosts that are not lower-case DNS names are skipped: {invalid}",
                self.field
            );
            translation.warn(&Finding::invalid(message, "fix the hosts"));
            if self.hosts.is_empty() {
                return Ok(());
            }
        }

        let pem = secret.declare_key_pair(translation, &secret.file_name(), OnInvalidPair::KeepLast)?;
        if self.entries == Entries::Plain {
            translation.crt_list_entry(CRT_LIST, &pem, &self.hosts);
            return Ok(());
        }

        let mut names = self.hosts.clone();
        if names.is_empty() {
            names = translation.host.certificate_names(&pem)?;
        }
        let mut subjects = Vec::new();
        if applied.is_like_nginx {
            subjects = translation.host.certificate_names(&pem)?;
        }

        for entry in certificates::entries(translation, hosts, names, &subjects)? {
            if entry.ca.is_some() {
                translation.include("_client-ca", json!({ "entry": entry, "pem": pem }))?;
            } else {
                translation.crt_list_entry(CRT_LIST, &pem, &entry.sni);
            }
        }
        Ok(())
    }

    /// Returns the path of its entry in `spec.tls`.
    fn path(&self) -> Option<String> {
        (self.entries != Entries::Borrowed).then(|| self.field.clone())
    }

    fn missing_secret(&self) -> Finding {
        let secret = self.secret.join("/");
        let hint = "create the Secret; until then its hosts get the default certificate";
        Finding::warning(
            Reason::UnresolvedReference,
            format!("Secret {secret} does not exist"),
            hint,
        )
        .at_optional(self.path().map(|path| format!("{path}.secretName")))
        .referring_to("Secret", &secret)
        .with_detail(Detail::NotFound)
    }
}

impl From<&BorrowedCertificate> for Certificate {
    fn from(BorrowedCertificate(host, secret): &BorrowedCertificate) -> Self {
        Self {
            field: format!("the certificate for host {host}"),
            secret: secret.clone(),
            hosts: vec![host.clone()],
            invalid_hosts: Vec::new(),
            entries: Entries::Borrowed,
        }
    }
}
