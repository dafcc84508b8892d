//! The further parameters of the provider's login page.
//!
//! They pass through the browser, where the user can delete them. The ID token must therefore confirm those that restrict
//! a login, as in steps 12 and 13 of section 3.1.3.7 of OpenID Connect Core.

use haptic_request_api::CheckError;
use serde_json::Value;
use url::form_urlencoded;

use crate::{
    claims::{self, Claims},
    token::LEEWAY_SECONDS,
};

/// The parameters on which the security or the flow of a login depends.
const RESERVED: &str = "client_id code_challenge code_challenge_method nonce redirect_uri request request_uri \
    response_mode response_type scope state";
const VERIFIED: [&str; 3] = ["acr_values", "hd", "max_age"];
/// The level that OpenID Connect defines for a login without any assurance.
const NO_ASSURANCE: &str = "0";
/// The end of Okta's level for a second factor that the user may lack.
const OPTIONAL_SUFFIX: &str = ":ifpossible";

pub(super) struct LoginParameters(Vec<(String, String)>);

/// A parameter that the ID token does not confirm. The text has no values, so clients may see it.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the claim `{claim}` is missing or does not match the login parameter `{parameter}`")]
pub(crate) struct UnmetParameter {
    parameter: &'static str,
    claim: &'static str,
}

impl LoginParameters {
    pub(super) fn parse(query: &str) -> Result<Self, CheckError> {
        let query = query.trim_start_matches('?').as_bytes();
        let parameters = Self(form_urlencoded::parse(query).into_owned().collect());

        let is_reserved = |name: &str| name.is_empty() || RESERVED.split(' ').any(|reserved| reserved == name);
        if let Some((name, _)) = parameters.0.iter().find(|(name, _)| is_reserved(name)) {
            return Err(CheckError::Settings(format!(
                "the login parameter `{name}` cannot be set"
            )));
        }
        if parameters.values("max_age").any(|age| age.parse::<u64>().is_err()) {
            return Err(CheckError::Settings(
                "the login parameter `max_age` must be a number of seconds".to_owned(),
            ));
        }
        Ok(parameters)
    }

    pub(super) fn pairs(&self) -> &[(String, String)] {
        &self.0
    }

    /// Returns the parameters that [`Self::verify`] reads, as a query.
    pub(super) fn verified(&self) -> String {
        let pairs = self.0.iter().filter(|(name, _)| VERIFIED.contains(&name.as_str()));
        form_urlencoded::Serializer::new(String::new())
            .extend_pairs(pairs)
            .finish()
    }

    /// Verifies the ID token of a login that began at this Unix time in seconds. `known_levels` are the provider's
    /// `acr_values_supported`.
    pub(super) fn verify(&self, token: &Claims, began_at: u64, known_levels: &[&str]) -> Result<(), UnmetParameter> {
        let (parameter, claim) = if !self.has_level(token, known_levels) {
            ("acr_values", "acr")
        } else if !self.has_domain(token) {
            ("hd", "hd")
        } else if !self.is_recent(token, began_at) {
            ("max_age", "auth_time")
        } else {
            return Ok(());
        };
        Err(UnmetParameter { parameter, claim })
    }

    /// A token without `acr` fails, because providers omit the claim if the user has deleted the parameter.
    fn has_level(&self, token: &Claims, known_levels: &[&str]) -> bool {
        let values = self.values("acr_values").flat_map(str::split_whitespace);
        let levels: Vec<_> = values
            .filter(|value| !is_hint(value) || known_levels.contains(value))
            .collect();
        let is_optional = |level: &&str| *level == NO_ASSURANCE || level.ends_with(OPTIONAL_SUFFIX);
        if levels.is_empty() || levels.iter().any(is_optional) {
            return true;
        }

        let Some(found) = token.get("acr") else { return false };
        let reached = found.as_array().map_or(std::slice::from_ref(found), Vec::as_slice);
        reached.iter().any(|level| levels.contains(&&*claims::text(level)))
    }

    /// Google's `*` admits every organisation, but no personal account.
    fn has_domain(&self, token: &Claims) -> bool {
        let mut domains = self.values("hd").peekable();
        if domains.peek().is_none() {
            return true;
        }

        let found = token.get("hd").and_then(Value::as_str);
        found.is_some_and(|found| domains.any(|domain| domain == "*" || domain.eq_ignore_ascii_case(found)))
    }

    fn is_recent(&self, token: &Claims, began_at: u64) -> bool {
        let Some(max_age) = self.values("max_age").filter_map(|age| age.parse::<u64>().ok()).min() else {
            return true;
        };

        let earliest = began_at.saturating_sub(max_age).saturating_sub(LEEWAY_SECONDS);
        let seconds = |time: &Value| claims::text(time).split('.').next()?.parse::<u64>().ok();
        token
            .get("auth_time")
            .and_then(seconds)
            .is_some_and(|time| time >= earliest)
    }

    /// OAuth treats an empty parameter as an omitted one.
    fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let given = self
            .0
            .iter()
            .filter(move |(own, value)| own == name && !value.is_empty());
        given.map(|(_, value)| value.as_str())
    }
}

/// Returns whether an item of `acr_values` has the form `NAME:VALUE`, as in `idp:github`. Providers use it to select a
/// login page, and do not return it. A level is a URN, a URL or a plain name.
fn is_hint(value: &str) -> bool {
    value.contains(':') && !value.starts_with("urn:") && !value.contains("://")
}
