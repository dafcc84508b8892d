//! The Gateways, and the ListenerSets with the certificates of the hosts.
//!
//! The shared Gateway cannot validate clients, so each client CA gets a Gateway with its own address.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::{
    Installation, ObjectName, Output, Source,
    objects::{GATEWAY_GROUP, Names, copy_annotations, manifest},
};

pub(crate) const HTTP_PORT: u64 = 80;
const MAX_LISTENERS: usize = 64;
/// cert-manager deletes a Certificate with its Ingress, so the ListenerSet must request it.
const ISSUER_ANNOTATIONS: [&str; 3] = ["cert-manager.io/", "acme.cert-manager.io/", "kubernetes.io/tls-acme"];

pub(crate) struct Gateways<'a> {
    installation: &'a Installation,
    /// The Gateway for each client CA.
    validating: BTreeMap<ObjectName, ObjectName>,
    /// The hosts with a client CA, each with its Gateway.
    by_host: BTreeMap<String, ObjectName>,
    /// The HTTPS listeners by their Gateway and their host name.
    listeners: BTreeMap<(ObjectName, String), Listener>,
}

struct Listener {
    /// The Ingress that names the certificate.
    source: usize,
    set: ObjectName,
    secret: ObjectName,
    /// The namespaces of its routes.
    namespaces: BTreeSet<String>,
}

/// Returns a host and its wildcards, the most specific first.
fn with_wildcards(host: &str) -> impl Iterator<Item = String> {
    [host.to_owned()].into_iter().chain(host.match_indices('.').map(|(at, _)| format!("*{}", &host[at..])))
}

/// Returns the name under which some Ingress has a certificate for a host, that Ingress, and the Secret.
fn find_certificate(sources: &[Source], host: &str) -> Option<(String, usize, ObjectName)> {
    let listing = |name: String| {
        sources.iter().enumerate().find_map(|(index, source)| {
            let [namespace, secret] = &source.outline.certificates.iter().find(|it| it.hosts.contains(&name))?.secret;
            Some((name.clone(), index, ObjectName::new(namespace, secret)))
        })
    };
    let of_original = || {
        let original = sources.iter().find_map(|it| it.outline.plan.annotated.as_ref()?.extra_hosts.get(host))?;
        with_wildcards(original).take(2).find_map(listing).map(|(_, source, secret)| (host.to_owned(), source, secret))
    };
    with_wildcards(host).take(2).find_map(listing).or_else(of_original)
}

/// Reports the hosts that a certificate may serve by its own names. The converter does not read certificates.
pub(crate) fn report_unlisted_hosts(sources: &mut [Source]) {
    for index in 0..sources.len() {
        let Source { ingress, outline, rules, .. } = &sources[index];
        // An issuer puts only the listed hosts into a certificate.
        let is_issued = ingress.annotations.keys().any(|key| ISSUER_ANNOTATIONS.iter().any(|it| key.starts_with(it)));
        let is_nginx = outline.plain.contains_key("like-nginx") && !is_issued;
        let Some(certificate) = outline.certificates.iter().find(|it| is_nginx || it.hosts.is_empty()) else {
            continue;
        };
        let hosts = rules.iter().map(|rule| &rule.host).filter(|host| find_certificate(sources, host).is_none());
        let remark = |host| {
            format!(
                "the certificate for {host}, which spec.tls does not list; add a listener if Secret {} is valid for it",
                certificate.secret[1]
            )
        };
        let remarks: Vec<_> = hosts.filter(|host| !host.is_empty()).map(remark).collect();
        sources[index].ingress.remarks.unconverted.extend(remarks);
    }
}

impl<'a> Gateways<'a> {
    pub(crate) fn new(sources: &[Source], installation: &'a Installation, names: &mut Names) -> Self {
        let (validating, by_host, listeners) = Default::default();
        let mut gateways = Self { installation, validating, by_host, listeners };
        let rules = || sources.iter().flat_map(|source| source.rules.iter().map(move |rule| (source, rule)));
        for (host, ca) in rules().filter_map(|(_, rule)| Some((&rule.host, rule.action.client_ca.as_ref()?))) {
            let allocate =
                || names.allocate("Gateway", &installation.gateway, &format!("-{}-{}", ca.namespace, ca.name));
            let gateway = gateways.validating.entry(ca.clone()).or_insert_with(allocate);
            gateways.by_host.entry(host.clone()).or_insert(gateway.clone());
        }
        // An issuer takes the names of a certificate from its listeners, so those without a rule get one too.
        let listed = sources.iter().flat_map(|source| &source.outline.certificates).flat_map(|it| &it.hosts);
        let hosts: BTreeSet<_> = rules().map(|(_, rule)| &rule.host).chain(listed).collect();
        let mut sets: BTreeMap<_, (ObjectName, usize)> = BTreeMap::new();
        for host in hosts {
            let Some((name, source, secret)) = find_certificate(sources, host) else { continue };
            let key = (gateways.gateway_of(host).clone(), name);
            if gateways.listeners.contains_key(&key) {
                continue;
            }
            let mut allocate = || (names.allocate("ListenerSet", &sources[source].ingress.name, ""), 0);
            let set = sets.entry((source, key.0.clone())).or_insert_with(&mut allocate);
            if set.1 == MAX_LISTENERS {
                *set = allocate();
            }
            set.1 += 1;
            gateways
                .listeners
                .insert(key, Listener { source, set: set.0.clone(), secret, namespaces: BTreeSet::new() });
        }
        for (source, rule) in rules() {
            if let Some(listener) = gateways.listener_key(&rule.host).and_then(|key| gateways.listeners.get_mut(&key)) {
                listener.namespaces.insert(source.ingress.name.namespace.clone());
            }
        }
        gateways
    }

