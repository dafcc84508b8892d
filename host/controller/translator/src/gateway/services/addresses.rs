//! The addresses in the status of a Gateway.

use crate::translation::{Reason, Result, Setting, Translation};
use serde_json::{Value, json};

use super::{SERVICES, Services, name, read_service};
use crate::gateway::{
    claims::usable_addresses,
    conditions::Problem,
    objects::{GatewaySettings, items},
    ports::PortBinding,
};

const GATEWAY_ADDRESSES: Setting<Vec<String>> = Setting::new("gateway_addresses");

const MAX_ADDRESSES: usize = 16;

#[derive(Default)]
pub(crate) struct GatewayAddresses {
    pub(crate) assigned: Vec<Value>,
    /// Why the addresses do not reach the Gateway's listeners yet.
    pub(crate) waiting: Option<Problem>,
}

type AddressLookup = (Vec<String>, Option<Problem>);

impl GatewayAddresses {
    pub(crate) fn find(
        translation: &mut Translation,
        settings: &GatewaySettings,
        gateway: &str,
        requested: &[String],
    ) -> Result<Self> {
        let services = SERVICES.get(translation)?;
        let usable = usable_addresses(requested);
        let (assigned, mut waiting) = if settings.sharing.includes(gateway) {
            from_ingresses(translation, settings, usable)?
        } else if services.enabled {
            from_service(translation, settings, &services, gateway, usable)?
        } else if usable.is_empty() {
            (from_settings(translation, settings)?, None)
        } else {
            (usable.to_vec(), None)
        };
        if requested.len() > usable.len() {
            let message = "a Gateway can request only one IPv4 and one IPv6 address; shorten spec.addresses";
            waiting = Some(Problem::new(Reason::AddressNotUsable, message));
        }
        let entry = |address: &String| {
            let is_ip = address.contains(':') || address.chars().all(|c| c == '.' || c.is_ascii_digit());
            json!({ "type": if is_ip { "IPAddress" } else { "Hostname" }, "value": address })
        };
        Ok(Self {
            assigned: assigned.iter().take(MAX_ADDRESSES).map(entry).collect(),
            waiting,
        })
    }
}

fn from_settings(translation: &mut Translation, settings: &GatewaySettings) -> Result<Vec<String>> {
    let listed = GATEWAY_ADDRESSES.value(translation)?;
    let bound = settings
        .bind_address
        .iter()
        .filter(|address| !["", "*", "::", "0.0.0.0"].contains(&address.as_str()));
    Ok(if listed.is_empty() {
        bound.cloned().collect()
    } else {
        listed
    })
}

fn from_service(
    translation: &mut Translation,
    settings: &GatewaySettings,
    services: &Services,
    gateway: &str,
    requested: &[String],
) -> Result<AddressLookup> {
    let name = name(translation, settings, gateway)?;
    let bindings = PortBinding::usable(translation, gateway)?;
    let service = read_service(translation, &settings.namespace, &name)?;
    let balancers = items(&service["status"]["loadBalancer"]["ingress"]);
    let assigned = if services.kind_for(&service) == "LoadBalancer" {
        texts(
            ["ip", "hostname"]
                .iter()
                .flat_map(|field| balancers.iter().map(move |entry| &entry[field])),
        )
    } else {
        texts(items(&service["spec"]["clusterIPs"]))
    };
    let is_forwarded = |binding: &PortBinding| {
        items(&service["spec"]["ports"])
            .iter()
            .any(|service_port| service_port["targetPort"].as_u64() == binding.bind_port)
    };
    let label = format!("Service {}/{name}", settings.namespace);
    let waiting = if let Some(address) = first_missing(requested, &assigned) {
        let hint = if requested.len() > 1 {
            ", and request both with the load balancer's annotation"
        } else {
            ""
        };
        Some(Problem(
            Reason::AddressNotUsable,
            format!("{label} does not have the address {address}; see its Events{hint}"),
        ))
    } else if assigned.is_empty() {
        Some(Problem(
            Reason::AddressNotAssigned,
            format!("{label} has no address yet; see its Events"),
        ))
    } else {
        (!bindings.iter().all(is_forwarded))
            .then(|| Problem(Reason::Pending, format!("waiting for the ports of {label}")))
    };
    Ok((assigned, waiting))
}

/// Returns the addresses that the controller writes to the status of Ingresses.
fn from_ingresses(
    translation: &mut Translation,
    settings: &GatewaySettings,
    requested: &[String],
) -> Result<AddressLookup> {
    let status = &settings.sharing.ingress_status;
    let mut assigned = texts(items(&status["addresses"]));
    let mut waiting = None;
    if let Some(name) = status["publishService"]["name"].as_str() {
        let namespace = status["publishService"]["namespace"]
            .as_str()
            .unwrap_or(&settings.namespace);
        assigned.extend(published(&read_service(translation, namespace, name)?));
        let message = format!("Service {namespace}/{name} of the Ingresses has no address yet; see its Events");
        waiting = assigned
            .is_empty()
            .then_some(Problem(Reason::AddressNotAssigned, message));
    } else if assigned.is_empty() {
        assigned = from_settings(translation, settings)?;
    }
    assigned.sort();
    assigned.dedup();
    let unusable = first_missing(requested, &assigned).map(|address| {
        let message =
            format!("a shared Gateway has the addresses of the Ingresses; remove {address} from spec.addresses");
        Problem(Reason::AddressNotUsable, message)
    });
    Ok((assigned, waiting.or(unusable)))
}

/// Returns the load balancer's addresses, or else the external IPs, or else the cluster IPs of a Service of another type.
fn published(service: &Value) -> Vec<String> {
    let spec = &service["spec"];
    let balancers = items(&service["status"]["loadBalancer"]["ingress"]);
    let choices = [
        texts(
            balancers
                .iter()
                .map(|entry| entry.get("ip").filter(|ip| *ip != "").unwrap_or(&entry["hostname"])),
        ),
        texts(items(&spec["externalIPs"])),
        texts(
            items(&spec["clusterIPs"])
                .iter()
                .filter(|ip| spec["type"] != "LoadBalancer" && *ip != "None"),
        ),
    ];
    choices
        .into_iter()
        .find(|choice| !choice.is_empty())
        .unwrap_or_default()
}

/// Compares IP addresses by value, because an IPv6 address has several spellings.
fn first_missing<'a>(requested: &'a [String], assigned: &[String]) -> Option<&'a String> {
    let parsed = |text: &str| text.parse::<std::net::IpAddr>().map_err(|_| text.to_owned());
    requested
        .iter()
        .find(|address| assigned.iter().all(|other| parsed(other) != parsed(address)))
}

fn texts<'a>(values: impl IntoIterator<Item = &'a Value>) -> Vec<String> {
    values
        .into_iter()
        .filter_map(Value::as_str)
        .filter(|address| !address.is_empty())
        .map(str::to_owned)
        .collect()
}
