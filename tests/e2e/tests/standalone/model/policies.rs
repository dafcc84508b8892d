//! The part of a tenant that needs the chart's default libraries and `gateway`: annotations, and an HTTPRoute.

use std::collections::BTreeMap;

use fastrand::Rng;
use serde_json::{Value, json};

/// The annotations of a tenant's Ingress. Changing them needs no reload.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Policy {
    Plain,
    AllowsClient,
    DeniesClient,
    Password,
    Redirect,
    Rewrite,
}

/// The redirect status for some of [`GATEWAY_PATHS`]. The path `/` always goes to the tenant's Service.
pub(crate) struct HttpRoute(BTreeMap<&'static str, u16>);

pub(crate) const GATEWAY_PORT: u16 = 9200;
pub(crate) const GATEWAY_PATHS: [&str; 3] = ["/", "/old", "/old/er"];

// === impl Policy ===

impl Policy {
    pub(crate) fn random(random: &mut Rng) -> Self {
        let all = [
            Self::Plain,
            Self::AllowsClient,
            Self::DeniesClient,
            Self::Password,
            Self::Redirect,
            Self::Rewrite,
        ];
        all[random.usize(..all.len())]
    }

    pub(crate) fn annotation(self) -> Option<(&'static str, String)> {
        let (key, text) = match self {
            Self::Plain => return None,
            Self::AllowsClient => ("haptic.rs/allow-list", "127.0.0.0/8"),
            Self::DeniesClient => ("haptic.rs/allow-list", "192.0.2.0/24"),
            Self::Password => ("haptic.rs/basic-auth-secret", "model-users"),
            Self::Redirect => ("haptic.rs/redirect", "https://moved.test/"),
            Self::Rewrite => ("haptic.rs/replace-prefix", "/moved"),
        };
        Some((key, text.to_owned()))
    }

    /// Returns the status that the test's client gets, unless its request goes to the Service.
    pub(crate) fn status(self) -> Option<&'static str> {
        match self {
            Self::DeniesClient => Some("403"),
            Self::Password => Some("401"),
            Self::Redirect => Some("302"),
            Self::Plain | Self::AllowsClient | Self::Rewrite => None,
        }
    }
}

pub(crate) fn users() -> Value {
    let metadata = json!({"name": "model-users", "namespace": "shop"});
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"auth": "ann:{PLAIN}secret"}})
}

// === impl HttpRoute ===

impl HttpRoute {
    pub(crate) fn random(random: &mut Rng) -> Self {
        let mut redirects = BTreeMap::new();
        for path in &GATEWAY_PATHS[1..] {
            if random.bool() {
                redirects.insert(*path, random.u16(301..=302));
            }
        }
        Self(redirects)
    }

    /// Returns the status for one of [`GATEWAY_PATHS`], unless its requests go to the Service.
    pub(crate) fn status(&self, path: &str) -> Option<String> {
        self.0
            .iter()
            .rfind(|(prefix, _)| path.starts_with(**prefix))
            .map(|(_, status)| status.to_string())
    }

    pub(crate) fn manifest(&self, name: &str, host: &str) -> Value {
        let redirects = self.0.iter().map(|(path, status)| {
            let filter =
                json!({"type": "RequestRedirect", "requestRedirect": {"scheme": "https", "statusCode": status}});
            json!({"matches": [{"path": {"type": "PathPrefix", "value": path}}], "filters": [filter]})
        });
        let rules: Value = [json!({"backendRefs": [{"name": name, "port": 80}]})]
            .into_iter()
            .chain(redirects)
            .collect();
        json!({
            "apiVersion": "gateway.networking.k8s.io/v1",
            "kind": "HTTPRoute",
            "metadata": {"name": name, "namespace": "shop"},
            "spec": {"parentRefs": [{"name": "edge"}], "hostnames": [host], "rules": rules},
        })
    }
}
