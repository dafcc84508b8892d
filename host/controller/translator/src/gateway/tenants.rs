//! Gives each host name of a Gateway to one namespace, for the setting `untrusted_tenants`.
//!
//! A tenant is any namespace other than the Gateway's. A name is a host, a wildcard, or empty for a route without one.
//!
//! The claims of a name compete with those of the wildcards that cover it. A namespace that the name's most specific
//! listener allows wins over one that it does not allow. Otherwise the older object wins.

pub(crate) mod sets;
pub(crate) mod wildcards;

use std::sync::Arc;

use crate::translation::{Collection, Finding, Metadata, Parsed, Reason, Result, Translation};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    gateway::{
        listeners::{PARENTS, ParentListener, RouteParent},
        objects::{ApiObject, Listener, Reference, valid_items},
        permissions::{AllowedNamespaces, admits, with_wildcards},
    },
    ingress::owners::{HostOwner, OWNERS},
};

const NEXT_STEP: &str = "use another host; the setting untrusted_tenants gives each host to one namespace";
/// Sorts after the age of any object.
const NEWEST: &str = "~~";

/// The collections of one of the two phases in which names are claimed: [`Self::EARLY`] and [`Self::FINAL`].
pub(crate) struct ClaimPhase {
    /// The listeners that routes can attach to, by the kind, namespace and name of their object.
    parents: Collection<(String, String, String), RouteParent>,
    /// The listeners with a host name, by Gateway and host name.
    listeners: Collection<(String, String), NamedListener>,
    /// The claims, by Gateway, name and rank.
    claims: Collection<(String, String, u64), NamespaceClaim>,
    /// The set of the claimed names, by Gateway and name, for the units that need each one once.
    names: Collection<(String, String), bool>,
}

/// The claims and listeners of one Gateway in one phase.
#[derive(Clone, Copy)]
pub(crate) struct GatewayClaims<'a> {
    phase: &'a ClaimPhase,
    gateway: &'a str,
}

/// The claim of a namespace to a name. The winning claim sorts first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct NamespaceClaim {
    /// Whether the most specific listener for the name does not admit the namespace.
    #[serde(default)]
    is_outsider: bool,
    age: String,
    namespace: String,
}

/// A name, and the namespace that owns it.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct OwnedName(String, String);

/// A listener with a host name.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct NamedListener {
    namespace: String,
    port: Value,
    allowed: AllowedNamespaces,
    is_tenant: bool,
}

/// The fields with which a route or a ListenerSet claims names. The object's own unit reports those of the wrong type.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ClaimingSpec {
    hostnames: Parsed<Vec<String>>,
    parent_refs: Parsed<Vec<Parsed<Reference>>>,
    parent_ref: Parsed<Reference>,
    listeners: Parsed<Vec<Listener>>,
}

/// Claims a route's names on the listeners that are programmed.
pub(crate) fn claim_hosts(translation: &mut Translation, route: ApiObject<ClaimingSpec>) -> Result<()> {
    let metadata = route.metadata()?;
    ClaimPhase::FINAL.for_each_route_host(translation, &route, |translation, gateway_claims, listener, name| {
        gateway_claims.claim(translation, metadata, name)?;
        wildcards::publish_wide_route(translation, gateway_claims.gateway, listener, name, &metadata.namespace);
        Ok(())
    })
}

/// Records a listener that receives requests. A tenant's listener also claims its host name, so that the tenant keeps
/// the name while the listener has no routes.
pub(crate) fn add_listener(translation: &mut Translation, gateway: &str, namespace: &str, listener: &ParentListener) {
    let gateway_claims = ClaimPhase::FINAL.for_gateway(gateway);
    gateway_claims.add_listener(translation, namespace, listener);
    if is_tenant(gateway, namespace) && !listener.host.is_empty() {
        let claim = NamespaceClaim {
            is_outsider: false,
            age: NEWEST.to_owned(),
            namespace: namespace.to_owned(),
        };
        gateway_claims.emit(translation, &listener.host, 1, &claim);
    }
}

/// Returns whether a route of a namespace may serve a name on a listener. Reports a finding if it may not.
pub(crate) fn may_serve(
    translation: &mut Translation,
    gateway: &str,
    listener: &ParentListener,
    name: &str,
    namespace: &str,
) -> Result<bool> {
    let shared_owner = shared_owner(translation, name, listener.shared)?;
    let reason = match shared_owner {
        Some(owner) => (!owner.admits(namespace)).then(|| owner.reason()),
        None => owner(translation, gateway, name, false)?
            .filter(|owner| owner != namespace)
            .map(|owner| format!("the namespace {owner} has that name")),
    };
    let Some(reason) = reason else {
        return wildcards::check_wide_route(translation, gateway, listener, name, namespace);
    };

    let subject = if name.is_empty() {
        "a route without a host name".to_owned()
    } else {
        format!("host {name}")
    };
    let message = format!("{subject} is skipped, because {reason}");
    translation.warn(&Finding::error(Reason::RouteConflict, message, NEXT_STEP).at("spec.hostnames"));
    Ok(false)
}

