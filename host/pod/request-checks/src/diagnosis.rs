//! Compares a check's settings with what its identity provider publishes, for `haptic doctor`.

use std::{collections::BTreeSet, sync::Arc};

use haptic_request_api::{CheckError, CheckKind, CheckSpec};
use haptic_util::join;

use crate::{
    jwt::{Jwt, Keys},
    oidc::Oidc,
    provider::{Metadata, Provider, Snapshot},
    providers::Providers,
    store::Store,
    token::KeySet,
};

pub enum Observation {
    Works(String),
    /// A problem that affects some requests, and its remedy.
    Warning(String, String),
    /// A problem with which no token or login works, and its remedy.
    Failure(String, String),
}

/// Fetches the provider's documents. `origins` are those of the check's routes, such as `https://shop.example`.
pub async fn diagnose(spec: &CheckSpec, origins: &BTreeSet<String>) -> Result<Vec<Observation>, CheckError> {
    let providers = &mut Providers::default();
    let mut found = Vec::new();
    match spec.kind {
        CheckKind::Jwt { .. } => check_tokens(&Jwt::new(spec, providers)?, &mut found).await,
        CheckKind::Oidc { .. } => {
            let oidc = Oidc::new(spec, providers, Store::default())?;
            if let Some(snapshot) = fetch(&oidc.client.provider, &mut found).await {
                check_endpoints(&oidc, &snapshot.metadata, &mut found);
                check_capabilities(&oidc, &snapshot.metadata, &snapshot.keys, &mut found);
            }
            let urls = |path: &str| join(origins.iter().map(|origin| format!("{origin}{path}")), ", ");
            let central = oidc
                .redirect_host
                .as_ref()
                .map(|host| format!("https://{host}{}", oidc.redirect_path));
            let callbacks = central.unwrap_or_else(|| urls(&oidc.redirect_path));
            found.push(Observation::Works(format!("register the redirect URI {callbacks}")));
            if let Some(target) = &oidc.post_logout_url {
                let target = if target.starts_with('/') {
                    urls(target)
                } else {
                    target.clone()
                };
                found.push(Observation::Works(format!(
                    "register the post-logout redirect URI {target}"
                )));
            }
            if let Some(jwt) = &oidc.bearer {
                check_tokens(jwt, &mut found).await;
            }
        }
        CheckKind::RateLimit | CheckKind::Plugin(_) => {}
    }
    Ok(found)
}

async fn fetch(provider: &Provider, found: &mut Vec<Observation>) -> Option<Arc<Snapshot>> {
    let result = provider.snapshot().await;
    found.push(match &result {
        Ok(_) if provider.source.issuer.is_none() => {
            Observation::Works(format!("{} has a key set", provider.source.origin()))
        }
        Ok(snapshot) => Observation::Works(format!("discovery names the issuer {}", snapshot.metadata.issuer())),
        Err(error) => Observation::Failure(
            error.to_string(),
            "check the issuer, the CA and `request_checks.allowed_urls`, and that this machine reaches the provider"
                .to_owned(),
        ),
    });
    result.ok()
}

async fn check_tokens(jwt: &Jwt, found: &mut Vec<Observation>) {
    match &jwt.keys {
        Keys::Secret(keys) => check_token_keys(jwt, keys, found),
        Keys::Providers(providers) => {
            for provider in providers {
                if let Some(snapshot) = fetch(provider, found).await {
                    check_token_keys(jwt, &snapshot.keys, found);
                }
            }
        }
    }
}

fn check_token_keys(jwt: &Jwt, keys: &KeySet, found: &mut Vec<Observation>) {
    let offered = key_algorithms(keys, found);
    let usable: Vec<_> = jwt
        .algorithms
        .iter()
        .map(|algorithm| format!("{algorithm:?}"))
        .filter(|algorithm| offered.contains(algorithm))
        .collect();
    found.push(if usable.is_empty() {
        let problem = format!(
            "no key fits {:?}; the keys are for [{}]",
            jwt.algorithms,
            join(&offered, ", ")
        );
        Observation::Failure(
            problem,
            "set `jwt-algorithms` to what the provider signs with".to_owned(),
        )
    } else {
        Observation::Works(format!("the keys verify tokens with {}", usable.join(", ")))
    });
}

fn key_algorithms(keys: &KeySet, found: &mut Vec<Observation>) -> BTreeSet<String> {
    let remedy = "replace it if the provider signs with it";
    found.extend(
        keys.skipped
            .iter()
            .map(|reason| Observation::Warning(reason.clone(), remedy.to_owned())),
    );
    keys.algorithms().map(|algorithm| format!("{algorithm:?}")).collect()
}

fn check_endpoints(oidc: &Oidc, metadata: &Metadata, found: &mut Vec<Observation>) {
    for name in [
        "authorization_endpoint",
        "token_endpoint",
        "userinfo_endpoint",
        "revocation_endpoint",
    ] {
        let is_needed = matches!(name, "authorization_endpoint" | "token_endpoint");
        let observe = if is_needed {
            Observation::Failure
        } else {
            Observation::Warning
        };
        match metadata.endpoint(name) {
            Err(error) if is_needed || metadata.has(name) => {
                found.push(observe(
                    error.to_string(),
                    "correct the provider's public URL".to_owned(),
                ));
            }
            Ok(url)
                if name != "authorization_endpoint"
                    && oidc.client.provider.source.http.allowed_url(url.as_str()).is_err() =>
            {
                found.push(observe(
                    format!("`{name}` is not allowed"),
                    format!("add {url} to `request_checks.allowed_urls`"),
                ));
            }
            _ => {}
        }
    }
}

/// Reports only what the document states. A provider may omit any of these lists.
fn check_capabilities(oidc: &Oidc, metadata: &Metadata, keys: &KeySet, found: &mut Vec<Observation>) {
    let method = if oidc.client.posts_secret(metadata) {
        "client_secret_post"
    } else {
        "client_secret_basic"
    };
    let scopes = oidc
        .client
        .scopes
        .iter()
        .map(|scope| ("scopes_supported", &**scope, "check `oidc-scopes`"));
    let wanted = [
        ("response_types_supported", "code", "enable the authorization code flow"),
        (
            "token_endpoint_auth_methods_supported",
            method,
            "set `oidc-client-method`",
        ),
    ];
    for (list, value, remedy) in wanted.into_iter().chain(scopes) {
        if !metadata.list(list).is_empty() && !metadata.list(list).contains(&value) {
            found.push(Observation::Warning(
                format!("`{list}` does not have {value}"),
                remedy.to_owned(),
            ));
        }
    }
    let mut usable = key_algorithms(keys, found);
    let signed = metadata.list("id_token_signing_alg_values_supported");
    usable.extend(
        signed
            .iter()
            .filter(|name| name.starts_with("HS"))
            .map(|name| (*name).to_owned()),
    );
    usable.retain(|name| signed.is_empty() || signed.contains(&name.as_str()));
    found.push(if usable.is_empty() {
        let remedy = "give the provider an RSA key of at least 2,048 bits".to_owned();
        Observation::Failure(format!("no key verifies ID tokens with {signed:?}"), remedy)
    } else {
        Observation::Works(format!("ID tokens can be verified with {}", join(&usable, ", ")))
    });
}
