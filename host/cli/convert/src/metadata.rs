//! Carries the labels and annotations of an Ingress to the objects on which other tools look for them.

use haptic_util::json::{items, text};
use serde_json::{Value, json};

use crate::{InputIngress, TargetInstallation};

/// The prefixes of the keys with which a deployment tool tracks its objects. The tool would prune an object that has
/// such a key and is not in its source.
const TRACKING: [&str; 12] = [
    "app.kubernetes.io/managed-by",
    "applyset.kubernetes.io/",
    "argocd.argoproj.io/installation-id",
    "argocd.argoproj.io/instance",
    "argocd.argoproj.io/tracking-id",
    "field.cattle.io/",
    "helm.sh/chart",
    "helm.toolkit.fluxcd.io/name",
    "kapp.k14s.io/",
    "kubectl.kubernetes.io/",
    "kustomize.toolkit.fluxcd.io/name",
    "meta.helm.sh/",
];
/// Argo CD 2 tracks objects by this label. In a manifest that has not been applied, it is the user's own.
const INSTANCE_LABEL: &str = "app.kubernetes.io/instance";
/// The suffixes of the annotation prefixes of ingress controllers.
const CONTROLLER_DOMAINS: [&str; 6] = [
    "ingress.kubernetes.io/",
    "haproxy.org/",
    "haproxy.com/",
    "haproxy-ingress.github.io/",
    "haproxy-haptic.org/",
    "haptic.rs/",
];
const CLASS: &str = "kubernetes.io/ingress.class";
const ISSUERS: [&str; 2] = ["cert-manager.io/issuer", "cert-manager.io/cluster-issuer"];
const CERTIFICATE_PREFIX: &str = "cert-manager.io/";
/// The annotations under this prefix select the Ingress or the class with which challenges are solved.
const SOLVER_PREFIX: &str = "acme.cert-manager.io/";
const DEFAULT_ISSUER: &str = "kubernetes.io/tls-acme";
/// external-dns has the second prefix since version 0.22.
const DNS_PREFIXES: [&str; 2] = ["external-dns.alpha.kubernetes.io/", "external-dns.kubernetes.io/"];

/// The kind of object that metadata is copied to. Each kind gets different annotations.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum MetadataTarget {
    Route,
    ListenerSet,
    Policy,
}

/// Adds the labels and annotations of an Ingress, except those of cert-manager.
pub(crate) fn copy(
    ingress: &InputIngress,
    installation: &TargetInstallation,
    target: MetadataTarget,
    object: &mut Value,
) {
    let is_live = !ingress.metadata["uid"].is_null();
    for (key, value) in ingress.metadata["labels"].as_object().into_iter().flatten() {
        if !is_tracking(key) && (key != INSTANCE_LABEL || !is_live) {
            object["metadata"]["labels"][key] = value.clone();
        }
    }
    for (key, value) in &ingress.annotations {
        let key = match (dns_name(key), target) {
            (Some("target"), MetadataTarget::Route) | (Some(_), MetadataTarget::Policy) => continue,
            (Some("ingress-hostname-source"), _) => key.replace("/ingress-", "/gateway-"),
            (Some(_), _) => key.clone(),
            (None, _) if is_tracking(key) || is_for_certificates(key) || is_converted(key, installation) => continue,
            // The filters of external-dns also apply to ListenerSets, and a policy needs only those of a GitOps tool.
            (None, MetadataTarget::Policy) if !key.contains("argoproj.io/") && !key.contains("fluxcd.io/") => continue,
            (None, _) => key.clone(),
        };
        object["metadata"]["annotations"][key] = json!(value);
    }
}

/// Makes a ListenerSet request the certificates of an Ingress, which cert-manager deletes with the Ingress.
pub(crate) fn request_certificates(ingress: &InputIngress, set: &mut Value) {
    for (key, value) in ingress
        .annotations
        .iter()
        .filter(|(key, _)| key.starts_with(CERTIFICATE_PREFIX))
    {
        set["metadata"]["annotations"][key] = json!(value);
    }
    // The ListenerSet has no HTTP listener, so the route of a challenge needs the Gateway as its parent.
    set["metadata"]["annotations"][format!("{SOLVER_PREFIX}http01-parentreffallback")] = json!("true");
}

pub(crate) fn has_issuer(ingress: &InputIngress) -> bool {
    ISSUERS.iter().any(|key| ingress.annotations.contains_key(*key))
}

/// Returns whether cert-manager uses its default issuer, which it does only for Ingresses.
pub(crate) fn has_default_issuer(ingress: &InputIngress) -> bool {
    !has_issuer(ingress)
        && ingress
            .annotations
            .get(DEFAULT_ISSUER)
            .is_some_and(|value| value == "true")
}

/// Returns the key with which the Ingress names the target of its DNS records.
pub(crate) fn dns_target(ingress: &InputIngress) -> Option<&String> {
    ingress.annotations.keys().find(|key| dns_name(key) == Some("target"))
}

pub(crate) fn remove_namespace(object: &mut Value) {
    if let Some(metadata) = object["metadata"].as_object_mut() {
        metadata.shift_remove("namespace");
    }
}

fn dns_name(key: &str) -> Option<&str> {
    DNS_PREFIXES.iter().find_map(|prefix| key.strip_prefix(prefix))
}

fn is_tracking(key: &str) -> bool {
    TRACKING.iter().any(|start| key.starts_with(start))
}

fn is_for_certificates(key: &str) -> bool {
    key.starts_with(CERTIFICATE_PREFIX) || key.starts_with(SOLVER_PREFIX) || key == DEFAULT_ISSUER
}

/// Returns whether an annotation is for an ingress controller, so that the rules and policies replace it.
fn is_converted(key: &str, installation: &TargetInstallation) -> bool {
    let tables = || {
        installation.settings["annotation_vocabularies"]
            .as_object()
            .into_iter()
            .flatten()
    };
    let Some((prefix, _)) = key.rsplit_once('/') else {
        return tables().any(|(_, table)| !table["keys"][key].is_null());
    };
    let prefix = format!("{prefix}/");
    key == CLASS
        || CONTROLLER_DOMAINS.iter().any(|domain| prefix.ends_with(domain))
        || tables().any(|(_, table)| items(&table["prefixes"]).iter().any(|own| text(own) == prefix))
}
