//! Runs `jwt`, `oidc` and their HTTP client against a provider that the tests control.

#![allow(clippy::unwrap_used, reason = "tests")]

mod browser;
mod cookie_domains;
mod dead_ends;
mod dialects;
mod http;
mod jwt;
mod login_parameters;
mod oidc;
mod provider;
mod providers;
mod signer;
mod store_servers;
mod stored_sessions;

use std::time::Duration;

use haptic_request_api::{CheckKind, CheckRequest, CheckSpec, Decision, FailureMode, HeaderEdit};
use serde_json::Value;
use tokio::time;

fn spec(kind: CheckKind, settings: Value, secrets: &[(&str, &str)]) -> CheckSpec {
    CheckSpec {
        tenant: "shop".to_owned(),
        owner: "RoutePolicy/login".to_owned(),
        kind,
        settings,
        secrets: secrets
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect(),
        timeout_ms: 5000,
        on_failure: FailureMode::Deny,
    }
}

fn request(target: &str, headers: &[(&str, &str)]) -> CheckRequest {
    CheckRequest {
        method: "GET".to_owned(),
        scheme: "https".to_owned(),
        authority: "shop.example".to_owned(),
        target: target.to_owned(),
        headers: headers
            .iter()
            .map(|(name, value)| ((*name).to_owned(), value.as_bytes().to_vec()))
            .collect(),
        client: [192, 0, 2, 1].into(),
        route: String::new(),
        body: Vec::new(),
        is_body_complete: true,
        claims: None,
        response: None,
    }
}

/// Replaces fields of an object, and removes those that are null.
fn merged(mut object: Value, changes: &Value) -> Value {
    let fields = object.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    object
}

/// Returns the status of a response, or 0 if the request continues.
fn status(decision: &Decision) -> u16 {
    match decision {
        Decision::Continue { .. } => 0,
        Decision::Respond(response) => response.status,
    }
}

/// Returns the values of a header that the client gets.
fn response_headers<'a>(decision: &'a Decision, name: &str) -> Vec<&'a str> {
    let fields: Vec<_> = match decision {
        Decision::Respond(response) => response.headers.iter().map(|(name, value)| (name, value)).collect(),
        Decision::Continue { response_edits, .. } => response_edits.iter().filter_map(field).collect(),
    };
    fields
        .into_iter()
        .filter(|(key, _)| *key == name)
        .map(|(_, value)| str::from_utf8(value).unwrap())
        .collect()
}

/// Returns the value that the backend gets instead of the client's. Panics if the header is not edited.
fn backend_header<'a>(decision: &'a Decision, name: &str) -> Option<&'a str> {
    let Decision::Continue { request_edits, .. } = decision else {
        panic!("{decision:?}")
    };
    let edit = request_edits
        .iter()
        .find(|edit| matches!(edit, HeaderEdit::Set(edit, _) | HeaderEdit::Remove(edit) if edit == name));
    field(edit.unwrap()).map(|(_, value)| str::from_utf8(value).unwrap())
}

fn field(edit: &HeaderEdit) -> Option<(&String, &Vec<u8>)> {
    match edit {
        HeaderEdit::Set(name, value) | HeaderEdit::Add(name, value) => Some((name, value)),
        HeaderEdit::Remove(_) => None,
    }
}

/// Moves the monotonic clock. It stays running, because a paused one would skip to the timeout of every request.
async fn advance(duration: Duration) {
    time::pause();
    time::advance(duration).await;
    time::resume();
}

async fn eventually<T>(mut condition: impl AsyncFnMut() -> Option<T>) -> T {
    let mut ticks = time::interval(Duration::from_millis(20));
    let waiting = async {
        loop {
            ticks.tick().await;
            if let Some(value) = condition().await {
                return value;
            }
        }
    };
    time::timeout(Duration::from_secs(30), waiting).await.unwrap()
}
