//! Converts options to the arguments of the macro `declare_check`.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{CheckFamily, CheckStage, LimitFacts, open_issuers};
use crate::options::{Options, Rate, is_on};

const DEFAULT_SESSION_MILLISECONDS: u64 = 24 * 3_600_000;
/// Pairs of a name prefix and the option that is required if any option with that prefix is set.
const REQUIRED: [(&str, &str); 8] = [
    ("jwt-", "jwt-issuer"),
    ("jwt-", "jwt-audiences"),
    ("oidc-", "oidc-issuer"),
    ("oidc-", "oidc-client-id"),
    ("oidc-", "oidc-secret"),
    ("oidc-redirect-host", "oidc-cookie-domain"),
    ("shared-rate-limit", "shared-rate-limit"),
    ("api-key-", "api-key-secret"),
];
const EXCLUSIVE: [[&str; 2]; 2] = [
    ["jwt-jwks-url", "jwt-jwks-secret"],
    ["issuer-ca-secret", "issuer-ca-config-map"],
];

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
pub(super) struct PendingCheck {
    /// Its name in findings.
    pub(super) label: String,
    pub(super) stage: CheckStage,
    /// The fields for `declare_check`, except the tenant, the owner and the Secrets.
    pub(super) definition: Value,
    pub(super) secrets: Vec<Secret>,
    pub(super) limit: Option<LimitFacts>,
    pub(super) callback: Option<String>,
    pub(super) cookie_domain: Option<String>,
    pub(super) providers: Vec<ProviderUrl>,
}

/// A URL that a check fetches from its identity provider.
pub(super) struct ProviderUrl {
    /// The option that has it.
    pub(super) option: &'static str,
    pub(super) url: String,
}

#[derive(Serialize)]
pub(super) struct Secret {
    /// The option that names it.
    #[serde(skip)]
    pub(super) option: &'static str,
    pub(super) name: String,
    keys: [&'static str; 1],
    optional_keys: &'static [&'static str],
}

/// Returns the first option of one object that is incomplete or contradictory, and why. `label` returns an option's name
/// for users.
pub(crate) fn find_problem(
    own: &Options,
    defaults: &Options,
    label: impl Fn(&str) -> String,
) -> Option<(String, String)> {
    let names = own.names();
    let has = |option: &str| names.iter().any(|name| name == option);
    if let Some([first, second]) = EXCLUSIVE.iter().find(|pair| pair.iter().all(|option| has(option))) {
        return Some((
            (*first).to_owned(),
            format!("{} and {} exclude each other", label(first), label(second)),
        ));
    }
    let issuer_option = names
        .iter()
        .find(|option| option.starts_with("issuer-") && CheckFamily::for_option(option).is_some());
    if let Some(given) = issuer_option.filter(|_| !has("jwt-issuer") && !has("oidc-issuer")) {
        return Some((
            given.clone(),
            format!(
                "{} needs {} or {}",
                label(given),
                label("jwt-issuer"),
                label("oidc-issuer")
            ),
        ));
    }
    let incomplete = REQUIRED.iter().find_map(|(start, required)| {
        let given = names.iter().find(|option| option.starts_with(start))?;
        let is_inherited = *required == "api-key-secret" && defaults.api_key_secret.is_some();
        (!has(required) && !is_inherited)
            .then(|| (given.clone(), format!("{} needs {}", label(given), label(required))))
    });
    incomplete.or_else(|| open_issuers::find_in_options(own, label))
}

/// Returns the checks of some options, in their order.
pub(super) fn list(options: &Options) -> Vec<PendingCheck> {
    let plugins = options.plugins.iter().flatten().cloned().map(plugin);
    let mut all: Vec<_> = [login(options), limit(options)]
        .into_iter()
        .flatten()
        .chain(plugins)
        .collect();
    all.sort_by_key(|pending| pending.stage);
    all
}

