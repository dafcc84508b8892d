//! Builds list and watch requests from a resource's namespaces and selectors.

use std::{fmt::Write as _, sync::Arc, time::Duration};

use haptic_api::StorePolicy;
use haptic_store::{Extent, WatchedResource};

use crate::{ResourceVersion, discovery::ServedResource, transport::JSON};

/// A resource to watch.
#[derive(Clone, Debug, PartialEq)]
pub struct WatchRequest {
    /// The names, candidate versions and selectors.
    pub spec: WatchedResource,
    pub content: Content,
}

/// The part of each object to request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Content {
    /// Whole objects.
    #[default]
    Whole,
    /// Metadata, with the `apiVersion` and `kind` of the whole object.
    Metadata,
    /// Whole objects, of which only the metadata is delivered above this size in bytes.
    WholeUpTo(u64),
}

/// The set of objects that one list and watch covers.
#[derive(Clone, Debug)]
pub(crate) struct WatchScope {
    pub(crate) served: Arc<ServedResource>,
    /// `None` means all namespaces.
    pub(crate) namespace: Option<Arc<str>>,
    labels: String,
    /// The path and requirement of each field selector term. The store evaluates all of them again.
    fields: Vec<(String, String)>,
    content: Content,
    /// Whether the receiver treats the objects as complete or as metadata only.
    pub(crate) extent: Extent,
}

// === impl WatchRequest ===

impl WatchRequest {
    /// Requests whole objects.
    pub fn whole(spec: WatchedResource) -> Self {
        Self {
            spec,
            content: Content::Whole,
        }
    }

    /// Requests what the store keeps: metadata for on-demand resources, and whole objects otherwise.
    pub fn stored(spec: WatchedResource) -> Self {
        let content = match spec.store {
            StorePolicy::OnDemand => Content::Metadata,
            StorePolicy::Full => spec.on_demand_above.map_or(Content::Whole, Content::WholeUpTo),
        };
        Self { spec, content }
    }

    fn extent(&self) -> Extent {
        let metadata_only = self.content == Content::Metadata && self.spec.store == StorePolicy::OnDemand;
        if metadata_only { Extent::Metadata } else { Extent::Whole }
    }

    /// Returns one scope per namespace, or a single scope for all namespaces.
    pub(crate) fn scopes(&self, served: &Arc<ServedResource>) -> Vec<WatchScope> {
        let scope = |namespace: Option<Arc<str>>| WatchScope {
            served: Arc::clone(served),
            namespace,
            labels: self.spec.label_selector.to_string(),
            fields: self.spec.field_selector.server_requirements().collect(),
            content: self.content,
            extent: self.extent(),
        };
        if !served.namespaced || self.spec.namespaces.is_empty() {
            return vec![scope(None)];
        }
        let mut namespaces = self.spec.namespaces.clone();
        namespaces.sort();
        namespaces.dedup();
        namespaces
            .iter()
            .map(|namespace| scope(Some(namespace.as_str().into())))
            .collect()
    }
}

// === impl WatchScope ===

impl WatchScope {
    /// Returns the URI for one page of a list that is not older than `version`.
    pub(crate) fn page(&self, version: &ResourceVersion, limit: Option<usize>, next: Option<&str>) -> String {
        let mut query = self.query();
        if let Some(limit) = limit {
            query.add("limit", &limit.to_string());
        }
        match next {
            // The continue token includes the version.
            Some(next) => query.add("continue", next),
            None if !version.is_unknown() => {
                query.add("resourceVersion", version.as_str());
                query.add("resourceVersionMatch", "NotOlderThan");
            }
            // Without a version, the server returns its latest state.
            None => {}
        }
        query.0
    }

    /// Returns the URI for a streaming list that is not older than `version` and continues as a watch.
    pub(crate) fn streaming_list(&self, version: &ResourceVersion, watch_timeout: Duration) -> String {
        let mut query = self.watch_query(watch_timeout);
        query.add("sendInitialEvents", "true");
        query.add("resourceVersionMatch", "NotOlderThan");
        query.add("resourceVersion", version.as_str());
        query.0
    }

    /// Returns the URI for a watch that starts after `version`.
    pub(crate) fn watch(&self, version: &ResourceVersion, watch_timeout: Duration) -> String {
        let mut query = self.watch_query(watch_timeout);
        query.add("resourceVersion", version.as_str());
        query.0
    }

    /// Returns the size in bytes above which an object is delivered without its body.
    pub(crate) fn body_limit(&self) -> Option<u64> {
        match self.content {
            Content::WholeUpTo(limit) => Some(limit),
            Content::Whole | Content::Metadata => None,
        }
    }

    pub(crate) fn accept_page(&self) -> &'static str {
        match self.content {
            Content::Whole | Content::WholeUpTo(_) => JSON,
            Content::Metadata => "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1",
        }
    }

    pub(crate) fn accept_watch(&self) -> &'static str {
        match self.content {
            Content::Whole | Content::WholeUpTo(_) => JSON,
            Content::Metadata => "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1",
        }
    }

    /// Drops all field selectors except the name and namespace, which every resource supports. Returns true if any were
    /// dropped.
    pub(crate) fn drop_custom_field_selectors(&mut self) -> bool {
        let before = self.fields.len();
        self.fields
            .retain(|(path, _)| matches!(path.as_str(), "metadata.name" | "metadata.namespace"));
        self.fields.len() < before
    }

    fn watch_query(&self, watch_timeout: Duration) -> Query {
        let mut query = self.query();
        query.add("watch", "true");
        query.add("allowWatchBookmarks", "true");
        query.add("timeoutSeconds", &watch_timeout.as_secs().max(1).to_string());
        query
    }

    fn query(&self) -> Query {
        let mut query = Query(self.served.path(self.namespace.as_deref()));
        if !self.labels.is_empty() {
            query.add("labelSelector", &self.labels);
        }
        if !self.fields.is_empty() {
            let fields: Vec<&str> = self
                .fields
                .iter()
                .map(|(_, requirement)| requirement.as_str())
                .collect();
            query.add("fieldSelector", &fields.join(","));
        }
        query
    }
}

/// A builder for a path and query string.
pub(crate) struct Query(String);

// === impl Query ===

impl Query {
    /// Starts from an already escaped path.
    pub(crate) fn new(path: String) -> Self {
        Self(path)
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    pub(crate) fn add(&mut self, name: &str, value: &str) {
        self.0.push(if self.0.contains('?') { '&' } else { '?' });
        self.0.push_str(name);
        self.0.push('=');
        self.0.push_str(&escaped(value));
    }
}

/// Percent-encodes a path segment or query value. Names come from user configuration.
pub(crate) fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            escaped.push(char::from(byte));
        } else {
            write!(escaped, "%{byte:02X}").expect("writing to a String cannot fail");
        }
    }
    escaped
}

#[cfg(test)]
mod tests;
