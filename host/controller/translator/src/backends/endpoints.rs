//! The servers for the endpoints of a Service port.

use std::net::IpAddr;

use serde::Serialize;
use serde_json::json;

use super::{BackendInput, BackendKind, Outage, ResolvedBackend, nearby, rules::HAPROXY_3_4, shortened};
use crate::{
    services::{Conditions, Endpoint, EndpointSlice, ServiceSpec},
    translation::{Detail, Finding, Reason, Result, Translation},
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

#[derive(Serialize)]
pub(super) struct Server {
    pub(super) name: String,
    pub(super) address: String,
    pub(super) port: i64,
    pub(super) is_disabled: bool,
    /// The name of the server that takes its requests while it is ejected.
    pub(super) spare: Option<String>,
}

/// An endpoint, and the slice that has its ports.
pub(super) type SliceEndpoint<'a> = (&'a EndpointSlice, &'a Endpoint);

/// A copy of the backend with the endpoints that a zone or a node prefers.
#[derive(Serialize)]
pub(super) struct NearbyCopy {
    pub(super) name: String,
    pub(super) place: Option<String>,
    pub(super) servers: Vec<Server>,
}

/// Puts the primary family first. A pod of a dual-stack Service is in a slice of each, and its first server counts.
pub(super) fn sort(slices: &mut [EndpointSlice], family: &str) {
    slices.sort_by_key(|slice| slice.address_type != family);
}

fn endpoints(slices: &[EndpointSlice]) -> Vec<SliceEndpoint<'_>> {
    let lists = slices
        .iter()
        .map(|slice| slice.endpoints.iter().map(move |endpoint| (slice, endpoint)));
    lists.flatten().collect()
}

/// Returns the numbers that a port has in a slice.
fn port_numbers(slice: &EndpointSlice, name: &str) -> impl Iterator<Item = i64> {
    let has_addresses = ["IPv4", "IPv6"].contains(&slice.address_type.as_str());
    let ports = slice
        .ports
        .iter()
        .filter(move |port| has_addresses && port.name == name);
    ports
        .filter(|port| ["", "TCP"].contains(&port.protocol.as_str()))
        .filter_map(|port| port.port)
}

fn servers(endpoints: &[SliceEndpoint], port_name: &str) -> Vec<Server> {
    let has_ready = endpoints.iter().any(|(_, endpoint)| endpoint.is_ready());
    let mut servers = Vec::new();
    for (slice, endpoint) in endpoints {
        let Conditions {
            serving, terminating, ..
        } = endpoint.conditions;
        let address = endpoint.addresses.first();
        let Some(address) = address.filter(|_| endpoint.is_ready() || terminating == Some(true)) else {
            continue;
        };

        for port in port_numbers(slice, port_name) {
            let name = match endpoint.target_ref.name.as_str() {
                "" => format!("{address}-{port}"),
                pod => pod.to_owned(),
            };
            servers.push(Server {
                // A terminating endpoint is drained, unless it still serves and no other is ready.
                is_disabled: !endpoint.is_ready() && (serving == Some(false) || has_ready),
                ..Server::new(&shortened(name), address, port)
            });
        }
    }
    servers
}

/// Adds a backup server that is not observed for each endpoint, because HAProxy ejects even the last server.
fn add_spares(resolved: &mut ResolvedBackend) {
    for server in &mut resolved.servers {
        server.spare = Some(shortened(format!("{}:spare", server.name)));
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

// === impl Server ===

impl Server {
    pub(super) fn new(name: &str, address: &str, port: i64) -> Self {
        Self {
            name: name.to_owned(),
            address: address.to_owned(),
            port,
            is_disabled: false,
            spare: None,
        }
    }

    fn has_ip_address(&self) -> bool {
        self.address.parse::<IpAddr>().is_ok()
    }
}

// === impl BackendInput ===

impl BackendInput {
    pub(super) fn add_endpoints(
        &self,
        translation: &mut Translation,
        service: &ServiceSpec,
        port_name: &str,
        resolved: &mut ResolvedBackend,
    ) -> Result<Option<Outage>> {
        let backend = &self.backend;
        let endpoints = endpoints(&self.slices);
        resolved.servers = servers(&endpoints, port_name);
        if let Some(Server { address, .. }) = resolved.servers.iter().find(|server| !server.has_ip_address()) {
            let message = format!(
                "an endpoint of {} is skipped, because `{address}` is not an IP address",
                backend.label()
            );
            let hint = "write its IP address, or use a Service of the type ExternalName";
            translation.warn(&Finding::warning(Reason::InvalidValue, message, hint));
            resolved.servers.retain(Server::has_ip_address);
        }
        if resolved.keywords.contains_key("observe") {
            add_spares(resolved);
        }

        let has_port = self
            .slices
            .iter()
            .any(|slice| port_numbers(slice, port_name).next().is_some());
        if !has_port && endpoints.iter().any(|(_, endpoint)| endpoint.is_ready()) {
            self.report_missing_port(translation, port_name)?;
        }

        if backend.gateway.is_some() || matches!(backend.kind, BackendKind::Plain | BackendKind::Timed) {
            // Pods in different zones must select the same server for a cookie or a hash.
            let blocking_directive = backend.hashing().or(resolved.rules.uncopyable(&self.own_rules));
            resolved.copies = self.copies(translation, service, port_name, &endpoints, blocking_directive);
        }

        if resolved.servers.iter().any(|server| !server.is_disabled) {
            return Ok(None);
        }
        let message = format!(
            "{} has no ready endpoint for port {}",
            backend.label(),
            json!(backend.port)
        );
        Ok(Some(Outage("NoReadyEndpoints", message)))
    }

    fn report_missing_port(&self, translation: &mut Translation, wanted: &str) -> Result<()> {
        let ports = self.slices.iter().flat_map(|slice| &slice.ports);
        let others: Vec<_> = ports
            .map(|port| port.name.as_str())
            .filter(|port_name| !port_name.is_empty() && *port_name != wanted)
            .collect();
        let meant = translation.closest_name(wanted, &others)?;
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
        endpoints: &[SliceEndpoint],
        blocking_directive: Option<&str>,
    ) -> Vec<NearbyCopy> {
        let distribution = service.traffic_distribution.as_str();
        let mode = self.topology_mode.as_deref().unwrap_or_default();
        let is_requested = !distribution.is_empty() || !(mode.is_empty() || mode.eq_ignore_ascii_case("disabled"));
        if let Some(blocking_directive) = blocking_directive.filter(|_| is_requested) {
            let service = self.backend.label();
            let message =
                format!("the traffic distribution of {service} has no effect on a backend with `{blocking_directive}`");
            let hint = "remove the affinity, hashing or directive, or accept requests across zones";
            translation.warn(&Finding::warning(Reason::UnsupportedValue, message, hint));
        }

        let is_hinted = self.haproxy >= HAPROXY_3_4 && endpoints.iter().any(|(_, endpoint)| endpoint.hints.is_some());
        if blocking_directive.is_some() || !(is_requested || is_hinted) {
            return Vec::new();
        }

        let groups = nearby::groups(endpoints, distribution, self.haproxy);
        let copies = groups.into_iter().map(|group| NearbyCopy {
            name: shortened(format!("{}:{}", self.backend.name, group.name)),
            place: group.place,
            servers: servers(&group.endpoints, port_name),
        });
        copies.collect()
    }
}
