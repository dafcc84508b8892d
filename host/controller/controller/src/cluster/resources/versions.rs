//! Resolves the API versions in which the watched resources are served.
//!
//! An iteration keeps the versions it was validated with. A version change starts a successor, which is validated
//! against the new version before it takes over.

use std::{collections::BTreeMap, sync::Arc};

use haptic_kubernetes::{Api, ApiError, Discovery, ServedResource, WatchRequest};
use haptic_model::{Finding, FindingCode};
use haptic_store::WatchedResource;

/// The served API of each watched resource. `None` for an optional resource that is absent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Resolution(BTreeMap<Arc<str>, Option<ServedResource>>);

/// The reason resolution failed.
#[derive(Debug)]
pub(crate) enum ResolveError {
    /// The request failed and should be retried.
    Api(ApiError),
    /// The API server does not serve a resource that the configuration requires.
    NotServed(Vec<Finding>),
}

/// What a required resource means that the API server does not serve.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MissingResources {
    Reject,
    /// The configuration was already active, and a running controller would have continued.
    Tolerate,
}

// === impl Resolution ===

impl Resolution {
    /// Resolves the resources through API discovery.
    pub(crate) async fn resolve(
        api: &Api,
        resources: &[WatchedResource],
        on_missing: MissingResources,
    ) -> Result<Self, ResolveError> {
        let discovery = Discovery::new(api.clone());
        let mut resolved = BTreeMap::new();
        let mut missing = Vec::new();
        for spec in resources {
            match discovery.require(&WatchRequest::whole(spec.clone())).await {
                Ok(served) => {
                    resolved.insert(spec.name.clone(), served);
                }
                Err(ApiError::Missing { .. }) if on_missing == MissingResources::Tolerate => {
                    resolved.insert(spec.name.clone(), None);
                }
                Err(
                    error @ (ApiError::Missing { .. } | ApiError::KindMismatch { .. } | ApiError::Unwatchable { .. }),
                ) => {
                    let message = format!("watchedResources.{}: {error}", spec.name);
                    missing.push(Finding::error(FindingCode::ConfigInvalid, message));
                }
                Err(error) => return Err(ResolveError::Api(error)),
            }
        }
        if missing.is_empty() {
            Ok(Self(resolved))
        } else {
            Err(ResolveError::NotServed(missing))
        }
    }

    /// Returns the watch to start. A resource with several candidate versions is pinned to the resolved one.
    pub(crate) fn pinned(&self, spec: &WatchedResource) -> WatchRequest {
        let mut spec = spec.clone();
        if spec.versions.len() > 1
            && let Some(Some(served)) = self.0.get(&spec.name)
        {
            spec.versions = vec![served.api_version.to_string()];
            // If this version disappears, its objects may still exist in another.
            spec.optional = false;
        }
        WatchRequest::stored(spec)
    }

    /// Records how a resource is served now, and returns whether that changed.
    pub(crate) fn update(&mut self, spec: &WatchedResource, served: Option<ServedResource>) -> bool {
        // A required resource that is no longer served keeps its last good objects.
        let gone = served.is_none() && !spec.optional;
        let before = self.0.entry(spec.name.clone()).or_default();
        let changed = *before != served && !gone;
        if changed {
            *before = served;
        }
        changed
    }

    /// Returns the resolved version, or else the first configured one.
    pub(crate) fn version<'a>(&'a self, spec: &'a WatchedResource) -> &'a str {
        let served = self.0.get(&spec.name).and_then(Option::as_ref);
        served.map_or_else(|| spec.versions[0].as_str(), |served| &*served.api_version)
    }
}

#[cfg(test)]
mod tests;
