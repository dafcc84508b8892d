//! The Service that gives a Gateway its address.
//!
//! A Service selects pods of its own namespace only, so it is beside the HAProxy pods.

mod addresses;
mod inherited;
mod network;

use crate::services::{PortReference, ServicePort};
use crate::translation::{
    Collection, Finding, Parsed, Phase, Reason, Resource, Result, Setting, Translation, settings::EXTERNAL_NAMES,
};
use route_model::{regex, text};
use serde::Deserialize;
use serde_json::{Map, Value, json};

pub(crate) use self::addresses::GatewayAddresses;
use crate::gateway::{
    claims::{Gateway, usable_addresses},
    class::CLASSES,
    conditions::{ACCEPTED, Conditions, PROGRAMMED, Problem},
    listeners::HTTP3_PORTS,
    objects::{ApiObject, GatewayInput, GatewaySettings, Infrastructure, items, required, valid_items},
    ports::PortBinding,
};

/// The names of the existing Services, by Gateway.
const EXISTING_SERVICES: Collection<(String,), String> = Collection::new("_gateway-existing-services");

/// The pod port to which an existing Service of a Gateway forwards a port, by Service and port.
pub(super) const FORWARDED_PORTS: Collection<(String, u64), u64> = Collection::new("_gateway-forwarded-ports");

/// The set of the pod ports of the Services whose names start with [`NAME_PREFIX`].
const USED_POD_PORTS: Collection<(u64,), bool> = Collection::new("_gateway-used-pod-ports");

const SERVICES: Setting<Services> = Setting::new("gateway_services");

const NAME_PREFIX: &str = "gw-";
const CLASS_LABEL: &str = "gateway.networking.k8s.io/gateway-class-name";
const MAX_LABEL_BYTES: usize = 63;

/// The setting `gateway_services`.
#[derive(Clone, Default, Deserialize)]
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

/// The fields of a Gateway that its Service depends on. An error in another field does not affect them.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ServiceRequest {
    gateway_class_name: Parsed<String>,
    infrastructure: Parsed<Infrastructure>,
}

/// The spec of a Service in haptic's namespace.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ExistingSpec {
    #[serde(rename = "type")]
    kind: String,
    ports: Parsed<Vec<Parsed<ServicePort>>>,
}

