#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use haptic_plugin_sdk::{Decision, NoConfig, PluginError, Request, RequestHandler, state, testing};
use serde_json::{Value, json};

use crate::{SignatureSettings, TRIAL_ROUTE, WebhookSignature};

const SIGNATURE: &str = "0f0fa1f78efbc59cc6b738320b6c0371899fae18c40b61c6eaccad0af03515f1";

fn start<H: RequestHandler>(receiver: &str) -> testing::Handler<H> {
    let settings = json!({ "format": "github", "secret": "webhooks/github", "receiver": receiver });
    testing::Handler::new(Value::Null, settings)
        .unwrap()
        .with_secret("webhooks/github", "open-sesame")
}

fn signed(url: &str) -> Request {
    Request {
        body: br#"{"ref":"main"}"#.to_vec(),
        ..testing::request("POST", url)
    }
    .with_header("x-hub-signature-256", format!("sha256={SIGNATURE}"))
}

/// Returns whether a delivery reaches the backend, which accepts it.
fn deliver(handler: &mut testing::Handler<WebhookSignature>, url: &str) -> bool {
    let request = signed(url);
    let is_admitted = handler.handle(&request).unwrap() == Decision::UNCHANGED;
    let mut response = testing::response(&request, if is_admitted { 200 } else { 409 });
    response.context = handler.context();
    handler.handle_response(&response).unwrap();
    is_admitted
}

#[test]
fn each_receiver_gets_a_payload_once_under_any_spelling() {
    let mut handler = start("path");
    for url in ["http://a/build", "http://a/chat", "http://b/build"] {
        assert!(deliver(&mut handler, url), "{url}");
    }
    for url in [
        "a/build",
        "A.:80/Build/",
        "a//%62uild",
        "a/x/../build;y",
        "a/./build?again",
        "a/build/1",
        "a/build/1/2",
    ] {
        assert!(!deliver(&mut handler, &format!("http://{url}")), "{url}");
    }
}

#[test]
fn the_query_can_distinguish_receivers() {
    let mut handler = start("url");
    let results = ["http://a/?job=1", "http://a/?job=2", "http://a/?job=1"].map(|url| deliver(&mut handler, url));
    assert_eq!(results, [true, true, false]);
}

#[test]
fn attempts_without_a_response_are_limited() {
    let mut handler = start::<WebhookSignature>("path");
    let results = [(); 4].map(|()| handler.handle(&signed("http://a/")).unwrap() == Decision::UNCHANGED);
    assert_eq!(results, [true, true, true, false]);
}

/// The handler with the state that version 0.4 leaves after a delivery.
struct Upgraded(WebhookSignature);

impl RequestHandler for Upgraded {
    type Config = NoConfig;
    type Settings = SignatureSettings;

    fn new(config: NoConfig, settings: SignatureSettings) -> Result<Self, String> {
        WebhookSignature::new(config, settings).map(Self)
    }

    fn handle(&mut self, request: &Request) -> Result<Decision, PluginError> {
        state::increment(SIGNATURE, 1, Duration::from_mins(5))?;
        self.0.handle(request)
    }
}

#[test]
fn a_delivery_in_the_released_state_is_a_replay() {
    let decision = start::<Upgraded>("path").handle(&signed("http://a/")).unwrap();
    assert!(matches!(decision, Decision::Respond(response) if response.status == 409));
}

#[test]
fn the_trial_names_what_is_missing() {
    let trial = Request {
        route: TRIAL_ROUTE.to_owned(),
        ..testing::request("GET", "https://trial.invalid/")
    };
    assert!(start::<WebhookSignature>("path").handle(&trial).is_ok());
    let without_body = Request {
        is_body_complete: false,
        ..trial.clone()
    };
    for (secret, request, expected) in [("a", &without_body, "bodyBytes"), ("\n", &trial, "`webhooks/github`")] {
        let error = start::<WebhookSignature>("path")
            .with_secret("webhooks/github", secret)
            .handle(request)
            .unwrap_err();
        assert!(
            error.message().starts_with("unusable: ") && error.message().contains(expected),
            "{error}"
        );
    }
}
