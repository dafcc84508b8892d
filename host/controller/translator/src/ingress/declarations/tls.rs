//! The certificates of an Ingress, and its claims on TLS connections.

use std::collections::{BTreeMap, BTreeSet};

use crate::translation::{Detail, Finding, Reason, Result, Translation, annotation_field, non_empty, pair, to_text};
use route_model::{regex, text};
use serde::Serialize;
use serde_json::{Value, json};

use super::admission::AppliedAnnotations;
use crate::{
    ingress::{Spec, Tls, certificates::BorrowedCertificate, guards::IngressPathCloser, plan::AnnotatedPlan},
    options::OptionMap,
};

/// A Secret that the snippet `_ingress-certificate` declares. Its key never reaches the translator.
#[derive(Serialize)]
pub(super) struct Certificate {
    field: String,
    /// The namespace and the name.
    secret: [String; 2],
    /// Without any host, the names in the certificate apply.
    hosts: Vec<String>,
    invalid_hosts: Vec<String>,
    entries: Entries,
}

/// What the crt-list entries of a certificate depend on, besides its hosts.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Entries {
    Plain,
    /// The client CAs of its hosts.
    Borrowed,
    /// Also the rules of the Ingress.
    Annotated,
}

pub(super) fn certificates(
    ingress: &IngressPathCloser<'_>,
    applied: &AppliedAnnotations,
    annotated: Option<&AnnotatedPlan>,
) -> Vec<Certificate> {
    let borrowed = annotated
        .iter()
        .flat_map(|annotated| &annotated.borrowed_certificates)
        .map(|BorrowedCertificate(host, secret)| Certificate {
            field: format!("the certificate for host {host}"),
            secret: secret.clone(),
            hosts: vec![host.clone()],
            invalid_hosts: Vec::new(),
            entries: Entries::Borrowed,
        });
    let listed = ingress
        .spec
        .tls
        .iter()
        .flatten()
        .filter(|_| applied.passthrough.is_none() && !applied.is_canary);
    let own = listed
        .enumerate()
        .filter(|(_, tls)| has_secret(tls))
        .map(|(index, tls)| {
            let named = match &tls.hosts {
                Value::Null => None,
                Value::Array(hosts) => non_empty(hosts.iter().map(to_text).collect()),
                other => Some(vec![other.to_string()]),
            };
            let rule_hosts = || {
                ingress
                    .spec
                    .hosts()
                    .filter(|host| !host.is_empty())
                    .map(str::to_owned)
                    .collect()
            };
            let (hosts, invalid_hosts): (Vec<_>, _) = named
                .unwrap_or_else(rule_hosts)
                .into_iter()
                .partition(|host| text::is_host(host));
            let has_wildcard = ingress.has_facts && hosts.iter().any(|host| host.starts_with("*."));
            let entries = if annotated.is_some() || has_wildcard || hosts.is_empty() {
                Entries::Annotated
            } else {
                Entries::Plain
            };
            let secret = pair(ingress.hosts.namespace, &to_text(&tls.secret_name));
            Certificate {
                field: format!("spec.tls[{index}]"),
                secret,
                hosts,
                invalid_hosts,
                entries,
            }
        });
    borrowed.chain(own).collect()
}

/// Claims the TLS connections of every host, so that a newer Ingress cannot divert them with passthrough.
pub(super) fn claim_connections(translation: &mut Translation, spec: &Spec, granted_hosts: &BTreeSet<String>) {
    let hosts: BTreeSet<_> = spec
        .hosts()
        .chain(spec.tls.iter().flatten().flat_map(Tls::hosts))
        .collect();
    for host in hosts
        .into_iter()
        .filter(|host| text::is_host(host) && !granted_hosts.contains(*host))
    {
        translation.map_entry("tls-hosts.map", host, "haptic-terminate");
    }
}

/// Reports what needs HTTP on an Ingress with TLS passthrough.
pub(super) fn report_unused(translation: &mut Translation, spec: &Spec, annotations: &OptionMap) {
    let for_http = regex!(r"^haptic\.rs/(?:backend-.*|timeout-.*|request-header|hsts|https-redirect)$");
    let mut unused: Vec<_> = annotations
        .keys()
        .map(String::as_str)
        .filter(|key| for_http.is_match(key))
        .collect();
    unused.extend(spec.tls.iter().flatten().any(has_secret).then_some("spec.tls"));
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

fn has_secret(tls: &Tls) -> bool {
    !tls.secret_name.is_null() && tls.secret_name != ""
}

impl Certificate {
    /// `extra_hosts` has the aliases and redirecting names, each with the host whose certificate it needs.
    pub(super) fn declare(
        &self,
        translation: &mut Translation,
        spec: &Value,
        extra_hosts: &BTreeMap<String, String>,
        applied: &AppliedAnnotations,
    ) -> Result<()> {
        let spec = matches!(self.entries, Entries::Annotated).then_some(spec);
        let variables =
            json!({ "tls": self, "spec": spec, "extra_hosts": extra_hosts, "is_like_nginx": applied.is_like_nginx });
        translation.include("_ingress-certificate", variables)
    }
}
