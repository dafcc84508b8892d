//! The servers for the endpoints of a Service port.

use std::net::IpAddr;

use crate::translation::{Detail, Finding, Query, Reason, Result, Translation, decode, to_text};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{BackendInput, BackendKind, Outage, ResolvedBackend, ServiceSpec, rules::HaproxyVersion, shortened};
use crate::{
    ingress::backend::nearby::{self, NearbyInput},
    options::OptionMap,
};

/// The keywords with which a server is ejected and returns.
const OUTLIER_KEYWORDS: [&str; 7] = [
    "observe",
    "error_limit",
    "on_error",
    "downinter",
    "fastinter",
    "rise",
    "slowstart",
];

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Slice {
    address_type: Option<String>,
    ports: Option<Vec<SlicePort>>,
    endpoints: Option<Vec<Endpoint>>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct SlicePort {
    name: Value,
    port: Value,
    protocol: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Endpoint {
    addresses: Option<Vec<String>>,
    conditions: Option<Conditions>,
    target_ref: Option<Pod>,
    hints: Option<OptionMap>,
    zone: Value,
    node_name: Value,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Conditions {
    ready: Option<bool>,
    serving: Option<bool>,
    terminating: Option<bool>,
}

#[derive(Serialize, Deserialize)]
struct Pod {
    name: Option<String>,
}

/// A name, an address, a port, whether the server is disabled, and the name of its spare.
#[derive(Serialize)]
pub(super) struct Server(
    pub(super) String,
    pub(super) String,
    pub(super) Value,
    pub(super) bool,
    pub(super) Option<String>,
);

/// A copy of the backend with the endpoints that a zone or a node prefers.
#[derive(Serialize)]
pub(super) struct NearbyCopy {
    pub(super) name: String,
    pub(super) place: Option<String>,
    pub(super) servers: Vec<Server>,
}

/// Puts the primary family first. A pod of a dual-stack Service is in a slice of each, and its first server counts.
pub(super) fn sort(slices: &mut [Slice], family: &str) {
    slices.sort_by_key(|slice| slice.address_type.as_deref() != Some(family));
}

fn endpoints(slices: &[Slice]) -> impl Iterator<Item = &Endpoint> {
    slices.iter().flat_map(|slice| &slice.endpoints).flatten()
}

fn port_to_text(port: &Value) -> String {
    if port.is_null() { String::new() } else { to_text(port) }
}

/// Returns each slice that has the port, with its number there.
fn with_port<'a>(slices: &'a [Slice], name: &'a str) -> impl Iterator<Item = (&'a Slice, &'a Value)> {
    let is_wanted = move |slice_port: &&SlicePort| {
        !slice_port.port.is_null()
            && matches!(slice_port.protocol.as_deref(), None | Some("" | "TCP"))
            && port_to_text(&slice_port.name) == name
    };
    let slices = slices
        .iter()
        .filter(|slice| matches!(slice.address_type.as_deref(), Some("IPv4" | "IPv6")));
    slices.flat_map(move |slice| {
        slice
            .ports
            .iter()
            .flatten()
            .filter(is_wanted)
            .map(move |slice_port| (slice, &slice_port.port))
    })
}

fn servers(slices: &[Slice], port_name: &str) -> Vec<Server> {
    let has_ready = endpoints(slices).any(Endpoint::is_ready);
    let mut servers = Vec::new();
    for (slice, port) in with_port(slices, port_name) {
        for endpoint in slice.endpoints.iter().flatten() {
            let Conditions {
                serving, terminating, ..
            } = endpoint.conditions.unwrap_or_default();
            let address = endpoint.addresses.iter().flatten().next();
            let Some(address) = address.filter(|_| endpoint.is_ready() || terminating == Some(true)) else {
                continue;
            };
            let pod = endpoint
                .target_ref
                .as_ref()
                .and_then(|pod| pod.name.clone())
                .filter(|name| !name.is_empty());
            let name = pod.unwrap_or_else(|| format!("{address}-{}", to_text(port)));
            // A terminating endpoint is drained, unless it still serves and no other is ready.
            let is_disabled = !endpoint.is_ready() && (serving == Some(false) || has_ready);
            servers.push(Server(
                shortened(name),
                address.clone(),
                port.clone(),
                is_disabled,
                None,
            ));
        }
    }
    servers
}

/// Adds a backup server that is not observed for each endpoint, because HAProxy ejects even the last server.
fn add_spares(resolved: &mut ResolvedBackend) {
    for Server(name, .., spare) in &mut resolved.servers {
        *spare = Some(shortened(format!("{name}:spare")));
    }
    let keywords = &mut resolved.spare_keywords;
    keywords.clone_from(&resolved.keywords);
    // `downinter` marks health checks that only end ejections.
    keywords.insert(
        "check".to_owned(),
        (!resolved.keywords.contains_key("downinter")).into(),
    );
    keywords.insert("backup".to_owned(), true.into());
    keywords.retain(|keyword, _| !OUTLIER_KEYWORDS.contains(&keyword.as_str()));
}

impl Server {
    pub(super) fn new(name: &str, address: &str, port: &Value) -> Self {
        Self(name.to_owned(), address.to_owned(), port.clone(), false, None)
    }
}

impl Endpoint {
    fn is_ready(&self) -> bool {
        self.conditions.is_none_or(|conditions| conditions.ready != Some(false))
    }
}

impl BackendInput {
    pub(super) fn add_endpoints(
        &self,
        translation: &mut Translation,
        service: &ServiceSpec,
        port_name: &Value,
        resolved: &mut ResolvedBackend,
    ) -> Result<Option<Outage>> {
        let backend = &self.backend;
        let port_name = port_to_text(port_name);
        resolved.servers = servers(&self.slices, &port_name);
        if let Some(Server(_, address, ..)) = resolved
            .servers
            .iter()
            .find(|server| server.1.parse::<IpAddr>().is_err())
        {
            let message = format!(
                "an endpoint of {} is skipped, because `{address}` is not an IP address",
                backend.label()
            );
            let hint = "write its IP address, or use a Service of the type ExternalName";
            translation.warn(&Finding::warning(Reason::InvalidValue, message, hint));
            resolved.servers.retain(|server| server.1.parse::<IpAddr>().is_ok());
        }
        if resolved.keywords.contains_key("observe") {
            add_spares(resolved);
        }
        if with_port(&self.slices, &port_name).next().is_none() && endpoints(&self.slices).any(Endpoint::is_ready) {
            self.report_missing_port(translation, &port_name)?;
        }
        if backend.gateway.is_some() || matches!(backend.kind, BackendKind::Plain | BackendKind::Timed) {
            // Pods in different zones must select the same server for a cookie or a hash.
            let blocking_directive = backend.hashing().or(resolved.rules.uncopyable(&self.own_rules));
            resolved.copies = self.copies(translation, service, &port_name, blocking_directive)?;
        }
        let is_down = resolved.servers.iter().all(|Server(.., is_disabled, _)| *is_disabled);
        let message = || format!("{} has no ready endpoint for port {}", backend.label(), backend.port);
        Ok(is_down.then(|| Outage("NoReadyEndpoints", message())))
    }

    fn report_missing_port(&self, translation: &mut Translation, wanted: &str) -> Result<()> {
        let ports = self.slices.iter().flat_map(|slice| &slice.ports).flatten();
        let others: Vec<_> = ports
            .map(|port| port_to_text(&port.name))
            .filter(|port_name| !port_name.is_empty() && port_name != wanted)
            .collect();
        let meant: Option<String> = translation.get(Query::filter("closest_name", json!([wanted, others])))?;
        let message = format!(
            "no IPv4 or IPv6 EndpointSlice of {} has a TCP port {}{}",
            self.backend.label(),
            if wanted.is_empty() {
                "without a name".to_owned()
            } else {
                format!("named `{wanted}`")
            },
            meant.map_or_default(|name| format!("; did you mean `{name}`?"))
        );
        let hint = "give the port the same name in the Service and its EndpointSlices; until then clients get 503";
        let finding =
            Finding::warning(Reason::UnresolvedReference, message, hint).with_detail(Detail::EndpointPortNotFound);
        translation.warn(&finding.referring_to("Service", &self.backend.service_id()));
        Ok(())
    }

    fn copies(
        &self,
        translation: &mut Translation,
        service: &ServiceSpec,
        port_name: &str,
        blocking_directive: Option<&str>,
    ) -> Result<Vec<NearbyCopy>> {
        let distribution = service
            .traffic_distribution
            .clone()
            .filter(|distribution| !distribution.is_empty());
        let has_mode = self
            .topology_mode
            .as_str()
            .is_some_and(|mode| !mode.is_empty() && !mode.eq_ignore_ascii_case("disabled"));
        let is_requested = distribution.is_some() || has_mode;
        let adds_backends = self.haproxy >= HaproxyVersion(3, 4);
        if let Some(blocking_directive) = blocking_directive.filter(|_| is_requested) {
            let service = self.backend.label();
            let message =
                format!("the traffic distribution of {service} has no effect on a backend with `{blocking_directive}`");
            let hint = "remove the affinity, hashing or directive, or accept requests across zones";
            translation.warn(&Finding::warning(Reason::UnsupportedValue, message, hint));
        }
        let is_hinted = adds_backends && endpoints(&self.slices).any(|endpoint| endpoint.hints.is_some());
        if blocking_directive.is_some() || !(is_requested || is_hinted) {
            return Ok(Vec::new());
        }
        let slices = self.slices.iter().map(|slice| json!(slice)).collect();
        let mut copies = Vec::new();
        for group in nearby::groups(NearbyInput {
            distribution,
            slices,
            adds_backends,
        }) {
            let slices: Vec<Slice> = decode(&Value::from(group.slices).to_string())?;
            let name = shortened(format!("{}:{}", self.backend.name, group.name));
            copies.push(NearbyCopy {
                name,
                place: group.place,
                servers: servers(&slices, port_name),
            });
        }
        Ok(copies)
    }
}
