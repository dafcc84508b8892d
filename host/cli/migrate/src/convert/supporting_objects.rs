//! The objects that every render needs besides the Ingresses and routes.
//!
//! Every Service gets one endpoint with an address of its own. That address identifies a backend in each render, and
//! the result does not depend on which pods are ready.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    sync::Arc,
};

use haptic_command::gateway_api::GROUP;
use haptic_convert::{ObjectName, TargetInstallation};
use haptic_store::RawObject;
use haptic_util::json::{items, text};
use serde_json::{Value, json};

use crate::{ingress::ParsedIngress, input::MigrationInput, objects::object};

pub(super) struct SupportingObjects {
    pub(super) objects: Vec<Arc<RawObject>>,
    /// The Service for the address of each endpoint.
    pub(super) services: BTreeMap<String, ObjectName>,
    /// The `NAMESPACE/NAME` of the Services whose ports are assumed.
    pub(super) missing_services: BTreeSet<String>,
}

const GATEWAY_CONTROLLER: &str = "haptic.rs/gateway";
/// The start of the network for benchmarks, which no real endpoint has.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 1);
/// The number of a named port of an unknown Service.
const GUESSED_PORT: u16 = 80;

impl SupportingObjects {
    /// Creates the objects, and adds the settings that they need to `context`.
    pub(super) fn new(
        input: &MigrationInput,
        ingresses: &[ParsedIngress],
        installation: &TargetInstallation,
        context: &mut Value,
    ) -> Self {
        context["gateway_controller"] = GATEWAY_CONTROLLER.into();
        // Without Services, the Gateways for client certificates would compete for the same ports.
        context["gateway_services"] = json!({ "enabled": true, "selector": { "app": "haptic" } });
        let class = json!({
            "apiVersion": format!("{GROUP}/v1"), "kind": "GatewayClass", "metadata": { "name": installation.gateway_class },
            "spec": { "controllerName": GATEWAY_CONTROLLER },
        });
        let mut manifests = vec![class];
        let used = ingresses.iter().map(|ingress| &*ingress.object).chain(input.custom());
        let mut namespaces: BTreeMap<&str, Value> = used.map(|object| (&*object.namespace, json!({}))).collect();
        namespaces.extend(
            input
                .namespaces
                .iter()
                .map(|namespace| (&*namespace.name, namespace.value()["metadata"].take())),
        );
        for (name, mut metadata) in namespaces {
            metadata["name"] = json!(name);
            metadata["labels"]["kubernetes.io/metadata.name"] = json!(name);
            manifests.push(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata }));
        }
        let mut ports = installation.service_ports.clone();
        let mut services = BTreeMap::new();
        let mut unknown = assumed_ports(ingresses);
        unknown.retain(|service, _| !ports.contains_key(service));
        ports.extend(unknown.clone());
        for ((service, ports), number) in ports.into_iter().zip(FIRST_ADDRESS.to_bits()..) {
            let ObjectName { namespace, name } = &service;
            let address = Ipv4Addr::from_bits(number).to_string();
            let metadata =
                json!({ "namespace": namespace, "name": name, "labels": { "kubernetes.io/service-name": name } });
            if unknown.contains_key(&service) {
                let spec = json!({ "clusterIP": address, "clusterIPs": [address], "ports": ports });
                manifests.push(json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec }));
            }
            let ports = items(&ports)
                .iter()
                .map(|port| json!({ "name": text(&port["name"]), "port": port["port"] }));
            manifests.push(json!({
                "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4",
                "ports": ports.collect::<Value>(), "endpoints": [{ "addresses": [address] }],
            }));
            services.insert(address, service);
        }
        let missing_services = unknown.keys().map(ToString::to_string).collect();
        Self {
            objects: manifests.iter().filter_map(object).collect(),
            services,
            missing_services,
        }
    }
}

/// Returns the ports that the Services must have if the Ingresses are right.
fn assumed_ports(ingresses: &[ParsedIngress]) -> BTreeMap<ObjectName, Value> {
    let mut all: BTreeMap<_, Vec<Value>> = BTreeMap::new();
    for ingress in ingresses {
        let backends = ingress
            .routes()
            .map(|(_, path)| &path["backend"])
            .chain([&ingress.spec["defaultBackend"]]);
        for service in backends
            .map(|backend| &backend["service"])
            .filter(|service| service.is_object())
        {
            let port = match &service["port"]["number"] {
                Value::Null => json!({ "name": service["port"]["name"], "port": GUESSED_PORT }),
                number => json!({ "name": format!("port-{number}"), "port": number }),
            };
            let ports = all
                .entry(ObjectName::new(&ingress.object.namespace, text(&service["name"])))
                .or_default();
            ports.extend(Some(port).filter(|port| !ports.contains(port)));
        }
    }
    all.into_iter()
        .map(|(service, ports)| (service, ports.into()))
        .collect()
}
