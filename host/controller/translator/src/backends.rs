//! Turns a reference to a Service port into the rules and servers of a backend, for every kind of route.

pub(crate) mod declaration;
mod endpoints;
mod external_names;
mod nearby;
mod protocol;
pub(crate) mod rules;
pub(crate) mod service_servers;

use std::collections::BTreeMap;

use crate::translation::{Collection, Detail, Finding, Reason, Result, Stop, Translation, parse, to_text};
use haptic_model::MinorVersion;
use route_model::text;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::{
    endpoints::{NearbyCopy, Server},
    rules::BackendRules,
};
use crate::{
    ingress::backend::{
        HASHED,
        resilience::{self, Resilience},
    },
    is_default,
    options::{BackendProtocol, OptionMap, Options},
    services::{EndpointSlice, PortReference, ServicePort, ServiceSpec},
};

/// The set of the rendered backends of Gateway API routes, by name.
pub(crate) const RENDERED_BACKENDS: Collection<(String,), bool> = Collection::new("_gateway-rendered-backends");

/// The outage of each such backend that has no usable server, by name.
pub(crate) const OUTAGES: Collection<(String,), Outage> = Collection::new("_gateway-backend-problems");

pub(crate) const DEFAULT_BALANCE: &str = "roundrobin";

/// Kubernetes allows longer names than HAProxy's runtime API does.
const MAX_NAME: usize = 250;

/// A backend as a route requests it.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Backend {
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) service: String,
    pub(crate) port: PortReference,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) kind: BackendKind,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) balance: Option<String>,
    /// The protocol and its Secrets.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) policy: OptionMap,
    /// The keywords of each server.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) keywords: OptionMap,
    /// The options that become [`BackendRules`].
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) rules: Option<Box<Options>>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) directives: Option<String>,
    /// Whether the only server is the Service's cluster IP.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_upstream: bool,
    /// Whether `port` may also be a target port, as in ingress-nginx.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) by_target_port: bool,
    /// The paths of the fields that name its Secrets, by option.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) secret_fields: BTreeMap<String, String>,
    /// The options of `declare_backend`.
    #[serde(skip_serializing)]
    pub(crate) options: Option<Resilience>,
    #[serde(skip_serializing)]
    pub(crate) gateway: Option<GatewayUse>,
}

#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum BackendKind {
    #[default]
    Plain,
    /// It takes its timeouts from each request's route.
    Timed,
    /// It serves subrequests and error pages, from any zone.
    Shared,
    Tcp,
    /// It responds with 421, because its hosts have TLS passthrough.
    Misdirected,
}

/// What the listener and the rule of a Gateway API route add.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct GatewayUse {
    pub(crate) protocol: String,
    /// The Secret with the Gateway's client certificate, or nothing.
    pub(crate) client: String,
    /// The number of retries and their conditions, or nothing.
    pub(crate) retry: String,
    pub(crate) has_tls_policies: bool,
}

#[cfg_attr(test, derive(Deserialize))]
pub(crate) struct BackendInput {
    backend: Backend,
    service: Option<ServiceSpec>,
    topology_mode: Option<String>,
    slices: Vec<EndpointSlice>,
    /// The operator's further rules.
    own_rules: String,
    haproxy: MinorVersion,
    use_app_protocol: bool,
}

/// The content of a backend.
#[derive(Default, Serialize)]
pub(crate) struct ResolvedBackend {
    profile: Profile,
    /// Whether it gets the snippet `ingress-retries`.
    has_default_retries: bool,
    #[serde(skip_serializing_if = "is_default")]
    rules: BackendRules,
    #[serde(skip_serializing_if = "Option::is_none")]
    external: Option<ExternalName>,
    keywords: OptionMap,
    #[serde(skip_serializing_if = "is_default")]
    spare_keywords: OptionMap,
    servers: Vec<Server>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    copies: Vec<NearbyCopy>,
}

/// The arguments of the function `backend`.
#[derive(Default, Serialize)]
struct Profile {
    from: &'static str,
    mode: &'static str,
    balance: String,
    #[serde(skip_serializing_if = "is_default")]
    hash_type: Option<&'static str>,
}

#[derive(Serialize)]
struct ExternalName {
    host: String,
    port: i64,
    is_address: bool,
    /// Whether it may lead to a private address.
    is_trusted: bool,
}

