//! The ports that HAProxy binds for Gateways, and what all listeners of a port share.

use std::collections::{BTreeMap, BTreeSet};

use crate::secrets::DataSource;
use crate::translation::{
    Collection, Reason, Result, Setting, Translation,
    settings::{HTTP_PORT, HTTPS_PORT},
};
use route_model::text;
use serde::{Deserialize, Serialize, de::IgnoredAny};

use crate::gateway::{
    certificates::check_ca_references,
    claims::{Gateway, ListenerOwner, PORT_CLAIMS, PortClaim},
    conditions::Problem,
    objects::{GatewayInput, GatewaySettings, ListenerMode, ProtocolFamily},
    permissions::Referrer,
    services::{self, FORWARDED_PORTS},
};

/// The port requests of Gateways, by rank.
pub(super) const PORT_REQUESTS: Collection<(u64,), PortRequest> = Collection::new("gateway-port-requests");

/// The port requests of ListenerSets, by Gateway and port.
pub(super) const SET_PORT_REQUESTS: Collection<(String, u64), SetPortRequest> =
    Collection::new("_gateway-set-port-requests");

/// The binding of each requested port, by Gateway and port.
const BINDINGS: Collection<(String, u64), PortBinding> = Collection::new("gateway-bindings");

/// The results of [`configure_port`], by Gateway and port.
pub(super) const PORTS: Collection<(String, u64), GatewayPort> = Collection::new("gateway-ports");

const POD_PORTS: Setting<PodPorts> = Setting::new("gateway_ports");
const METRICS_PORT: Setting<Option<u64>> = Setting::new("metrics_port");
const TCP_SERVICES: Setting<BTreeMap<String, TcpService>> = Setting::new("tcp_services");

/// The limit that keeps the ListenerSets of one Gateway from taking all pod ports.
const MAX_PORTS: usize = 64;
const HOP_NAME_DIGITS: usize = 32;

/// The address and the port on which HAProxy binds a port of a Gateway.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PortBinding {
    pub(crate) port: u64,
    pub(crate) bind_port: Option<u64>,
    address: Option<String>,
    /// An address of the other IP family.
    second_address: Option<String>,
    /// Set if the listeners use the Ingresses' HTTP or HTTPS port, in which case they need no bind of their own.
    shared: Option<ListenerMode>,
    pub(crate) problem: Option<Problem>,
}

/// The settings that all listeners of a port share.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct GatewayPort {
    #[serde(rename = "port")]
    pub(crate) number: u64,
    bind_port: Option<u64>,
    address: Option<String>,
    second_address: Option<String>,
    pub(crate) shared: Option<ListenerMode>,
    /// Whether HTTPS listeners also get a QUIC socket.
    pub(crate) http3: bool,
    pub(crate) problem: Option<Problem>,
    pub(crate) family: ProtocolFamily,
    /// The object whose listener has decided the family.
    pub(crate) owner: ListenerOwner,
    pub(crate) socket: String,
    /// The names of the hops from the SNI frontend to the sockets that terminate TLS, by listener mode.
    hops: BTreeMap<String, String>,
    /// The start of the names of its files.
    pub(crate) files: String,
    pub(crate) minimum_tls_version: Option<String>,
    /// The mode in which client certificates are validated.
    pub(crate) client_validation: Option<String>,
    pub(crate) client_authorities: Vec<DataSource>,
    client_revocations: Vec<DataSource>,
    pub(crate) client_problem: Option<Problem>,
    /// Whether an entry of `perPort`, as opposed to the default, requires client certificates on this port.
    pub(crate) requires_clients: bool,
}

/// A Gateway, one of its ports and its addresses.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct PortRequest(pub(super) String, pub(super) u64, pub(super) Vec<String>);

/// The request of a ListenerSet. The oldest sorts first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct SetPortRequest(pub(super) ListenerAge, pub(super) PortRequest);

