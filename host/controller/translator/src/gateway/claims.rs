//! Accepts Gateways and ListenerSets, and claims their ports and host names.

use crate::translation::{Collection, Finding, Metadata, Reason, Result, Translation, to_text};
use route_model::regex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::gateway::{
    certificates::check_key_pair,
    class::CLASSES,
    conditions::{Problem, report_failure},
    objects::{ApiObject, GatewayInput, GatewaySpec, Listener, ListenerSetSpec, ProtocolFamily, required},
    permissions::{AllowedNamespaces, Referrer, admits, with_wildcards},
    ports::{PORT_REQUESTS, PortRequest, SET_PORT_REQUESTS, SetPortRequest},
    tenants,
    tls::FrontendTls,
};

/// Each Gateway, by `NAMESPACE/NAME`.
const GATEWAYS: Collection<(String,), Gateway> = Collection::new("gateways");

/// Each ListenerSet whose Gateway is known, by namespace and name.
const LISTENER_SETS: Collection<(String, String), ListenerSet> = Collection::new("gateway-sets");

/// The objects that claim a host name, by Gateway, port, protocol family, host name and rank.
pub(super) const HOST_CLAIMS: Collection<(String, u64, ProtocolFamily, String, u64), ListenerOwner> =
    Collection::new("gateway-host-claims");

/// The set of the names that are wider than that of a TLS listener, by Gateway, port and name.
pub(super) const WIDER_NAMES: Collection<(String, u64, String), bool> = Collection::new("_gateway-wider-listeners");

/// The claims to a port, by Gateway, port and rank.
pub(super) const PORT_CLAIMS: Collection<(String, u64, u64), PortClaim> = Collection::new("gateway-port-claims");

/// The protocol family that an object requests for a port.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct PortClaim(pub(super) ProtocolFamily, pub(super) ListenerOwner);

/// The settings of a Gateway that its listeners and ListenerSets depend on.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Gateway {
    pub(crate) namespace: String,
    pub(crate) problem: Option<Problem>,
    pub(crate) addresses: Vec<String>,
    allowed_sets: AllowedNamespaces,
    pub(crate) frontend_tls: FrontendTls,
    pub(crate) minimum_tls_version: Option<String>,
    /// The Secret with the client certificate for connections to backends, as `NAMESPACE/NAME`. Empty if there is none.
    pub(crate) client: String,
    pub(crate) client_problem: Option<Problem>,
}

pub(crate) const MINIMUM_TLS_VERSION: &str = "haptic.rs/minimum-tls-version";

/// The result of attaching a ListenerSet to its Gateway.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ListenerSet {
    pub(crate) gateway: String,
    pub(crate) problem: Option<Problem>,
    /// For each listener, the reason why it cannot have its host name, or an empty string if it can. Set only for the
    /// ListenerSet of a tenant under the setting `untrusted_tenants`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) host_conflicts: Option<Vec<String>>,
}

/// The rank, namespace and name of an object with listeners. A Gateway's rank 0 wins over its ListenerSets' rank 1.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ListenerOwner(pub(crate) u8, pub(crate) String, pub(crate) String);

pub(crate) fn claim_for_gateway(translation: &mut Translation, object: ApiObject<GatewaySpec>) -> Result<()> {
    report_failure(translation);
    let metadata = object.metadata()?;
    let spec = object.spec()?;
    let id = metadata.id();

    let mut gateway = Gateway {
        namespace: metadata.namespace.clone(),
        allowed_sets: spec.allowed_listeners.namespaces(AllowedNamespaces::None),
        frontend_tls: spec.tls.frontend.clone(),
        ..Gateway::default()
    };
    gateway.read_addresses(spec);
    gateway.read_minimum_tls_version(metadata);
    gateway.check_class(translation, spec)?;

    if spec.default_scope == "All" {
        let hint = "name the Gateway in the parentRefs of its routes";
        translation.warn(
            &Finding::warning(Reason::UnsupportedValue, "spec.defaultScope has no effect", hint)
                .at("spec.defaultScope"),
        );
    }

    if gateway.problem.is_none() {
        let owner = ListenerOwner::from_gateway(metadata);
        gateway.claim_ports(translation, &id, &owner, metadata.created(), &spec.listeners);
        claim_hosts(translation, &id, &owner, spec.listeners.iter());
    }

    gateway.read_client_certificate(translation, spec)?;
    GATEWAYS.emit(translation, (id,), &gateway);
    Ok(())
}

