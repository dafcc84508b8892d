//! Fetches objects that a render did not find directly from the API server, because the store lags behind it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use haptic_admission::FreshObjects;
use haptic_kubernetes::{Api, Objects};
use haptic_model::{Finding, FindingCode, SourceLocation};
use haptic_store::{RawChange, RawObject, Read, WatchedResource};
use tokio::{runtime::Handle, task::JoinSet, time::timeout};

/// Maximum number of objects to fetch in one round.
const MAX_READS: usize = 16;
/// Timeout for one request.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// A watched resource with its resolved API version.
#[derive(Clone, Debug)]
pub(crate) struct ResolvedResource {
    pub(crate) resource: WatchedResource,
    /// Group and version.
    pub(crate) api_version: Arc<str>,
}

/// Reads objects from the API server, bypassing the store.
pub(crate) struct ApiReader {
    api: Api,
    resources: BTreeMap<Arc<str>, ResolvedResource>,
    runtime: Handle,
}

/// The location of one object to fetch.
struct ObjectAddress {
    /// The name of the watched resource.
    resource: Arc<str>,
    objects: Objects,
    namespace: Arc<str>,
    name: Arc<str>,
}

// === impl ApiReader ===

impl ApiReader {
    /// Must be called in a Tokio runtime.
    pub(crate) fn new(api: Api, resources: impl IntoIterator<Item = ResolvedResource>) -> Self {
        let resources = resources
            .into_iter()
            .map(|resolved| (resolved.resource.name.clone(), resolved))
            .collect();
        Self {
            api,
            resources,
            runtime: Handle::current(),
        }
    }

    /// Resolves a lookup to the one object it can refer to. Returns `None` unless the key is a namespace and a name.
    fn address(&self, read: &Read) -> Option<ObjectAddress> {
        let Read::Fetch { resource, keys } = read else {
            return None;
        };
        let ResolvedResource {
            resource: spec,
            api_version,
        } = self.resources.get(resource)?;
        let [namespace, name] = &**keys else { return None };
        if !spec.is_indexed_by_names() || !is_valid_name(namespace) || !is_valid_name(name) {
            return None;
        }
        let objects = Objects::in_namespace(&self.api, api_version, &spec.resources, namespace);
        Some(ObjectAddress {
            resource: resource.clone(),
            objects,
            namespace: namespace.clone(),
            name: name.clone(),
        })
    }
}

impl FreshObjects for ApiReader {
    fn read(&self, missing: &[Read]) -> Result<Vec<(Arc<str>, RawChange)>, Box<Finding>> {
        let addresses = missing.iter().filter_map(|read| self.address(read)).take(MAX_READS);
        let mut reads = JoinSet::new();
        for address in addresses {
            reads.spawn_on(address.read(), &self.runtime);
        }
        let results = self.runtime.block_on(reads.join_all());
        let mut found = results
            .into_iter()
            .filter_map(Result::transpose)
            .collect::<Result<Vec<_>, _>>()?;
        found.sort_by_key(|(resource, change)| match change {
            RawChange::Upsert(object) => (resource.clone(), object.key()),
            RawChange::Delete(key) => (resource.clone(), key.clone()),
        });
        Ok(found)
    }
}

/// Returns whether `text` is a valid object name of any kind, by the Kubernetes rule for path segments.
fn is_valid_name(text: &str) -> bool {
    !matches!(text, "" | "." | "..") && text.len() <= 253 && !text.contains(['/', '%'])
}

// === impl ObjectAddress ===

impl ObjectAddress {
    async fn read(self) -> Result<Option<(Arc<str>, RawChange)>, Box<Finding>> {
        let Self {
            resource,
            objects,
            namespace,
            name,
        } = self;
        let cause = match timeout(READ_TIMEOUT, objects.get(&name)).await {
            Ok(Ok(found)) => {
                let no_location = SourceLocation {
                    file: "".into(),
                    line: 0,
                    column: 0,
                };
                let object = found.and_then(|found| RawObject::new(&found, &namespace, no_location));
                return Ok(object.map(|object| (resource, RawChange::Upsert(Arc::new(object)))));
            }
            // The name is user input. A name that the API server rejects counts as not found, so it cannot bypass
            // validation.
            Ok(Err(error)) if error.is_permanent_rejection() => return Ok(None),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("timed out after {READ_TIMEOUT:?}"),
        };
        let message = format!("cannot look up {namespace}/{name} of `{resource}` on the API server: {cause}");
        Err(Box::new(
            Finding::error(FindingCode::ReadFailed, message).hint("try again in a moment"),
        ))
    }
}
