//! The Gateways, and the ListenerSets with the certificates of the hosts.
//!
//! The shared Gateway cannot validate clients, so each client CA gets a Gateway with its own address.

mod certificates;

use std::collections::{BTreeMap, BTreeSet};

use haptic_util::json::{items, text};
use serde_json::{Value, json};

use self::certificates::CertificateIndex;
use crate::{
    GeneratedObjects, ObjectName, SourceIngress, TargetInstallation,
    api::{self, AllowedNamespaces, ListenerTls, Namespaces, ObjectReference},
    metadata::{self, MetadataTarget},
    objects::{GATEWAY_GROUP, NameAllocator, OriginalObjects, manifest, with_wildcards},
};

pub(crate) const HTTP_PORT: u64 = 80;
const MAX_LISTENERS: usize = 64;

pub(crate) struct GatewayPlan<'a> {
    installation: &'a TargetInstallation,
    /// The Gateway for each client CA.
    validating: BTreeMap<ObjectName, ObjectName>,
    /// The hosts with a client CA, each with its Gateway.
    by_host: BTreeMap<String, ObjectName>,
    /// The HTTPS listeners to write.
    listeners: BTreeMap<ListenerKey, PlannedListener>,
    /// The ListenerSet of each existing HTTPS listener that the output does not replace.
    existing: BTreeMap<ListenerKey, ObjectName>,
}

/// A Gateway and a host name.
type ListenerKey = (ObjectName, String);

struct PlannedListener {
    /// The Ingress whose output contains the ListenerSet.
    owner: usize,
    /// Whether that Ingress names the certificate.
    is_own_certificate: bool,
    set: ObjectName,
    secret: ObjectName,
    /// The Ingresses whose routes attach to it.
    users: BTreeSet<usize>,
}

/// The listeners of its hosts that a route attaches to.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Schemes {
    Both,
    Http,
    Https,
}

impl<'a> GatewayPlan<'a> {
    pub(crate) fn new(
        sources: &[SourceIngress],
        installation: &'a TargetInstallation,
        names: &mut NameAllocator,
    ) -> Self {
        let validating = BTreeMap::new();
        let by_host = BTreeMap::new();
        let listeners = BTreeMap::new();
        let existing = existing_listeners(sources, installation);
        let mut gateways = Self {
            installation,
            validating,
            by_host,
            listeners,
            existing,
        };
        let rules = || {
            sources
                .iter()
                .enumerate()
                .flat_map(|(index, source)| source.rules.iter().map(move |rule| (index, rule)))
        };
        for (_, rule) in rules() {
            if let Some(ca) = &rule.action.client_ca {
                gateways.add_validation(&rule.host, ca, names);
            }
        }
        let mut users: BTreeMap<&String, usize> = BTreeMap::new();
        for (index, rule) in rules() {
            users.entry(&rule.host).or_insert(index);
        }
        for (index, source) in sources.iter().enumerate().filter(|(_, source)| source.is_converted) {
            // cert-manager reads the names of a certificate from its listeners, and a host may be in `spec.tls` without
            // having a rule.
            let listed = source
                .outline
                .certificates
                .iter()
                .flat_map(|certificate| &certificate.hosts);
            for host in listed.filter(|host| metadata::has_issuer(&source.ingress) || !host.starts_with('*')) {
                users.entry(host).or_insert(index);
            }
        }
        gateways.add_listeners(sources, &users, names);
        for (index, rule) in rules() {
            if let Some(listener) = gateways
                .listener_key(&rule.host)
                .and_then(|key| gateways.listeners.get_mut(&key))
            {
                listener.users.insert(index);
            }
        }
        gateways
    }

    pub(crate) fn gateway_for_host(&self, host: &str) -> &ObjectName {
        self.by_host.get(host).unwrap_or(&self.installation.gateway)
    }

    /// Returns whether an HTTPS listener with a certificate matches the host.
    pub(crate) fn has_listener(&self, host: &str) -> bool {
        self.listener_key(host).is_some()
    }

