//! The ports that HAProxy binds for Gateways, and what all listeners of a port share.

use std::collections::{BTreeMap, BTreeSet};

use crate::translation::{Collection, Query, Reason, Result, Translation, parse};
use route_model::text;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::gateway::{
    certificates::{CaSource, check_ca_references},
    claims::{Gateway, ListenerOwner, PORT_CLAIMS, PortClaim},
    conditions::Problem,
    objects::{GatewayInput, GatewaySettings, ListenerMode, ProtocolFamily, Reference, items, read},
    permissions::Referrer,
    services,
};

/// The port requests of Gateways, by rank.
pub(super) const PORT_REQUESTS: Collection<(u64,), PortRequest> = Collection::new("gateway-port-requests");

/// The port requests of ListenerSets, by Gateway and port.
pub(super) const SET_PORT_REQUESTS: Collection<(String, u64), SetPortRequest> =
    Collection::new("_gateway-set-port-requests");

/// The binding of each requested port, by Gateway and port.
const BINDINGS: Collection<(String, u64), PortBinding> = Collection::new("gateway-bindings");

/// The results of [`configure_port`], which the snippet `gateway-port` emits, by Gateway and port.
pub(super) const PORTS: Collection<(String, u64), GatewayPort> = Collection::new("gateway-ports");

/// The limit that keeps the ListenerSets of one Gateway from taking all pod ports.
const MAX_PORTS: usize = 64;
const INSECURE_FALLBACK: &str = "AllowInsecureFallback";

/// The address and the port on which HAProxy binds a port of a Gateway.
#[derive(Default, Serialize, Deserialize)]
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
#[derive(Serialize, Deserialize)]
pub(crate) struct GatewayPort {
    port: u64,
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
    /// The start of the names of its files.
    pub(crate) files: String,
    pub(crate) minimum_tls_version: Option<String>,
    /// The mode in which client certificates are validated.
    pub(crate) client_validation: Option<String>,
    pub(crate) client_authorities: Vec<CaSource>,
    client_revocations: Vec<CaSource>,
    pub(crate) client_problem: Option<Problem>,
    /// Whether an entry of `perPort`, as opposed to the default, requires client certificates on this port.
    pub(crate) requires_clients: bool,
}

/// A Gateway, one of its ports and its addresses.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct PortRequest(pub(super) String, pub(super) u64, pub(super) Vec<String>);

/// The request of a ListenerSet. The oldest sorts first.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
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

