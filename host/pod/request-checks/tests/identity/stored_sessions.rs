//! Sessions in a real Valkey or Redis.

use std::{net::TcpListener, process::Stdio};

use haptic_request_api::CheckSpec;
use haptic_request_checks::{
    Providers,
    oidc::Oidc,
    store::{Store, StoreSettings},
};
use prometheus_client::{encoding::text::encode, registry::Registry};
use serde_json::json;
use tokio::process::{Child, Command};

use crate::{
    backend_header,
    browser::{Browser, group_ids, policy},
    eventually,
    provider::Provider,
};

/// Starts a store, and returns the check of a pod that is connected to it.
async fn start(provider: &Provider, tenant: &str) -> (Child, Oidc) {
    let port = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .port()
        .to_string();
    let spawn = |program| {
        let arguments = [
            "--bind",
            "127.0.0.1",
            "--port",
            &port,
            "--save",
            "",
            "--requirepass",
            "hunter2",
        ];
        Command::new(program)
            .args(arguments)
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()
    };
    let server = spawn("valkey-server")
        .or_else(|_| spawn("redis-server"))
        .expect("install valkey-server or redis-server");
    let urls = Some(format!("redis://127.0.0.1:{port}"));
    let mut registry = Registry::default();
    let settings = StoreSettings {
        urls,
        password: Some("hunter2\n".to_owned()),
        tls_directory: None,
    };
    let changes = json!({ "claim_headers": [["x-groups", "groups"]] });
    let spec = CheckSpec {
        tenant: tenant.to_owned(),
        ..policy(&provider.url, &changes)
    };
    let oidc = Oidc::new(
        &spec,
        &mut Providers::default(),
        Store::new(&settings, &mut registry).unwrap(),
    )
    .unwrap();
    eventually(async || {
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        text.contains("haptic_rate_limit_store_up 1").then_some(())
    })
    .await;
    (server, oidc)
}

#[tokio::test]
#[ignore = "make test-proxy, core"]
async fn a_stored_session_needs_one_small_cookie_and_ends_with_its_logout() {
    let provider = Provider::start().await;
    let groups = group_ids(250);
    let mut browser = Browser::default();
    let (_server, oidc) = start(&provider, "logout").await;
    provider.behaviour().claims = json!({ "groups": groups, "unused": group_ids(900) });
    provider.behaviour().tokens = json!({ "expires_in": 1 });
    assert_eq!(browser.log_in(&provider, &oidc).await, 303);
    let copy = browser.clone();
    assert!(browser.0.len() == 1 && browser.0[0].1.len() < 120);
    eventually(async || {
        let decision = browser.open(&oidc, "/").await;
        assert_eq!(backend_header(&decision, "x-groups"), Some(&*groups.join(",")));
        (backend_header(&decision, "authorization") == Some("Bearer access-3")).then_some(())
    })
    .await;
    assert_eq!(browser.0, copy.0);
    browser.open(&oidc, "/logout").await;
    assert_eq!(copy.clone().status(&oidc, "/").await, 303);
}

#[tokio::test]
#[ignore = "make test-proxy, core"]
async fn sessions_and_logins_continue_while_the_store_is_down() {
    let provider = Provider::start().await;
    let mut browser = Browser::default();
    let mut later = Browser::default();
    let (mut server, oidc) = start(&provider, "outage").await;
    browser.log_in(&provider, &oidc).await;
    server.kill().await.unwrap();
    assert_eq!(browser.status(&oidc, "/").await, 0);
    assert_eq!(
        (later.log_in(&provider, &oidc).await, later.status(&oidc, "/").await),
        (303, 0)
    );
    assert!(later.0[0].1.len() > 300);

    // Another pod has never seen the first session.
    drop(oidc);
    let spec = CheckSpec {
        tenant: "outage".to_owned(),
        ..policy(&provider.url, &json!({}))
    };
    let other = Oidc::new(&spec, &mut Providers::default(), Store::default()).unwrap();
    assert_eq!(
        (browser.status(&other, "/").await, later.status(&other, "/").await),
        (303, 0)
    );
}
