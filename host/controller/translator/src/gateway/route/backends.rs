//! The references of a route to its backends. Routes share a backend if it has the same key.

use crate::translation::{Collection, Finding, Query, Reason, Result, Translation, parse, to_text};
use route_model::text;
use serde_json::Value;

use super::{Route, RouteScope};
use crate::annotations::unenforced::UnenforcedKeys;
use crate::backends::{
    Backend, BackendKind, GatewayUse, OUTAGES, RENDERED_BACKENDS,
    declaration::{self, BackendOwner},
};
use crate::gateway::{
    conditions::Problem,
    objects::{Reference, items, read},
    permissions::Referrer,
    policies::{BackendTlsPolicy, TLS_POLICIES, TLS_POLICY_USERS},
    rule::RouteKind,
};

/// A namespace, a Service, a port, a protocol, the Secret of a client certificate, the retries and a backend name.
type BackendKey = (String, String, u64, String, String, String, String);

/// The settings in which each requested backend differs from a plain one, or `true` if there are none.
pub(crate) const BACKENDS: Collection<BackendKey, Value> = Collection::new("gateway-backends");

const APP_PROTOCOLS: [&str; 10] = [
    "http", "https", "http2", "h2c", "ws", "wss", "grpc", "grpcs", "grpc-web", "tcp",
];

/// Declares the backend with this key.
pub(crate) fn declare(translation: &mut Translation, key: Value) -> Result<()> {
    let key: BackendKey = parse(&key)?;
    let (namespace, service, port, protocol, client, retry, name) = key.clone();
    let is_http = matches!(protocol.as_str(), "http" | "grpc");
    let settings = match BACKENDS.find(translation, &key) {
        Some(variant) if variant.is_object() => parse(&variant)?,
        _ => Backend {
            balance: Some(if is_http { "roundrobin" } else { "leastconn" }.to_owned()),
            ..Backend::default()
        },
    };

    let has_tls_policies = TLS_POLICIES.count(translation, (&namespace, &service))? > 0;
    let gateway = Some(GatewayUse {
        protocol,
        client,
        retry,
        has_tls_policies,
    });
    let kind = if is_http { BackendKind::Timed } else { BackendKind::Tcp };
    let backend = Backend {
        name,
        namespace,
        service,
        port: port.into(),
        kind,
        gateway,
        ..settings
    };
    declaration::declare(translation, backend, BackendOwner::Route)
}

/// Returns the collection whose keys are the backends that may have no usable server.
pub(crate) fn suspect_backends(translation: &mut Translation) -> Result<&'static str> {
    // A unit that fails emits nothing, so its backend is found by its absence.
    let has_failed = RENDERED_BACKENDS.count(translation, ())? < BACKENDS.count_keys(translation, ())?;
    Ok(if has_failed {
        super::BACKEND_USERS.name()
    } else {
        OUTAGES.name()
    })
}

/// Gateway API does not define the policy for a TCPRoute, whose clients may use TLS themselves.
fn report_unused_policy(translation: &mut Translation, namespace: &str, policy: &BackendTlsPolicy) {
    let message = format!(
        "BackendTLSPolicy {namespace}/{} does not apply to a TCPRoute, which passes the client's bytes unchanged",
        policy.name
    );
    let hint = "use TLS in the client, or a TLSRoute on a listener that terminates TLS";
    translation.warn(&Finding::warning(Reason::UnsupportedValue, message, hint).at("spec.rules"));
}