    pub(crate) fn gateway_of(&self, host: &str) -> &ObjectName {
        self.by_host.get(host).unwrap_or(&self.installation.gateway)
    }

    /// Returns the `parentRefs` of a route. All its hosts have the same Gateway.
    pub(crate) fn parents(&self, hosts: &[String], namespace: &str) -> Vec<Value> {
        let sets: BTreeSet<_> =
            hosts.iter().map(|host| Some(&self.listeners.get(&self.listener_key(host)?)?.set)).collect();
        let mut gateway = self.gateway_of(&hosts[0]).reference(namespace);
        if !sets.contains(&None) {
            gateway["port"] = json!(HTTP_PORT);
        }
        let of_set = |set: &ObjectName| set.typed_reference(json!({ "kind": "ListenerSet" }), namespace);
        [gateway].into_iter().chain(sets.into_iter().flatten().map(of_set)).collect()
    }

    /// Returns an output with the Gateways, the ListenerSets and their ReferenceGrants.
    pub(crate) fn output(&self, sources: &[Source]) -> Output {
        let (mut shared, mut by_source, mut grants) = (Vec::new(), vec![Vec::new(); sources.len()], BTreeSet::new());
        let Installation { gateway, existing, .. } = self.installation;
        if !existing.contains(&("Gateway".to_owned(), gateway.clone())) && sources.iter().any(|it| !it.rules.is_empty())
        {
            shared.push(self.gateway(gateway, None));
        }
        for (ca, gateway) in &self.validating {
            shared.push(self.gateway(gateway, Some(ca)));
            grants.insert((ca, "Gateway", &gateway.namespace));
        }
        let mut sets: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for ((gateway, host), listener) in &self.listeners {
            sets.entry((&listener.set, listener.source, gateway)).or_default().push((host, listener));
            grants.insert((&listener.secret, "ListenerSet", &listener.set.namespace));
        }
        for ((name, source, gateway), listeners) in sets {
            let listeners: Vec<_> =
                listeners.into_iter().map(|(host, listener)| self.listener(host, listener)).collect();
            let spec = json!({ "parentRef": gateway.reference(&name.namespace), "listeners": listeners });
            let mut set = manifest("ListenerSet", name, spec);
            copy_annotations(&mut set, &sources[source].ingress.annotations, &ISSUER_ANNOTATIONS);
            by_source[source].push(set);
        }
        for (secret, kind, namespace) in grants.into_iter().filter(|(secret, _, from)| secret.namespace != **from) {
            let name = format!("{}-for-{}s-of-{namespace}", secret.name, kind.to_ascii_lowercase());
            let spec = json!({
                "from": [{ "group": GATEWAY_GROUP, "kind": kind, "namespace": namespace }],
                "to": [{ "group": "", "kind": "Secret", "name": secret.name }],
            });
            shared.push(manifest("ReferenceGrant", &ObjectName::new(&secret.namespace, &name), spec));
        }
        Output { shared, by_source, routes: BTreeMap::new(), own_gateways: self.by_host.clone() }
    }

    fn listener_key(&self, host: &str) -> Option<(ObjectName, String)> {
        with_wildcards(host)
            .map(|name| (self.gateway_of(host).clone(), name))
            .find(|key| self.listeners.contains_key(key))
    }

    fn gateway(&self, name: &ObjectName, ca: Option<&ObjectName>) -> Value {
        let all = json!({ "namespaces": { "from": "All" } });
        let listener =
            |name, protocol, port| json!({ "name": name, "protocol": protocol, "port": port, "allowedRoutes": all });
        // Only the port of the Ingresses has a default certificate.
        let https = ca.is_none().then(|| listener("https", "HTTPS", self.installation.https_port()));
        let listeners: Vec<_> = [listener("http", "HTTP", HTTP_PORT)].into_iter().chain(https).collect();
        let mut spec = json!({ "gatewayClassName": self.installation.gateway_class, "allowedListeners": all, "listeners": listeners });
        if let Some(ca) = ca {
            let reference = ca.typed_reference(json!({ "group": "", "kind": "Secret" }), &name.namespace);
            // The policy of each rule decides on a client without a certificate, as its annotations did.
            let validation = json!({ "caCertificateRefs": [reference], "mode": "AllowInsecureFallback" });
            spec["tls"] = json!({ "frontend": { "default": { "validation": validation } } });
        }
        manifest("Gateway", name, spec)
    }

    fn listener(&self, host: &str, Listener { set, secret, namespaces, .. }: &Listener) -> Value {
        let mut listener = json!({
            "name": host.replace('*', "wildcard"), "hostname": host, "protocol": "HTTPS", "port": self.installation.https_port(),
            "tls": { "certificateRefs": [secret.reference(&set.namespace)] },
        });
        if namespaces.iter().any(|namespace| *namespace != set.namespace) {
            let expression = json!({ "key": "kubernetes.io/metadata.name", "operator": "In", "values": namespaces });
            listener["allowedRoutes"] =
                json!({ "namespaces": { "from": "Selector", "selector": { "matchExpressions": [expression] } } });
        }
        listener
    }
}

impl Installation {
    pub(crate) fn https_port(&self) -> u64 {
        self.settings["public_https_port"].as_u64().unwrap_or(443)
    }
}
