//! Keys that are fetched in the background, and keys that another process has fetched.

use std::time::Duration;

use haptic_request_api::{CheckKind, CheckSpec, FetchedKeys};
use haptic_request_checks::{Providers, jwt::Jwt};
use serde_json::json;

use crate::{
    advance, eventually,
    jwt::{settings, token_status},
    provider::{Provider, token},
    spec,
};

const HOUR_MS: u64 = 3_600_000;

fn policy(issuer: &str) -> CheckSpec {
    spec(
        CheckKind::Jwt {
            urls: vec![issuer.to_owned()],
        },
        settings(issuer, &json!({})),
        &[],
    )
}

async fn next_keys(providers: &mut Providers) -> FetchedKeys {
    eventually(async || providers.poll().fetched.pop()).await
}

/// Creates a check in another process, which has been offered `keys`.
fn with_offer(spec: &CheckSpec, keys: &FetchedKeys) -> Jwt {
    let mut providers = Providers::default();
    providers.seed_keys(keys.clone());
    Jwt::new(spec, &mut providers).unwrap()
}

#[tokio::test]
async fn checks_of_a_namespace_share_keys_that_stay_fresh_without_requests() {
    let provider = Provider::start().await;
    let mut providers = Providers::default();
    provider.behaviour().is_down = true;
    let specs = [
        policy(&provider.url),
        CheckSpec {
            owner: "Ingress/other".to_owned(),
            ..policy(&provider.url)
        },
    ];
    let checks = specs.map(|spec| Jwt::new(&spec, &mut providers).unwrap());
    eventually(async || providers.poll().missing.pop()?.error).await;

    provider.behaviour().is_down = false;
    advance(Duration::from_secs(10)).await;
    next_keys(&mut providers).await;
    provider.behaviour().keys = vec![2];
    advance(Duration::from_hours(1)).await;
    next_keys(&mut providers).await;
    provider.behaviour().is_down = true;
    for check in &checks {
        assert_eq!(token_status(check, &token(&provider.url, 2, &json!({}))).await, 0);
    }
    assert_eq!((provider.requests("/keys"), providers.poll().missing.len()), (2, 0));
}

#[tokio::test]
async fn offered_keys_keep_their_age_their_tenant_and_the_allowed_urls() {
    let provider = Provider::start().await;
    let mut providers = Providers::default();
    let policy = policy(&provider.url);
    let token = token(&provider.url, 1, &json!({}));
    let _first = Jwt::new(&policy, &mut providers).unwrap();
    let keys = next_keys(&mut providers).await;
    let fetched_at = |fetched_at_ms| FetchedKeys {
        fetched_at_ms,
        ..keys.clone()
    };
    let old = fetched_at(keys.fetched_at_ms - 23 * HOUR_MS);

    provider.behaviour().keys = vec![2];
    assert_eq!(
        token_status(&with_offer(&policy, &old), &token).await,
        401,
        "the provider has removed the key"
    );

    provider.behaviour().is_down = true;
    let only_discovery = CheckKind::Jwt {
        urls: vec![format!("{}/.well-known", provider.url)],
    };
    for (case, check) in [
        (
            "another tenant",
            with_offer(
                &CheckSpec {
                    tenant: "other".to_owned(),
                    ..policy.clone()
                },
                &keys,
            ),
        ),
        (
            "no longer allowed",
            with_offer(
                &CheckSpec {
                    kind: only_discovery,
                    ..policy.clone()
                },
                &keys,
            ),
        ),
        (
            "expired",
            with_offer(&policy, &fetched_at(keys.fetched_at_ms - 25 * HOUR_MS)),
        ),
        (
            "from the future",
            with_offer(&policy, &fetched_at(keys.fetched_at_ms + HOUR_MS)),
        ),
    ] {
        assert_eq!(token_status(&check, &token).await, 503, "{case}");
    }
    let check = with_offer(&policy, &old);
    assert_eq!(token_status(&check, &token).await, 0);
    advance(Duration::from_hours(1)).await;
    assert_eq!(token_status(&check, &token).await, 503);
}
