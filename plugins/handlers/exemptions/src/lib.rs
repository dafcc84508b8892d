//! The setting `exempt`, which the handlers `ban` and `country` share.

use std::net::IpAddr;

use haptic_plugin_sdk::Request;
use ipnet::IpNet;
use schemars::JsonSchema;
use serde::Deserialize;

const CHALLENGE_PATH: &str = "/.well-known/acme-challenge/";

/// The clients and paths that a handler never denies.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Exemptions {
    /// The addresses and networks of clients that are exempt.
    networks: Vec<Network>,
    /// The prefixes of paths that are exempt.
    paths: Vec<PathPrefix>,
}

/// A network, or a single address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String")]
pub struct Network(pub IpNet);

/// A path with everything below it.
#[derive(Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String")]
struct PathPrefix(String);

/// Returns whether a request has exactly the form in which a CA fetches an HTTP-01 challenge.
pub fn is_acme_challenge(request: &Request) -> bool {
    let is_token = |token: &str| {
        !token.is_empty()
            && token
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    request.method == "GET" && request.target.strip_prefix(CHALLENGE_PATH).is_some_and(is_token)
}

/// Returns whether no backend can read a path as one outside its prefix, as some do with `/health/%2e%2e/admin`.
fn is_plain(path: &str) -> bool {
    !path.contains("..")
        && path
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"/-._~:@+=,".contains(&byte))
}

// === impl Exemptions ===

impl Exemptions {
    pub fn covers(&self, request: &Request) -> bool {
        self.networks.iter().any(|network| network.0.contains(&request.client))
            || self.paths.iter().any(|prefix| prefix.covers(request.path()))
    }
}

// === impl Network ===

impl TryFrom<String> for Network {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let network = text
            .parse::<IpNet>()
            .or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
        network
            .map(Self)
            .map_err(|_| format!("`{text}` is not an address or a network such as `10.0.0.0/8`"))
    }
}

// === impl PathPrefix ===

impl PathPrefix {
    fn covers(&self, path: &str) -> bool {
        let rest = path.strip_prefix(self.0.trim_end_matches('/'));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/')) && is_plain(path)
    }
}

impl TryFrom<String> for PathPrefix {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if !text.starts_with('/') || !is_plain(&text) {
            return Err(format!(
                "`{text}` is not a path such as `/health`, without `..`, escapes or wildcards"
            ));
        }
        Ok(Self(text))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use haptic_plugin_sdk::testing;
    use serde_json::json;

    use super::*;

    fn get(target: &str) -> Request {
        testing::request("GET", &format!("http://a{target}"))
    }

    #[test]
    fn no_spelling_leads_out_of_an_exempt_path() {
        let exemptions: Exemptions = serde_json::from_value(json!({ "paths": ["/health/"] })).unwrap();
        for target in ["/health", "/health/", "/health/db.json?a=%20"] {
            assert!(exemptions.covers(&get(target)), "{target}");
        }
        for target in [
            "/",
            "/healthy",
            "/health/../a",
            "/health/%2e%2e/a",
            "/health/..;/a",
            "/health/a\\b",
        ] {
            assert!(!exemptions.covers(&get(target)), "{target}");
        }
    }

    #[test]
    fn only_the_form_of_a_ca_is_a_challenge() {
        let target = |rest: &str| format!("{CHALLENGE_PATH}{rest}");
        assert!(is_acme_challenge(&get(&target("a-B_9"))));
        assert!(!is_acme_challenge(&Request {
            method: "POST".to_owned(),
            ..get(&target("a"))
        }));
        for rest in ["", "../../admin", "a/b", "a?page=admin", "a.php", "%2e%2e"] {
            assert!(!is_acme_challenge(&get(&target(rest))), "{rest}");
        }
    }

    #[test]
    fn rejects_what_would_never_match() {
        for value in [
            json!({ "paths": ["a"] }),
            json!({ "paths": ["/a/*"] }),
            json!({ "networks": ["office"] }),
        ] {
            assert!(serde_json::from_value::<Exemptions>(value.clone()).is_err(), "{value}");
        }
    }
}
