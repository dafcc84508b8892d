//! Classifies another implementation's policy by the names of its fields, which most implementations share.

use std::collections::BTreeSet;

use serde_json::Value;

/// The purpose of a policy, inferred from the names of its kind and fields.
pub struct PolicyPurpose {
    pub may_restrict: bool,
    /// Each known field with its counterpart.
    counterparts: BTreeSet<(String, &'static str)>,
    /// The fields of `spec` that have no known field at any depth.
    others: Vec<String>,
}

/// The fields that select the targets.
pub(crate) const TARGETS: [&str; 4] = ["targetRef", "targetRefs", "targetSelectors", "selector"];

/// Parts of the lower-case kinds and fields that authenticate, filter clients, or run code that could do either.
const RESTRICTING_PARTS: &str = "auth security jwt oidc rbac apikey allowlist whitelist denylist blocklist blacklist \
    sourcerange iprestriction accesscontrol accesspolicy firewall clientvalidation mtls extproc extension patch plugin \
    snippet wasm waf clientca";
/// Names that are too short to search within others.
const RESTRICTING_NAMES: [&str; 5] = ["acl", "chain", "deny", "iap", "lua"];

/// The names of fields, with the fields of RoutePolicy that do the same.
const COUNTERPARTS: [(&str, &str); 28] = [
    (
        "minVersion",
        "the Gateway's annotation `haptic.rs/minimum-tls-version`, or the setting `minimum_tls_version`",
    ),
    (
        "proxyProtocol enableProxyProtocol",
        "the setting `proxy_protocol_sources` for clients, or `proxyProtocol` for backends",
    ),
    ("basicAuth basicAuthentication", "`basicAuthSecret`"),
    ("extAuth externalAuth forwardAuth authentication", "`authUrl`"),
    ("oidc oauth2 iap", "`oidcIssuer`, `oidcClientId` and `oidcSecret`"),
    ("jwt jwtAuth jwtRules", "`jwtIssuer` and `jwtAudiences`"),
    ("apiKeyAuth", "`apiKeySecret`"),
    (
        "clientCIDRs ipAllowList ipWhiteList ipBlocks remoteIpBlocks notRemoteIpBlocks acl",
        "`allowList` or `denyList`",
    ),
    ("clientValidation", "the Gateway's `spec.tls.frontend`"),
    (
        "clientIPDetection rewriteClientIP",
        "`trustedProxies`, or the setting `trusted_proxies`",
    ),
    ("http3", "the setting `http3`"),
    ("compression compressor compress", "`compression`"),
    ("cors", "`cors` and `corsOrigins`"),
    ("rateLimit limits", "`rateLimit` or `sharedRateLimit`"),
    ("inFlightReq connectionLimit", "`connectionLimit`"),
    ("requestBuffer buffering maxRequestSize maxSize", "`maxBodySize`"),
    ("timeout timeouts timeoutSec", "`responseTimeout` or `connectTimeout`"),
    ("retry", "`retries` and `retryOn`"),
    (
        "loadBalancer loadBalancingMethod",
        "`loadBalance`, `hashBy` or `slowStart`",
    ),
    ("sessionAffinity sessionPersistence", "`affinityCookie`"),
    ("healthCheck httpHealthCheck", "`checkPath` or `outlierErrors`"),
    ("outlierDetection", "`outlierErrors`"),
    ("circuitBreaker", "`serverMaxConnections`"),
    (
        "headerModifiers customRequestHeaders customResponseHeaders",
        "`requestHeaders` or `responseHeaders`",
    ),
    ("stripPrefix addPrefix", "`replacePrefix`"),
    ("replacePath replacePathRegex", "`replacePath`"),
    ("redirectScheme", "`httpsRedirect`"),
    ("responseOverride errors", "`errorStatuses` and `fallbackService`"),
];

/// The fields that mean something else if they contain a field with the second name.
const EXCEPTIONS: [(&str, &str, &str); 2] = [
    (
        "extAuth externalAuth",
        "grpc",
        "an HTTP service in `authUrl`, because gRPC authorization is not supported",
    ),
    (
        "timeout timeouts",
        "requestReceivedTimeout",
        "the settings `client_timeout` and `request_timeout`",
    ),
];

// === impl PolicyPurpose ===

impl PolicyPurpose {
    pub fn from_spec(kind: &str, spec: &Value) -> Self {
        let fields: Vec<_> = entries(spec).filter(|(name, _)| !TARGETS.contains(name)).collect();
        // Without CORS headers, browsers allow less. A policy without fields may deny everything, as Istio's does.
        let is_only_cors = matches!(fields[..], [("cors", _)]);
        let may_restrict =
            !is_only_cors && (is_restricting(kind) || fields.iter().any(|(name, value)| restricts(name, value)));
        let mut counterparts = BTreeSet::new();
        let mut others = Vec::new();
        for (name, value) in fields {
            let found = find_counterparts(name, value);
            if found.is_empty() {
                others.push(format!("`{name}`"));
            }
            counterparts.extend(found);
        }
        Self {
            may_restrict,
            counterparts,
            others,
        }
    }

