//! Reads, lists, writes, patches and deletes individual objects as JSON.

use std::borrow::Cow;

use http::Method;
use serde_json::{Value, json};

use crate::{
    Api, ApiError, MalformedResponse,
    discovery::group_path,
    pager::Pager,
    request::{Query, escaped},
    transport::JSON,
};

/// The default field manager for writes.
pub const FIELD_MANAGER: &str = "haptic";

/// The maximum size of a request body, which matches the API server's limit.
pub const MAX_REQUEST_BYTES: usize = 3 << 20;

/// A client for the objects of one resource, either in one namespace or cluster-wide. Cheap to clone.
#[derive(Clone)]
pub struct Objects {
    api: Api,
    path: String,
    manager: Cow<'static, str>,
}

/// The preconditions for a deletion. The UID protects an object that was recreated under the same name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeletePreconditions {
    pub uid: String,
    /// `None` matches any version.
    pub resource_version: Option<String>,
}

/// The result of a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deletion {
    /// The object is deleted, or will be once its finalizers have run.
    Done,
    /// The object did not exist.
    NotFound,
}

/// The part of each object that a list returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListContent {
    Whole,
    /// Only the metadata: names, labels, versions and owners.
    Metadata,
}

// === impl Objects ===

impl Objects {
    /// Creates a client for one namespace. `api_version` is the group and version, such as `networking.k8s.io/v1`, and
    /// `resources` is the plural name.
    pub fn in_namespace(api: &Api, api_version: &str, resources: &str, namespace: &str) -> Self {
        let path = format!(
            "{}/namespaces/{}/{}",
            group_path(api_version),
            escaped(namespace),
            escaped(resources)
        );
        Self {
            api: api.clone(),
            path,
            manager: FIELD_MANAGER.into(),
        }
    }

    /// Creates a client for a cluster-scoped resource, or for listing across all namespaces.
    pub fn in_cluster(api: &Api, api_version: &str, resources: &str) -> Self {
        let path = format!("{}/{}", group_path(api_version), escaped(resources));
        Self {
            api: api.clone(),
            path,
            manager: FIELD_MANAGER.into(),
        }
    }

    /// Creates a client for one namespace, or like [`Self::in_cluster`] if `namespace` is empty.
    pub fn in_scope(api: &Api, api_version: &str, resources: &str, namespace: &str) -> Self {
        if namespace.is_empty() {
            Self::in_cluster(api, api_version, resources)
        } else {
            Self::in_namespace(api, api_version, resources, namespace)
        }
    }

    /// Sets the field manager, which must be at most 128 bytes long.
    #[must_use]
    pub fn managed_by(self, manager: String) -> Self {
        Self {
            manager: manager.into(),
            ..self
        }
    }

