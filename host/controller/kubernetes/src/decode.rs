//! Decodes API responses into store objects in a single pass, without building a JSON tree.
//!
//! `managedFields` and the last-applied-configuration annotation are skipped, and the resource version is stored
//! separately. `apiVersion` and `kind` come from discovery, because the items of a typed list omit them and the items
//! of a metadata list have a different kind.

mod event;
mod page;
mod transcribe;

use std::sync::Arc;

use haptic_store::{Extent, RawKey, RawObject, Transcript};
use thiserror::Error;

use crate::{ResourceVersion, discovery::ServedResource};

pub(crate) use event::{Event, read_event};
pub(crate) use page::read_page;
pub(crate) use transcribe::Transcribed;

/// A response that violates the Kubernetes API conventions.
#[derive(Debug, Error)]
pub enum MalformedResponse {
    #[error("failed to parse the server's JSON response")]
    Json(#[source] serde_json::Error),
    #[error("`{name}` does not match the schema of its kind")]
    Schema { name: String, source: serde_json::Error },
    #[error("the server sent an object without a name")]
    MissingName,
    #[error("the server sent a list without a resource version")]
    MissingVersion,
    #[error("the server sent a watch event of unknown type `{0}`")]
    UnknownEvent(String),
}

/// A builder of store objects of one kind. The objects share their common strings.
pub(crate) struct Decoder {
    served: Arc<ServedResource>,
    group: Arc<str>,
    extent: Extent,
    /// Bodies are dropped here rather than in the store, because a list is buffered until it is complete.
    body_limit: Option<u64>,
    /// The namespace of the previous object. Lists are sorted by namespace, so it can usually be reused.
    namespace: Arc<str>,
}

// === impl Decoder ===

impl Decoder {
    pub(crate) fn new(served: Arc<ServedResource>, extent: Extent) -> Self {
        let group = served.group().into();
        Self {
            served,
            group,
            extent,
            body_limit: None,
            namespace: "".into(),
        }
    }

    pub(crate) fn with_body_limit(self, body_limit: Option<u64>) -> Self {
        Self { body_limit, ..self }
    }

    pub(crate) fn served(&self) -> &ServedResource {
        &self.served
    }

    pub(crate) fn object(&mut self, transcribed: Transcribed) -> Result<RawObject, MalformedResponse> {
        let namespace = self.namespace(&transcribed);
        let name = transcribed
            .name
            .filter(|name| !name.is_empty())
            .ok_or(MalformedResponse::MissingName)?;
        let object = RawObject::transcribed(Transcript {
            api_version: Arc::clone(&self.served.api_version),
            kind: Arc::clone(&self.served.kind),
            namespace,
            name: name.into(),
            resource_version: transcribed.resource_version.into(),
            extent: self.extent,
            json: transcribed.json.into_boxed_str(),
        });
        Ok(object.without_body_above(self.body_limit.unwrap_or(u64::MAX)))
    }

    pub(crate) fn key(&mut self, transcribed: &Transcribed) -> Result<RawKey, MalformedResponse> {
        let name = transcribed
            .name
            .as_deref()
            .filter(|name| !name.is_empty())
            .ok_or(MalformedResponse::MissingName)?;
        let namespace = self.namespace(transcribed);
        Ok(RawKey {
            group: Arc::clone(&self.group),
            kind: Arc::clone(&self.served.kind),
            namespace,
            name: name.into(),
        })
    }

    fn namespace(&mut self, transcribed: &Transcribed) -> Arc<str> {
        let namespace = transcribed.namespace.as_deref().unwrap_or_default();
        if *self.namespace != *namespace {
            self.namespace = namespace.into();
        }
        Arc::clone(&self.namespace)
    }
}

impl Transcribed {
    pub(crate) fn version(&self) -> ResourceVersion {
        self.resource_version.as_str().into()
    }

    /// Returns false and logs a warning if the object is nested too deeply. One such object must not block the others.
    fn is_storable(&self, served: &ServedResource) -> bool {
        if self.too_deep {
            let namespace = self.namespace.as_deref();
            let name = self.name.as_deref();
            tracing::warn!(kind = %served.kind, namespace, name, "skipping object that is nested too deeply");
        }
        !self.too_deep
    }
}

#[cfg(test)]
mod tests;