pub(crate) fn claim_for_set(
    translation: &mut Translation,
    input: GatewayInput<ApiObject<ListenerSetSpec>>,
) -> Result<()> {
    let metadata = input.item.metadata()?;
    let Some(spec) = input.item.valid_spec() else {
        return Ok(());
    };

    let parent = required("spec.parentRef", &spec.parent_ref)?;
    let id = format!("{}/{}", parent.namespace_or(&metadata.namespace), parent.name);
    let is_gateway = parent.is_gateway_api() && parent.kind_or("Gateway") == "Gateway";
    let Some(gateway) = GATEWAYS.first_shared(translation, (&id,))?.filter(|_| is_gateway) else {
        return Ok(());
    };
    report_failure(translation);

    let problem = gateway.check_set(translation, &id, &metadata.namespace);
    let mut host_conflicts = None;
    if problem.is_none() {
        let listeners = required("spec", &spec.listeners)?;
        if input.settings.untrusted_tenants && tenants::is_tenant(&id, &metadata.namespace) {
            host_conflicts = tenants::sets::host_conflicts(translation, &id, &metadata.namespace, listeners)?;
        }

        let owner = ListenerOwner::from_set(metadata);
        gateway.claim_ports(translation, &id, &owner, metadata.created(), listeners);
        let has_host = |index: usize| host_conflicts.as_ref().is_none_or(|all| all[index].is_empty());
        let with_hosts = listeners.iter().enumerate().filter(|(index, _)| has_host(*index));
        claim_hosts(translation, &id, &owner, with_hosts.map(|(_, listener)| listener));
    }

    let set = ListenerSet {
        gateway: id,
        problem,
        host_conflicts,
    };
    LISTENER_SETS.emit(translation, (&metadata.namespace, &metadata.name), &set);
    Ok(())
}

/// Returns the listener host names that are wider than `host`: its wildcards, and then the empty name.
pub(crate) fn wider_hosts(host: &str) -> impl Iterator<Item = String> {
    with_wildcards(host)
        .chain([String::new()])
        .filter(move |wider| wider != host)
}

fn claim_hosts<'a>(
    translation: &mut Translation,
    id: &str,
    owner: &ListenerOwner,
    all: impl Iterator<Item = &'a Listener>,
) {
    for listener in all {
        let (Some(family), Some(port)) = (listener.family(), listener.port_number()) else {
            continue;
        };
        HOST_CLAIMS.emit(translation, (id, port, family, &listener.hostname, owner.0), owner);
        if family == ProtocolFamily::Tls {
            for wider in wider_hosts(&listener.hostname) {
                WIDER_NAMES.insert(translation, (id, port, wider));
            }
        }
    }
}

/// Returns the first of the requested addresses, and the second if it is of the other IP family.
pub(crate) fn usable_addresses(requested: &[String]) -> &[String] {
    let is_pair = matches!(requested, [first, second, ..] if first.contains(':') != second.contains(':'));
    &requested[..requested.len().min(if is_pair { 2 } else { 1 })]
}

// === impl Gateway ===

impl Gateway {
    pub(super) fn exists(translation: &mut Translation, id: &str) -> Result<bool> {
        Ok(GATEWAYS.count_keys(translation, (id,))? > 0)
    }

    pub(crate) fn find(translation: &mut Translation, id: &str) -> Result<Option<Self>> {
        GATEWAYS.first(translation, (id,))
    }

    fn read_addresses(&mut self, spec: &GatewaySpec) {
        let syntax = regex!(r"^(?:[0-9]{1,3}(?:\.[0-9]{1,3}){3}|[0-9A-Fa-f.]*:[0-9A-Fa-f:.]+)$");
        for address in &spec.addresses {
            let message = match (address.kind.as_str(), address.value.as_str()) {
                // Ignoring it could give an internal Gateway a public address.
                _ if !address.routability.is_empty() => {
                    "the routability of an address is not supported; remove it, and use spec.infrastructure to annotate the Service".to_owned()
                }
                ("" | "IPAddress", "") => continue,
                ("" | "IPAddress", value) if syntax.is_match(value) => {
                    self.addresses.push(value.to_owned());
                    continue;
                }
                ("" | "IPAddress", value) => format!("{value} is not an IP address; fix spec.addresses"),
                (kind, _) => format!("the address type {kind} is not supported; use IPAddress"),
            };
            self.problem = Some(Problem(Reason::UnsupportedAddress, message));
        }
    }

