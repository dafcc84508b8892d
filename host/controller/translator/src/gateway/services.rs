//! The Service that gives a Gateway its address.
//!
//! A Service selects pods of its own namespace only, so it is beside the HAProxy pods.

mod addresses;
mod inherited;
mod network;

use crate::translation::{Collection, Finding, Phase, Query, Reason, Result, Translation};
use route_model::{regex, text};
use serde::Deserialize;
use serde_json::{Map, Value, json};

pub(crate) use self::addresses::GatewayAddresses;
use crate::gateway::{
    claims::{Gateway, usable_addresses},
    class::CLASSES,
    conditions::{ACCEPTED, Conditions, PROGRAMMED, Problem},
    listeners::HTTP3_PORTS,
    objects::{GatewayInput, GatewaySettings, Infrastructure, items, read},
    ports::PortBinding,
};

/// The names of the existing Services, which the snippet `_gateway-existing-service` emits, by Gateway.
const EXISTING_SERVICES: Collection<(String,), String> = Collection::new("_gateway-existing-services");

const CLASS_LABEL: &str = "gateway.networking.k8s.io/gateway-class-name";
const MAX_LABEL_BYTES: usize = 63;

/// The setting `gateway_services`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Services {
    enabled: bool,
    #[serde(rename = "type")]
    kind: String,
    selector: Value,
    labels: Map<String, Value>,
    annotations: Map<String, Value>,
    external_traffic_policy: String,
    ip_family_policy: String,
    ip_families: Vec<String>,
    load_balancer_class: String,
    source_ranges: Vec<String>,
    inherited: inherited::Inherited,
    aliases: bool,
}

/// Returns the name of a Gateway's Service. An existing one keeps its name if the controller name changes.
pub(crate) fn name(translation: &mut Translation, settings: &GatewaySettings, gateway: &str) -> Result<String> {
    let existing = EXISTING_SERVICES.first(translation, (gateway,))?;
    Ok(existing.unwrap_or_else(|| {
        let start: String = format!("gw-{}", regex!("[^a-z0-9]+").replace_all(gateway, "-"))
            .chars()
            .take(46)
            .collect();
        format!(
            "{}-{}",
            start.trim_matches('-'),
            text::digest(&format!("{} {gateway}", settings.controller), 16)
        )
    }))
}

/// Declares the Service. It keeps the ports of invalid listeners and of a rejected Gateway, so that an error does not
/// cost the Gateway its address.
pub(crate) fn declare(translation: &mut Translation, input: GatewayInput) -> Result<()> {
    let metadata = input.metadata()?;
    let settings = &input.settings;
    let services = Services::read(translation)?;
    let id = metadata.id();
    if settings.sharing.includes(&id) {
        return Ok(());
    }
    let name = name(translation, settings, &id)?;
    let gateway = Gateway::find(translation, &id)?;
    let mut ports = ports(translation, &id)?;
    let mut service = translation.value(Query::object("services", &[&settings.namespace, &name]));
    let services = services.inheriting(&service);
    let existing = service["spec"].take();
    let mut addresses = usable_addresses(&gateway.unwrap_or_default().addresses).to_vec();
    let mut families = addresses.len();
    if ports.is_empty() {
        let kept = |service_port: &Value| {
            port(
                &service_port["name"],
                service_port["protocol"].as_str().unwrap_or("TCP"),
                &service_port["port"],
                &service_port["targetPort"],
            )
        };
        ports = items(&existing["ports"]).iter().map(kept).collect();
        addresses = Vec::from_iter(
            existing["loadBalancerIP"]
                .as_str()
                .filter(|address| !address.is_empty())
                .map(str::to_owned),
        );
        families = items(&existing["ipFamilies"]).len();
    }
    if ports.is_empty() {
        return Ok(());
    }
    let mut spec = json!({ "type": services.kind, "selector": services.selector, "ports": ports });
    services.set_families(translation, &mut spec, &existing, families);
    if services.kind == "LoadBalancer" {
        services.set_load_balancer(translation, &mut spec, &existing);
        if let Some(address) = load_balancer_ip(&addresses, &input) {
            spec["loadBalancerIP"] = address.into();
        }
    }
    if let Some(policy) = services.traffic_policy(&existing) {
        spec["externalTrafficPolicy"] = policy.into();
    }
    let Infrastructure {
        mut labels,
        mut annotations,
        ..
    } = read("spec.infrastructure", &input.item["spec"]["infrastructure"])?;
    labels.extend(services.labels);
    let own = [
        ("gateway.networking.k8s.io/gateway-name", &*metadata.name),
        ("haptic.rs/gateway-namespace", &metadata.namespace),
        (CLASS_LABEL, gateway_class(&input)),
    ];
    labels.extend(
        own.iter()
            .filter(|(_, value)| value.len() <= MAX_LABEL_BYTES)
            .map(|(key, value)| ((*key).to_owned(), json!(value))),
    );
    annotations.extend(services.annotations);
    annotations.insert("haptic.rs/gateway".to_owned(), id.into());
    let manifest = |namespace: &str, spec: Value| {
        let metadata = json!({ "name": name, "namespace": namespace, "labels": labels, "annotations": annotations });
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec })
    };
    translation.resource(manifest(&settings.namespace, spec));
    if services.aliases && metadata.namespace != settings.namespace {
        let domain: String = translation.get(Query::setting("external_names").field(&["cluster_domain"]))?;
        let target = format!("{name}.{}.svc.{domain}", settings.namespace);
        translation.resource(manifest(
            &metadata.namespace,
            json!({ "type": "ExternalName", "externalName": target }),
        ));
    }
    Ok(())
}

