//! The references of a route to its backends. Routes share a backend if it has the same key.

use crate::translation::{Collection, Finding, Reason, Resource, Result, Translation, parse, without_nulls};
use route_model::text;
use serde_json::Value;

use super::{Route, RouteScope, objects::BackendReference};
use crate::annotations::unenforced::UnenforcedKeys;
use crate::backends::{
    Backend, BackendKind, GatewayUse, OUTAGES, RENDERED_BACKENDS,
    declaration::{self, BackendOwner},
};
use crate::gateway::{
    conditions::Problem,
    permissions::Referrer,
    policies::{BackendTlsPolicy, TLS_POLICIES, TLS_POLICY_USERS},
    rule::RouteKind,
};
use crate::services::{PortReference, ServiceSpec};

/// A namespace, a Service, a port, a protocol, the Secret of a client certificate, the retries and a backend name.
type BackendKey = (String, String, u64, String, String, String, String);

/// The settings in which each requested backend differs from a plain one, or `true` if there are none.
pub(crate) const BACKENDS: Collection<BackendKey, Value> = Collection::new("gateway-backends");

const APP_PROTOCOLS: [&str; 10] = [
    "http", "https", "http2", "h2c", "ws", "wss", "grpc", "grpcs", "grpc-web", "tcp",
];

/// A port of a Service that a route may use.
struct UsablePort {
    number: u64,
    name: String,
}

/// Declares the backend with this key.
pub(crate) fn declare(translation: &mut Translation, key: BackendKey) -> Result<()> {
    let (namespace, service, port, protocol, client, retry, name) = key.clone();
    let is_http = matches!(protocol.as_str(), "http" | "grpc");
    let settings = match BACKENDS.first(translation, &key)? {
        Some(variant) if variant.is_object() => parse(&without_nulls(variant))?,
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
        reference: &BackendReference,
        retry: &str,
        variant: Option<Value>,
    ) -> Result<(Option<String>, Option<Problem>)> {
        let namespace = reference.namespace_or(&self.route.metadata.namespace);
        let service = &reference.name;
        let port = match self.route.check_backend_reference(translation, reference)? {
            Ok(port) => port,
            Err(problem) => return Ok((None, Some(problem))),
        };
        let Some(context) = self.group.first().map(|attachment| &attachment.context) else {
            return Ok((None, None));
        };

        // The access log splits the name at `_`. The part for the name of an Ingress stays empty.
        let mut name = format!("{namespace}__{service}_{}", port.number);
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
            port.number,
            context.protocol,
            &context.client,
            retry,
            &name,
        );
        BACKENDS.emit(translation, key, &variant.unwrap_or(true.into()));
        self.used.backends.insert(name.clone());
        if TLS_POLICIES.count(translation, (namespace, service))? == 0 {
            return Ok((Some(name), None));
        }

        let policy = BackendTlsPolicy::for_port(translation, namespace, service, &port.name)?;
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
    pub(super) fn service_keys(
        &self,
        translation: &mut Translation,
        reference: &BackendReference,
    ) -> Result<UnenforcedKeys> {
        let namespace = reference.namespace_or(&self.metadata.namespace);
        let keys = UnenforcedKeys::find_on_service(translation, self.kind, namespace, &reference.name)?;
        if !keys.is_empty() && self.check_backend_reference(translation, reference)?.is_err() {
            return Ok(UnenforcedKeys::default());
        }
        Ok(keys)
    }

    /// Checks that the route may use the referenced Service port.
    fn check_backend_reference(
        &self,
        translation: &mut Translation,
        reference: &BackendReference,
    ) -> Result<std::result::Result<UsablePort, Problem>> {
        let namespace = reference.namespace_or(&self.metadata.namespace);
        let name = &reference.name;
        if !reference.is_service() {
            let message = format!("the backend {name} is not a Service; refer to a Service");
            return Ok(Err(Problem(Reason::InvalidKind, message)));
        }

        let referrer = Referrer {
            kind: self.kind,
            namespace: &self.metadata.namespace,
        };
        if let Err(problem) = referrer.check_grant(translation, "Service", namespace, name) {
            return Ok(Err(problem));
        }

        let port = match translation.spec(Resource::Services, &[namespace, name])? {
            Some(spec) => self.find_port(&spec, &reference.port),
            None => Err(Problem::new(
                Reason::BackendNotFound,
                "does not exist; create it or fix the reference",
            )),
        };
        Ok(port.map_err(|Problem(reason, problem)| Problem(reason, format!("Service {namespace}/{name} {problem}"))))
    }

    /// Finds a port of a Service. The message of the problem lacks the Service as its subject.
    fn find_port(&self, spec: &ServiceSpec, wanted: &PortReference) -> std::result::Result<UsablePort, Problem> {
        let is_stream = self.rule_kind() == RouteKind::Stream;
        if spec.is_external() && is_stream {
            let message = "is an ExternalName, which works only for HTTP; use a Service with endpoints";
            return Err(Problem::new(Reason::InvalidKind, message));
        }

        let number = match wanted {
            PortReference::Missing | PortReference::Number(0) => return Err(missing_port(&"in the reference")),
            PortReference::Number(number) => u64::try_from(*number).map_err(|_| missing_port(wanted))?,
            PortReference::Name(_) => return Err(missing_port(wanted)),
        };
        let Some(port) = spec.tcp_ports().find(|port| port.is(wanted)) else {
            if spec.is_external() && number <= 65_535 {
                return Ok(UsablePort {
                    number,
                    name: String::new(),
                });
            }
            return Err(missing_port(wanted));
        };

        let protocol = port.app_protocol.as_deref().unwrap_or_default();
        let lower = protocol.to_ascii_lowercase();
        let is_known = APP_PROTOCOLS.contains(&lower.strip_prefix("kubernetes.io/").unwrap_or(&lower));
        if !protocol.is_empty() && !is_known && !is_stream {
            let message = format!("has the appProtocol {protocol}; use http, https or kubernetes.io/h2c");
            return Err(Problem(Reason::UnsupportedProtocol, message));
        }
        Ok(UsablePort {
            number,
            name: port.name.clone(),
        })
    }
}

fn missing_port(port: &impl std::fmt::Display) -> Problem {
    Problem(
        Reason::BackendNotFound,
        format!("has no TCP port {port}; use one of its ports"),
    )
}
