//! A browser's cookies, and the policy at which it logs in.

use aws_lc_rs::digest::{SHA256, digest};
use haptic_request_api::{Check as _, CheckError, CheckKind, CheckRequest, CheckSpec, Decision};
use haptic_request_checks::{Providers, oidc::Oidc, store::Store};
use serde_json::{Value, json};

use crate::{
    merged,
    provider::{Behaviour, Provider},
    request, response_headers, spec, status,
};

pub(crate) const SECRET: &str = "0123456789abcdef0123456789abcdef";

/// A browser's cookies, oldest first.
#[derive(Clone, Default)]
pub(crate) struct Browser(pub(crate) Vec<(String, String)>);

pub(crate) fn policy(issuer: &str, changes: &Value) -> CheckSpec {
    let settings = json!({
        "issuer": issuer, "client_id": "shop", "scopes": ["email"], "redirect_path": "/callback",
        "logout_path": "/logout", "claim_headers": [["x-user", "sub"]], "forward_token": true, "session_seconds": 3600,
    });
    spec(
        CheckKind::Oidc {
            urls: vec![issuer.to_owned()],
        },
        merged(settings, changes),
        &[("client-secret", SECRET)],
    )
}

pub(crate) fn load(spec: &CheckSpec) -> Result<Oidc, CheckError> {
    Oidc::new(spec, &mut Providers::default(), Store::default())
}

pub(crate) async fn start() -> (Provider, Oidc, Browser) {
    let provider = Provider::start().await;
    let oidc = load(&policy(&provider.url, &json!({}))).unwrap();
    (provider, oidc, Browser::default())
}

pub(crate) fn location(decision: &Decision) -> &str {
    response_headers(decision, "location")[0]
}

/// Returns what the client gets. A login has a page for every failure.
pub(crate) async fn decide(oidc: &Oidc, request: &CheckRequest) -> Decision {
    oidc.check(request).await.unwrap_or_else(|error| match error {
        CheckError::WithPage { page, .. } => Decision::Respond(page),
        other => panic!("{other}"),
    })
}

pub(crate) fn body(decision: &Decision) -> &str {
    let Decision::Respond(response) = decision else {
        panic!("{decision:?}")
    };
    str::from_utf8(&response.body).unwrap()
}

/// Starts a provider, and logs in with the changed settings.
pub(crate) async fn logged_in(settings: &Value, prepare: impl FnOnce(&mut Behaviour)) -> (Provider, Oidc, Browser) {
    let provider = Provider::start().await;
    let mut browser = Browser::default();
    prepare(&mut provider.behaviour());
    let oidc = load(&policy(&provider.url, settings)).unwrap();
    let callback = browser.begin_login(&provider, &oidc, "/").await;
    let decision = browser.open(&oidc, &callback).await;
    assert_eq!(status(&decision), 303, "{}", body(&decision));
    (provider, oidc, browser)
}

/// Returns IDs that compress as badly as Entra ID's.
pub(crate) fn group_ids(count: usize) -> Vec<String> {
    let id = |number: usize| {
        let hex: String = digest(&SHA256, &number.to_be_bytes())
            .as_ref()
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..32]].join("-")
    };
    (0..count).map(id).collect()
}

impl Browser {
    pub(crate) fn request(&self, target: &str) -> CheckRequest {
        let cookies: Vec<_> = self.0.iter().map(|(name, value)| format!("{name}={value}")).collect();
        request(target, &[("accept", "text/html"), ("cookie", &cookies.join("; "))])
    }

    pub(crate) async fn open(&mut self, oidc: &Oidc, target: &str) -> Decision {
        self.open_on("shop.example", oidc, target).await
    }

    pub(crate) async fn open_on(&mut self, host: &str, oidc: &Oidc, target: &str) -> Decision {
        let decision = decide(
            oidc,
            &CheckRequest {
                authority: host.to_owned(),
                ..self.request(target)
            },
        )
        .await;
        for line in response_headers(&decision, "set-cookie") {
            let prefix = if line.contains("; Domain=") {
                "__Secure-"
            } else {
                "__Host-"
            };
            assert!(line.len() <= 4096 && line.starts_with(prefix), "{line}");
            assert!(
                line.contains("; HttpOnly; SameSite=Lax;") && line.ends_with("; Secure"),
                "{line}"
            );
            assert_eq!(response_headers(&decision, "cache-control"), ["no-store"]);
            let (name, value) = line.split(';').next().unwrap().split_once('=').unwrap();
            self.0.retain(|(own, _)| own != name);
            // Tests log in faster than a user can, so only the test of loops keeps the time of the last login.
            if !line.contains("Max-Age=0;") && !name.ends_with("-last") {
                self.0.push((name.to_owned(), value.to_owned()));
            }
        }
        decision
    }

    pub(crate) async fn status(&mut self, oidc: &Oidc, target: &str) -> u16 {
        status(&self.open(oidc, target).await)
    }

    /// Returns the target of the callback.
    pub(crate) async fn begin_login(&mut self, provider: &Provider, oidc: &Oidc, target: &str) -> String {
        provider.authorize(location(&self.open(oidc, target).await))
    }

    pub(crate) async fn log_in(&mut self, provider: &Provider, oidc: &Oidc) -> u16 {
        let callback = self.begin_login(provider, oidc, "/").await;
        self.status(oidc, &callback).await
    }
}