/// The creation time, namespace and name of a ListenerSet, and the position of its listener.
type ListenerAge = (String, String, String, usize);

#[derive(Default, Deserialize)]
struct PodPorts {
    first: u64,
    count: u64,
    #[serde(default)]
    udp_in_use: Vec<u64>,
}

#[derive(Deserialize)]
struct TcpService {
    port: u64,
}

/// Binds each listener to its own port. The older Gateway keeps a contested one.
pub(crate) fn bind_own(translation: &mut Translation, input: GatewayInput<IgnoredAny>) -> Result<()> {
    let reserved = reserved_ports(translation)?;
    let mut bound_gateways: BTreeMap<u64, Vec<(String, Vec<String>)>> = BTreeMap::new();
    for PortRequest(gateway, port, addresses) in requests(translation, &input.settings)? {
        let bound_gateways = bound_gateways.entry(port).or_default();
        translation.spend_comparisons(bound_gateways.len(), addresses.len().max(1))?;
        let overlaps = |bound_addresses: &[String]| {
            bound_addresses.is_empty() || bound_addresses.iter().any(|address| addresses.contains(address))
        };
        let conflicting_gateway = bound_gateways
            .iter()
            .find(|(_, bound_addresses)| addresses.is_empty() || overlaps(bound_addresses));
        let problem = if reserved.contains(&port) {
            Some(format!(
                "haptic itself listens on port {port}; choose another port, or change it in http_port, https_port, \
                 metrics_port or tcp_services"
            ))
        } else {
            conflicting_gateway.map(|(other, _)| {
                format!("Gateway {other} uses port {port}; choose another port, or give each Gateway an address")
            })
        };
        if problem.is_none() {
            bound_gateways.push((gateway.clone(), addresses.clone()));
        }
        let address = addresses.first().or(input.settings.bind_address.as_ref()).cloned();
        let problem = problem.map(|message| Problem(Reason::PortUnavailable, message));
        let second_address = addresses.get(1).cloned();
        PortBinding {
            port,
            bind_port: Some(port),
            address,
            second_address,
            shared: None,
            problem,
        }
        .emit(translation, &gateway);
    }
    Ok(())
}

/// Returns the ports on which HAProxy listens without any Gateway.
fn reserved_ports(translation: &mut Translation) -> Result<BTreeSet<u64>> {
    let mut ports = BTreeSet::from([HTTP_PORT.value(translation)?]);
    ports.extend(HTTPS_PORT.value(translation)?);
    ports.extend(METRICS_PORT.value(translation)?);
    ports.extend(TCP_SERVICES.get(translation)?.values().map(|service| service.port));
    Ok(ports)
}

/// Gives each port of each Gateway a pod port. The Services record the assignment, so that it outlasts the controller.
pub(crate) fn bind_pod(translation: &mut Translation, input: GatewayInput<IgnoredAny>) -> Result<()> {
    let settings = &input.settings;
    let requests = requests(translation, settings)?;
    if requests.is_empty() {
        return Ok(());
    }

    let range = POD_PORTS.get(translation)?;
    let mut pool = PodPortPool::new(
        range.first,
        range.count,
        services::used_pod_ports(translation)?.into_iter(),
    );
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for PortRequest(gateway, port, _) in requests {
        let mut binding = PortBinding {
            port,
            ..PortBinding::default()
        };
        if settings.sharing.includes(&gateway) {
            binding.problem = Some(Problem(Reason::PortUnavailable, settings.sharing.other_port_problem()));
            binding.emit(translation, &gateway);
            continue;
        }

        let count = counts.entry(gateway.clone()).or_default();
        *count += 1;
        if *count > MAX_PORTS {
            continue;
        }

        let service = services::name(translation, settings, &gateway)?;
        let current = FORWARDED_PORTS.first(translation, (service, port))?;
        binding.bind_port = pool.assign(&format!("{gateway}:{port}"), current);
        binding.address.clone_from(&settings.bind_address);
        if binding.bind_port.is_none() {
            let message = "all pod ports for Gateways are in use; raise gateway_ports.count";
            binding.problem = Some(Problem::new(Reason::PortUnavailable, message));
        }
        binding.emit(translation, &gateway);
    }
    Ok(())
}