fn ports(translation: &mut Translation, gateway: &str) -> Result<Vec<Value>> {
    let quic = HTTP3_PORTS.keys(translation, (gateway,))?;
    let mut ports = Vec::new();
    for PortBinding {
        port: number,
        bind_port,
        ..
    } in PortBinding::usable(translation, gateway)?
    {
        let has_quic = quic.iter().any(|(_, other)| *other == number);
        for (prefix, protocol) in [("port", "TCP")].into_iter().chain(has_quic.then_some(("quic", "UDP"))) {
            ports.push(port(
                &format!("{prefix}-{number}").into(),
                protocol,
                &number.into(),
                &bind_port.into(),
            ));
        }
    }
    Ok(ports)
}

fn port(name: &Value, protocol: &str, number: &Value, target: &Value) -> Value {
    json!({ "name": name, "protocol": protocol, "port": number, "targetPort": target })
}

/// Returns the address for `loadBalancerIP`. Only an annotation can request two, and load balancers reject both forms
/// together.
fn load_balancer_ip<'a>(addresses: &'a [String], input: &GatewayInput) -> Option<&'a str> {
    let annotations = input.item["spec"]["infrastructure"]["annotations"].as_object();
    let texts = || {
        annotations
            .into_iter()
            .flatten()
            .filter_map(|(_, value)| value.as_str())
    };
    let is_annotated = |address: &str| addresses.len() > 1 && texts().any(|text| text.contains(address));
    addresses
        .first()
        .map(String::as_str)
        .filter(|address| !is_annotated(address))
}

/// Emits the name of a Service that haptic has created for a Gateway.
pub(crate) fn publish_existing(translation: &mut Translation, service: Value) -> Result<()> {
    let metadata: crate::translation::Metadata = crate::translation::parse(&service["metadata"])?;
    let is_owned = metadata.labels["haptic.rs/owner"]
        .as_str()
        .is_some_and(|owner| !owner.is_empty());
    if let Some(gateway) = metadata.annotation("haptic.rs/gateway").and_then(Value::as_str)
        && is_owned
        && service["spec"]["type"] != "ExternalName"
    {
        EXISTING_SERVICES.emit(translation, (gateway,), &metadata.name);
    }
    Ok(())
}

pub(crate) fn keep(translation: &mut Translation, input: GatewayInput) -> Result<()> {
    if !needs_protection(translation, &input)? {
        return Ok(());
    }

    translation.perform(haptic_model::translation::Action::KeepResources {
        snippet: "gateway-service",
    })
}

/// Returns whether a Gateway's Service must be protected from deletion although this render may not declare it.
///
/// A Gateway that haptic does not serve keeps its Service, unless it has moved to another GatewayClass that exists. A
/// Service that the watch has not delivered yet is protected as well.
fn needs_protection(translation: &mut Translation, input: &GatewayInput) -> Result<bool> {
    let metadata = input.metadata()?;
    let settings = &input.settings;
    let class = gateway_class(input);
    let name = name(translation, settings, &metadata.id())?;
    let has_class = !translation
        .value(Query::object("gatewayclasses", &[class]).field(&["metadata", "name"]))
        .is_null();
    let is_served = CLASSES.count(translation, (class,))? > 0;
    let selector = Services::read(translation)?.selector;
    let service = translation.value(Query::object("services", &[&settings.namespace, &name]));
    let alias = service
        .is_null()
        .then(|| translation.value(Query::object("services", &[&metadata.namespace, &name])));
    let recorded = alias.as_ref().unwrap_or(&service);
    // A name that is too long for a label is not recorded.
    let label = Some(class).filter(|class| class.len() <= MAX_LABEL_BYTES);
    let has_moved = has_class && !recorded.is_null() && recorded["metadata"]["labels"][CLASS_LABEL].as_str() != label;
    let needs_no_protection = if is_served {
        !service.is_null() || settings.sharing.includes(&metadata.id())
    } else {
        has_moved
    };
    if needs_no_protection {
        return Ok(false);
    }
    if !service.is_null() && service["spec"]["selector"] == selector {
        let problem = format!(
            "GatewayClass {class} {}",
            if has_class {
                "belongs to another controller"
            } else {
                "does not exist"
            }
        );
        let message = format!(
            "{problem}; Service {}/{name} keeps the Gateway's address, but serves nothing",
            settings.namespace
        );
        let hint = "restore the class or the controller name, or delete the Service";
        translation.warn(&Finding::warning(Reason::ServiceKept, message, hint));
        // Only the controller of the class may write the status. If the class does not exist, haptic keeps the address
        // in the status, so that DNS records are not removed.
        if !has_class {
            let addresses = GatewayAddresses::find(translation, settings, &metadata.id(), &[])?.assigned;
            let mut conditions = Conditions::default();
            conditions.push(ACCEPTED, "Unknown", json!(Reason::Pending), &problem);
            conditions.add(PROGRAMMED, Some(&Problem(Reason::Pending, problem)));
            let fields =
                json!({ "addresses": addresses, "listeners": [], "attachedListenerSets": 0, "conditions": conditions });
            translation.status(Phase::Rendered, fields);
        }
    }
    Ok(true)
}

fn gateway_class(input: &GatewayInput) -> &str {
    input.item["spec"]["gatewayClassName"].as_str().unwrap_or_default()
}

// === impl Services ===

impl Services {
    fn read(translation: &mut Translation) -> Result<Self> {
        translation.get(Query::setting("gateway_services"))
    }
}
