//! The Service that gives a Gateway its address.
//!
//! A Service selects pods of its own namespace only, so it is beside the HAProxy pods.

use route_model::{regex, text};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use translation::{Finding, Phase, Query, Reason, Result, Translation};

use crate::{
    claims::Gateway,
    conditions::{ACCEPTED, Conditions, PROGRAMMED, Problem},
    objects::{Infrastructure, Input, Settings, items, read},
    ports::Binding,
};

const CLASS_LABEL: &str = "gateway.networking.k8s.io/gateway-class-name";
const MAX_LABEL_BYTES: usize = 63;
const MAX_ADDRESSES: usize = 16;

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
    aliases: bool,
}

/// The addresses in the status of a Gateway.
#[derive(Default)]
pub(crate) struct Addresses {
    pub(crate) assigned: Vec<Value>,
    /// Why they do not lead to its listeners yet.
    pub(crate) waiting: Option<Problem>,
}

/// Returns the name of a Gateway's Service. An existing one keeps its name if the controller name changes.
pub(crate) fn name(translation: &mut Translation, settings: &Settings, gateway: &str) -> Result<String> {
    let existing: Option<String> = translation.get(Query::first("_gateway-existing-services", json!([gateway])))?;
    Ok(existing.unwrap_or_else(|| {
        let start: String = format!("gw-{}", regex!("[^a-z0-9]+").replace_all(gateway, "-")).chars().take(46).collect();
        format!("{}-{}", start.trim_matches('-'), text::digest(&format!("{} {gateway}", settings.controller), 16))
    }))
}

/// Declares the Service. It keeps the ports of invalid listeners and of a rejected Gateway, so that an error does not
/// cost the Gateway its address.
pub(crate) fn declare(translation: &mut Translation, input: Input) -> Result<()> {
    let (metadata, settings, services) = (input.metadata()?, &input.settings, Services::read(translation)?);
    let (id, bindings) = (metadata.id(), Binding::usable(translation, &metadata.id())?);
    let (name, gateway) = (name(translation, settings, &id)?, Gateway::find(translation, &id)?);
    translation.wait()?;
    let port = |name: Value, port: Value, target: Value| json!({ "name": name, "protocol": "TCP", "port": port, "targetPort": target });
    let (ports, address): (Vec<_>, _) = if bindings.is_empty() {
        let spec = translation.value(Query::object("services", &[&settings.namespace, &name]).field(&["spec"]));
        let ports = items(&spec["ports"])
            .iter()
            .map(|it| port(it["name"].clone(), it["port"].clone(), it["targetPort"].clone()));
        (ports.collect(), spec["loadBalancerIP"].as_str().filter(|it| !it.is_empty()).map(str::to_owned))
    } else {
        let ports =
            bindings.iter().map(|it| port(format!("port-{}", it.port).into(), it.port.into(), it.bind_port.into()));
        (ports.collect(), gateway.and_then(|gateway| gateway.addresses.into_iter().next()))
    };
    if ports.is_empty() {
        return Ok(());
    }
    let mut spec = json!({ "type": services.kind, "selector": services.selector, "ports": ports });
    if let Some(address) = address.filter(|_| services.kind == "LoadBalancer") {
        spec["loadBalancerIP"] = address.into();
    }
    if !services.external_traffic_policy.is_empty() && services.kind != "ClusterIP" {
        spec["externalTrafficPolicy"] = services.external_traffic_policy.into();
    }
    let Infrastructure { mut labels, mut annotations, .. } =
        read("spec.infrastructure", &input.item["spec"]["infrastructure"])?;
    labels.extend(services.labels);
    let own = [
        ("gateway.networking.k8s.io/gateway-name", &*metadata.name),
        ("haptic.rs/gateway-namespace", &metadata.namespace),
        (CLASS_LABEL, class_of(&input)),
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
        translation.resource(manifest(&metadata.namespace, json!({ "type": "ExternalName", "externalName": target })));
    }
    Ok(())
}

