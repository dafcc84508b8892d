//! A fake API server that stores objects by path and can be configured to reject writes. It validates nothing.
//! Conformance with the API is tested against a real server.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use axum::{
    Json, Router,
    body::Bytes,
    extract::State,
    http::{Method, StatusCode, Uri},
    response::{IntoResponse as _, Response},
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::{Api, ClusterAccess, Limits, connect};

pub struct FakeApi {
    pub api: Api,
    storage: Arc<Mutex<Storage>>,
}

#[derive(Default)]
struct Storage {
    objects: BTreeMap<String, Value>,
    /// The number of successful writes, used as the resource version.
    revision: u64,
    rejection: Option<WriteRejection>,
    /// The paths of all writes, including rejected ones.
    writes: Vec<String>,
}

/// The error response for writes to paths with a given suffix.
struct WriteRejection {
    suffix: String,
    status: StatusCode,
    message: &'static str,
}

// === impl FakeApi ===

impl FakeApi {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let access = ClusterAccess::Plain {
            url: format!("http://{}", listener.local_addr().unwrap()),
        };
        let storage = Arc::new(Mutex::new(Storage::default()));
        let router = Router::new().fallback(handle).with_state(storage.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        let client = connect(&access, Duration::from_secs(10)).await.unwrap();
        Self {
            api: Api::new(client, Limits::default()),
            storage,
        }
    }

    /// Creates or patches an object, as another client would.
    pub fn put(&self, path: &str, object: &Value) {
        self.storage.lock().merge(path, object);
    }

    pub fn get(&self, path: &str) -> Value {
        self.storage.lock().objects.get(path).cloned().unwrap_or_default()
    }

    /// Returns the objects under a collection path.
    pub fn list(&self, path: &str) -> Vec<Value> {
        self.storage.lock().list(path)
    }

    /// Rejects subsequent writes to paths that end with `suffix`. Replaces any earlier rule.
    pub fn reject_writes(&self, suffix: &str, status: StatusCode, message: &'static str) {
        self.storage.lock().rejection = Some(WriteRejection {
            suffix: suffix.to_owned(),
            status,
            message,
        });
    }

    /// Counts the attempted writes to paths that end with `suffix`.
    pub fn writes(&self, suffix: &str) -> usize {
        self.storage
            .lock()
            .writes
            .iter()
            .filter(|path| path.ends_with(suffix))
            .count()
    }
}

// === impl Storage ===

impl Storage {
    fn list(&self, path: &str) -> Vec<Value> {
        let under = format!("{path}/");
        self.objects
            .iter()
            .filter(|(path, _)| path.starts_with(&under))
            .map(|(_, object)| object.clone())
            .collect()
    }

    fn merge(&mut self, path: &str, patch: &Value) -> Value {
        self.revision += 1;
        let version = self.revision.to_string();
        let name = path.rsplit('/').next().unwrap_or_default();
        let new = || json!({ "metadata": { "name": name, "uid": version, "generation": 1 } });
        let object = self.objects.entry(path.to_owned()).or_insert_with(new);
        merge(object, patch);
        object["metadata"]["resourceVersion"] = json!(version);
        object.clone()
    }
}

async fn handle(State(storage): State<Arc<Mutex<Storage>>>, method: Method, uri: Uri, body: Bytes) -> Response {
    let mut storage = storage.lock();
    let path = uri.path();
    if method == Method::GET {
        return match storage.objects.get(path) {
            Some(object) => Json(object.clone()).into_response(),
            None if uri.query().is_some() => Json(json!({ "items": storage.list(path) })).into_response(),
            None => error_response(StatusCode::NOT_FOUND, "there is no such object"),
        };
    }
    storage.writes.push(path.to_owned());
    if let Some(rejection) = storage
        .rejection
        .as_ref()
        .filter(|rejection| path.ends_with(&rejection.suffix))
    {
        return error_response(rejection.status, rejection.message);
    }
    if method == Method::DELETE {
        return match storage.objects.remove(path) {
            Some(object) => Json(object).into_response(),
            None => error_response(StatusCode::NOT_FOUND, "there is no such object"),
        };
    }
    let patch: Value = serde_json::from_slice(&body).unwrap();
    Json(storage.merge(path.trim_end_matches("/status"), &patch)).into_response()
}

fn error_response(status: StatusCode, message: &str) -> Response {
    (status, Json(json!({ "code": status.as_u16(), "message": message }))).into_response()
}

/// Applies a JSON merge patch (RFC 7386).
fn merge(value: &mut Value, patch: &Value) {
    let Some(fields) = patch.as_object() else {
        *value = patch.clone();
        return;
    };
    if !value.is_object() {
        *value = json!({});
    }
    for (field, change) in fields {
        if change.is_null() {
            value.as_object_mut().unwrap().remove(field);
        } else {
            merge(&mut value[field], change);
        }
    }
}