/// Why a backend has no usable server: the reason and the message of a condition.
#[derive(Clone, PartialEq, Serialize)]
pub(crate) struct Outage(&'static str, String);

pub(crate) fn resolve(translation: &mut Translation, input: &mut BackendInput) -> Result<ResolvedBackend> {
    input.backend.apply_options()?;
    translation.option_fields.clone_from(&input.backend.secret_fields);
    let is_ipv6_first = input
        .service
        .as_ref()
        .is_some_and(|service| service.ip_families.first().is_some_and(|family| family == "IPv6"));
    endpoints::sort(&mut input.slices, if is_ipv6_first { "IPv6" } else { "IPv4" });
    let backend = &input.backend;
    let rules = BackendRules::for_backend(backend, input.haproxy);
    let has_default_retries =
        !matches!(backend.kind, BackendKind::Tcp | BackendKind::Misdirected) && !rules.has_retries();
    let mut resolved = ResolvedBackend {
        profile: backend.profile(),
        has_default_retries,
        rules,
        ..ResolvedBackend::default()
    };
    if backend.kind == BackendKind::Misdirected {
        return Ok(resolved);
    }
    let outage = input.add_servers(translation, &mut resolved)?;
    resolved.rules.has_tls = resolved.keywords.contains_key("ssl");
    if backend.gateway.is_some() {
        RENDERED_BACKENDS.insert(translation, (&backend.name,));
        if let Some(outage) = outage {
            OUTAGES.emit(translation, (&backend.name,), &outage);
        }
    }
    Ok(resolved)
}

/// Returns a name that HAProxy's runtime API accepts.
pub(crate) fn shortened(name: String) -> String {
    if name.len() <= MAX_NAME {
        return name;
    }
    format!(
        "{}_{}",
        name.chars().take(200).collect::<String>(),
        text::digest(&name, 32)
    )
}

pub(crate) fn into_map(object: Value) -> OptionMap {
    if let Value::Object(fields) = object {
        fields
    } else {
        OptionMap::new()
    }
}

// === impl Backend ===

impl Backend {
    fn label(&self) -> String {
        format!("Service {}/{}", self.namespace, self.service)
    }

    fn service_id(&self) -> String {
        format!("{}/{}", self.namespace, self.service)
    }

    /// Returns the warning that the Service cannot be used.
    fn unresolved(&self, problem: &str, hint: &str) -> Finding {
        let message = format!("{} {problem}", self.label());
        Finding::warning(Reason::UnresolvedReference, message, hint).referring_to("Service", &self.service_id())
    }

    fn balance(&self) -> &str {
        self.balance.as_deref().unwrap_or(DEFAULT_BALANCE)
    }

    /// Returns the algorithm if it selects a server by a hash.
    fn hashing(&self) -> Option<&'static str> {
        HASHED.into_iter().find(|start| self.balance().starts_with(start))
    }

    fn profile(&self) -> Profile {
        let (from, mode) = if self.kind == BackendKind::Tcp {
            ("haptic-tcp", "tcp")
        } else {
            ("haptic", "http")
        };
        Profile {
            from,
            mode,
            balance: self.balance().to_owned(),
            hash_type: self.hashing().map(|_| "consistent"),
        }
    }

    /// Validates the arguments of `declare_backend`.
    fn apply_options(&mut self) -> Result<()> {
        let Some(options) = self.options else { return Ok(()) };
        if let Some(protocol) = self
            .policy
            .get("protocol")
            .filter(|protocol| parse::<Option<BackendProtocol>>(protocol).is_err())
        {
            let message = format!("the protocol {} is unknown", to_text(protocol));
            return Err(Stop::invalid(message, "use http, https, h2c, h2, grpc or grpcs"));
        }
        let keywords = resilience::check(options)
            .map_err(|message| Stop::invalid(message, "fix the options of declare_backend"))?;
        self.keywords = into_map(keywords);
        Ok(())
    }
}

// === impl BackendInput ===

impl BackendInput {
    fn add_servers(&self, translation: &mut Translation, resolved: &mut ResolvedBackend) -> Result<Option<Outage>> {
        let backend = &self.backend;
        let (service, port) = match self.find_port() {
            Ok(found) => found,
            Err(finding) => {
                translation.warn(&finding);
                return Ok(Some(Outage("NoReadyEndpoints", finding.message)));
            }
        };
        let external = service.external_host();
        match protocol::keywords(translation, self, &port, external.as_deref())? {
            Ok(keywords) => resolved.keywords = backend.keywords.clone().into_iter().chain(keywords).collect(),
            Err(outage) => return Ok(Some(outage)),
        }
        let only_server = |address: &str| vec![Server::new(&backend.service, address, port.port)];
        if let Some(host) = external {
            let host = external_names::complete(translation, backend, service, host)?;
            if let Some(outage) = external_names::check(translation, backend, &host)? {
                return Ok(Some(outage));
            }
            resolved
                .keywords
                .retain(|keyword, _| keyword != "check" && keyword != "observe");
            resolved.servers = only_server("0.0.0.0");
            let is_address = host.split('.').count() == 4 && host.split('.').all(|part| part.parse::<u64>().is_ok());
            let is_trusted = external_names::is_trusted(translation, backend, &host)?;
            resolved.external = Some(ExternalName {
                host,
                port: port.port,
                is_address,
                is_trusted,
            });
        } else if backend.is_upstream && !["", "None"].contains(&service.cluster_ip.as_str()) {
            resolved.servers = only_server(&service.cluster_ip);
        } else {
            return self.add_endpoints(translation, service, &port.name, resolved);
        }
        Ok(None)
    }

    /// Returns the Service and the port to connect to.
    fn find_port(&self) -> std::result::Result<(&ServiceSpec, ServicePort), Finding> {
        let Backend {
            port: wanted,
            by_target_port,
            kind,
            ..
        } = &self.backend;
        let Some(service) = &self.service else {
            let hint = "create the Service or fix the backend; until then clients get 503";
            return Err(self
                .backend
                .unresolved("does not exist", hint)
                .with_detail(Detail::NotFound));
        };
        let named = service.tcp_ports().find(|port| port.is(wanted));
        let may_be_target = *by_target_port && *wanted != PortReference::Missing;
        let found = named.or_else(|| {
            service
                .tcp_ports()
                .find(|port| may_be_target && port.target_port == *wanted)
        });
        let mut port = found.cloned().unwrap_or_default();

        let is_external = service.is_external();
        match (wanted, &port.target_port) {
            (PortReference::Number(number), _) if is_external && found.is_none() => port.port = *number,
            (_, PortReference::Number(number)) if is_external && *by_target_port => port.port = *number,
            _ => {}
        }

        if port.port == 0 {
            let wanted = wanted.to_string();
            let hint = "use a port of the Service; until then clients get 503";
            let finding = self.backend.unresolved(&format!("has no port {wanted} for TCP"), hint);
            Err(finding.with_port(&wanted).with_detail(Detail::PortNotFound))
        } else if is_external && *kind == BackendKind::Tcp {
            Err(self.backend.unresolved(
                "is an ExternalName, which works only for HTTP",
                "use a Service with endpoints",
            ))
        } else {
            Ok((service, port))
        }
    }
}