/// Returns whether a route's name on a shared listener competes with the Ingresses. It does not if a more specific
/// listener receives its requests. Nor does it if the name's most specific listener does not allow the route's
/// namespace, and either belongs to a tenant or allows a namespace that has claimed the name.
pub(crate) fn competes_with_ingresses(
    translation: &mut Translation,
    gateway: &str,
    listener: &ParentListener,
    name: &str,
    namespace: &str,
) -> Result<bool> {
    let gateway_claims = ClaimPhase::FINAL.for_gateway(gateway);
    if !gateway_claims.receives_requests(translation, listener, name)? {
        return Ok(false);
    }
    if !gateway_claims.is_outsider(translation, name, namespace)? {
        return Ok(true);
    }
    let has_tenant_listener = gateway_claims
        .closest_listeners(translation, name)?
        .iter()
        .any(|listener| listener.is_tenant);
    Ok(!has_tenant_listener
        && ClaimPhase::EARLY
            .for_gateway(gateway)
            .winning_claim(translation, name)?
            .is_none_or(|best| best.is_outsider))
}

/// Returns the namespace that owns a name. On the shared ports, the claims of Ingresses and other Gateways count too.
fn owner(translation: &mut Translation, gateway: &str, name: &str, is_shared: bool) -> Result<Option<String>> {
    let owner = shared_owner(translation, name, is_shared)?.map(|owner| owner.namespace());
    Ok(owner.or(ClaimPhase::FINAL
        .for_gateway(gateway)
        .winning_claim(translation, name)?
        .map(|claim| claim.namespace)))
}

fn shared_owner(translation: &mut Translation, name: &str, is_shared: bool) -> Result<Option<Arc<HostOwner>>> {
    if !is_shared || name.is_empty() {
        return Ok(None);
    }
    OWNERS.first_shared(translation, (name,))
}

/// Returns whether a namespace differs from the Gateway's. The Gateway's own namespace is trusted with all requests.
pub(crate) fn is_tenant(gateway: &str, namespace: &str) -> bool {
    gateway.split_once('/').is_none_or(|(own, _)| own != namespace)
}

/// Returns the wildcards that cover a name, apart from the name itself, and the narrowest first.
fn wider_wildcards(name: &str) -> impl Iterator<Item = String> {
    with_wildcards(name).filter(move |wildcard| wildcard != name)
}

/// The collections of the claimed names in each phase, by Gateway and name.
pub(crate) const EARLY_NAMES: &str = "_gateway-early-names";
pub(crate) const CLAIMED_NAMES: &str = "_gateway-claimed-names";

// === impl ClaimPhase ===

impl ClaimPhase {
    /// The phase that decides which listeners of tenants are programmed. It sees only the listeners that are defined in
    /// the Gateway's namespace.
    const EARLY: Self = Self {
        parents: Collection::new("_gateway-early-parents"),
        listeners: Collection::new("_gateway-early-listeners"),
        claims: Collection::new("_gateway-early-claims"),
        names: Collection::new(EARLY_NAMES),
    };
    /// The phase that decides which routes are served. It sees all programmed listeners.
    const FINAL: Self = Self {
        parents: PARENTS,
        listeners: Collection::new("_gateway-named-listeners"),
        claims: Collection::new("gateway-route-hosts"),
        names: Collection::new(CLAIMED_NAMES),
    };

    fn for_gateway<'a>(&'a self, gateway: &'a str) -> GatewayClaims<'a> {
        GatewayClaims { phase: self, gateway }
    }

    /// Calls `on_host` for each listener and name through which the route receives requests.
    fn for_each_route_host(
        &self,
        translation: &mut Translation,
        route: &ApiObject<ClaimingSpec>,
        mut on_host: impl FnMut(&mut Translation, GatewayClaims<'_>, &ParentListener, &str) -> Result<()>,
    ) -> Result<()> {
        let own = &route.metadata()?.namespace;
        let Some(spec) = route.valid_spec() else {
            return Ok(());
        };
        let Parsed(Ok(hostnames)) = &spec.hostnames else {
            return Ok(());
        };

        for reference in valid_items(&spec.parent_refs).filter(|reference| reference.is_gateway_api()) {
            let namespace = reference.namespace_or(own);
            let key = (reference.kind_or("Gateway"), namespace, &reference.name);
            let Some(parent) = self.parents.first_shared(translation, key)? else {
                continue;
            };
            let gateway_claims = self.for_gateway(&parent.gateway);
            for listener in parent
                .listeners
                .iter()
                .filter(|listener| listener.is_selected(reference, &route.kind))
            {
                if !admits(translation, &listener.namespaces, namespace, own) {
                    continue;
                }
                for name in listener.names(hostnames) {
                    if gateway_claims.receives_requests(translation, listener, name)? {
                        on_host(translation, gateway_claims, listener, name)?;
                    }
                }
            }
        }
        Ok(())
    }
}

// === impl GatewayClaims ===

impl GatewayClaims<'_> {
    fn add_listener(self, translation: &mut Translation, namespace: &str, listener: &ParentListener) {
        if !listener.host.is_empty() {
            let port = listener.port.clone();
            let allowed = listener.namespaces.clone();
            let is_tenant = is_tenant(self.gateway, namespace);
            let named = NamedListener {
                namespace: namespace.to_owned(),
                port,
                allowed,
                is_tenant,
            };
            self.phase
                .listeners
                .emit(translation, (self.gateway, &listener.host), &named);
        }
    }