/// Returns the name of a Gateway's Service. An existing one keeps its name if the controller name changes.
pub(crate) fn name(translation: &mut Translation, settings: &GatewaySettings, gateway: &str) -> Result<String> {
    let existing = EXISTING_SERVICES.first(translation, (gateway,))?;
    Ok(existing.unwrap_or_else(|| {
        let start: String = format!("{NAME_PREFIX}{}", regex!("[^a-z0-9]+").replace_all(gateway, "-"))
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
pub(crate) fn declare(translation: &mut Translation, input: GatewayInput<ApiObject<ServiceRequest>>) -> Result<()> {
    let metadata = input.item.metadata()?;
    let settings = &input.settings;
    let id = metadata.id();
    if settings.sharing.includes(&id) {
        return Ok(());
    }

    let name = name(translation, settings, &id)?;
    let gateway = Gateway::find(translation, &id)?;
    let mut ports = ports(translation, &id)?;
    let mut service = read_service(translation, &settings.namespace, &name)?;
    let services = SERVICES.value(translation)?.inheriting(&service);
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

    let infrastructure = required("spec.infrastructure", &input.item.spec()?.infrastructure)?;
    let mut spec = json!({ "type": services.kind, "selector": services.selector, "ports": ports });
    services.set_families(translation, &mut spec, &existing, families);
    if services.kind == "LoadBalancer" {
        services.set_load_balancer(translation, &mut spec, &existing);
        if let Some(address) = load_balancer_ip(&addresses, infrastructure) {
            spec["loadBalancerIP"] = address.into();
        }
    }
    if let Some(policy) = services.traffic_policy(&existing) {
        spec["externalTrafficPolicy"] = policy.into();
    }

    let mut labels = infrastructure.labels.clone();
    labels.extend(services.labels);
    let own = [
        ("gateway.networking.k8s.io/gateway-name", &*metadata.name),
        ("haptic.rs/gateway-namespace", &metadata.namespace),
        (CLASS_LABEL, gateway_class(&input.item)),
    ];
    labels.extend(
        own.iter()
            .filter(|(_, value)| value.len() <= MAX_LABEL_BYTES)
            .map(|(key, value)| ((*key).to_owned(), json!(value))),
    );

    let mut annotations = infrastructure.annotations.clone();
    annotations.extend(services.annotations);
    annotations.insert("haptic.rs/gateway".to_owned(), id.into());

    let manifest = |namespace: &str, spec: Value| {
        let metadata = json!({ "name": name, "namespace": namespace, "labels": labels, "annotations": annotations });
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec })
    };
    translation.resource(manifest(&settings.namespace, spec));
    if services.aliases && metadata.namespace != settings.namespace {
        let domain = &EXTERNAL_NAMES.get(translation)?.cluster_domain;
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
fn load_balancer_ip<'a>(addresses: &'a [String], infrastructure: &Infrastructure) -> Option<&'a str> {
    let first = addresses.first()?;
    let mut texts = infrastructure.annotations.values().filter_map(Value::as_str);
    if addresses.len() > 1 && texts.any(|text| text.contains(first)) {
        return None;
    }
    Some(first)
}

/// Returns a Service as JSON, because its fields are written back. It is null if it does not exist.
fn read_service(translation: &mut Translation, namespace: &str, name: &str) -> Result<Value> {
    Ok(translation
        .object(Resource::Services, &[namespace, name])?
        .unwrap_or_default())
}

/// Emits the name and the ports of a Service that haptic has created for a Gateway.
pub(crate) fn publish_existing(translation: &mut Translation, service: ApiObject<ExistingSpec>) -> Result<()> {
    let metadata = service.metadata()?;
    let Some(spec) = service.valid_spec() else {
        return Ok(());
    };

    let is_owned = metadata.labels["haptic.rs/owner"]
        .as_str()
        .is_some_and(|owner| !owner.is_empty());
    let gateway = metadata
        .annotation("haptic.rs/gateway")
        .and_then(Value::as_str)
        .filter(|_| is_owned && spec.kind != "ExternalName");
    if let Some(gateway) = gateway {
        EXISTING_SERVICES.emit(translation, (gateway,), &metadata.name);
    }

    let has_prefix = metadata.name.starts_with(NAME_PREFIX);
    if !has_prefix && gateway.is_none() {
        return Ok(());
    }

    for (port, pod_port) in valid_items(&spec.ports).filter_map(forwarding) {
        FORWARDED_PORTS.emit(translation, (&metadata.name, port), &pod_port);
        if has_prefix {
            USED_POD_PORTS.insert(translation, (pod_port,));
        }
    }
    Ok(())
}

/// Returns the number of a port and that of its target.
fn forwarding(port: &ServicePort) -> Option<(u64, u64)> {
    let PortReference::Number(target) = port.target_port else {
        return None;
    };
    Some((port.port.try_into().ok()?, target.try_into().ok()?))
}

/// Returns the pod ports to which the Services of Gateways forward, including those of deleted Gateways.
pub(super) fn used_pod_ports(translation: &mut Translation) -> Result<Vec<u64>> {
    let keys = USED_POD_PORTS.keys(translation, ())?;
    Ok(keys.into_iter().map(|(port,)| port).collect())
}

pub(crate) fn keep(translation: &mut Translation, input: GatewayInput<ApiObject<ServiceRequest>>) -> Result<()> {
    if needs_protection(translation, &input)? {
        translation.host.keep_resources("gateway-service")?;
    }
    Ok(())
}

/// Returns whether a Gateway's Service must be protected from deletion although this render may not declare it.
///
/// A Gateway that haptic does not serve keeps its Service, unless it has moved to another GatewayClass that exists. A
/// Service that the watch has not delivered yet is protected as well.
fn needs_protection(translation: &mut Translation, input: &GatewayInput<ApiObject<ServiceRequest>>) -> Result<bool> {
    let metadata = input.item.metadata()?;
    let settings = &input.settings;
    let class = gateway_class(&input.item);
    let has_class = translation.exists(Resource::GatewayClasses, &[class])?;
    let is_served = CLASSES.count(translation, (class,))? > 0;

    let name = name(translation, settings, &metadata.id())?;
    let service = read_service(translation, &settings.namespace, &name)?;
    let recorded = match service {
        Value::Null => &read_service(translation, &metadata.namespace, &name)?,
        _ => &service,
    };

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

    if !service.is_null() && service["spec"]["selector"] == SERVICES.get(translation)?.selector {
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

fn gateway_class(gateway: &ApiObject<ServiceRequest>) -> &str {
    let name = gateway
        .valid_spec()
        .and_then(|spec| spec.gateway_class_name.0.as_deref().ok());
    name.unwrap_or_default()
}
