//! The fields of a SecurityPolicy.

use haptic_util::json::{items, text};
use route_model::regex;
use serde_json::{Value, json};

use super::PolicyConverter;

/// The algorithms of public keys. Envoy accepts each one for which the key set has a key.
const ALGORITHMS: [&str; 9] = [
    "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA",
];

impl PolicyConverter<'_> {
    pub(super) fn read_security(&mut self) {
        self.read_cors();
        self.read_addresses();
        self.read_password();
        self.read_api_key();
        self.read_external_auth();
        // A request needs both in Envoy Gateway, but only one in a RoutePolicy.
        if self.get("jwt").is_null() || self.get("oidc").is_null() {
            self.read_jwt();
        }
        self.read_oidc();
    }

    fn read_cors(&mut self) {
        if items(self.get("cors/allowOrigins")).is_empty() {
            return;
        }
        self.set("cors", true);
        // Envoy sends no list that is not set, which leaves browsers the safelisted methods and headers.
        self.set("corsMethods", json!(["GET", "HEAD", "POST"]));
        self.set("corsHeaders", json!(["Accept"]));
        let fields = [
            ("allowOrigins", "corsOrigins"),
            ("allowMethods", "corsMethods"),
            ("allowHeaders", "corsHeaders"),
            ("exposeHeaders", "corsExpose"),
            ("allowCredentials", "corsCredentials"),
            ("maxAge", "corsMaxAge"),
        ];
        self.copy("cors", &fields);
    }

    /// Converts rules that have only networks. The first matching rule decides, so those that deny must come first.
    fn read_addresses(&mut self) {
        let rules = items(self.get("authorization/rules")).to_vec();
        let has_only = |value: &Value, known: &[&str]| {
            value
                .as_object()
                .is_some_and(|fields| fields.keys().all(|key| known.contains(&key.as_str())))
        };
        let is_plain = |rule: &Value| {
            has_only(rule, &["name", "action", "principal"]) && has_only(&rule["principal"], &["clientCIDRs"])
        };
        if self.get("authorization").is_null()
            || !rules.iter().all(is_plain)
            || !rules.is_sorted_by_key(|rule| rule["action"] == "Allow")
        {
            return;
        }
        let networks = |action: &str| -> Vec<Value> {
            rules
                .iter()
                .filter(|rule| rule["action"] == action)
                .flat_map(|rule| items(&rule["principal"]["clientCIDRs"]).to_vec())
                .collect()
        };
        let allowed = networks("Allow");
        let mut denied = networks("Deny");
        self.take("authorization/rules");
        if self.take("authorization/defaultAction") != "Allow" {
            if allowed.is_empty() {
                denied = vec![json!("0.0.0.0/0"), json!("::/0")];
            }
            self.set("allowList", Some(allowed).filter(|list| !list.is_empty()));
        }
        self.set("denyList", Some(denied).filter(|list| !list.is_empty()));
    }

    fn read_password(&mut self) {
        if let Some(secret) = self.take_secret("basicAuth/users") {
            self.note(&format!(
                "copy the key .htpasswd of Secret {secret} to the key auth; until then the routes are closed"
            ));
            self.set("basicAuthSecret", secret);
            self.set("basicAuthForward", true);
        }
    }

    fn read_api_key(&mut self) {
        let secrets = items(self.get("apiKeyAuth/credentialRefs"));
        let sources = items(self.get("apiKeyAuth/extractFrom"));
        let header = match sources {
            [source] if secrets.len() == 1 && items(&source["headers"]).len() == 1 => source["headers"][0].clone(),
            _ => return,
        };
        self.take("apiKeyAuth/extractFrom/0/headers");
        let secret = self.take_secret("apiKeyAuth/credentialRefs/0");
        self.set("apiKeySecret", secret);
        self.set("apiKeyHeader", header);
        self.copy("apiKeyAuth", &[("forwardClientIDHeader", "apiKeyConsumerHeader")]);
        if self.take("apiKeyAuth/sanitize") != true {
            self.note("the backend no longer gets the header with the API key");
        }
    }

    fn read_external_auth(&mut self) {
        let path = if items(self.get("extAuth/http/backendRefs")).len() == 1 {
            "extAuth/http/backendRefs/0"
        } else {
            "extAuth/http/backendRef"
        };
        let service = self.get(path).clone();
        let is_service = service["kind"].as_str().is_none_or(|kind| kind == "Service");
        let Some(port) = service["port"].as_u64().filter(|_| is_service) else {
            return;
        };
        self.take(path);
        let namespace = service["namespace"].as_str().unwrap_or(self.namespace);
        if namespace != self.namespace {
            self.note(&format!(
                "add {namespace}/{} to the setting shared_services; until then the routes are closed",
                text(&service["name"])
            ));
        }
        let target = match self.take("extAuth/http/pathOverride") {
            Value::String(path) => path,
            _ => format!("{}$request_uri", text(&self.take("extAuth/http/path"))),
        };
        self.set(
            "authUrl",
            format!("http://{}.{namespace}.svc:{port}{target}", text(&service["name"])),
        );
        self.copy("extAuth/http", &[("headersToBackend", "authResponseHeaders")]);
        self.set("authProtocol", "envoy");
        self.copy("extAuth", &[("headersToExtAuth", "authSentHeaders")]);
        self.take_if("extAuth/failOpen", false);
    }

    fn read_jwt(&mut self) {
        let [provider] = items(self.get("jwt/providers")) else {
            return;
        };
        // Without an issuer or an audience, Envoy accepts any. A RoutePolicy requires both.
        if provider["issuer"].is_null()
            || items(&provider["audiences"]).is_empty()
            || provider["remoteJWKS"]["uri"].is_null()
        {
            return;
        }
        let header = |claim: &Value| json!({ "name": claim["header"], "claim": claim["claim"] });
        let headers: Vec<_> = items(&self.take("jwt/providers/0/claimToHeaders"))
            .iter()
            .map(header)
            .collect();
        self.copy(
            "jwt/providers/0",
            &[
                ("issuer", "jwtIssuer"),
                ("audiences", "jwtAudiences"),
                ("remoteJWKS/uri", "jwtJwksUrl"),
            ],
        );
        self.set("jwtAlgorithms", json!(ALGORITHMS));
        self.set("jwtClaimHeaders", Some(headers).filter(|list| !list.is_empty()));
        self.take("jwt/providers/0/name");
        self.take("jwt/providers/0/remoteJWKS/cacheDuration");
        self.take_if("jwt/optional", false);
    }

    fn read_oidc(&mut self) {
        if let Some(secret) = self.get("oidc/clientIDRef/name").as_str() {
            let remark = format!(
                "spec.oidc.clientIDRef: a RoutePolicy has the client ID itself; copy the key client-id of Secret {secret} \
                 to spec.oidc.clientID, and convert again"
            );
            self.remarks.unconverted.insert(remark);
        }
        if self.get("oidc/provider/issuer").is_null() || self.get("oidc/clientID").is_null() {
            return;
        }
        let Some(secret) = self.take_secret("oidc/clientSecret") else {
            return;
        };
        self.copy(
            "oidc",
            &[("provider/issuer", "oidcIssuer"), ("clientID", "oidcClientId")],
        );
        self.set("oidcSecret", secret);
        let mut scopes = items(&self.take("oidc/scopes")).to_vec();
        if !scopes.is_empty() && !scopes.contains(&json!("openid")) {
            scopes.insert(0, json!("openid"));
        }
        self.set("oidcScopes", Some(scopes).filter(|list| !list.is_empty()));
        let url = self
            .get("oidc/redirectURL")
            .as_str()
            .unwrap_or("https://host/oauth2/callback");
        if let Some(path) = regex!("://[^/]+(/[A-Za-z0-9._~/-]+)$")
            .captures(url)
            .map(|found| found[1].to_owned())
        {
            self.take("oidc/redirectURL");
            self.set("oidcRedirectPath", path);
        }
        self.set("oidcLogoutPath", "/logout");
        let fields = [
            ("logoutPath", "oidcLogoutPath"),
            ("forwardAccessToken", "oidcForwardToken"),
            ("forwardIDToken/header", "oidcIdTokenHeader"),
            ("cookieDomain", "oidcCookieDomain"),
        ];
        self.copy("oidc", &fields);
        self.take_if("oidc/refreshToken", true);
    }

    /// Takes a reference to a Secret of the policy's own namespace.
    fn take_secret(&mut self, path: &str) -> Option<String> {
        let reference = self.get(path);
        let is_own = reference["namespace"]
            .as_str()
            .is_none_or(|namespace| namespace == self.namespace);
        let name = reference["name"].as_str().filter(|_| is_own)?.to_owned();
        self.take(path);
        Some(name)
    }
}