/// Binds each listener to its own port. The older Gateway keeps a contested one.
pub(crate) fn bind_own(translation: &mut Translation, input: GatewayInput) -> Result<()> {
    let mut reserved = ["http_port", "https_port", "metrics_port"]
        .map(|name| translation.value(Query::setting(name)))
        .to_vec();
    let services = translation.value(Query::setting("tcp_services"));
    reserved.extend(
        services
            .as_object()
            .into_iter()
            .flatten()
            .map(|(_, service)| service["port"].clone()),
    );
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
        let problem = if reserved.contains(&port.into()) {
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

/// Gives each port of each Gateway a pod port. The Services record the assignment, so that it outlasts the controller.
pub(crate) fn bind_pod(translation: &mut Translation, input: GatewayInput) -> Result<()> {
    let PodPorts { first, count, .. } = translation.get(Query::setting("gateway_ports"))?;
    let requests = requests(translation, &input.settings)?;
    if requests.is_empty() {
        return Ok(());
    }
    let all = Query::objects("services", &[&input.settings.namespace]);
    let names: Vec<String> = translation.get(all.clone().field(&["metadata", "name"]))?;
    let ports = translation.value(all.field(&["spec", "ports"]));
    let services: BTreeMap<&str, &[Value]> = names
        .iter()
        .map(String::as_str)
        .zip(items(&ports).iter().map(items))
        .collect();
    let own = services
        .iter()
        .filter(|(name, _)| name.starts_with("gw-"))
        .flat_map(|(_, ports)| *ports);
    let mut pool = PodPortPool::new(first, count, own.filter_map(|port| port["targetPort"].as_u64()));
    let mut counts = BTreeMap::new();
    for PortRequest(gateway, port, _) in requests {
        if input.settings.sharing.includes(&gateway) {
            let problem = Some(Problem(
                Reason::PortUnavailable,
                input.settings.sharing.other_port_problem(),
            ));
            PortBinding {
                port,
                problem,
                ..PortBinding::default()
            }
            .emit(translation, &gateway);
            continue;
        }
        if *counts
            .entry(gateway.clone())
            .and_modify(|count| *count += 1)
            .or_insert(1)
            > MAX_PORTS
        {
            continue;
        }
        let service = services
            .get(&*services::name(translation, &input.settings, &gateway)?)
            .copied();
        let current = service.unwrap_or_default().iter().find(|entry| entry["port"] == port);
        let bind_port = pool.assign(
            &format!("{gateway}:{port}"),
            current.and_then(|entry| entry["targetPort"].as_u64()),
        );
        let message = "all pod ports for Gateways are in use; raise gateway_ports.count";
        let problem = bind_port
            .is_none()
            .then(|| Problem::new(Reason::PortUnavailable, message));
        let address = input.settings.bind_address.clone();
        PortBinding {
            port,
            bind_port,
            address,
            problem,
            ..PortBinding::default()
        }
        .emit(translation, &gateway);
    }
    Ok(())
}

/// Emits the settings of one port, and the hops from its SNI to its TLS termination.
pub(crate) fn publish_port(translation: &mut Translation, input: GatewayInput) -> Result<()> {
    let (id, number): (String, u64) = parse(&input.item)?;
    let Some(port) = configure_port(translation, &input.settings, &id, number)? else {
        return Ok(());
    };

    if port.family == ProtocolFamily::Tls {
        for mode in ["https", "terminate"] {
            let hop: String = translation.get(Query::new("hop-name", "", json!([id, number, mode])))?;
            translation.map_entry(
                "routes.map",
                &format!("{}/{mode}||/", port.socket),
                &format!("gateway-hop:{hop}"),
            );
        }
    }
    PORTS.emit(translation, (id, number), &port);
    Ok(())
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
    let own = items(&gateway.frontend_tls["perPort"])
        .iter()
        .find(|entry| entry["port"] == number);
    let validation = &own.map_or(&gateway.frontend_tls["default"], |entry| &entry["tls"])["validation"];
    let is_validated = !validation.is_null() && *validation != json!({});
    let mode = validation["mode"]
        .as_str()
        .filter(|mode| !mode.is_empty())
        .unwrap_or("AllowValidOnly");
    let applies = is_validated && family == ProtocolFamily::Tls;
    let references: Vec<Reference> = if applies {
        read("caCertificateRefs", &validation["caCertificateRefs"])?
    } else {
        Vec::new()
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
    let mut http3 = settings.http3 && !applies && shared.is_none();
    if http3 {
        let PodPorts { udp_in_use, .. } = translation.get(Query::setting("gateway_ports"))?;
        http3 = bind_port.is_none_or(|port| !udp_in_use.contains(&port));
    }
    Ok(Some(GatewayPort {
        port: number,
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
        files: format!("gateway_{}_{number}", id.replace('/', "_")),
        minimum_tls_version: gateway.minimum_tls_version.clone(),
        client_validation: applies.then(|| mode.to_owned()),
        client_authorities: authorities.certificates,
        client_revocations: authorities.revocations,
        client_problem: authorities.revocation_problem.or(authorities.problem),
        requires_clients: own.is_some() && is_validated && mode != INSECURE_FALLBACK,
    }))
}

/// Returns whether any port of a Gateway accepts clients without a valid certificate.
pub(crate) fn has_insecure_fallback(gateway: &Gateway) -> bool {
    let per_port = items(&gateway.frontend_tls["perPort"])
        .iter()
        .map(|entry| &entry["tls"]);
    per_port
        .chain([&gateway.frontend_tls["default"]])
        .any(|tls| tls["validation"]["mode"] == INSECURE_FALLBACK)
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
