//! Compares the required claims of a bearer token and an OIDC login, on routes that accept either.

use std::slice;

use crate::translation::{Finding, Reason, distinct};
use route_model::text;

use super::Notation;
use crate::{
    checks::issuers,
    options::{ClaimValues, Options, RequiredClaim},
};

const LOGIN_OPTION: &str = "oidc-required-claims";
/// The claims of an access token that describe the program, and not its user.
const CLIENT_CLAIMS: [&str; 5] = ["scope", "scp", "azp", "appid", "client_id"];
/// Every token has this claim, so requiring it only states that the issuer's users are meant to have access.
const ISSUER_CLAIM: &str = "iss";
const TENANT_CLAIM: &str = "tid";
/// The scopes of OpenID Connect, which every user can get.
const COMMON_SCOPES: [&str; 6] = ["openid", "profile", "email", "address", "phone", "offline_access"];
/// The host in the issuer of Entra ID's version 1 tokens.
const ENTRA_V1_HOST: &str = "sts.windows.net";

/// The claims that are required of one kind of credential: a bearer token or an OIDC login.
struct ClaimRequirements<'a> {
    name: &'static str,
    option: &'static str,
    required: &'a [RequiredClaim],
}

/// A credential that skips a restriction of the other one, without a sign that this is intended.
pub(crate) struct Bypass {
    /// The option that enables the credential.
    pub(crate) option: &'static str,
    pub(crate) finding: Finding,
}

/// Returns the first bypass in the options of one object. It closes the object's routes.
pub(crate) fn find_bypass(options: &Options, notation: Notation) -> Option<Bypass> {
    let token_issuers = options.jwt_issuer.as_ref()?;
    let login_issuer = options.oidc_issuer.as_ref()?;
    let token = ClaimRequirements::new(
        "a bearer token",
        "jwt-required-claims",
        options.jwt_required_claims.as_deref(),
    );
    let login = ClaimRequirements::new("a login", LOGIN_OPTION, options.oidc_required_claims.as_deref());
    let requested = requested_claims(options.oidc_login_parameters.as_deref().unwrap_or_default());
    let parameters = ClaimRequirements::new("a login", "oidc-login-parameters", Some(&requested));
    for (option, credential, other, counterpart) in [
        ("jwt-issuer", &token, &login, &login),
        ("jwt-issuer", &token, &parameters, &login),
        ("oidc-issuer", &login, &token, &token),
    ] {
        let skipped = credential.skipped_claims(other).join(", ");
        if !skipped.is_empty() && !credential.selects_other_clients(counterpart) {
            let own = notation.label(credential.option);
            let others = notation.label(other.option);
            let message = format!(
                "{} would be enough for access, and skip what {others} requires of {skipped}",
                credential.name
            );
            let hint =
                format!("require the same in {own}, or add the claim `{ISSUER_CLAIM}` there if this is intended");
            let finding = Finding::error(Reason::WeakerAlternative, message, &hint);
            return Some(Bypass { option, finding });
        }
    }

    let tenants = options.oidc_tenants.as_ref()?;
    let is_listed = |issuer: &str| {
        issuer
            .split('/')
            .any(|part| tenants.iter().any(|tenant| tenant.eq_ignore_ascii_case(part)))
    };
    // The administrator of another tenant can grant any role or scope.
    let has_tenants = |issuer: &str| [issuer_host(login_issuer), Some(ENTRA_V1_HOST)].contains(&issuer_host(issuer));
    let skips_tenants = |issuer: &&str| {
        *issuer != login_issuer && !is_listed(issuer) && (has_tenants(issuer) || !token.selects_other_clients(&login))
    };
    let unlisted = issuers(token_issuers).into_iter().find(skips_tenants);
    let issuer = unlisted.filter(|_| !token.requires(ISSUER_CLAIM) && !token.requires(TENANT_CLAIM))?;
    let [issuers, tenants, claims] = ["jwt-issuer", "oidc-tenants", token.option].map(|option| notation.label(option));
    let message =
        format!("a bearer token of {issuer} would be enough for access, but {tenants} does not list its tenant");
    let hint = format!("remove it from {issuers}, or add the claim `{ISSUER_CLAIM}` to {claims} if this is intended");
    Some(Bypass {
        option: "jwt-issuer",
        finding: Finding::error(Reason::WeakerAlternative, message, &hint),
    })
}

