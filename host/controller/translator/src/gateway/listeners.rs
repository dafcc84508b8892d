//! Programs the listeners of a Gateway or a ListenerSet, and emits what routes and statuses need to know of them.

mod alpn;
pub(crate) mod certificates;
#[cfg(test)]
mod tests;
mod validation;

use crate::annotations::unenforced::{Protection, UnenforcedKeys};
use crate::translation::{Collection, Metadata, Reason, Resource, Result, Translation};
use route_model::text;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) use self::certificates::{KeyPair, MAX_EXCLUSIONS, closest_certificates};
use crate::gateway::{
    claims::{Gateway, HOST_CLAIMS, ListenerOwner, ListenerSet},
    conditions::{Problem, report_failure},
    objects::{
        ApiObject, GatewayInput, GatewaySettings, GatewaySpec, Listener, ListenerMode, ListenerSetSpec, ProtocolFamily,
        Reference, or_default, required,
    },
    permissions::{AllowedNamespaces, covers, is_name},
    ports::{GatewayPort, PORTS},
    tenants,
};

/// The listeners that routes can attach to, by the kind, namespace and name of their object.
pub(crate) const PARENTS: Collection<(String, String, String), RouteParent> = Collection::new("gateway-listeners");

/// The results of validating the listeners of an object, by its kind, namespace and name.
pub(super) const REPORTS: Collection<(String, String, String), Vec<ListenerReport>> =
    Collection::new("gateway-listener-reports");

/// One entry for each ListenerSet with a valid listener, by Gateway.
pub(super) const ATTACHED_SETS: Collection<(String,), bool> = Collection::new("gateway-attached-sets");

/// The set of the ports with a QUIC socket, by Gateway and port.
pub(super) const HTTP3_PORTS: Collection<(String, u64), bool> = Collection::new("_gateway-http3-ports");

/// The listeners that need a socket, by Gateway, port and mode.
pub(super) const SOCKETS: Collection<(String, u64, ListenerMode), SocketUser> = Collection::new("gateway-sockets");

/// The set of the listener modes in use, with `mtls` and `stream-mtls` for the validation of clients.
const MODES: Collection<(String,), bool> = Collection::new("gateway-modes");

/// The rank, namespace and name of a listener's object, and the listener's name.
#[derive(Clone, PartialEq, Serialize)]
pub(super) struct SocketUser(u8, String, String, String);

/// A Gateway or a ListenerSet, as routes attach to it.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct RouteParent {
    pub(crate) gateway: String,
    pub(crate) client: String,
    pub(crate) listeners: Vec<ParentListener>,
    /// The keys of the object, and of its Gateway, that ask for access control.
    #[serde(default, skip_serializing_if = "UnenforcedKeys::is_empty")]
    pub(crate) unenforced: UnenforcedKeys,
}

/// A listener, reduced to the fields that decide whether a route attaches to it.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ParentListener {
    pub(crate) name: String,
    /// The listener's name in the route tables.
    pub(crate) id: String,
    #[serde(default)]
    pub(crate) port: Value,
    pub(crate) host: String,
    pub(crate) mode: ListenerMode,
    pub(crate) kinds: Vec<String>,
    pub(crate) namespaces: AllowedNamespaces,
    pub(crate) valid: bool,
    /// Whether it uses the HTTP or HTTPS port of the Ingresses instead of a port of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) shared: bool,
    /// Whether it gets no requests, because it has no port or another listener has its host name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_unused: bool,
}

/// The result of validating one listener, from which its status is built.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ListenerReport {
    pub(crate) name: String,
    pub(crate) id: String,
    pub(crate) kinds: Vec<String>,
    pub(crate) valid: bool,
    pub(crate) conflict: Option<Problem>,
    pub(crate) rejected: Option<Problem>,
    pub(crate) unresolved: Option<Problem>,
    pub(crate) overlap: Option<Problem>,
    /// The key of its socket in [`SOCKETS`].
    pub(crate) socket: Option<(String, u64, ListenerMode)>,
    /// Whether HAProxy lacks that socket.
    #[serde(skip)]
    pub(crate) is_unbound: bool,
}

/// The socket, the host name and the listener of an entry of listeners.map.
type HostEntry = [String; 3];

/// The listeners of one object.
struct ObjectListeners<'a> {
    /// The Gateway as `NAMESPACE/NAME`.
    id: &'a str,
    gateway: &'a Gateway,
    owner: ListenerOwner,
    all: &'a [Listener],
    settings: &'a GatewaySettings,
    /// See [`ListenerSet::host_conflicts`].
    host_conflicts: Option<Vec<String>>,
    unenforced: UnenforcedKeys,
}