/// Returns whether a Gateway keeps a Service that it does not declare. One that is not served does, unless it has moved
/// to another class that exists. A Service that the watch has not delivered is kept as well.
pub(crate) fn keep(translation: &mut Translation, input: Input) -> Result<bool> {
    let (metadata, settings, class) = (input.metadata()?, &input.settings, class_of(&input));
    let name = name(translation, settings, &metadata.id())?;
    let has_class =
        !translation.value(Query::object("gatewayclasses", &[class]).field(&["metadata", "name"])).is_null();
    let is_served = translation.get::<u64>(Query::count("gateway-classes", json!([class])))? > 0;
    let selector = Services::read(translation)?.selector;
    translation.wait()?;
    let service = translation.value(Query::object("services", &[&settings.namespace, &name]));
    let alias = service.is_null().then(|| translation.value(Query::object("services", &[&metadata.namespace, &name])));
    let recorded = alias.as_ref().unwrap_or(&service);
    // A name that is too long for a label is not recorded.
    let label = Some(class).filter(|class| class.len() <= MAX_LABEL_BYTES);
    let has_moved = has_class && !recorded.is_null() && recorded["metadata"]["labels"][CLASS_LABEL].as_str() != label;
    let is_settled = if is_served { !service.is_null() } else { has_moved };
    if is_settled {
        return Ok(false);
    }
    if !service.is_null() && service["spec"]["selector"] == selector {
        let problem = format!(
            "GatewayClass {class} {}",
            if has_class { "belongs to another controller" } else { "does not exist" }
        );
        let message =
            format!("{problem}; Service {}/{name} keeps the Gateway's address, but serves nothing", settings.namespace);
        let hint = "restore the class or the controller name, or delete the Service";
        translation.warn(&Finding::warning(Reason::ServiceKept, message, hint));
        // The status belongs to the controller of the class. Without one, the address stays, so that DNS records do.
        if !has_class {
            let addresses = Addresses::find(translation, settings, &metadata.id(), &[])?.assigned;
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

fn class_of(input: &Input) -> &str {
    input.item["spec"]["gatewayClassName"].as_str().unwrap_or_default()
}

// === impl Services ===

impl Services {
    fn read(translation: &mut Translation) -> Result<Self> {
        translation.get(Query::setting("gateway_services"))
    }
}

// === impl Addresses ===

impl Addresses {
    pub(crate) fn find(
        translation: &mut Translation,
        settings: &Settings,
        gateway: &str,
        requested: &[String],
    ) -> Result<Self> {
        let services = Services::read(translation)?;
        translation.wait()?;
        let (assigned, mut waiting) = if services.enabled {
            Self::of_service(translation, settings, &services, gateway, requested.first())?
        } else {
            let bound = settings.bind_address.iter().filter(|it| !["", "*", "::", "0.0.0.0"].contains(&it.as_str()));
            let choices = [
                requested.iter().take(1).cloned().collect(),
                translation.get::<Vec<String>>(Query::setting("gateway_addresses"))?,
                bound.cloned().collect(),
            ];
            (choices.into_iter().find(|choice| !choice.is_empty()).unwrap_or_default(), None)
        };
        if requested.len() > 1 {
            let message = "a Gateway can request only one address; shorten spec.addresses";
            waiting = Some(Problem::new(Reason::AddressNotUsable, message));
        }
        let entry = |address: &String| {
            let is_ip = address.contains(':') || address.chars().all(|c| c == '.' || c.is_ascii_digit());
            json!({ "type": if is_ip { "IPAddress" } else { "Hostname" }, "value": address })
        };
        Ok(Self { assigned: assigned.iter().take(MAX_ADDRESSES).map(entry).collect(), waiting })
    }

    fn of_service(
        translation: &mut Translation,
        settings: &Settings,
        services: &Services,
        gateway: &str,
        requested: Option<&String>,
    ) -> Result<(Vec<String>, Option<Problem>)> {
        let (name, bindings) = (name(translation, settings, gateway)?, Binding::usable(translation, gateway)?);
        translation.wait()?;
        let service = translation.value(Query::object("services", &[&settings.namespace, &name]));
        let balancers = items(&service["status"]["loadBalancer"]["ingress"]);
        let assigned: Vec<&Value> = if services.kind == "LoadBalancer" {
            ["ip", "hostname"].iter().flat_map(|field| balancers.iter().map(move |entry| &entry[field])).collect()
        } else {
            items(&service["spec"]["clusterIPs"]).iter().collect()
        };
        let assigned: Vec<String> =
            assigned.into_iter().filter_map(Value::as_str).filter(|it| !it.is_empty()).map(str::to_owned).collect();
        let is_forwarded = |binding: &Binding| {
            items(&service["spec"]["ports"]).iter().any(|it| it["targetPort"].as_u64() == binding.bind_port)
        };
        let label = format!("Service {}/{name}", settings.namespace);
        let waiting = if let Some(address) = requested.filter(|address| !assigned.contains(address)) {
            Some(Problem(
                Reason::AddressNotUsable,
                format!("{label} does not have the address {address}; see its Events"),
            ))
        } else if assigned.is_empty() {
            Some(Problem(Reason::AddressNotAssigned, format!("{label} has no address yet; see its Events")))
        } else {
            (!bindings.iter().all(is_forwarded))
                .then(|| Problem(Reason::Pending, format!("waiting for the ports of {label}")))
        };
        Ok((assigned, waiting))
    }
}
