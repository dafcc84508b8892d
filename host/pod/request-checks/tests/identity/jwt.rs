use std::{sync::Arc, time::Duration};

use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING};
use haptic_request_api::{Check as _, CheckError, CheckKind, Decision};
use haptic_request_checks::{Providers, jwt::Jwt};
use jsonwebtoken::get_current_timestamp;
use serde_json::{Value, json};
use tokio::{task::JoinSet, time::Instant};

use crate::{
    advance, backend_header, browser, eventually, merged,
    provider::{Provider, claims, token},
    request, response_headers,
    signer::{Signer, encode},
    spec, status,
};

const ISSUER: &str = "https://id.example";

pub(crate) fn settings(issuer: &str, changes: &Value) -> Value {
    merged(
        json!({ "issuer": issuer, "audiences": ["api", "shop"], "algorithms": ["EdDSA"] }),
        changes,
    )
}

fn with_keys(keys: &[Value], changes: &Value) -> Result<Jwt, CheckError> {
    let keys = json!({ "keys": keys }).to_string();
    let spec = spec(
        CheckKind::Jwt { urls: Vec::new() },
        settings(ISSUER, changes),
        &[("jwks.json", &keys)],
    );
    Jwt::new(&spec, &mut Providers::default())
}

fn with_provider(url: &str, changes: &Value) -> Result<Jwt, CheckError> {
    Jwt::new(
        &spec(
            CheckKind::Jwt {
                urls: vec![url.to_owned()],
            },
            settings(url, changes),
            &[],
        ),
        &mut Providers::default(),
    )
}

async fn send(jwt: &Jwt, token: &str) -> Result<Decision, CheckError> {
    jwt.check(&request("/", &[("authorization", &format!("Bearer {token}"))]))
        .await
}

pub(crate) async fn token_status(jwt: &Jwt, token: &str) -> u16 {
    send(jwt, token).await.map_or(503, |decision| status(&decision))
}

#[tokio::test]
#[ignore = "make test"]
async fn each_algorithm_accepts_only_its_kind_of_key() {
    let signers = [
        (
            Signer::rsa(),
            vec!["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"],
        ),
        (Signer::ecdsa(&ECDSA_P256_SHA256_FIXED_SIGNING), vec!["ES256"]),
        (Signer::ecdsa(&ECDSA_P384_SHA384_FIXED_SIGNING), vec!["ES384"]),
        (Signer::ed25519(1), vec!["EdDSA"]),
        (Signer::Hmac(vec![7; 64]), vec!["HS256", "HS384", "HS512"]),
    ];
    let all: Vec<_> = signers.iter().flat_map(|(_, algorithms)| algorithms).collect();
    let claims = claims(ISSUER, &json!({}));
    for (signer, own) in &signers {
        let jwt = with_keys(
            &[json!({ "kty": "future" }), json!(1), signer.jwk("a")],
            &json!({ "algorithms": all }),
        );
        let jwt = jwt.unwrap();
        for algorithm in &all {
            let token = signer.sign(&json!({ "alg": algorithm, "kid": "a" }), &claims);
            assert_eq!(
                token_status(&jwt, &token).await,
                if own.contains(algorithm) { 0 } else { 401 },
                "{algorithm}"
            );
            let changed = token.replace(&encode(claims.to_string()), &encode(format!("{claims} ")));
            assert_eq!(token_status(&jwt, &changed).await, 401, "{algorithm}");
        }
    }

    let (rsa, _) = &signers[0];
    let signed = |algorithm: &str| rsa.sign(&json!({ "alg": algorithm }), &claims);
    let default = with_keys(&[rsa.jwk("a")], &json!({ "algorithms": null })).unwrap();
    let pinned = with_keys(
        &[merged(rsa.jwk("a"), &json!({ "alg": "RS256" }))],
        &json!({ "algorithms": all }),
    )
    .unwrap();
    for jwt in [default, pinned] {
        assert_eq!(
            (
                token_status(&jwt, &signed("RS256")).await,
                token_status(&jwt, &signed("PS256")).await
            ),
            (0, 401)
        );
    }
}