    /// Returns the `parentRefs` of a route. Its hosts have the same Gateway, and all or none of them have a listener.
    pub(crate) fn parents(&self, hosts: &[String], namespace: &str, schemes: Schemes) -> Vec<ObjectReference> {
        let find_listener_set = |key: ListenerKey| {
            self.listeners
                .get(&key)
                .map(|listener| &listener.set)
                .or(self.existing.get(&key))
        };
        let sets: BTreeSet<_> = hosts
            .iter()
            .filter_map(|host| find_listener_set(self.listener_key(host)?))
            .collect();
        let mut gateway = ObjectReference::new("Gateway", self.gateway_for_host(&hosts[0]), namespace);
        if sets.is_empty() {
            return vec![gateway];
        }
        gateway.port = Some(HTTP_PORT);
        let http = (schemes != Schemes::Https).then_some(gateway);
        let https = sets.into_iter().filter(|_| schemes != Schemes::Http);
        http.into_iter()
            .chain(https.map(|set| ObjectReference::new("ListenerSet", set, namespace)))
            .collect()
    }

    /// Returns an output with the Gateways, the ListenerSets and their ReferenceGrants.
    pub(crate) fn output(&self, sources: &[SourceIngress]) -> GeneratedObjects {
        let mut shared = Vec::new();
        let mut by_source = vec![Vec::new(); sources.len()];
        let mut grants = BTreeSet::new();
        let gateway = &self.installation.gateway;
        let exists = self
            .installation
            .objects_by_kind("Gateway")
            .any(|existing| existing.name == *gateway);
        if !exists && sources.iter().any(|source| !source.rules.is_empty()) {
            shared.push(self.gateway(gateway, None));
        }
        for (ca, gateway) in &self.validating {
            shared.push(self.gateway(gateway, Some(ca)));
            grants.insert((ca, "Gateway", &gateway.namespace));
        }
        let mut sets: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for ((gateway, host), listener) in &self.listeners {
            sets.entry((&listener.set, gateway)).or_default().push((host, listener));
            grants.insert((&listener.secret, "ListenerSet", &listener.set.namespace));
        }
        for ((_, gateway), listeners) in sets {
            by_source[listeners[0].1.owner].push(self.listener_set(sources, gateway, &listeners));
        }
        for (secret, kind, namespace) in grants
            .into_iter()
            .filter(|(secret, _, from)| secret.namespace != **from)
        {
            let name = format!("{}-for-{}s-of-{namespace}", secret.name, kind.to_ascii_lowercase());
            let spec = json!({
                "from": [{ "group": GATEWAY_GROUP, "kind": kind, "namespace": namespace }],
                "to": [{ "group": "", "kind": "Secret", "name": secret.name }],
            });
            shared.push(manifest(
                "ReferenceGrant",
                &ObjectName::new(&secret.namespace, &name),
                None,
                spec,
            ));
        }
        GeneratedObjects {
            shared,
            by_source,
            routes: BTreeMap::new(),
            own_gateways: self.by_host.clone(),
        }
    }

    /// Reports the steps that addresses and certificates need.
    pub(crate) fn add_remarks(&self, sources: &mut [SourceIngress]) {
        for (index, source) in sources.iter_mut().enumerate().filter(|(_, source)| source.is_converted) {
            let ingress = &source.ingress;
            let notes = &mut source.attempt_remarks.notes;
            for (host, gateway) in source
                .rules
                .iter()
                .filter_map(|rule| self.by_host.get_key_value(&rule.host))
            {
                notes.insert(format!(
                    "{host} moves to the address of Gateway {gateway}, which validates its clients; change its DNS record"
                ));
            }
            if let Some(key) = metadata::dns_target(ingress).filter(|_| !source.rules.is_empty()) {
                notes.insert(format!(
                    "external-dns reads {key} only from a ListenerSet or a Gateway, and otherwise publishes the \
                     Gateway's address; set it on the Gateway too"
                ));
            }
            let is_own = |listener: &&PlannedListener| listener.owner == index && listener.is_own_certificate;
            let own: Vec<_> = self.listeners.values().filter(is_own).collect();
            for PlannedListener { set, .. } in &own {
                if metadata::has_issuer(ingress) {
                    notes.insert(format!(
                        "cert-manager deletes the Certificate with the Ingress; then change any annotation of \
                         ListenerSet {set}, so that it creates one again"
                    ));
                } else if metadata::has_default_issuer(ingress) {
                    notes.insert(format!(
                        "cert-manager has no default issuer for ListenerSet {set}; add cert-manager.io/cluster-issuer, or \
                         the certificate is not renewed"
                    ));
                }
            }
            let is_requested = |secret: &ObjectName| own.iter().any(|listener| listener.secret == *secret);
            for secret in source
                .outline
                .certificates
                .iter()
                .map(crate::outline::Certificate::secret)
            {
                if metadata::has_issuer(ingress) && !is_requested(&secret) {
                    notes.insert(format!(
                        "no ListenerSet of this Ingress requests Secret {secret}, because its hosts have other listeners; \
                         check that those name an issuer"
                    ));
                }
            }
            certificates::report_unlisted_hosts(source, |host| self.has_listener(host));
        }
    }

