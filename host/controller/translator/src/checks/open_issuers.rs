//! Finds logins that admit everyone, because anybody can get an account or a token from their issuer.

use serde_json::Value;

use super::issuers;
use crate::{
    options::{Options, RequiredClaim},
    translation::parse,
};

/// The issuers without their scheme, each with a claim that narrows its users.
const OPEN_ISSUERS: [(&str, &str); 11] = [
    ("accounts.google.com", "hd"),
    ("api.login.yahoo.com", "sub"),
    ("app.terraform.io", "terraform_organization_id"),
    ("appleid.apple.com", "sub"),
    ("gitlab.com", "sub"),
    ("id.twitch.tv/oauth2", "sub"),
    // The tenant of personal Microsoft accounts, by its ID and by its name.
    (
        "login.microsoftonline.com/9188040d-6c67-4c5b-b112-36a304b66dad/v2.0",
        "sub",
    ),
    ("login.microsoftonline.com/consumers/v2.0", "sub"),
    ("token.actions.githubusercontent.com", "repository_owner_id"),
    ("www.facebook.com", "sub"),
    ("www.linkedin.com/oauth", "sub"),
];

/// Returns the option with an open issuer, and the problem. `label` returns an option's name for users.
pub(super) fn find_in_options(options: &Options, label: impl Fn(&str) -> String) -> Option<(String, String)> {
    let logins = [
        ("jwt", &options.jwt_issuer, &options.jwt_required_claims),
        ("oidc", &options.oidc_issuer, &options.oidc_required_claims),
    ];
    logins.into_iter().find_map(|(kind, issuer, claims)| {
        let field = label(&format!("{kind}-required-claims"));
        let problem = find(
            &issuers(issuer.as_ref()?),
            claims.as_deref().unwrap_or_default(),
            &field,
        )?;
        Some((format!("{kind}-issuer"), problem))
    })
}

/// Returns the problem in the settings of a template's check.
pub(crate) fn find_in_settings(settings: Option<&Value>) -> Option<String> {
    let settings = settings?;
    let others = settings["other_issuers"].as_array().into_iter().flatten();
    let issuers: Vec<_> = others.chain([&settings["issuer"]]).filter_map(Value::as_str).collect();
    let claims: Vec<RequiredClaim> = parse(&settings["required_claims"]).unwrap_or_default();
    find(&issuers, &claims, "`required_claims`")
}

fn find(issuers: &[&str], claims: &[RequiredClaim], field: &str) -> Option<String> {
    // Every account has the usual claims, so only a value narrows. `iss` states that everyone is meant.
    let decides = |(name, values): &RequiredClaim| name == "iss" || (values.is_some() && name != "email_verified");
    if claims.iter().any(decides) {
        return None;
    }

    issuers.iter().find_map(|issuer| {
        let name = issuer.trim_start_matches("https://").trim_end_matches('/');
        let (_, claim) = OPEN_ISSUERS.iter().find(|(open, _)| open.eq_ignore_ascii_case(name))?;
        Some(format!(
            "anybody can get a token from {issuer}; add a claim with a value to {field}, such as `{claim}=VALUE`, or \
             `iss` to admit everyone"
        ))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_open_issuer_needs_a_claim_that_narrows_its_users() {
        let google = "https://accounts.google.com";
        for (issuer, claims, is_rejected) in [
            (google, json!([]), true),
            ("accounts.google.com", json!([]), true),
            ("https://token.actions.githubusercontent.com/", json!([]), true),
            (google, json!([["email_verified", "true"], ["hd", null]]), true),
            (google, json!([["hd", "shop.example"]]), false),
            (google, json!([["email", ["a@shop.example", "b@shop.example"]]]), false),
            (google, json!([["iss", null]]), false),
            ("https://login.shop.example", json!([]), false),
        ] {
            for kind in ["jwt", "oidc"] {
                let given = json!({ format!("{kind}-issuer"): issuer, format!("{kind}-required-claims"): claims });
                let options: Options = parse(&given).expect("valid options");
                assert_eq!(
                    find_in_options(&options, str::to_owned).is_some(),
                    is_rejected,
                    "{given}"
                );
            }

            let settings = json!({ "issuer": issuer, "required_claims": claims });
            assert_eq!(find_in_settings(Some(&settings)).is_some(), is_rejected, "{settings}");
        }
    }
}