    fn claim(self, translation: &mut Translation, metadata: &Metadata, name: &str) -> Result<()> {
        let claim = self.new_claim(translation, metadata, name)?;
        self.emit(translation, name, if claim.is_outsider { 2 } else { 0 }, &claim);
        Ok(())
    }

    fn new_claim(self, translation: &mut Translation, metadata: &Metadata, name: &str) -> Result<NamespaceClaim> {
        let is_outsider = self.is_outsider(translation, name, &metadata.namespace)?;
        Ok(NamespaceClaim {
            is_outsider,
            age: metadata.age(),
            namespace: metadata.namespace.clone(),
        })
    }

    /// Emits a claim. The claims of a name are ordered by rank, the lowest first, and then by age.
    fn emit(self, translation: &mut Translation, name: &str, rank: u8, claim: &NamespaceClaim) {
        self.phase.claims.emit(translation, (self.gateway, name, rank), claim);
        self.phase.names.insert(translation, (self.gateway, name));
    }

    fn first_claim(self, translation: &mut Translation, name: &str) -> Result<Option<NamespaceClaim>> {
        self.phase.claims.first(translation, (self.gateway, name))
    }

    /// Returns the claim that wins a name.
    fn winning_claim(self, translation: &mut Translation, name: &str) -> Result<Option<NamespaceClaim>> {
        let mut claims = Vec::new();
        for wildcard in with_wildcards(name) {
            claims.extend(self.first_claim(translation, &wildcard)?);
        }
        self.select_winner(translation, name, claims)
    }

    /// Selects the winner among claims for a name. It computes `is_outsider` again, because the listener for the name
    /// may allow other namespaces than the listener for a claimed wildcard.
    fn select_winner(
        self,
        translation: &mut Translation,
        name: &str,
        mut claims: Vec<NamespaceClaim>,
    ) -> Result<Option<NamespaceClaim>> {
        let closest = self.closest_listeners(translation, name)?;
        for claim in &mut claims {
            claim.is_outsider = excludes(translation, &closest, &claim.namespace);
        }
        Ok(claims.into_iter().min())
    }

    fn is_outsider(self, translation: &mut Translation, name: &str, namespace: &str) -> Result<bool> {
        let closest = self.closest_listeners(translation, name)?;
        Ok(excludes(translation, &closest, namespace))
    }

    /// Returns the listeners, on any port, whose host name matches `name` most specifically. If a tenant's listener is
    /// among them, only those of tenants are returned, because they have already won the name.
    fn closest_listeners(self, translation: &mut Translation, name: &str) -> Result<Vec<NamedListener>> {
        for host in with_wildcards(name) {
            let mut listeners = self.listeners(translation, &host)?;
            if listeners.iter().any(|listener| listener.is_tenant) {
                listeners.retain(|listener| listener.is_tenant);
            }
            if !listeners.is_empty() {
                return Ok(listeners);
            }
        }
        Ok(Vec::new())
    }

    /// Returns whether a listener receives the requests for a name: it is in use, and its port has no more specific
    /// one.
    fn receives_requests(self, translation: &mut Translation, listener: &ParentListener, name: &str) -> Result<bool> {
        for host in with_wildcards(name).take_while(|host| *host != listener.host) {
            if self
                .listeners(translation, &host)?
                .iter()
                .any(|other| other.port == listener.port)
            {
                return Ok(false);
            }
        }
        Ok(!listener.is_unused)
    }

    fn listeners(self, translation: &mut Translation, host: &str) -> Result<Vec<NamedListener>> {
        self.phase.listeners.all(translation, (self.gateway, host))
    }
}

/// Returns whether none of the listeners allows a namespace or belongs to it as a tenant. False for an empty list.
fn excludes(translation: &mut Translation, listeners: &[NamedListener], namespace: &str) -> bool {
    let is_for = |listener: &NamedListener| {
        (listener.is_tenant && listener.namespace == namespace)
            || admits(translation, &listener.allowed, &listener.namespace, namespace)
    };
    !listeners.is_empty() && !listeners.iter().any(is_for)
}
