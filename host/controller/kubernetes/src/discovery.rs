//! API discovery: resolves a watched resource to the version and kind that the server serves.

use std::sync::Arc;

use haptic_store::api_group;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{APIResource, APIResourceList};

use crate::{Api, ApiError, MalformedResponse, WatchRequest, request::escaped, transport::JSON};

/// A resource, resolved to the API version that is watched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServedResource {
    /// Group and version, such as `networking.k8s.io/v1`.
    pub api_version: Arc<str>,
    /// The plural name.
    pub resources: Arc<str>,
    pub kind: Arc<str>,
    pub namespaced: bool,
}

/// A discovery client. Results are not cached, because the served resources can change at any time.
#[derive(Clone)]
pub struct Discovery {
    api: Api,
}

// === impl ServedResource ===

impl ServedResource {
    /// Returns the API group, which is empty for the core group.
    pub fn group(&self) -> &str {
        api_group(&self.api_version)
    }

    /// Returns the collection path for one namespace, or for all namespaces.
    pub(crate) fn path(&self, namespace: Option<&str>) -> String {
        let root = group_path(&self.api_version);
        match namespace.filter(|_| self.namespaced) {
            Some(namespace) => format!("{root}/namespaces/{}/{}", escaped(namespace), escaped(&self.resources)),
            None => format!("{root}/{}", escaped(&self.resources)),
        }
    }
}

// === impl Discovery ===

impl Discovery {
    pub fn new(api: Api) -> Self {
        Self { api }
    }

    /// Returns the first candidate version that is served, or `None` if there is none. A failed request is an error and
    /// does not fall through to the next version, because the preferred one may exist.
    pub async fn resolve(&self, request: &WatchRequest) -> Result<Option<ServedResource>, ApiError> {
        for api_version in &request.spec.versions {
            if let Some(resource) = self.find(api_version, &request.spec.resources).await? {
                return request.check(api_version, resource).map(Some);
            }
        }
        Ok(None)
    }

    /// Resolves like [`Self::resolve`], but returns an error if a non-optional resource is not served.
    pub async fn require(&self, request: &WatchRequest) -> Result<Option<ServedResource>, ApiError> {
        match self.resolve(request).await? {
            None if !request.spec.optional => Err(request.missing()),
            found => Ok(found),
        }
    }

    async fn find(&self, api_version: &str, resources: &str) -> Result<Option<APIResource>, ApiError> {
        let body = match self.api.get(&group_path(api_version), JSON).await {
            Ok(body) => body,
            Err(error) if error.is_not_found() => return Ok(None),
            Err(error) => return Err(error),
        };
        let list: APIResourceList = serde_json::from_slice(&body).map_err(MalformedResponse::Json)?;
        Ok(list.resources.into_iter().find(|resource| resource.name == resources))
    }
}

// === impl WatchRequest ===

impl WatchRequest {
    pub(crate) fn missing(&self) -> ApiError {
        ApiError::Missing {
            resources: self.spec.resources.clone(),
            versions: self.spec.versions.join(", "),
        }
    }

    fn check(&self, api_version: &str, resource: APIResource) -> Result<ServedResource, ApiError> {
        let resources = self.spec.resources.clone();
        let api_version = api_version.to_owned();
        // An aggregated API server may omit the verbs.
        let supports =
            |verb: &str| resource.verbs.is_empty() || resource.verbs.iter().any(|supported| supported == verb);
        if let Some(verb) = ["list", "watch"].into_iter().find(|verb| !supports(verb)) {
            return Err(ApiError::Unwatchable {
                resources,
                api_version,
                verb,
            });
        }
        // The store matches objects to resources by their kind.
        if !self.spec.serves(&api_version, &resource.kind) {
            let request = self
                .spec
                .kind
                .clone()
                .unwrap_or_else(|| "a kind that matches the plural name".to_owned());
            return Err(ApiError::KindMismatch {
                resources,
                api_version,
                served: resource.kind,
                expected: request,
            });
        }
        Ok(ServedResource {
            api_version: api_version.into(),
            resources: resources.into(),
            kind: resource.kind.into(),
            namespaced: resource.namespaced,
        })
    }
}

/// Returns the URL path of an API group and version.
pub(crate) fn group_path(api_version: &str) -> String {
    match api_version.split_once('/') {
        Some((group, version)) => format!("/apis/{}/{}", escaped(group), escaped(version)),
        None => format!("/api/{}", escaped(api_version)),
    }
}

#[cfg(test)]
mod tests;