/// Emits the settings of one port, and the hops from its SNI to its TLS termination.
pub(crate) fn publish_port(translation: &mut Translation, input: GatewayInput<(String, u64)>) -> Result<()> {
    let (id, number) = input.item;
    let Some(port) = configure_port(translation, &input.settings, &id, number)? else {
        return Ok(());
    };

    for (mode, hop) in &port.hops {
        let key = format!("{}/{mode}||/", port.socket);
        translation.map_entry("routes.map", &key, &format!("gateway-hop:{hop}"));
    }
    PORTS.emit(translation, (id, number), &port);
    Ok(())
}

/// Names the hops of a port. Abstract sockets belong to the network namespace, so a name includes HAProxy's address.
fn hop_names(
    translation: &mut Translation,
    settings: &GatewaySettings,
    gateway: &str,
    port: u64,
    family: ProtocolFamily,
) -> Result<BTreeMap<String, String>> {
    if family != ProtocolFamily::Tls {
        return Ok(BTreeMap::new());
    }

    let address = settings.bind_address.as_deref().unwrap_or_default();
    let http_port = HTTP_PORT.value(translation)?;
    let mut names = BTreeMap::new();
    for mode in [ListenerMode::Https, ListenerMode::Terminate].map(ListenerMode::name) {
        let identity = format!("{address} {http_port} {gateway} {port} {mode}");
        names.insert(mode.to_owned(), text::digest(&identity, HOP_NAME_DIGITS));
    }
    Ok(names)
}

/// Decides the protocol family and the validation of client certificates of one port.
fn configure_port(
    translation: &mut Translation,
    settings: &GatewaySettings,
    id: &str,
    number: u64,
) -> Result<Option<GatewayPort>> {
    let gateway = Gateway::find(translation, id)?.unwrap_or_default();
    let binding = BINDINGS.first(translation, (id, number))?;
    let Some(PortClaim(family, owner)) = PORT_CLAIMS.first(translation, (id, number))? else {
        return Ok(None);
    };
    let message = "no pod port is assigned; a Gateway and its ListenerSets can use up to 64 ports";
    let PortBinding {
        bind_port,
        address,
        second_address,
        shared,
        problem,
        ..
    } = binding.unwrap_or(PortBinding {
        problem: Some(Problem::new(Reason::PortUnavailable, message)),
        ..PortBinding::default()
    });

    let tls = gateway.frontend_tls.for_port(number);
    let client_validation = tls.mode().filter(|_| family == ProtocolFamily::Tls);
    let references = match client_validation {
        Some(_) => tls.ca_references()?,
        None => Vec::new(),
    };
    let referrer = Referrer {
        kind: "Gateway",
        namespace: &gateway.namespace,
    };
    let mut authorities = check_ca_references(translation, referrer, &references, Reason::InvalidCACertificateKind)?;
    if authorities.revocation_problem.is_some() {
        // No revoked certificate may be accepted.
        authorities.certificates.clear();
    }

    // The rules that keep a resumed session from bypassing the validation are tested only over TCP.
    let mut http3 = settings.http3 && client_validation.is_none() && shared.is_none();
    if http3 {
        let pod_ports = POD_PORTS.get(translation)?;
        http3 = bind_port.is_none_or(|port| !pod_ports.udp_in_use.contains(&port));
    }

    Ok(Some(GatewayPort {
        number,
        bind_port,
        address,
        second_address,
        shared,
        http3,
        problem,
        family,
        owner,
        socket: format!(
            "routes:{id}:{}",
            shared.map_or_else(|| number.to_string(), |mode| mode.name().to_owned())
        ),
        hops: hop_names(translation, settings, id, number, family)?,
        files: format!("gateway_{}_{number}", id.replace('/', "_")),
        minimum_tls_version: gateway.minimum_tls_version.clone(),
        client_validation: client_validation.map(str::to_owned),
        client_authorities: authorities.certificates,
        client_revocations: authorities.revocations,
        client_problem: authorities.revocation_problem.or(authorities.problem),
        requires_clients: gateway.frontend_tls.requires_clients_on(number),
    }))
}