    fn read_minimum_tls_version(&mut self, metadata: &Metadata) {
        let Some(version) = metadata.annotation(MINIMUM_TLS_VERSION).map(to_text) else {
            return;
        };

        if ["TLSv1.2", "TLSv1.3"].contains(&version.as_str()) {
            self.minimum_tls_version = Some(version);
        } else {
            let message = format!("the annotation {MINIMUM_TLS_VERSION} must be TLSv1.2 or TLSv1.3");
            self.problem = Some(Problem(Reason::Invalid, message));
        }
    }

    fn check_class(&mut self, translation: &mut Translation, spec: &GatewaySpec) -> Result<()> {
        let class = &spec.gateway_class_name;
        if !spec.infrastructure.parameters_ref.is_empty() {
            let message = "haptic has no Gateway parameters; remove spec.infrastructure.parametersRef";
            self.problem = Some(Problem::new(Reason::InvalidParameters, message));
        } else if CLASSES.first(translation, (class,))? != Some(true) {
            let message = format!("GatewayClass {class} is not accepted; see its status");
            self.problem = Some(Problem(Reason::InvalidParameters, message));
        }
        Ok(())
    }

    fn read_client_certificate(&mut self, translation: &mut Translation, spec: &GatewaySpec) -> Result<()> {
        let field = &spec.tls.backend.client_certificate_ref;
        let Some(client) = required("spec.tls.backend.clientCertificateRef", field)? else {
            return Ok(());
        };

        let referrer = Referrer {
            kind: "Gateway",
            namespace: &self.namespace,
        };
        self.client_problem =
            check_key_pair(translation, referrer, client, Reason::InvalidClientCertificateRef)?.problem;
        if self.client_problem.is_none() {
            self.client = format!("{}/{}", client.namespace_or(&self.namespace), client.name);
        }
        Ok(())
    }

    /// Returns why the ListenerSets of a namespace cannot attach.
    fn check_set(&self, translation: &mut Translation, id: &str, namespace: &str) -> Option<Problem> {
        if !admits(translation, &self.allowed_sets, &self.namespace, namespace) {
            let message =
                format!("Gateway {id} does not allow ListenerSets of this namespace; see its spec.allowedListeners");
            return Some(Problem(Reason::NotAllowed, message));
        }

        if self.problem.is_some() {
            let message = format!("Gateway {id} is not accepted; see its status");
            return Some(Problem(Reason::ParentNotAccepted, message));
        }
        None
    }

    fn claim_ports(
        &self,
        translation: &mut Translation,
        id: &str,
        owner: &ListenerOwner,
        created: &str,
        listeners: &[Listener],
    ) {
        let rank = owner.0;
        for (index, listener) in listeners.iter().enumerate() {
            let (Some(family), Some(port)) = (listener.family(), listener.port_number()) else {
                continue;
            };
            PORT_CLAIMS.emit(translation, (id, port, rank), &PortClaim(family, owner.clone()));

            let request = PortRequest(id.to_owned(), port, usable_addresses(&self.addresses).to_vec());
            if owner.is_set() {
                let age = (created.to_owned(), owner.1.clone(), owner.2.clone(), index);
                SET_PORT_REQUESTS.emit(translation, (id, port), &SetPortRequest(age, request));
            } else {
                PORT_REQUESTS.emit(translation, (rank,), &request);
            }
        }
    }
}

// === impl ListenerSet ===

impl ListenerSet {
    pub(crate) fn find(translation: &mut Translation, metadata: &Metadata) -> Result<Option<Self>> {
        LISTENER_SETS.first(translation, (&metadata.namespace, &metadata.name))
    }
}

// === impl ListenerOwner ===

impl ListenerOwner {
    pub(crate) fn from_gateway(metadata: &Metadata) -> Self {
        Self(0, metadata.namespace.clone(), metadata.name.clone())
    }

    pub(crate) fn from_set(metadata: &Metadata) -> Self {
        Self(1, metadata.namespace.clone(), metadata.name.clone())
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0 > 0
    }

    pub(crate) fn kind(&self) -> &'static str {
        if self.is_set() { "ListenerSet" } else { "Gateway" }
    }

    /// Returns the object's key in the collections of listeners.
    pub(crate) fn key(&self) -> (&str, &str, &str) {
        (self.kind(), &self.1, &self.2)
    }
}

/// Returns each Gateway and port that has a claim.
pub(crate) fn claimed_ports(translation: &mut Translation) -> Result<Vec<Value>> {
    let mut ports: Vec<_> = PORT_CLAIMS
        .keys(translation, ())?
        .into_iter()
        .map(|(id, port, _)| json!([id, port]))
        .collect();
    ports.dedup();
    Ok(ports)
}
