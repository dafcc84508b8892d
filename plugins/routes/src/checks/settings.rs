//! Converts options to the arguments of the macro `declare_check`.

use route_model::Header;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{LimitFacts, Stage};
use crate::options::{OptionMap, Rate, View, is_on, options};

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

/// The name of a claim, and the value that it must have.
type RequiredClaim = (String, Option<String>);

options!(Jwt("jwt-") {
    issuer: String,
    audiences: Vec<String>,
    jwks_url: String,
    jwks_secret: String,
    algorithms: Vec<String>,
    required_claims: Vec<RequiredClaim>,
    claim_headers: Vec<Header>,
});

options!(Oidc("oidc-") {
    issuer: String,
    client_id: String,
    secret: String,
    scopes: Vec<String>,
    redirect_path: String,
    logout_path: String,
    required_claims: Vec<RequiredClaim>,
    claim_headers: Vec<Header>,
    forward_token: bool,
    session_lifetime: u64,
});

options!(Others("") {
    shared_rate_limit: Vec<Rate>,
    shared_rate_limit_key: String,
    limit_status: u64,
    limit_exempt: Value,
    rate_limit: Value,
    connection_limit: Value,
    plugins: Vec<PluginUse>,
});

/// An item of the option `plugins`.
#[derive(Default, Serialize, Deserialize)]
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

pub(crate) fn is_known_option(option: &str) -> bool {
    Jwt::has(option) || Oidc::has(option) || Others::has(option) || option == "firewall"
}

/// Returns why the options of one object are incomplete or contradictory. `label` returns an option's name for users.
pub(crate) fn problem_of(own: &OptionMap, defaults: &OptionMap, label: impl Fn(&str) -> String) -> Option<String> {
    if let Some([first, second]) = EXCLUSIVE.iter().find(|pair| pair.iter().all(|option| own.contains_key(*option))) {
        return Some(format!("{} and {} exclude each other", label(first), label(second)));
    }
    REQUIRED.iter().find_map(|(start, required)| {
        let given = own.keys().find(|option| option.starts_with(start))?;
        let is_inherited = *required == "api-key-secret" && defaults.contains_key(*required);
        (!own.contains_key(*required) && !is_inherited).then(|| format!("{} needs {}", label(given), label(required)))
    })
}

/// Returns the checks of some options, in their order.
pub(super) fn list(options: &OptionMap) -> Result<Vec<Wanted>, String> {
    let mut others = Others::read(options)?;
    let plugins = others.plugins.take().into_iter().flatten().map(plugin);
    let natives = [jwt(Jwt::read(options)?), oidc(Oidc::read(options)?), limit(others)];
    let mut all: Vec<_> = natives.into_iter().flatten().chain(plugins).collect();
    all.sort_by_key(|wanted| wanted.stage);
    Ok(all)
}

fn jwt(options: Jwt) -> Option<Wanted> {
    let mut settings = json!({
        "issuer": options.issuer?,
        "audiences": options.audiences.unwrap_or_default(),
        "algorithms": options.algorithms.unwrap_or(vec!["RS256".to_owned()]),
        "required_claims": options.required_claims.unwrap_or_default(),
        "claim_headers": options.claim_headers.unwrap_or_default(),
    });
    if let Some(url) = options.jwks_url {
        settings["jwks_url"] = url.into();
    }
    let secret = |name| ("jwt-jwks-secret", Secret { name, keys: ["jwks.json"], optional_keys: &[] });
    Some(Wanted {
        secret: options.jwks_secret.map(secret),
        ..Wanted::new("the JWT check", Stage::Login, "jwt", settings)
    })
}

fn oidc(options: Oidc) -> Option<Wanted> {
    let callback = options.redirect_path.unwrap_or("/oauth2/callback".to_owned());
    let settings = json!({
        "issuer": options.issuer?,
        "client_id": options.client_id,
        "scopes": options.scopes.unwrap_or(vec!["openid".to_owned()]),
        "redirect_path": callback,
        "logout_path": options.logout_path.as_deref().unwrap_or("/oauth2/logout"),
        "required_claims": options.required_claims.unwrap_or_default(),
        "claim_headers": options.claim_headers.unwrap_or_default(),
        "forward_token": is_on(options.forward_token),
        "session_seconds": options.session_lifetime.unwrap_or(DEFAULT_SESSION_MILLISECONDS) / 1000,
    });
    let secret = |name| ("oidc-secret", Secret { name, keys: ["client-secret"], optional_keys: &["session-secret"] });
    Some(Wanted {
        secret: options.secret.map(secret),
        callback: Some(callback),
        ..Wanted::new("the OIDC login", Stage::Login, "oidc", settings)
    })
}

fn limit(options: Others) -> Option<Wanted> {
    let rate = |Rate(requests, period, more)| json!({ "requests": requests, "period_ms": period, "burst": more + 1 });
    let rates: Value = options.shared_rate_limit?.into_iter().map(rate).collect();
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