pub(crate) fn program_gateway(
    translation: &mut Translation,
    input: GatewayInput<ApiObject<GatewaySpec>>,
) -> Result<()> {
    let metadata = input.item.metadata()?;
    let id = metadata.id();
    let Some(gateway) = Gateway::find(translation, &id)? else {
        return Ok(());
    };
    report_failure(translation);

    let spec = input.item.spec()?;
    let unenforced = find_gateway_keys(translation, &metadata.namespace, &metadata.name)?;
    unenforced.report(translation, Protection::Enforced)?;

    let listeners = ObjectListeners {
        id: &id,
        gateway: &gateway,
        owner: ListenerOwner::from_gateway(metadata),
        all: &spec.listeners,
        settings: &input.settings,
        host_conflicts: None,
        unenforced,
    };
    listeners.declare(translation)
}

pub(crate) fn program_set(
    translation: &mut Translation,
    input: GatewayInput<ApiObject<ListenerSetSpec>>,
) -> Result<()> {
    let metadata = input.item.metadata()?;
    let Some(set) = ListenerSet::find(translation, metadata)? else {
        return Ok(());
    };
    let Some(gateway) = Gateway::find(translation, &set.gateway)? else {
        return Ok(());
    };
    report_failure(translation);

    let all: &[Listener] = match set.problem {
        None => required("spec", &input.item.spec()?.listeners)?,
        Some(_) => &[],
    };

    let mut unenforced =
        UnenforcedKeys::find_on_parent(translation, "ListenerSet", &metadata.namespace, &metadata.name)?;
    unenforced.report(translation, Protection::Enforced)?;
    let (namespace, name) = set.gateway.split_once('/').unwrap_or_default();
    unenforced.extend(&find_gateway_keys(translation, namespace, name)?);

    let listeners = ObjectListeners {
        id: &set.gateway,
        gateway: &gateway,
        owner: ListenerOwner::from_set(metadata),
        all,
        settings: &input.settings,
        host_conflicts: set.host_conflicts,
        unenforced,
    };
    listeners.declare(translation)
}

/// Returns the keys with which a Gateway and its class ask for access control.
fn find_gateway_keys(translation: &mut Translation, namespace: &str, name: &str) -> Result<UnenforcedKeys> {
    let mut keys = UnenforcedKeys::find_on_parent(translation, "Gateway", namespace, name)?;

    let class: String = translation
        .object_field(Resource::Gateways, &[namespace, name], &["spec", "gatewayClassName"])?
        .unwrap_or_default();
    let class_metadata: Metadata = translation
        .object_field(Resource::GatewayClasses, &[&class], &["metadata"])?
        .unwrap_or_default();
    keys.extend(&UnenforcedKeys::find_on_enclosing(
        translation,
        "GatewayClass",
        &class_metadata,
    )?);
    Ok(keys)
}

// === impl ParentListener ===

impl ParentListener {
    /// Copies the fields of the listener's spec. The caller sets those that depend on validation.
    pub(crate) fn from_listener(listener: &Listener) -> Self {
        let mut report = ListenerReport::default();
        report.read_kinds(listener);
        Self {
            name: listener.name.clone(),
            id: String::new(),
            port: listener.port.clone(),
            host: listener.hostname.clone(),
            mode: listener.mode(),
            kinds: report.kinds,
            namespaces: listener.allowed_routes.namespaces(AllowedNamespaces::Same),
            valid: false,
            shared: false,
            is_unused: false,
        }
    }

    pub(crate) fn serves_http(&self) -> bool {
        matches!(self.mode, ListenerMode::Http | ListenerMode::Https)
    }

    /// Returns whether the listener has the section name and the port of a reference.
    pub(crate) fn has_section(&self, reference: &Reference) -> bool {
        or_default(&reference.section_name, &self.name) == self.name
            && (reference.port.is_null() || reference.port == 0 || reference.port == self.port)
    }

    /// Returns whether the reference selects this listener, and the listener allows routes of this kind.
    pub(crate) fn is_selected(&self, reference: &Reference, kind: &str) -> bool {
        self.has_section(reference) && self.kinds.iter().any(|allowed| allowed == kind)
    }

    /// Returns the intersections of a route's host names with that of the listener.
    pub(crate) fn names<'a>(&'a self, hostnames: &'a [String]) -> Vec<&'a str> {
        let narrower = |host: &'a String| {
            if covers(&self.host, host) {
                Some(&**host)
            } else {
                covers(host, &self.host).then_some(&*self.host)
            }
        };
        if hostnames.is_empty() {
            vec![&self.host]
        } else {
            hostnames
                .iter()
                .filter(|hostname| is_name(hostname))
                .filter_map(narrower)
                .collect()
        }
    }
}

// === impl ObjectListeners ===