/// Returns one check for the token and the login, because either of them is enough.
fn login(options: &Options) -> Option<PendingCheck> {
    let mut pending = match (jwt(options), oidc(options)) {
        (Some(mut jwt), Some(mut oidc)) => {
            oidc.definition["settings"]["bearer"] = jwt.definition["settings"].take();
            oidc.secrets.append(&mut jwt.secrets);
            oidc.providers.append(&mut jwt.providers);
            oidc
        }
        (jwt, oidc) => jwt.or(oidc)?,
    };
    pending.secrets.extend(Secret::new(
        "issuer-ca-secret",
        options.issuer_ca_secret.as_ref(),
        "ca.crt",
    ));
    pending.secrets.extend(Secret::new(
        "issuer-token-secret",
        options.issuer_token_secret.as_ref(),
        "token",
    ));
    add_if_set(
        &mut pending.definition,
        [("ca_config_map", json!(options.issuer_ca_config_map))],
    );
    Some(pending)
}

fn jwt(options: &Options) -> Option<PendingCheck> {
    let issuers = issuers(options.jwt_issuer.as_ref()?);
    let mut settings = json!({
        "issuer": issuers[0],
        "audiences": options.jwt_audiences.as_deref().unwrap_or_default(),
        "algorithms": options.jwt_algorithms.clone().unwrap_or(vec!["RS256".to_owned()]),
        "required_claims": options.jwt_required_claims.as_deref().unwrap_or_default(),
        "claim_headers": options.jwt_claim_headers.as_deref().unwrap_or_default(),
    });
    let optional = [
        ("other_issuers", json!((issuers.len() > 1).then(|| &issuers[1..]))),
        ("jwks_url", json!(options.jwt_jwks_url)),
        ("token_type", json!(options.jwt_token_type)),
        ("pass_preflight", json!(options.jwt_pass_preflight)),
    ];
    add_if_set(&mut settings, optional);
    let secrets = Secret::new("jwt-jwks-secret", options.jwt_jwks_secret.as_ref(), "jwks.json")
        .into_iter()
        .collect();
    let providers = match &options.jwt_jwks_url {
        Some(url) => vec![ProviderUrl::new("jwt-jwks-url", url)],
        None if options.jwt_jwks_secret.is_some() => Vec::new(),
        None => issuers.iter().map(|url| ProviderUrl::new("jwt-issuer", url)).collect(),
    };
    Some(PendingCheck {
        secrets,
        providers,
        ..PendingCheck::new("the JWT check", CheckStage::Login, "jwt", settings)
    })
}

/// Splits a list of issuers that has a URL. Any other text is one issuer, such as `Example, Inc.` or an LDAP name.
pub(crate) fn issuers(text: &str) -> Vec<&str> {
    let items: Vec<_> = text.split(',').map(str::trim).filter(|item| !item.is_empty()).collect();
    if items
        .iter()
        .any(|item| item.starts_with("https://") || item.starts_with("http://"))
    {
        items
    } else {
        vec![text]
    }
}

fn oidc(options: &Options) -> Option<PendingCheck> {
    let callback = options.oidc_redirect_path.as_deref().unwrap_or("/oauth2/callback");
    let issuer = options.oidc_issuer.as_ref()?;
    let mut settings = json!({
        "issuer": issuer,
        "client_id": options.oidc_client_id,
        "scopes": options.oidc_scopes.clone().unwrap_or(vec!["openid".to_owned()]),
        "redirect_path": callback,
        "logout_path": options.oidc_logout_path.as_deref().unwrap_or("/oauth2/logout"),
        "required_claims": options.oidc_required_claims.as_deref().unwrap_or_default(),
        "claim_headers": options.oidc_claim_headers.as_deref().unwrap_or_default(),
        "forward_token": is_on(options.oidc_forward_token),
        "session_seconds": options.oidc_session_lifetime.unwrap_or(DEFAULT_SESSION_MILLISECONDS) / 1000,
    });
    let optional = [
        ("discovery_url", json!(options.oidc_discovery_url)),
        ("tenants", json!(options.oidc_tenants)),
        ("client_method", json!(options.oidc_client_method)),
        ("login_parameters", json!(options.oidc_login_parameters)),
        ("post_logout_url", json!(options.oidc_post_logout_url)),
        ("cookie_domain", json!(options.oidc_cookie_domain)),
        ("redirect_host", json!(options.oidc_redirect_host)),
        ("id_token_header", json!(options.oidc_id_token_header)),
        ("pass_preflight", json!(options.oidc_pass_preflight)),
    ];
    add_if_set(&mut settings, optional);
    let secret = Secret::new("oidc-secret", options.oidc_secret.as_ref(), "client-secret");
    let provider = match &options.oidc_discovery_url {
        Some(url) => ProviderUrl::new("oidc-discovery-url", url),
        None => ProviderUrl::new("oidc-issuer", issuer),
    };
    Some(PendingCheck {
        secrets: secret
            .map(|secret| Secret {
                optional_keys: &["session-secret"],
                ..secret
            })
            .into_iter()
            .collect(),
        callback: Some(callback.to_owned()),
        cookie_domain: options.oidc_cookie_domain.clone(),
        providers: vec![provider],
        ..PendingCheck::new("the OIDC login", CheckStage::Login, "oidc", settings)
    })
}