    fn add_validation(&mut self, host: &str, ca: &ObjectName, names: &mut NameAllocator) {
        let installation = self.installation;
        let gateway = self.validating.entry(ca.clone()).or_insert_with(|| {
            // Reuse the Gateway of an earlier run, because DNS records point to its address.
            let cas = BTreeSet::from([ca.clone()]);
            let earlier = installation
                .objects_by_kind("Gateway")
                .find(|gateway| gateway.comes_from("Secret", &cas));
            let suffix = format!("-{}-{}", ca.namespace, ca.name);
            earlier.map_or_else(
                || names.allocate("Gateway", &installation.gateway, &suffix),
                |listener| listener.name.clone(),
            )
        });
        self.by_host.entry(host.to_owned()).or_insert_with(|| gateway.clone());
    }

    /// Adds an HTTPS listener for each host with a certificate. `users` maps each host to the oldest Ingress that needs
    /// it.
    fn add_listeners(
        &mut self,
        sources: &[SourceIngress],
        users: &BTreeMap<&String, usize>,
        names: &mut NameAllocator,
    ) {
        let certificates = CertificateIndex::new(sources);
        let mut sets: BTreeMap<_, (ObjectName, usize)> = BTreeMap::new();
        for (host, user) in users {
            let Some(certificate) = certificates.find(host, *user) else {
                continue;
            };
            let gateway = self.gateway_for_host(host).clone();
            let is_own_certificate = sources[certificate.source].is_converted;
            // A wildcard listener admits only the namespaces that are known now, and so would block a later run. An
            // issuer needs it, and rejects a certificate for both a wildcard and a host below it.
            let is_issued = is_own_certificate && metadata::has_issuer(&sources[certificate.source].ingress);
            let key = (gateway, if is_issued { certificate.name } else { (*host).clone() });
            if self.listeners.contains_key(&key) || self.existing.contains_key(&key) {
                continue;
            }
            let owner = if is_own_certificate { certificate.source } else { *user };
            let mut allocate = || (names.allocate("ListenerSet", &sources[owner].ingress.name, ""), 0);
            let (set, count) = sets
                .entry((owner, key.0.clone(), is_own_certificate))
                .or_insert_with(&mut allocate);
            if *count == MAX_LISTENERS {
                (*set, *count) = allocate();
            }
            *count += 1;
            let set = set.clone();
            let users = BTreeSet::from([owner]);
            self.listeners.insert(
                key,
                PlannedListener {
                    owner,
                    is_own_certificate,
                    set,
                    secret: certificate.secret,
                    users,
                },
            );
        }
    }

    fn listener_key(&self, host: &str) -> Option<ListenerKey> {
        let mut keys = with_wildcards(host).map(|name| (self.gateway_for_host(host).clone(), name));
        keys.find(|key| self.listeners.contains_key(key) || self.existing.contains_key(key))
    }

