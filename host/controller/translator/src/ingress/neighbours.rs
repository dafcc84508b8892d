//! The paths and certificates that an Ingress looks up in the other Ingresses of its namespace, whatever their class.
//!
//! They are indexed only in the namespaces that request them.

use serde::{Deserialize, Serialize};

use super::{Ingress, Spec, certificates::TlsIndex, parent_wildcard, summary::SUMMARIES};
use crate::translation::{Collection, KeyPart, Metadata, Parsed, Result, Translation};

/// The set of the indexes that each namespace needs.
pub(crate) const REQUESTS: Collection<(String, NeighbourIndex), bool> = Collection::new("_ingress-index-requests");

/// The names of the Ingresses that are not canaries, by namespace and by host and path.
const MAIN_PATHS: Collection<(String, String), String> = Collection::new("_ingress-main-paths");

/// The Secrets in `spec.tls`, by namespace, host and the name of the Ingress.
const SECRETS: Collection<(String, String, String), ListedSecret> = Collection::new("_ingress-tls-secrets");

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum NeighbourIndex {
    MainPaths,
    Secrets,
}

/// A Secret in `spec.tls`. The lowest has precedence.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct ListedSecret {
    ingress: String,
    position: usize,
    name: String,
}

/// Adds an Ingress to the indexes that its namespace has requested.
pub(crate) fn publish(translation: &mut Translation, Ingress { metadata, spec }: Ingress) -> Result<()> {
    // The Ingress's own unit reports the error.
    let Parsed(Ok(spec)) = spec else {
        return Ok(());
    };

    for (_, index) in REQUESTS.keys(translation, (&metadata.namespace,))? {
        match index {
            NeighbourIndex::MainPaths => publish_paths(translation, &metadata, &spec)?,
            NeighbourIndex::Secrets => publish_secrets(translation, &metadata, &spec)?,
        }
    }
    Ok(())
}

/// Returns the names of the Ingresses that have a host and path, and are not canaries.
pub(super) fn main_ingresses(translation: &mut Translation, namespace: &str, location: &str) -> Result<Vec<String>> {
    MAIN_PATHS.all(translation, (namespace, location))
}

/// Returns the name of a Secret that an Ingress lists for a host or for its wildcard.
pub(super) fn secret_for(translation: &mut Translation, namespace: &str, host: &str) -> Result<Option<String>> {
    let exact = SECRETS.first(translation, (namespace, host))?;
    let wildcard = SECRETS.first(translation, (namespace, parent_wildcard(host)))?;
    Ok(exact.into_iter().chain(wildcard).min().map(|secret| secret.name))
}

fn publish_paths(translation: &mut Translation, metadata: &Metadata, spec: &Spec) -> Result<()> {
    let summary = SUMMARIES.first_shared(translation, (&metadata.namespace, &metadata.name))?;
    if summary.is_some_and(|summary| summary.is_canary()) {
        return Ok(());
    }

    for (host, path) in spec.host_paths() {
        let location = [host, path.text()].concat();
        MAIN_PATHS.emit(translation, (&metadata.namespace, location), &metadata.name);
    }
    Ok(())
}

fn publish_secrets(translation: &mut Translation, metadata: &Metadata, spec: &Spec) -> Result<()> {
    for (host, entry) in TlsIndex::new(translation, spec)?.secrets() {
        let secret = ListedSecret {
            ingress: metadata.name.clone(),
            position: entry.position,
            name: entry.secret.to_owned(),
        };
        SECRETS.emit(translation, (&metadata.namespace, host, &metadata.name), &secret);
    }
    Ok(())
}

// === impl NeighbourIndex ===

impl NeighbourIndex {
    pub(super) fn request(self, translation: &mut Translation, namespace: &str) {
        REQUESTS.insert(translation, (namespace, self));
    }
}

impl KeyPart<Self> for NeighbourIndex {}