/// Returns the claims with which the parameters of a login restrict its users.
fn requested_claims(query: &str) -> Vec<RequiredClaim> {
    // A value such as `idp:github` only selects a login page.
    let is_level = |value: &str| !value.contains(':') || value.starts_with("urn:") || value.contains("://");
    let mut claims = Vec::new();
    for parameter in query.trim_start_matches('?').split('&') {
        let (name, value) = parameter.split_once('=').unwrap_or_default();
        let value = text::decode(&value.replace('+', " ")).unwrap_or_default();
        match name {
            "hd" if !value.is_empty() => claims.push(("hd".to_owned(), None)),
            "acr_values" if value.split_whitespace().any(is_level) => claims.push(("acr".to_owned(), None)),
            _ => {}
        }
    }
    claims
}

fn issuer_host(issuer: &str) -> Option<&str> {
    issuer.split_once("://")?.1.split('/').next()
}

/// Returns the values of which a claim must have one, or `None` if any value is enough.
fn required_values((_, values): &RequiredClaim) -> Option<&[String]> {
    Some(match values.as_ref()? {
        // `email_verified` and `email_verified=true` mean the same.
        ClaimValues::One(value) if value == "true" => return None,
        ClaimValues::One(value) => slice::from_ref(value),
        ClaimValues::OneOf(values) => values.as_slice(),
    })
}

/// Returns whether every client that meets `given` also meets `wanted`.
fn implies(given: &RequiredClaim, wanted: &RequiredClaim) -> bool {
    let is_among =
        |allowed: &[String]| required_values(given).is_some_and(|all| all.iter().all(|value| allowed.contains(value)));
    given.0 == wanted.0 && required_values(wanted).is_none_or(is_among)
}

/// Returns whether a requirement describes the token, and excludes no user.
fn excludes_no_user(required: &RequiredClaim) -> bool {
    let has_common_scope = |scopes: &[String]| scopes.iter().any(|scope| COMMON_SCOPES.contains(&scope.as_str()));
    match required.0.as_str() {
        ISSUER_CLAIM | "aud" | "token_use" | "typ" | "ver" => true,
        "scope" | "scp" => required_values(required).is_none_or(has_common_scope),
        "sub" => required.1.is_none(),
        _ => false,
    }
}

/// Returns whether an ordinary user of a provider is likely to meet a requirement.
fn is_commonly_met(required: &RequiredClaim) -> bool {
    excludes_no_user(required) || required.1.is_none() || required.0 == "email_verified"
}

impl<'a> ClaimRequirements<'a> {
    fn new(name: &'static str, option: &'static str, required: Option<&'a [RequiredClaim]>) -> Self {
        Self {
            name,
            option,
            required: required.unwrap_or_default(),
        }
    }

    fn requires(&self, claim: &str) -> bool {
        self.required.iter().any(|(name, _)| name == claim)
    }

    fn guarantees(&self, wanted: &RequiredClaim) -> bool {
        self.required.iter().any(|given| implies(given, wanted))
    }

    /// Returns the claims for which `other` requires more.
    fn skipped_claims(&self, other: &Self) -> Vec<String> {
        // A login cannot require scopes or client IDs, so any claim that restricts its users counts as their
        // equivalent.
        let is_replaced = |(name, _): &RequiredClaim| {
            CLIENT_CLAIMS.contains(&name.as_str())
                && self.option == LOGIN_OPTION
                && !self.required.iter().all(excludes_no_user)
        };
        let skipped = other.required.iter().filter(|requirement| {
            !excludes_no_user(requirement) && !is_replaced(requirement) && !self.guarantees(requirement)
        });
        distinct(skipped.map(|(name, _)| name.clone()).collect())
    }

    /// Returns whether this credential has a requirement that `other` lacks, which suggests that the difference is
    /// intended. An example is a scope for programs and a group for people.
    fn selects_other_clients(&self, other: &Self) -> bool {
        self.requires(ISSUER_CLAIM)
            || self
                .required
                .iter()
                .any(|own| !is_commonly_met(own) && !other.guarantees(own))
    }
}