    /// Returns the purpose of an object that was not read.
    pub fn unknown() -> Self {
        Self {
            may_restrict: true,
            counterparts: BTreeSet::new(),
            others: Vec::new(),
        }
    }

    /// Returns the next step, as an imperative sentence.
    pub fn advice(&self) -> String {
        let pairs = self
            .counterparts
            .iter()
            .map(|(name, counterpart)| format!("for `{name}` use {counterpart}"));
        let others = self.others.join(", ");
        let others = (!others.is_empty()).then(|| format!("for {others} see `kubectl explain routepolicy.spec`"));
        let details = pairs.chain(others).collect::<Vec<_>>().join("; ");
        format!(
            "replace it with a RoutePolicy{}{details}",
            if details.is_empty() { "" } else { ": " }
        )
    }
}

fn is_restricting(name: &str) -> bool {
    // The authority is the host of a request.
    let name = name.to_lowercase().replace("authority", "");
    RESTRICTING_NAMES.contains(&name.as_str()) || RESTRICTING_PARTS.split(' ').any(|part| name.contains(part))
}

fn restricts(name: &str, value: &Value) -> bool {
    !value.is_null() && (is_restricting(name) || entries(value).any(|(name, value)| restricts(name, value)))
}

/// Returns the outermost known fields.
fn find_counterparts(name: &str, value: &Value) -> Vec<(String, &'static str)> {
    let is_in = |names: &str| names.split(' ').any(|known| known == name);
    let exception = EXCEPTIONS
        .iter()
        .find(|(names, inner, _)| is_in(names) && contains(value, inner))
        .map(|row| row.2);
    match exception.or(COUNTERPARTS.iter().find(|(names, _)| is_in(names)).map(|row| row.1)) {
        Some(counterpart) => vec![(name.to_owned(), counterpart)],
        None => entries(value)
            .flat_map(|(name, value)| find_counterparts(name, value))
            .collect(),
    }
}

fn contains(value: &Value, field: &str) -> bool {
    entries(value).any(|(name, value)| name == field || contains(value, field))
}

/// Returns the fields of an object, or of the objects in a list.
fn entries(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let objects = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    objects
        .iter()
        .filter_map(Value::as_object)
        .flatten()
        .map(|(name, value)| (name.as_str(), value))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_advice_depends_on_the_inner_fields() {
        for (spec, expected) in [
            (
                json!({ "extAuth": { "grpc": {} } }),
                "gRPC authorization is not supported",
            ),
            (json!({ "extAuth": { "http": {} } }), "use `authUrl`"),
            (
                json!({ "timeout": { "http": { "requestReceivedTimeout": "20m" } } }),
                "`client_timeout`",
            ),
            (json!({ "tls": { "minVersion": "1.3" } }), "`minimum_tls_version`"),
            (json!({ "proxyProtocol": {} }), "`proxy_protocol_sources`"),
        ] {
            let advice = PolicyPurpose::from_spec("Policy", &spec).advice();
            assert!(advice.contains(expected), "{advice}");
        }
    }
}