impl RouteScope<'_> {
    /// Requests the backend of a reference. Returns its name, and why it cannot serve requests.
    pub(crate) fn resolve(
        &mut self,
        translation: &mut Translation,
        reference: &Value,
        retry: &str,
        variant: Option<Value>,
    ) -> Result<(Option<String>, Option<Problem>)> {
        let reference: Reference = read("a reference to a backend", reference)?;
        let namespace = reference.namespace_or(&self.route.metadata.namespace);
        let service = &reference.name;
        let context = self.group.first().map(|attachment| &attachment.context);
        let has_policy = context.is_some() && !TLS_POLICIES.keys(translation, (namespace, service))?.is_empty();
        let port_name = match self.route.check_backend_reference(translation, &reference, namespace) {
            Ok(name) => name,
            Err(problem) => return Ok((None, Some(problem))),
        };
        let Some(context) = context else {
            return Ok((None, None));
        };
        // The access log splits the name at `_`. The part for the name of an Ingress stays empty.
        let mut name = format!("{namespace}__{service}_{}", reference.port);
        if context.protocol != "http" {
            name.extend([":", context.protocol]);
        }
        if !context.client.is_empty() || !retry.is_empty() || variant.is_some() {
            let settings = variant.as_ref().map_or_default(Value::to_string);
            name.extend([":", &text::digest(&format!("{} {retry}{settings}", context.client), 24)]);
        }
        let key = (
            namespace,
            service,
            &reference.port,
            context.protocol,
            &context.client,
            retry,
            &name,
        );
        BACKENDS.emit(translation, key, &variant.unwrap_or(true.into()));
        self.used.backends.insert(name.clone());
        if !has_policy {
            return Ok((Some(name), None));
        }

        let policy = BackendTlsPolicy::for_port(translation, namespace, service, &port_name)?;
        if context.protocol == "tcp" {
            if let Some(policy) = policy.filter(|_| self.route.kind == "TCPRoute") {
                report_unused_policy(translation, namespace, &policy);
            }
            return Ok((Some(name), None));
        }

        for attachment in self.group {
            TLS_POLICY_USERS.insert(translation, (namespace, service, &attachment.gateway));
        }
        if policy.is_some() {
            self.used.verified_backends.insert(name.clone());
        }
        Ok((Some(name), policy.and_then(|policy| policy.backend_problem(namespace))))
    }
}

impl Route<'_> {
    /// Returns the keys with which the Service of a backend asks for access control.
    pub(super) fn service_keys(&self, translation: &mut Translation, backend: &Value) -> Result<UnenforcedKeys> {
        let reference: Reference = read("a reference to a backend", backend)?;
        let namespace = reference.namespace_or(&self.metadata.namespace);
        let keys = UnenforcedKeys::find_on_service(translation, self.kind, namespace, &reference.name)?;
        if !keys.is_empty()
            && self
                .check_backend_reference(translation, &reference, namespace)
                .is_err()
        {
            return Ok(UnenforcedKeys::default());
        }
        Ok(keys)
    }

    /// Checks that the route may use the referenced Service port, and returns the port's name.
    fn check_backend_reference(
        &self,
        translation: &mut Translation,
        reference: &Reference,
        namespace: &str,
    ) -> std::result::Result<String, Problem> {
        let name = &reference.name;
        if !reference.is_core() || reference.kind_or("Service") != "Service" {
            return Err(Problem(
                Reason::InvalidKind,
                format!("the backend {name} is not a Service; refer to a Service"),
            ));
        }
        Referrer {
            kind: self.kind,
            namespace: &self.metadata.namespace,
        }
        .check_grant(translation, "Service", namespace, name)?;
        let spec = translation.value(Query::object("services", &[namespace, name]).field(&["spec"]));
        let is_referenced =
            |port: &&Value| port["port"] == reference.port && port["protocol"] != "UDP" && port["protocol"] != "SCTP";
        let (reason, problem) = match items(&spec["ports"]).iter().find(is_referenced) {
            _ if spec.is_null() => (
                Reason::BackendNotFound,
                "does not exist; create it or fix the reference".to_owned(),
            ),
            _ if spec["type"] == "ExternalName" && self.rule_kind() == RouteKind::Stream => (
                Reason::InvalidKind,
                "is an ExternalName, which works only for HTTP; use a Service with endpoints".into(),
            ),
            None if spec["type"] == "ExternalName" && matches!(reference.port.as_u64(), Some(1..=65_535)) => {
                return Ok(String::new());
            }
            None => {
                let is_given = !reference.port.is_null() && reference.port != 0;
                let port = if is_given {
                    to_text(&reference.port)
                } else {
                    "in the reference".to_owned()
                };
                (
                    Reason::BackendNotFound,
                    format!("has no TCP port {port}; use one of its ports"),
                )
            }
            Some(port) => {
                let protocol = port["appProtocol"].as_str().unwrap_or_default();
                let lower = protocol.to_ascii_lowercase();
                let is_known = APP_PROTOCOLS.contains(&lower.strip_prefix("kubernetes.io/").unwrap_or(&lower));
                if protocol.is_empty() || is_known || self.rule_kind() == RouteKind::Stream {
                    return Ok(port["name"].as_str().unwrap_or_default().to_owned());
                }
                (
                    Reason::UnsupportedProtocol,
                    format!("has the appProtocol {protocol}; use http, https or kubernetes.io/h2c"),
                )
            }
        };
        Err(Problem(reason, format!("Service {namespace}/{name} {problem}")))
    }
}
