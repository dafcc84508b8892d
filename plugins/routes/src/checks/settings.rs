//! Converts options to the arguments of the macro `declare_check`.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{LimitFacts, Stage};
use crate::options::{Options, Rate, is_on};

const DEFAULT_SESSION_MILLISECONDS: u64 = 24 * 3_600_000;
/// The start of some options, and the option that each of them needs.
const REQUIRED: [(&str, &str); 7] = [
    ("jwt-", "jwt-issuer"),
    ("jwt-", "jwt-audiences"),
    ("oidc-", "oidc-issuer"),
    ("oidc-", "oidc-client-id"),
    ("oidc-", "oidc-secret"),
    ("shared-rate-limit", "shared-rate-limit"),
    ("api-key-", "api-key-secret"),
];
const EXCLUSIVE: [[&str; 2]; 2] = [["jwt-issuer", "oidc-issuer"], ["jwt-jwks-url", "jwt-jwks-secret"]];

/// An item of the option `plugins`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct PluginUse {
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) settings: Option<Map<String, Value>>,
    #[serde(default)]
    pub(crate) failure_policy: Option<FailurePolicy>,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum FailurePolicy {
    Fail,
    Ignore,
}

/// A check that is not declared yet.
pub(super) struct Wanted {
    /// Its name in findings.
    pub(super) label: String,
    pub(super) stage: Stage,
    /// The fields for `declare_check`, except the tenant, the owner and the Secret.
    pub(super) definition: Value,
    /// The Secret, and the option that names it.
    pub(super) secret: Option<(&'static str, Secret)>,
    pub(super) limit: Option<LimitFacts>,
    pub(super) callback: Option<String>,
}

#[derive(Serialize)]
pub(super) struct Secret {
    pub(super) name: String,
    keys: [&'static str; 1],
    optional_keys: &'static [&'static str],
}

/// Returns why the options of one object are incomplete or contradictory. `label` returns an option's name for users.
pub(crate) fn problem_of(own: &Options, defaults: &Options, label: impl Fn(&str) -> String) -> Option<String> {
    let names = own.names();
    let has = |option: &str| names.iter().any(|name| name == option);
    if let Some([first, second]) = EXCLUSIVE.iter().find(|pair| pair.iter().all(|option| has(option))) {
        return Some(format!("{} and {} exclude each other", label(first), label(second)));
    }
    REQUIRED.iter().find_map(|(start, required)| {
        let given = names.iter().find(|option| option.starts_with(start))?;
        let is_inherited = *required == "api-key-secret" && defaults.api_key_secret.is_some();
        (!has(required) && !is_inherited).then(|| format!("{} needs {}", label(given), label(required)))
    })
}

/// Returns the checks of some options, in their order.
pub(super) fn list(options: &Options) -> Vec<Wanted> {
    let plugins = options.plugins.iter().flatten().cloned().map(plugin);
    let mut all: Vec<_> = [jwt(options), oidc(options), limit(options)].into_iter().flatten().chain(plugins).collect();
    all.sort_by_key(|wanted| wanted.stage);
    all
}

fn jwt(options: &Options) -> Option<Wanted> {
    let mut settings = json!({
        "issuer": options.jwt_issuer.as_ref()?,
        "audiences": options.jwt_audiences.as_deref().unwrap_or_default(),
        "algorithms": options.jwt_algorithms.clone().unwrap_or(vec!["RS256".to_owned()]),
        "required_claims": options.jwt_required_claims.as_deref().unwrap_or_default(),
        "claim_headers": options.jwt_claim_headers.as_deref().unwrap_or_default(),
    });
    if let Some(url) = &options.jwt_jwks_url {
        settings["jwks_url"] = json!(url);
    }
    let secret = |name| ("jwt-jwks-secret", Secret { name, keys: ["jwks.json"], optional_keys: &[] });
    Some(Wanted {
        secret: options.jwt_jwks_secret.clone().map(secret),
        ..Wanted::new("the JWT check", Stage::Login, "jwt", settings)
    })
}

fn oidc(options: &Options) -> Option<Wanted> {
    let callback = options.oidc_redirect_path.as_deref().unwrap_or("/oauth2/callback");
    let settings = json!({
        "issuer": options.oidc_issuer.as_ref()?,
        "client_id": options.oidc_client_id,
        "scopes": options.oidc_scopes.clone().unwrap_or(vec!["openid".to_owned()]),
        "redirect_path": callback,
        "logout_path": options.oidc_logout_path.as_deref().unwrap_or("/oauth2/logout"),
        "required_claims": options.oidc_required_claims.as_deref().unwrap_or_default(),
        "claim_headers": options.oidc_claim_headers.as_deref().unwrap_or_default(),
        "forward_token": is_on(options.oidc_forward_token),
        "session_seconds": options.oidc_session_lifetime.unwrap_or(DEFAULT_SESSION_MILLISECONDS) / 1000,
    });
    let secret = |name| ("oidc-secret", Secret { name, keys: ["client-secret"], optional_keys: &["session-secret"] });
    Some(Wanted {
        secret: options.oidc_secret.clone().map(secret),
        callback: Some(callback.to_owned()),
        ..Wanted::new("the OIDC login", Stage::Login, "oidc", settings)
    })
}

fn limit(options: &Options) -> Option<Wanted> {
    let rate = |&Rate(requests, period, more)| json!({ "requests": requests, "period_ms": period, "burst": more + 1 });
    let rates: Value = options.shared_rate_limit.as_ref()?.iter().map(rate).collect();
    let (stage, key) = match options.shared_rate_limit_key.as_deref().and_then(|key| key.split_once(':')) {
        None => (Stage::LimitByAddress, json!("address")),
        Some(("header", name)) => (Stage::LimitByKey, json!({ "header": name.to_ascii_lowercase() })),
        Some((_, name)) => (Stage::LimitByKey, json!({ "claim": name })),
    };
    let has_local_limit = options.rate_limit.is_some() || options.connection_limit.is_some();
    let header = key["header"].as_str().map(str::to_owned);
    let limit = Some(LimitFacts { header, has_unused_exemption: options.limit_exempt.is_some() && !has_local_limit });
    let settings = json!({ "rates": rates, "key": key, "status": options.limit_status.unwrap_or(429) });
    Some(Wanted { limit, ..Wanted::new("the shared rate limit", stage, "rate-limit", settings) })
}

fn plugin(PluginUse { name, settings, failure_policy }: PluginUse) -> Wanted {
    let mut wanted =
        Wanted::new(&format!("the plugin {name}"), Stage::Plugin, "plugin", settings.unwrap_or_default().into());
    wanted.definition["plugin"] = name.into();
    if failure_policy == Some(FailurePolicy::Ignore) {
        wanted.definition["on_failure"] = "allow".into();
    }
    wanted
}

impl Wanted {
    fn new(label: &str, stage: Stage, kind: &str, settings: Value) -> Self {
        let mut definition = json!({ "kind": kind, "on_failure": "deny" });
        definition["settings"] = settings;
        Self { label: label.to_owned(), stage, definition, secret: None, limit: None, callback: None }
    }
}
