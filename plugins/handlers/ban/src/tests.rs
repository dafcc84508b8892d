#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_plugin_sdk::{Decision, NoConfig, Request, RequestHandler as _, testing};
use serde_json::{Value, json};

use crate::Ban;

fn start(settings: Value) -> Ban {
    Ban::new(NoConfig {}, serde_json::from_value(settings).unwrap()).unwrap()
}

fn from(client: &str) -> Request {
    Request {
        client: client.parse().unwrap(),
        ..testing::request("GET", "http://a/")
    }
}

#[test]
fn keys_are_those_of_the_released_handler() {
    let ban = start(json!({ "lift": { "10.0.0.1": 1 } }));
    assert_eq!(ban.state_key(&from("192.0.2.1")), "192.0.2.1");
    assert_eq!(ban.state_key(&from("2001:db8::1")), "20010db800000000");
}

#[test]
fn each_higher_number_lifts_the_ban_of_its_clients_again() {
    let key = |lift: Value, client| start(json!({ "lift": lift })).state_key(&from(client));
    for (listed, client) in [
        ("192.0.2.1", "192.0.2.1"),
        ("0.0.0.0/0", "192.0.2.1"),
        ("2001:db8::1", "2001:db8::2"),
    ] {
        let [banned, first, second] = [0, 1, 2].map(|number| key(json!({ listed: number }), client));
        assert_eq!(banned, key(json!({}), client));
        assert!(banned != first && first != second && second != banned, "{listed}");
    }
}

#[test]
fn only_a_challenge_without_credentials_is_not_counted() {
    for (method, sent, challenge, is_counted) in [
        ("GET", "accept", "Basic realm=\"a\"", false),
        ("POST", "accept", "Negotiate", false),
        ("GET", "accept", "Bearer realm=\"a\"", false),
        ("GET", "authorization", "Basic realm=\"a\"", true),
        ("GET", "x-api-key", "Bearer", true),
        ("GET", "cookie", "Bearer error=\"invalid_token\"", true),
        ("POST", "accept", "Bearer", true),
        ("POST", "accept", "Form", true),
    ] {
        let mut handler = testing::Handler::<Ban>::new(Value::Null, json!({ "failures": 1 })).unwrap();
        let request = testing::request(method, "http://a/").with_header(sent, "a");
        handler.handle(&request).unwrap();
        let mut response = testing::response(&request, 401);
        response.context = handler.context();
        response.headers.push(("www-authenticate".to_owned(), challenge.into()));
        handler.handle_response(&response).unwrap();
        assert_eq!(
            handler.handle(&request).unwrap() != Decision::UNCHANGED,
            is_counted,
            "{sent}, {challenge}"
        );
    }
}
