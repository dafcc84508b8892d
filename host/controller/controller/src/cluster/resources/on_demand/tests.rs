#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};

use axum::{Json, Router, http::StatusCode};
use haptic_api as api;
use haptic_kubernetes::{ClusterAccess, Limits, connect};
use serde_json::json;

use super::*;

/// Reads from a server that responds with `first` once and then with the object. Also returns the number of requests.
async fn read(first: StatusCode) -> (Result<Option<Value>, UnreadableBody>, u32) {
    let requests = Arc::new(AtomicU32::new(0));
    let counted = requests.clone();
    let respond = move || async move {
        let first_time = counted.fetch_add(1, Ordering::Relaxed) == 0;
        (
            if first_time { first } else { StatusCode::OK },
            Json(json!({ "data": "x" })),
        )
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let access = ClusterAccess::Plain {
        url: format!("http://{}", listener.local_addr().unwrap()),
    };
    let server = tokio::spawn(async { axum::serve(listener, Router::new().fallback(respond)).await });
    let api = Api::new(
        connect(&access, Duration::from_secs(1)).await.unwrap(),
        Limits::default(),
    );
    let reader = OnDemandReader::new(api, Resolution::default());
    let spec = api::WatchedResource {
        api_version: Some("v1".to_owned()),
        resources: "secrets".to_owned(),
        ..api::WatchedResource::default()
    };
    let resource = WatchedResource::new("secrets", &spec, &[]).unwrap();
    let object = ObjectRef::new("Secret", "shop", "tls");
    let read = tokio::task::spawn_blocking(move || reader.read(&resource, &object))
        .await
        .unwrap();
    server.abort();
    (read, requests.load(Ordering::Relaxed))
}

#[tokio::test]
async fn retries_transient_read_errors() {
    for transient in [StatusCode::SERVICE_UNAVAILABLE, StatusCode::TOO_MANY_REQUESTS] {
        let (read, requests) = read(transient).await;
        assert_eq!(
            (read.unwrap(), requests),
            (Some(json!({ "data": "x" })), 2),
            "{transient}"
        );
    }
    let (read, requests) = read(StatusCode::FORBIDDEN).await;
    assert!(read.unwrap_err().0.contains("lacks the get permission"));
    assert_eq!(requests, 1, "a forbidden read is not retried");
}