    /// Returns the object, or `None` if it does not exist.
    pub async fn get(&self, name: &str) -> Result<Option<Value>, ApiError> {
        match self.api.get(&self.object(name), JSON).await {
            Ok(body) => parsed(&body).map(Some),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Lists all objects that match the label selector, with pagination. Fails if any page cannot be read.
    pub async fn list(&self, labels: &str, listing: ListContent) -> Result<Vec<Value>, ApiError> {
        let accept = match listing {
            ListContent::Whole => JSON,
            ListContent::Metadata => "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1",
        };
        let mut objects = Vec::new();
        let mut listed = self
            .visit_pages(labels, "", accept, |object| objects.push(object))
            .await;

        // The continue token expires when etcd is compacted.
        if listed.as_ref().is_err_and(ApiError::is_gone) {
            objects.clear();
            listed = self
                .visit_pages(labels, "", accept, |object| objects.push(object))
                .await;
        }
        listed.map(|()| objects)
    }

    /// Visits the whole objects that match a label selector and a field selector, holding only one page in memory.
    pub async fn for_each(&self, labels: &str, fields: &str, visit: impl FnMut(Value)) -> Result<(), ApiError> {
        self.visit_pages(labels, fields, JSON, visit).await
    }

    async fn visit_pages(
        &self,
        labels: &str,
        fields: &str,
        accept: &str,
        mut visit: impl FnMut(Value),
    ) -> Result<(), ApiError> {
        let _permit = self.api.list_permit().await;
        let mut next: Option<String> = None;
        let mut pager = Pager::new(&self.api);
        loop {
            let uri = |limit: usize| {
                let mut query = Query::new(self.path.clone());
                query.add("labelSelector", labels);
                if !fields.is_empty() {
                    query.add("fieldSelector", fields);
                }
                query.add("limit", &limit.to_string());
                if let Some(next) = &next {
                    query.add("continue", next);
                }
                query.as_str().to_owned()
            };
            let mut page = parsed(&pager.get(uri, accept).await?)?;
            next = page
                .pointer("/metadata/continue")
                .and_then(Value::as_str)
                .map(str::to_owned);
            if let Some(Value::Array(items)) = page.get_mut("items").map(Value::take) {
                items.into_iter().for_each(&mut visit);
            }
            if next.as_deref().is_none_or(str::is_empty) {
                return Ok(());
            }
        }
    }

    /// Creates an object. Fails with a conflict if the name is taken.
    pub async fn create(&self, object: &Value) -> Result<Value, ApiError> {
        let mut query = Query::new(self.path.clone());
        query.add("fieldManager", &self.manager);
        self.send(Method::POST, query.as_str(), JSON, object).await
    }

    /// Runs validation and admission for a new object, without storing it.
    pub async fn create_dry_run(&self, object: &Value) -> Result<Value, ApiError> {
        let mut query = Query::new(self.path.clone());
        query.add("dryRun", "All");
        self.send(Method::POST, query.as_str(), JSON, object).await
    }

    /// Creates or updates the object with a forced server-side apply. Fields that this manager set earlier and now
    /// omits are removed. `object` must have `apiVersion` and `kind`.
    pub async fn apply(&self, name: &str, object: &Value) -> Result<Value, ApiError> {
        let mut query = Query::new(self.object(name));
        query.add("fieldManager", &self.manager);
        query.add("force", "true");
        // JSON is valid YAML.
        self.send(Method::PATCH, query.as_str(), "application/apply-patch+yaml", object)
            .await
    }

    /// Replaces the whole object. Fails with a conflict if `metadata.resourceVersion` is set and does not match.
    pub async fn replace(&self, name: &str, object: &Value) -> Result<Value, ApiError> {
        let mut query = Query::new(self.object(name));
        query.add("fieldManager", &self.manager);
        self.send(Method::PUT, query.as_str(), JSON, object).await
    }

    /// Sends a strategic merge patch. Unlike [`Self::merge`], it changes only those elements of a keyed list that the
    /// patch names. Custom resources do not support it.
    pub async fn strategic_merge(&self, name: &str, patch: &Value) -> Result<Value, ApiError> {
        let mut query = Query::new(self.object(name));
        query.add("fieldManager", &self.manager);
        self.send(
            Method::PATCH,
            query.as_str(),
            "application/strategic-merge-patch+json",
            patch,
        )
        .await
    }

    /// Sends a JSON merge patch, in which `null` removes a field and lists are replaced. Fails with a conflict if the
    /// patch has a `metadata.uid` or `metadata.resourceVersion` that does not match.
    pub async fn merge(&self, name: &str, patch: &Value) -> Result<Value, ApiError> {
        self.merge_into(self.object(name), patch).await
    }

    /// Sends a JSON merge patch to the status subresource. See [`Self::merge`].
    pub async fn merge_status(&self, name: &str, patch: &Value) -> Result<Value, ApiError> {
        self.merge_into(format!("{}/status", self.object(name)), patch).await
    }

    /// Deletes the object and its dependents. Fails with a conflict if the preconditions do not match.
    pub async fn delete(&self, name: &str, identity: &DeletePreconditions) -> Result<Deletion, ApiError> {
        let mut preconditions = json!({ "uid": identity.uid });
        if let Some(version) = &identity.resource_version {
            preconditions["resourceVersion"] = json!(version);
        }
        let options = json!({
            "apiVersion": "v1", "kind": "DeleteOptions",
            "preconditions": preconditions, "propagationPolicy": "Background",
        });
        match self.send(Method::DELETE, &self.object(name), JSON, &options).await {
            Ok(_) => Ok(Deletion::Done),
            Err(error) if error.is_not_found() => Ok(Deletion::NotFound),
            Err(error) => Err(error),
        }
    }

    async fn merge_into(&self, path: String, patch: &Value) -> Result<Value, ApiError> {
        let mut query = Query::new(path);
        query.add("fieldManager", &self.manager);
        self.send(Method::PATCH, query.as_str(), "application/merge-patch+json", patch)
            .await
    }

    async fn send(&self, method: Method, uri: &str, content_type: &str, body: &Value) -> Result<Value, ApiError> {
        let body = body.to_string().into_bytes();
        if body.len() > MAX_REQUEST_BYTES {
            return Err(ApiError::TooLargeToSend {
                bytes: body.len(),
                limit: MAX_REQUEST_BYTES,
            });
        }
        parsed(&self.api.send(method, uri, content_type, body).await?)
    }

    fn object(&self, name: &str) -> String {
        format!("{}/{}", self.path, escaped(name))
    }
}

fn parsed(body: &[u8]) -> Result<Value, ApiError> {
    serde_json::from_slice(body).map_err(|error| MalformedResponse::Json(error).into())
}
