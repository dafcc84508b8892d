//! Translates a controller's ConfigMap of TCP services.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::converted::Converted;
use crate::objects::split_name;

/// The ports on which the chart's HAProxy pods already listen.
const POD_PORTS: [u16; 5] = [5555, 5557, 8080, 8404, 8443];

/// Returns the setting `tcp_services`. With `accepts_proxy`, all of haptic's ports will expect a PROXY header.
pub(super) fn convert(entries: &BTreeMap<String, String>, accepts_proxy: bool) -> Converted {
    let mut converted = Converted::default();
    let mut taken: Vec<u16> = entries
        .keys()
        .filter_map(|port| port.parse().ok())
        .chain(POD_PORTS)
        .collect();
    for (key, target) in entries {
        match parse(key, target, accepts_proxy, &mut taken) {
            Ok(service) => converted.value[format!("tcp-{key}")] = service,
            Err(problem) => converted
                .skipped
                .push(format!("The entry {key} is skipped, because {problem}.")),
        }
    }
    converted
}

/// Parses an entry of the form `PORT: NAMESPACE/SERVICE:PORT[:PROXY[:PROXY]]`.
fn parse(key: &str, target: &str, accepts_proxy: bool, taken: &mut Vec<u16>) -> Result<Value, &'static str> {
    const INVALID: &str = "it is not of the form PORT: NAMESPACE/SERVICE:PORT";
    let public: u16 = key
        .parse()
        .ok()
        .filter(|port| ![0, 80, 443].contains(port))
        .ok_or(INVALID)?;
    let parts: Vec<&str> = target.trim().split(':').collect();
    let [service, service_port, options @ ..] = parts.as_slice() else {
        return Err(INVALID);
    };
    let (namespace, service) = split_name(service).ok_or(INVALID)?;

    if options.iter().any(|option| !["", "PROXY"].contains(option)) {
        return Err("it has an option for TLS, checks or PROXY version 2; use a Gateway");
    }
    if (options.first() == Some(&"PROXY")) != accepts_proxy {
        return Err(
            "proxy_protocol_sources applies to all ports; let the load balancer send a PROXY header to all or to none",
        );
    }

    // HAProxy runs unprivileged, so the Service maps a low port to a high one.
    let port = if public < 1024 || POD_PORTS.contains(&public) {
        (10000 + public..=u16::MAX)
            .find(|port| !taken.contains(port))
            .ok_or(INVALID)?
    } else {
        public
    };
    taken.push(port);

    let service_port = service_port
        .parse::<u16>()
        .map_or_else(|_| json!(service_port), Value::from);
    Ok(json!({
        "port": port, "namespace": namespace, "service": service, "service_port": service_port,
        "send_proxy": options.get(1) == Some(&"PROXY"),
    }))
}

/// Turns the setting `tcp_services` into the chart value `haproxy.tcpServices`.
pub(super) fn chart_value(services: &Value) -> Value {
    let mut chart = json!({});
    for (name, service) in services.as_object().into_iter().flatten() {
        let backend =
            json!({ "namespace": service["namespace"], "name": service["service"], "port": service["service_port"] });
        chart[name] = json!({ "port": service["port"], "backend": backend, "sendProxy": service["send_proxy"] });
        let public = name.strip_prefix("tcp-").and_then(|port| port.parse::<u16>().ok());
        if let Some(port) = public.filter(|port| service["port"] != *port) {
            chart[name]["servicePort"] = port.into();
        }
    }
    chart
}