impl ObjectListeners<'_> {
    fn declare(&self, translation: &mut Translation) -> Result<()> {
        let entries = self.program(translation)?;
        translation.include("_gateway-listener-hosts", serde_json::json!({ "entries": entries }))
    }

    fn program(&self, translation: &mut Translation) -> Result<Vec<HostEntry>> {
        translation.spend(self.all.len().saturating_pow(2))?;

        let mut checked = Vec::new();
        for (index, listener) in self.all.iter().enumerate() {
            let port = match (listener.family(), listener.port_number()) {
                (Some(_), Some(number)) => PORTS.first(translation, (self.id, number))?,
                _ => None,
            };
            let mut report = ListenerReport {
                name: listener.name.clone(),
                id: self.listener_id(listener),
                ..ListenerReport::default()
            };
            self.check(translation, index, port.as_ref(), &mut report)?;
            checked.push((listener, port, report));
        }
        self.add_certificates(translation, &mut checked)?;

        let mut entries = Vec::new();
        let mut sections = Vec::new();
        let mut reports = Vec::new();
        for (listener, port, mut report) in checked {
            let is_malformed = matches!(report.rejected, Some(Problem(Reason::Invalid, _)));
            let port = port.filter(|port| port.problem.is_none() && report.conflict.is_none() && !is_malformed);
            let is_unused = port.is_none();
            if let Some(port) = port {
                entries.extend(host_entries(listener, &port, &report.id));
                if report.valid && port.shared.is_none() {
                    self.request_socket(translation, listener, &port);
                    report.socket = Some((self.id.to_owned(), port.number, listener.mode()));
                }
                if port.http3 && listener.mode() == ListenerMode::Https {
                    HTTP3_PORTS.insert(translation, (self.id, port.number));
                }
            }
            let shared_mode = listener
                .port
                .as_u64()
                .and_then(|port| self.settings.sharing.port_mode(self.id, port));
            let id = report.id.clone();
            let shared = shared_mode == Some(listener.mode());
            let section = ParentListener {
                id,
                valid: report.valid,
                shared,
                is_unused,
                ..ParentListener::from_listener(listener)
            };
            let may_claim = self.host_conflicts.is_some() || !tenants::is_tenant(self.id, &self.owner.1);
            if self.settings.untrusted_tenants && may_claim && !is_unused {
                tenants::add_listener(translation, self.id, &self.owner.1, &section);
            }
            sections.push(section);
            reports.push(report);
        }

        let parent = RouteParent {
            gateway: self.id.to_owned(),
            client: self.gateway.client.clone(),
            listeners: sections,
            unenforced: self.unenforced.clone(),
        };
        PARENTS.emit(translation, self.owner.key(), &parent);
        REPORTS.emit(translation, self.owner.key(), &reports);
        if self.owner.is_set() && reports.iter().any(|report| report.valid) {
            ATTACHED_SETS.insert(translation, (self.id,));
        }
        Ok(entries)
    }

    fn listener_id(&self, listener: &Listener) -> String {
        let ListenerOwner(_, namespace, name) = &self.owner;
        let parts: [&str; 4] = [
            namespace,
            name,
            if self.owner.is_set() { "set" } else { "" },
            &listener.name,
        ];
        parts
            .iter()
            .filter(|part| !part.is_empty())
            .map(|part| text::encode(part, ""))
            .collect::<Vec<_>>()
            .join("/")
    }

    fn request_socket(&self, translation: &mut Translation, listener: &Listener, port: &GatewayPort) {
        let ListenerOwner(rank, namespace, name) = &self.owner;
        let mode = listener.mode();
        let user = SocketUser(*rank, namespace.clone(), name.clone(), listener.name.clone());
        SOCKETS.emit(translation, (self.id, port.number, mode), &user);

        MODES.insert(translation, (mode.name(),));
        if mode.terminates_tls() && port.client_validation.is_some() {
            MODES.insert(
                translation,
                (if mode == ListenerMode::Https {
                    "mtls"
                } else {
                    "stream-mtls"
                },),
            );
        }
    }

    /// Returns the Gateway or ListenerSet whose claim wins a host name on the listener's port.
    fn find_owner(
        &self,
        translation: &mut Translation,
        listener: &Listener,
        host: &str,
    ) -> Result<Option<ListenerOwner>> {
        let (Some(family), Some(port)) = (listener.family(), listener.port_number()) else {
            return Ok(None);
        };
        HOST_CLAIMS.first(translation, (self.id, port, family, host))
    }
}

/// Returns the entries of `listeners.map` that direct a host name to its listener. An invalid listener gets them too,
/// so that its requests never reach a listener with a wider host name.
fn host_entries(listener: &Listener, port: &GatewayPort, id: &str) -> Vec<HostEntry> {
    let entry = |suffix: &str, target: &str| {
        [
            [&port.socket, suffix].concat(),
            listener.hostname.clone(),
            target.to_owned(),
        ]
    };
    if port.family != ProtocolFamily::Tls || port.shared.is_some() {
        return vec![entry("", id)];
    }
    // All three sockets get entries, so that the running worker keeps its routes while a reload changes the binds.
    let mode = listener.mode();
    let hop = format!("{}/{}", port.socket, listener.mode().name());
    vec![
        entry("/sni", if mode == ListenerMode::Passthrough { id } else { &hop }),
        entry("/tls", if mode == ListenerMode::Terminate { id } else { "other" }),
        entry("", if mode == ListenerMode::Https { id } else { "other" }),
    ]
}
