//! A line of the route list, and the words that describe its parts.

use route_list::{
    Access, Action, Backend, BackendRole, Certificate, LoginMethod, MatchType, Owner, Protocol, Route, Tls,
};
use serde::Deserialize;
use serde_json::Value;

/// A longer list of networks is shown as its length.
const MAX_SHOWN_NETWORKS: usize = 3;
const NOTHING: &str = "-";

#[derive(Clone, Deserialize)]
pub(crate) struct ListedRoute {
    pub(crate) owner: Option<Owner>,
    #[serde(default)]
    pub(crate) tls: Tls,
    #[serde(flatten)]
    pub(crate) route: Route,
    #[serde(skip)]
    line: Value,
}

/// The requests that a route gets: its host, its listener, its path and the rest of its match.
pub(crate) type RouteKey = [String; 4];

fn method_name(method: LoginMethod) -> &'static str {
    match method {
        LoginMethod::Password => "password",
        LoginMethod::ApiKey => "API key",
        LoginMethod::Jwt => "JWT",
        LoginMethod::Oidc => "OIDC",
        LoginMethod::External => "auth-url",
        LoginMethod::ClientCertificate => "client certificate",
    }
}

fn describe_backend(backend: &Backend) -> String {
    let name = if backend.service.is_empty() {
        backend.name.clone()
    } else {
        format!("{}/{}:{}", backend.namespace, backend.service, backend.port)
    };

    match (backend.role, backend.weight) {
        (Some(BackendRole::Mirror), _) => format!("{name} (mirror)"),
        (Some(BackendRole::Errors), _) => format!("{name} (errors)"),
        (None, Some(weight)) => format!("{name} ({weight})"),
        (None, None) => name,
    }
}

/// Describes who reaches a backend.
fn describe_guarantee(access: &Access) -> String {
    let methods: Vec<_> = access.methods.iter().copied().map(method_name).collect();
    let methods = methods.join(" + ");
    let networks = match access.networks.len() {
        ..=MAX_SHOWN_NETWORKS => access.networks.join(", "),
        count => format!("{count} networks"),
    };

    match (methods.is_empty(), networks.is_empty()) {
        _ if access.login => methods,
        (true, true) => "public".to_owned(),
        (true, false) => networks,
        (false, true) => format!("public, optional {methods}"),
        (false, false) => format!("{networks} or {methods}"),
    }
}

// === impl ListedRoute ===

impl ListedRoute {
    pub(crate) fn parse(text: &str) -> serde_json::Result<Self> {
        let line: Value = serde_json::from_str(text)?;
        let parsed = Self::deserialize(&line)?;
        Ok(Self { line, ..parsed })
    }

    pub(crate) fn to_json(&self) -> &Value {
        &self.line
    }

    pub(crate) fn key(&self) -> RouteKey {
        let Route { host, matching, .. } = &self.route;
        [host.clone(), self.listener(), matching.path.clone(), self.matching()]
    }

    /// Returns an empty text on the ports of the Ingresses.
    pub(crate) fn listener(&self) -> String {
        let listener = self.route.listener.as_ref();
        listener.map_or_default(|listener| listener.name.clone())
    }

    /// Returns the host, with the listener if it has one.
    pub(crate) fn place(&self) -> String {
        let host = if self.route.host.is_empty() {
            "*"
        } else {
            &self.route.host
        };
        self.with_listener(host)
    }

    /// Returns the host and the path, such as `shop.example/admin`.
    pub(crate) fn title(&self) -> String {
        let mut title = self.route.description();
        if self.route.matching.kind == MatchType::Exact {
            title.push_str(" (exact)");
        }
        self.with_listener(&title)
    }

    pub(crate) fn matching(&self) -> String {
        match self.route.protocol {
            Protocol::Tcp => "TCP".to_owned(),
            Protocol::Tls => "TLS".to_owned(),
            Protocol::Grpc => format!("gRPC {}", self.route.matching),
            Protocol::Http => self.route.matching.to_string(),
        }
    }

    pub(crate) fn owner_name(&self) -> String {
        match &self.owner {
            Some(Owner {
                kind, namespace, name, ..
            }) if namespace.is_empty() => format!("{kind} {name}"),
            Some(Owner {
                kind, namespace, name, ..
            }) => format!("{kind} {namespace}/{name}"),
            None => "the configuration".to_owned(),
        }
    }

    pub(crate) fn backends(&self) -> String {
        let backends: Vec<_> = self.route.backends.iter().map(describe_backend).collect();
        if backends.is_empty() {
            NOTHING.to_owned()
        } else {
            backends.join(", ")
        }
    }

    pub(crate) fn tls(&self) -> String {
        let certificate = match self.tls.certificate {
            _ if self.tls.passthrough => return "passthrough".to_owned(),
            None => return NOTHING.to_owned(),
            Some(_) if self.tls.pending => "pending",
            Some(Certificate::Own) => "own",
            Some(Certificate::Other) => "other name",
            Some(Certificate::Default) => "default",
        };
        if self.tls.required {
            format!("{certificate}, required")
        } else {
            certificate.to_owned()
        }
    }

    pub(crate) fn access(&self) -> String {
        if self.route.action == Action::Closed {
            return "nobody".to_owned();
        }

        let access = &self.route.access;
        let mut parts = vec![describe_guarantee(access)];
        if access.login && self.has_option("allowList") {
            parts.push("allow list".to_owned());
        }
        if self.has_option("denyList") {
            parts.push("deny list".to_owned());
        }
        parts.extend(access.plugins.iter().map(|name| format!("plugin {name}")));
        parts.extend(access.firewalls.iter().map(|name| format!("firewall {name}")));
        parts.join(" + ")
    }

    /// Returns whether it has an address list of this kind, inline or in a ConfigMap.
    pub(crate) fn has_option(&self, list: &str) -> bool {
        let options = &self.route.options;
        options.contains_key(list) || options.contains_key(&format!("{list}ConfigMap"))
    }

    pub(crate) fn state(&self) -> &'static str {
        match self.route.action {
            _ if self.route.skipped => "skipped",
            Action::Forward => "forward",
            Action::Redirect => "redirect",
            Action::Respond => "respond",
            Action::Closed => "closed",
            Action::Error => "error",
            Action::Conflict => "conflict",
        }
    }

    fn with_listener(&self, text: &str) -> String {
        let listener = self.listener();
        if listener.is_empty() {
            text.to_owned()
        } else {
            format!("{text} on {listener}")
        }
    }
}
