//! The rules of a shared rate limit, without a store. The end-to-end tests have one.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeMap, sync::Arc};

use haptic_request_api::{Check as _, CheckError, CheckKind, CheckRequest, CheckSpec, Decision, FailureMode};
use haptic_request_checks::{
    rate_limit::RateLimit,
    store::{Store, StoreSettings},
};
use prometheus_client::{encoding::text::encode, registry::Registry};
use serde_json::{Value, json};

const HOUR_MS: u64 = 3_600_000;

fn limit(settings: Value) -> Result<RateLimit, CheckError> {
    limit_with("shop", settings, Store::default())
}

fn limit_with(tenant: &str, settings: Value, store: Store) -> Result<RateLimit, CheckError> {
    let spec = CheckSpec {
        tenant: tenant.to_owned(),
        owner: "Ingress/web".to_owned(),
        kind: CheckKind::RateLimit,
        settings,
        secrets: BTreeMap::new(),
        timeout_ms: 250,
        on_failure: FailureMode::Deny,
    };
    RateLimit::new(&spec, store)
}

fn rate(requests: u64, period_ms: u64, burst: u64) -> Value {
    json!({ "requests": requests, "period_ms": period_ms, "burst": burst })
}

fn once_per_hour(key: Value) -> RateLimit {
    limit(json!({ "rates": [rate(1, HOUR_MS, 1)], "key": key })).unwrap()
}

fn request(client: &str, keys: &[&str]) -> CheckRequest {
    CheckRequest {
        method: "GET".to_owned(),
        scheme: "http".to_owned(),
        authority: "shop.example".to_owned(),
        target: "/".to_owned(),
        headers: keys
            .iter()
            .map(|key| ("x-key".to_owned(), key.as_bytes().to_vec()))
            .collect(),
        client: client.parse().unwrap(),
        route: "web".to_owned(),
        body: Vec::new(),
        is_body_complete: true,
        claims: None,
        response: None,
    }
}

async fn admits(limit: &RateLimit, request: &CheckRequest) -> bool {
    limit.check(request).await.unwrap() == Decision::UNCHANGED
}

#[tokio::test]
async fn the_strictest_rate_decides_and_sets_retry_after() {
    let limit = limit(json!({ "rates": [rate(100, HOUR_MS, 100), rate(1, HOUR_MS, 3)], "status": 503 })).unwrap();
    let request = request("192.0.2.1", &[]);
    for _ in 0..3 {
        assert!(admits(&limit, &request).await);
    }
    // Rejected requests do not count, so they do not extend the wait.
    for _ in 0..3 {
        let Decision::Respond(response) = limit.check(&request).await.unwrap() else {
            panic!("admitted")
        };
        let (_, wait) = response.headers.iter().find(|(name, _)| name == "retry-after").unwrap();
        assert_eq!(response.status, 503);
        assert!((3000..=3600).contains(&str::from_utf8(wait).unwrap().parse().unwrap()));
    }
}

#[tokio::test]
async fn an_ipv6_network_counts_as_one_address() {
    let limit = once_per_hour(json!("address"));
    for (client, is_new) in [
        ("192.0.2.1", true),
        ("::ffff:192.0.2.1", false),
        ("::ffff:192.0.2.2", true),
        ("2001:db8::1", true),
        ("2001:db8::2", false),
        ("2001:db8:0:1::1", true),
    ] {
        assert_eq!(admits(&limit, &request(client, &[])).await, is_new, "{client}");
    }
}

#[tokio::test]
async fn a_missing_empty_or_repeated_header_counts_under_the_address() {
    let limit = once_per_hour(json!({ "header": "X-Key" }));
    for (client, keys, is_new) in [
        ("192.0.2.1", &["a"][..], true),
        ("192.0.2.2", &["a"], false),
        // These are the bytes of the next request's address.
        ("192.0.2.2", &["abcd"], true),
        ("97.98.99.100", &[], true),
        ("97.98.99.100", &[""], false),
        ("97.98.99.100", &["b", "c"], false),
    ] {
        assert_eq!(
            admits(&limit, &request(client, keys)).await,
            is_new,
            "{client} {keys:?}"
        );
    }
}

#[tokio::test]
async fn a_claim_may_be_nested_or_have_dots_in_its_name() {
    let limit = once_per_hour(json!({ "claim": "org.id" }));
    for (claims, is_new) in [
        (json!({ "org": { "id": 1 } }), true),
        (json!({ "org.id": 1 }), false),
        (json!({ "org": { "id": 2 } }), true),
        (json!({ "org": { "id": null } }), true),
        (json!({}), false),
    ] {
        let request = CheckRequest {
            claims: claims.as_object().cloned().map(Arc::new),
            ..request("192.0.2.1", &[])
        };
        assert_eq!(admits(&limit, &request).await, is_new, "{claims}");
    }
}

#[tokio::test]
async fn a_full_table_forgets_idle_clients_but_not_active_ones() {
    let store = Store::default();
    let settings = json!({ "rates": [rate(1, HOUR_MS, 1)], "key": { "header": "x-key" } });
    let limit = limit_with("shop", settings.clone(), store.clone()).unwrap();
    // Another tenant's limits do not shrink the table.
    let _others: Vec<_> = (0..300)
        .map(|_| limit_with("other", settings.clone(), store.clone()).unwrap())
        .collect();
    let from = |key: &str| request("192.0.2.1", &[key]);
    assert!(admits(&limit, &from("idle")).await && admits(&limit, &from("active")).await);
    for number in 0..20_000 {
        assert!(admits(&limit, &from(&number.to_string())).await);
        assert!(number % 5000 != 0 || !admits(&limit, &from("active")).await);
    }
    assert!(admits(&limit, &from("idle")).await);
}

#[tokio::test]
async fn metrics_report_that_there_is_no_store() {
    let mut registry = Registry::default();
    let mut text = String::new();
    let store = Store::new(&StoreSettings::default(), &mut registry).unwrap();
    let limit = limit_with("shop", json!({ "rates": [rate(1, HOUR_MS, 1)] }), store).unwrap();
    let request = request("192.0.2.1", &[]);
    assert!(admits(&limit, &request).await && !admits(&limit, &request).await);
    encode(&mut text, &registry).unwrap();
    assert!(
        text.contains("store_up 0\n") && text.contains("fallbacks_total 2\n"),
        "{text}"
    );
}

#[test]
fn invalid_settings_are_rejected() {
    for settings in [
        json!({ "rates": [] }),
        json!({ "rates": [rate(0, 1000, 1)] }),
        json!({ "rates": [rate(1, 0, 1)] }),
        json!({ "rates": [rate(1, 25 * HOUR_MS, 1)] }),
        json!({ "rates": [rate(1, 1000, 0)] }),
        json!({ "rates": [rate(1, HOUR_MS, u64::MAX)] }),
        json!({ "rates": [rate(1, 1000, 1)], "status": 200 }),
        json!({ "rates": [rate(1, 1000, 1)], "key": { "header": "" } }),
        json!({ "rates": [rate(1, 1000, 1)], "keys": "address" }),
    ] {
        assert!(limit(settings.clone()).is_err(), "{settings}");
    }
    let settings = StoreSettings {
        urls: Some("http://:hunter@store".to_owned()),
        ..StoreSettings::default()
    };
    let error = Store::new(&settings, &mut Registry::default()).err().unwrap();
    assert!(!error.to_string().contains("hunter"));
}