    fn gateway(&self, name: &ObjectName, ca: Option<&ObjectName>) -> Value {
        let all = || AllowedNamespaces {
            namespaces: Namespaces::All,
        };
        let listener = |protocol: &'static str, port| api::Listener {
            name: protocol.to_ascii_lowercase(),
            hostname: None,
            protocol,
            port,
            tls: None,
            allowed_routes: all(),
        };
        // Only the port of the Ingresses has a default certificate.
        let https = ca.is_none().then(|| listener("HTTPS", self.installation.https_port()));
        let listeners: Vec<_> = [listener("HTTP", HTTP_PORT)].into_iter().chain(https).collect();
        let class = &self.installation.gateway_class;
        let mut spec = json!({ "gatewayClassName": class, "allowedListeners": all(), "listeners": listeners });
        if let Some(ca) = ca {
            let reference = ObjectReference::new("Secret", ca, &name.namespace);
            // The RoutePolicy of each rule decides whether to admit a client without a certificate, as the annotations
            // did.
            let validation = json!({ "caCertificateRefs": [reference], "mode": "AllowInsecureFallback" });
            spec["tls"] = json!({ "frontend": { "default": { "validation": validation } } });
        }
        manifest("Gateway", name, ca.map(|ca| OriginalObjects::new("Secret", [ca])), spec)
    }

    fn listener_set(
        &self,
        sources: &[SourceIngress],
        gateway: &ObjectName,
        listeners: &[(&String, &PlannedListener)],
    ) -> Value {
        let PlannedListener {
            owner,
            is_own_certificate,
            set: name,
            ..
        } = listeners[0].1;
        let written: Vec<_> = listeners
            .iter()
            .map(|(host, listener)| self.listener(sources, host, listener))
            .collect();
        let spec =
            json!({ "parentRef": ObjectReference::new("Gateway", gateway, &name.namespace), "listeners": written });
        let users = listeners.iter().flat_map(|(_, listener)| &listener.users);
        let originals = OriginalObjects::new("Ingress", users.map(|user| &sources[*user].ingress.name));
        let mut set = manifest("ListenerSet", name, Some(originals), spec);
        let ingress = &sources[*owner].ingress;
        metadata::copy(ingress, self.installation, MetadataTarget::ListenerSet, &mut set);
        if *is_own_certificate && metadata::has_issuer(ingress) {
            metadata::request_certificates(ingress, &mut set);
        }
        set
    }

    fn listener(
        &self,
        sources: &[SourceIngress],
        host: &str,
        PlannedListener { set, secret, users, .. }: &PlannedListener,
    ) -> api::Listener {
        let namespaces: BTreeSet<_> = users
            .iter()
            .map(|user| &sources[*user].ingress.name.namespace)
            .collect();
        let namespaces = if namespaces.len() == 1 {
            Namespaces::Same
        } else {
            Namespaces::named(namespaces)
        };
        let certificate_refs = vec![ObjectReference::new("Secret", secret, &set.namespace)];
        api::Listener {
            name: host.replace('*', "wildcard"),
            hostname: Some(host.to_owned()),
            protocol: "HTTPS",
            port: self.installation.https_port(),
            tls: Some(ListenerTls::Terminate { certificate_refs }),
            allowed_routes: AllowedNamespaces { namespaces },
        }
    }
}

/// Returns the HTTPS listeners of the ListenerSets that the output does not replace.
fn existing_listeners(
    sources: &[SourceIngress],
    installation: &TargetInstallation,
) -> BTreeMap<ListenerKey, ObjectName> {
    let converted = sources
        .iter()
        .filter(|source| source.is_converted)
        .map(|source| source.ingress.name.clone())
        .collect();
    let mut listeners = BTreeMap::new();
    for set in installation
        .objects_by_kind("ListenerSet")
        .filter(|set| !set.comes_from("Ingress", &converted))
    {
        let parent = &set.spec()["parentRef"];
        let gateway = ObjectName::new(
            parent["namespace"].as_str().unwrap_or(&set.name.namespace),
            text(&parent["name"]),
        );
        for listener in items(&set.spec()["listeners"])
            .iter()
            .filter(|listener| listener["protocol"] == "HTTPS")
        {
            listeners.insert(
                (gateway.clone(), text(&listener["hostname"]).to_owned()),
                set.name.clone(),
            );
        }
    }
    listeners
}