/// Returns the distinct port requests: those of Gateways before those of ListenerSets, and the oldest first. A request
/// for a port of the Ingresses is not returned, because this function emits its binding directly.
fn requests(translation: &mut Translation, settings: &GatewaySettings) -> Result<Vec<PortRequest>> {
    let mut requests = PORT_REQUESTS.all(translation, ())?;
    // Only the oldest ListenerSet of each port is read, because a port can have thousands.
    let mut set_requests = Vec::new();
    for key in SET_PORT_REQUESTS.keys(translation, ())? {
        set_requests.extend(SET_PORT_REQUESTS.first(translation, key)?);
    }
    set_requests.sort();
    requests.extend(set_requests.into_iter().map(|SetPortRequest(_, request)| request));
    let mut seen = BTreeSet::new();
    let mut shared_ports = BTreeMap::new();
    requests.retain(|request| seen.insert(request.clone()));
    requests.retain(|PortRequest(gateway, port, _)| {
        let Some(mode) = settings.sharing.port_mode(gateway, *port) else {
            return true;
        };
        let first = *shared_ports.entry((gateway.clone(), mode.name())).or_insert(*port);
        let message = format!("the ports {first} and {port} are the same port of the Ingresses; use only {first}");
        let problem = (first != *port).then_some(Problem(Reason::PortUnavailable, message));
        PortBinding {
            port: *port,
            shared: Some(mode),
            problem,
            ..PortBinding::default()
        }
        .emit(translation, gateway);
        false
    });
    Ok(requests)
}

// === impl PortBinding ===

impl PortBinding {
    /// Returns the ports of a Gateway that HAProxy binds.
    pub(crate) fn usable(translation: &mut Translation, gateway: &str) -> Result<Vec<Self>> {
        let all = BINDINGS.all(translation, (gateway,))?;
        Ok(all.into_iter().filter(|binding| binding.problem.is_none()).collect())
    }

    fn emit(&self, translation: &mut Translation, gateway: &str) {
        BINDINGS.emit(translation, (gateway, self.port), self);
    }
}

/// The range of pod ports.
pub(crate) struct PodPortPool {
    first: u64,
    count: u64,
    /// The ports that any Service has.
    used: BTreeSet<u64>,
    assigned: BTreeSet<u64>,
}

impl PodPortPool {
    pub(crate) fn new(first: u64, count: u64, used: impl Iterator<Item = u64>) -> Self {
        let count = count.min(65_536_u64.saturating_sub(first));
        let used = used.filter(|port| (first..first + count).contains(port)).collect();
        Self {
            first,
            count,
            used,
            assigned: BTreeSet::new(),
        }
    }

    /// Keeps the current port if possible. The search for a new one starts at a hash, so that the port of a deleted
    /// Gateway is rarely reused at once.
    pub(crate) fn assign(&mut self, name: &str, current: Option<u64>) -> Option<u64> {
        let Self { first, count, .. } = *self;
        let start = u64::from_str_radix(&text::digest(name, 8), 16).unwrap_or_default();
        let steps = if (self.used.len() as u64) < count { count } else { 0 };
        let kept = current.filter(|port| (first..first + count).contains(port) && !self.assigned.contains(port));
        let port = kept.or_else(|| {
            (0..steps)
                .map(|step| first + (start + step) % count)
                .find(|candidate| self.used.insert(*candidate))
        });
        self.assigned.extend(port);
        port
    }
}