#[tokio::test]
async fn invalid_tokens_get_a_challenge() {
    let key = Signer::ed25519(1);
    let other = Signer::ed25519(2);
    let jwt = with_keys(&[key.jwk("1")], &json!({ "algorithms": ["EdDSA", "HS256"] })).unwrap();
    let now = get_current_timestamp();
    let valid = claims(ISSUER, &json!({}));
    let Signer::Ed25519(pair) = &key else { unreachable!() };
    let public = Signer::Hmac(aws_lc_rs::signature::KeyPair::public_key(pair).as_ref().to_vec());
    let mut tokens = vec![
        "a.b.c".to_owned(),
        format!("{}.{}.", encode(r#"{"alg":"none"}"#), encode(valid.to_string())),
        format!("{}.{}.", encode(r#"{"alg":"EdDSA"}"#), encode(valid.to_string())),
        public.sign(&json!({ "alg": "HS256", "kid": "1" }), &valid),
        other.sign(&json!({ "alg": "EdDSA", "kid": "1", "jwk": other.jwk("1") }), &valid),
        key.sign(&json!({ "alg": "EdDSA", "crit": ["new"], "new": 1 }), &valid),
        key.sign(&json!({ "alg": "EdDSA" }), &json!([])),
    ];
    for (claim, values) in [
        ("exp", json!([null, now - 40, "never", -1])),
        ("nbf", json!([now + 300, "now"])),
        ("iss", json!([null, "https://id.example/", [ISSUER]])),
        ("aud", json!([null, "other", [], ["other"], 1])),
    ] {
        tokens.extend(
            values
                .as_array()
                .unwrap()
                .iter()
                .map(|value| token(ISSUER, 1, &json!({ claim: value }))),
        );
    }
    for (index, token) in tokens.iter().enumerate() {
        let decision = send(&jwt, token).await.unwrap();
        assert_eq!(status(&decision), 401, "token {index}");
        assert!(response_headers(&decision, "www-authenticate")[0].contains(r#"error="invalid_token""#));
    }

    let token = format!(
        "bEARER  {}",
        token(ISSUER, 1, &json!({ "aud": ["other", "api"], "nbf": now + 10 }))
    );
    for (values, expected) in [
        (vec![], 401),
        (vec!["Basic YTpi"], 401),
        (vec![&token], 0),
        (vec![&token, "x"], 400),
    ] {
        let headers: Vec<_> = values.into_iter().map(|value| ("authorization", value)).collect();
        let decision = jwt.check(&request("/", &headers)).await.unwrap();
        assert_eq!(status(&decision), expected);
        assert!(expected != 401 || !response_headers(&decision, "www-authenticate")[0].contains("error"));
    }
}

#[tokio::test]
async fn a_cached_token_expires_and_counts_for_no_other_check() {
    let keys = [Signer::ed25519(1).jwk("1")];
    let jwt = with_keys(&keys, &json!({})).unwrap();
    let valid = token(ISSUER, 1, &json!({}));
    assert_eq!(send(&jwt, &valid).await, send(&jwt, &valid).await);
    assert_eq!(
        token_status(&with_keys(&keys, &json!({ "audiences": ["other"] })).unwrap(), &valid).await,
        401
    );
    assert_eq!(
        token_status(&with_keys(&[Signer::ed25519(2).jwk("1")], &json!({})).unwrap(), &valid).await,
        401
    );

    let expiring = eventually(async || {
        let token = token(ISSUER, 1, &json!({ "exp": get_current_timestamp() - 30 }));
        (token_status(&jwt, &token).await == 0).then_some(token)
    })
    .await;
    eventually(async || (token_status(&jwt, &expiring).await == 401).then_some(())).await;
}

#[tokio::test]
async fn claims_are_required_and_become_headers() {
    let keys = [Signer::ed25519(1).jwk("1")];
    let claims = json!({
        "scope": "read write", "name": " Zoë\r\n100%", "groups": ["a,admin", "b"], "verified": false, "level": 3,
        "realm": { "roles": ["editor"] }, "https://shop.example/plan": { "name": "gold plan" },
        "text": "False", "mapped": ["false"], "yes": "TRUE",
    });
    let token = token(ISSUER, 1, &claims);
    for (claim, value, expected) in [
        ("sub", None, 0),
        ("absent", None, 403),
        ("verified", None, 403),
        ("verified", Some("false"), 0),
        ("text", None, 403),
        ("mapped", None, 403),
        ("yes", Some("true"), 0),
        ("level", Some("3"), 0),
        ("scope", Some("write"), 0),
        ("scope", Some("writ"), 403),
        ("groups", Some("b"), 0),
        ("groups", Some("admin"), 403),
        ("realm.roles", Some("editor"), 0),
        ("https://shop.example/plan.name", Some("gold plan"), 0),
        ("https://shop.example/plan.name", Some("gold"), 403),
    ] {
        let jwt = with_keys(&keys, &json!({ "required_claims": [["sub", "ada"], [claim, value]] })).unwrap();
        assert_eq!(token_status(&jwt, &token).await, expected, "{claim} {value:?}");
    }
    let expected = [
        ("name", Some("%20Zoë%0D%0A100%25")),
        ("groups", Some("a%2Cadmin,b")),
        ("realm", Some(r#"{"roles":["editor"]}"#)),
        ("absent", None),
    ];
    let headers = expected.map(|(claim, _)| [format!("X-{claim}"), claim.to_owned()]);
    let decision = send(&with_keys(&keys, &json!({ "claim_headers": headers })).unwrap(), &token)
        .await
        .unwrap();
    for (claim, value) in expected {
        assert_eq!(backend_header(&decision, &format!("x-{claim}")), value);
    }
}

#[test]
fn invalid_settings_are_rejected_without_a_runtime() {
    assert!(with_provider(ISSUER, &json!({})).is_ok());
    for changes in [
        json!({ "audiences": [] }),
        json!({ "algorithms": ["none"] }),
        json!({ "algorithms": ["HS256"] }),
        json!({ "issuer": "https://other.example" }),
        json!({ "jwks_url": "https://other.example/keys" }),
        json!({ "claim_headers": [["Content_Length", "sub"]] }),
        json!({ "claim_headers": [["a b", "sub"]] }),
        json!({ "claim_headers": [["x-user", "sub"], ["X_User", "name"]] }),
    ] {
        assert!(with_provider(ISSUER, &changes).is_err(), "{changes}");
    }
    for key in [
        Signer::Hmac(vec![7; 31]).jwk("short"),
        json!({ "kty": "RSA", "n": encode([255; 128]), "e": "AQAB" }),
        merged(Signer::ed25519(1).jwk("a"), &json!({ "use": "enc" })),
        merged(Signer::ed25519(1).jwk("a"), &json!({ "key_ops": ["encrypt"] })),
    ] {
        assert!(with_keys(&[key], &json!({ "algorithms": ["HS256", "RS256", "EdDSA"] })).is_err());
    }
}

#[tokio::test]
async fn unknown_keys_share_one_fetch_per_second_and_hide_no_new_key() {
    let provider = Provider::start().await;
    let jwt = Arc::new(with_provider(&provider.url, &json!({})).unwrap());
    let began = Instant::now();
    for key in [2, 3] {
        provider.behaviour().keys.push(key);
        let mut requests = JoinSet::new();
        for (key, expected) in (10..60).flat_map(|unknown| [(unknown, 401), (key, 0)]) {
            let jwt = jwt.clone();
            let token = token(&provider.url, key, &json!({}));
            requests.spawn(async move { assert_eq!(token_status(&jwt, &token).await, expected) });
        }
        requests.join_all().await;
    }
    let fetches = provider.requests("/keys");
    assert!(fetches as u64 <= began.elapsed().as_secs() + 1, "{fetches}");
    assert_eq!(
        token_status(&jwt, &token("https://other.example", 9, &json!({}))).await,
        401
    );
    assert_eq!(provider.requests("/keys"), fetches);
}

#[tokio::test]
async fn requests_that_wait_for_an_unknown_key_are_limited_by_their_size() {
    let provider = Provider::start().await;
    let jwt = with_provider(&provider.url, &json!({})).unwrap();
    let [known, unknown] = [1, 2].map(|key| token(&provider.url, key, &json!({})));
    assert_eq!(token_status(&jwt, &known).await, 0);
    let large = request(&"/".repeat(3 << 20), &[("authorization", &format!("Bearer {unknown}"))]);
    let (first, second, valid) = tokio::join!(jwt.check(&large), jwt.check(&large), token_status(&jwt, &known));
    assert_eq!((status(&first.unwrap()), second.is_err(), valid), (401, true, 0));
}

#[tokio::test]
async fn keys_outlast_an_outage_but_not_their_removal() {
    let provider = Provider::start().await;
    let jwt = with_provider(&provider.url, &json!({ "jwks_url": format!("{}/keys", provider.url) })).unwrap();
    let [first, second, third] = [1, 2, 3].map(|key| token(&provider.url, key, &json!({})));
    provider.behaviour().keys = vec![1, 2];
    assert_eq!(
        (token_status(&jwt, &first).await, token_status(&jwt, &second).await),
        (0, 0)
    );

    provider.behaviour().keys = vec![2];
    advance(Duration::from_mins(6)).await;
    eventually(async || (token_status(&jwt, &first).await == 401).then_some(())).await;

    provider.behaviour().is_down = true;
    advance(Duration::from_hours(23)).await;
    assert_eq!(
        (token_status(&jwt, &second).await, token_status(&jwt, &third).await),
        (0, 503)
    );
    advance(Duration::from_hours(2)).await;
    assert_eq!(token_status(&jwt, &second).await, 503);
    provider.behaviour().is_down = false;
    advance(Duration::from_secs(2)).await;
    assert_eq!(token_status(&jwt, &second).await, 0);
}

#[tokio::test]
async fn discovery_must_name_the_issuer_and_allowed_keys() {
    let provider = Provider::start().await;
    let other = Provider::start().await;
    for metadata in [
        json!({ "issuer": other.url }),
        json!({ "jwks_uri": format!("{}/keys", other.url) }),
    ] {
        provider.behaviour().metadata = metadata;
        let jwt = with_provider(&provider.url, &json!({})).unwrap();
        assert_eq!(token_status(&jwt, &token(&provider.url, 1, &json!({}))).await, 503);
    }
    assert_eq!(other.requests("/keys"), 0);
}

#[tokio::test]
async fn one_of_several_values_is_enough() {
    let required = json!({ "required_claims": [["groups", ["staff", "admins"]], ["scope", ["a", "b"]]] });
    let jwt = with_keys(&[Signer::ed25519(1).jwk("1")], &required).unwrap();
    for (groups, scope, expected) in [
        (json!(["x", "admins"]), "b c", 0),
        (json!("staff"), "a", 0),
        (json!(["x"]), "a", 403),
    ] {
        assert_eq!(
            token_status(&jwt, &token(ISSUER, 1, &json!({ "groups": groups, "scope": scope }))).await,
            expected
        );
    }
}

#[tokio::test]
async fn each_issuer_signs_only_for_itself() {
    let first = Provider::start().await;
    let second = Provider::start().await;
    second.behaviour().keys = vec![2];
    let kind = CheckKind::Jwt {
        urls: vec![first.url.clone(), second.url.clone()],
    };
    let both = spec(
        kind,
        settings(&first.url, &json!({ "other_issuers": [second.url] })),
        &[("token", "a")],
    );
    let jwt = Jwt::new(&both, &mut Providers::default()).unwrap();
    for (issuer, key, expected) in [
        (&*first.url, 1, 0),
        (&second.url, 2, 0),
        (&second.url, 1, 401),
        (ISSUER, 1, 401),
    ] {
        assert_eq!(
            token_status(&jwt, &token(issuer, key, &json!({}))).await,
            expected,
            "{issuer} {key}"
        );
    }
    assert_eq!(
        (&*first.behaviour().authorization, &*second.behaviour().authorization),
        ("Bearer a", "")
    );
    let kind = CheckKind::Jwt {
        urls: vec![ISSUER.to_owned()],
    };
    let google = spec(kind, settings(ISSUER, &json!({ "other_issuers": ["id.example"] })), &[]);
    assert!(google.key_sources().len() == 1 && Jwt::new(&google, &mut Providers::default()).is_ok());
}

#[tokio::test]
async fn the_type_and_the_client_count_only_where_the_policy_names_them() {
    let key = Signer::ed25519(1);
    let event = json!({ "events": { "http://schemas.openid.net/event/backchannel-logout": {} } });
    let typed = json!({ "token_type": "at+jwt" });
    let by_client = json!({ "audiences": ["client_id=app"] });
    for (changes, kind, changed_claims, expected) in [
        (&typed, "application/AT+JWT", json!({}), 0),
        (&typed, "JWT", json!({}), 401),
        (&json!({}), "logout+jwt", json!({}), 401),
        (&json!({}), "JWT", event, 401),
        (&json!({}), "JWT", json!({ "aud": null, "client_id": "shop" }), 401),
        (&by_client, "JWT", json!({ "aud": null, "client_id": "app" }), 0),
        (&by_client, "JWT", json!({ "aud": null, "client_id": "other" }), 401),
        (&by_client, "JWT", json!({ "aud": "other", "client_id": "app" }), 401),
    ] {
        let token = key.sign(
            &json!({ "alg": "EdDSA", "typ": kind }),
            &claims(ISSUER, &changed_claims),
        );
        let jwt = with_keys(&[key.jwk("1")], changes).unwrap();
        assert_eq!(
            token_status(&jwt, &token).await,
            expected,
            "{changes} {kind} {changed_claims}"
        );
    }
}

#[tokio::test]
#[ignore = "make test"]
async fn keys_may_have_padding_and_the_standard_alphabet() {
    let key = Signer::rsa();
    let standard = key.jwk("1")["n"].as_str().unwrap().replace('-', "+").replace('_', "/") + "==";
    let jwk = merged(key.jwk("1"), &json!({ "n": standard, "kid": 1, "x5c": "", "alg": "" }));
    let jwt = with_keys(&[json!({ "kty": "new" }), jwk], &json!({ "algorithms": ["RS256"] })).unwrap();
    let token = key.sign(&json!({ "alg": "RS256", "kid": "1" }), &claims(ISSUER, &json!({})));
    assert_eq!(token_status(&jwt, &token).await, 0);
}

#[test]
fn a_secret_without_a_fitting_key_names_the_cause() {
    let error = |bytes: usize| {
        let key = Signer::Hmac(vec![7; bytes]).jwk("a");
        with_keys(&[key], &json!({ "algorithms": null }))
            .err()
            .unwrap()
            .to_string()
    };
    assert!(
        ["RS256", "HS256", "jwt-algorithms"]
            .iter()
            .all(|word| error(32).contains(word)),
        "{}",
        error(32)
    );
    assert!(
        error(8).contains("too short") && !error(32).contains("too short"),
        "{}",
        error(8)
    );
}

#[tokio::test]
async fn a_token_of_the_issuer_of_a_login_uses_its_discovery_url() {
    let provider = Provider::start().await;
    let issuer = format!("{}/public", provider.url);
    provider.behaviour().metadata = json!({ "issuer": issuer });
    let changes = json!({
        "issuer": issuer, "discovery_url": format!("{}/policy/discovery", provider.url),
        "bearer": settings(&issuer, &json!({})),
    });
    let oidc = browser::load(&browser::policy(&provider.url, &changes)).unwrap();
    let value = format!("Bearer {}", token(&issuer, 1, &json!({})));
    assert_eq!(
        status(&browser::decide(&oidc, &request("/", &[("authorization", &value)])).await),
        0
    );
    assert_eq!(provider.requests("/public/.well-known/openid-configuration"), 0);
}