/// Skips what is null or false. An agent rejects a field that it does not know, and it may be older during an upgrade.
fn add_if_set<const N: usize>(object: &mut Value, fields: [(&str, Value); N]) {
    for (name, value) in fields
        .into_iter()
        .filter(|(_, value)| !value.is_null() && *value != false)
    {
        object[name] = value;
    }
}

fn limit(options: &Options) -> Option<PendingCheck> {
    let rate = |&Rate(requests, period, more)| json!({ "requests": requests, "period_ms": period, "burst": more + 1 });
    let rates: Value = options.shared_rate_limit.as_ref()?.iter().map(rate).collect();
    let (stage, key) = match options
        .shared_rate_limit_key
        .as_deref()
        .and_then(|key| key.split_once(':'))
    {
        None => (CheckStage::LimitByAddress, json!("address")),
        Some(("header", name)) => (CheckStage::LimitByKey, json!({ "header": name.to_ascii_lowercase() })),
        Some((_, name)) => (CheckStage::LimitByKey, json!({ "claim": name })),
    };
    let has_local_limit = options.rate_limit.is_some() || options.connection_limit.is_some();
    let header = key["header"].as_str().map(str::to_owned);
    let limit = Some(LimitFacts {
        header,
        has_unused_exemption: options.limit_exempt.is_some() && !has_local_limit,
    });
    let settings = json!({ "rates": rates, "key": key, "status": options.limit_status.unwrap_or(429) });
    Some(PendingCheck {
        limit,
        ..PendingCheck::new("the shared rate limit", stage, "rate-limit", settings)
    })
}

fn plugin(
    PluginUse {
        name,
        settings,
        failure_policy,
    }: PluginUse,
) -> PendingCheck {
    let mut pending = PendingCheck::new(
        &format!("the plugin {name}"),
        CheckStage::Plugin,
        "plugin",
        settings.unwrap_or_default().into(),
    );
    pending.definition["plugin"] = name.into();
    if failure_policy == Some(FailurePolicy::Ignore) {
        pending.definition["on_failure"] = "allow".into();
    }
    pending
}

impl Secret {
    fn new(option: &'static str, name: Option<&String>, key: &'static str) -> Option<Self> {
        Some(Self {
            option,
            name: name?.clone(),
            keys: [key],
            optional_keys: &[],
        })
    }
}

impl ProviderUrl {
    fn new(option: &'static str, url: &str) -> Self {
        Self {
            option,
            url: url.to_owned(),
        }
    }
}

impl PendingCheck {
    fn new(label: &str, stage: CheckStage, kind: &str, settings: Value) -> Self {
        let mut definition = json!({ "kind": kind, "on_failure": "deny" });
        definition["settings"] = settings;
        Self {
            label: label.to_owned(),
            stage,
            definition,
            secrets: Vec::new(),
            limit: None,
            callback: None,
            cookie_domain: None,
            providers: Vec::new(),
        }
    }
}
