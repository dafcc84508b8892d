//! The servers that the macro `service_servers` writes into an operator's own backend.

use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};

use super::{Backend, BackendInput, BackendKind, endpoints::Server};
use crate::{
    services::{EndpointSlice, PortReference, ServicePort, ServiceSpec},
    translation::{Finding, Parsed, Reason, Result, Translation},
};

/// The name of the disabled placeholder server for a Service without endpoints. It lets HAProxy validate the server
/// options.
const PLACEHOLDER: &str = "no-endpoints";
/// The server keywords whose value HAProxy requires to be unique.
const UNIQUE_KEYWORDS: [&str; 2] = ["id", "guid"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ServersCall {
    namespace: String,
    name: String,
    port: PortReference,
    options: String,
    /// The pods that keep their sessions and get no new ones.
    drained: Vec<String>,
    service: Parsed<Option<ServiceSpec>>,
    slices: Parsed<Vec<EndpointSlice>>,
}

/// The arguments of the function `server`.
#[derive(Serialize)]
pub(crate) struct PodServer {
    name: String,
    address: String,
    port: i64,
    is_disabled: bool,
    options: String,
}

pub(crate) fn list(translation: &mut Translation, call: ServersCall) -> Result<Vec<PodServer>> {
    let ServersCall {
        namespace,
        name,
        port,
        options,
        drained,
        service,
        slices,
    } = call;
    let service = service.0?;
    let port = match &service {
        Some(service) => find_port(translation, &format!("{namespace}/{name}"), service, port),
        None => Some(port),
    };
    let mut endpoints = Vec::new();
    if let Some(port) = port {
        let backend = Backend {
            namespace,
            service: name,
            port,
            kind: BackendKind::Tcp,
            ..Backend::default()
        };
        let mut input = BackendInput {
            backend,
            service,
            slices: slices.0?,
            haproxy: translation.host.haproxy_version()?,
            topology_mode: None,
            own_rules: String::new(),
            use_app_protocol: false,
        };
        endpoints = super::resolve(translation, &mut input)?.servers;
    }
    let mut servers = one_for_each_pod(endpoints);
    let options = shared_options(translation, options, servers.len());
    let mut unknown: HashSet<_> = drained.iter().collect();
    for server in &mut servers {
        server.options = if unknown.remove(&server.name) {
            format!("{options} weight 0")
        } else {
            options.clone()
        };
    }
    for pod in drained.iter().filter(|pod| unknown.contains(pod)) {
        let message = format!("`drained` names `{pod}`, which is not a pod of the Service");
        translation.warn(&Finding::warning(
            Reason::UnresolvedReference,
            message,
            "correct the name, or remove it",
        ));
    }
    if servers.is_empty() {
        let name = PLACEHOLDER.to_owned();
        servers.push(PodServer {
            name,
            address: "127.0.0.1".to_owned(),
            port: 1,
            is_disabled: true,
            options,
        });
    }
    Ok(servers)
}

/// Returns the name or number by which the Service has the port. A number may be written as text.
fn find_port(
    translation: &mut Translation,
    label: &str,
    service: &ServiceSpec,
    wanted: PortReference,
) -> Option<PortReference> {
    let ports: Vec<_> = service.tcp_ports().collect();
    if service.is_external() || ports.iter().any(|port| port.is(&wanted)) {
        return Some(wanted);
    }
    let wanted = wanted.to_string();
    if let Some(port) = ports.iter().find(|port| port.port.to_string() == wanted) {
        return Some(PortReference::Number(port.port));
    }

    let choices: Vec<_> = ports.into_iter().map(describe).collect();
    let hint = if choices.is_empty() {
        "give the Service a TCP port; until then clients get 503".to_owned()
    } else {
        format!(
            "use one of its ports: {}; until then clients get 503",
            choices.join(", ")
        )
    };
    let message = format!("Service {label} has no port {wanted} for TCP");
    translation.warn(&Finding::warning(Reason::UnresolvedReference, message, &hint));
    None
}

fn describe(port: &ServicePort) -> String {
    let mut text = port.port.to_string();
    if !port.name.is_empty() {
        text += &format!(" or \"{}\"", port.name);
    }
    if ![PortReference::Missing, PortReference::Number(port.port)].contains(&port.target_port) {
        text += &format!(" (target port {})", port.target_port);
    }
    text
}

/// A pod can be in several EndpointSlices. Its first endpoint that is not disabled counts.
fn one_for_each_pod(endpoints: Vec<Server>) -> Vec<PodServer> {
    let mut servers: Vec<PodServer> = Vec::new();
    let mut positions = HashMap::new();
    for endpoint in endpoints {
        let position = *positions.entry(endpoint.name.clone()).or_insert(servers.len());
        let server = PodServer {
            name: endpoint.name,
            address: endpoint.address,
            port: endpoint.port,
            is_disabled: endpoint.is_disabled,
            options: String::new(),
        };
        match servers.get_mut(position) {
            Some(known) if known.is_disabled && !server.is_disabled => *known = server,
            Some(_) => {}
            None => servers.push(server),
        }
    }
    servers
}

/// Reports the options that identify one server, and removes those with which HAProxy would reject several.
fn shared_options(translation: &mut Translation, options: String, pod_count: usize) -> String {
    let mut words: Vec<_> = options.split_whitespace().collect();
    if words.contains(&"cookie") {
        let message = "the option `cookie` gives every pod the same value, so only the first pod keeps its sessions";
        let hint = "remove `cookie` and its value from the options; each pod then gets its own";
        translation.warn(&Finding::warning(Reason::InvalidValue, message, hint));
    }
    let word_count = words.len();
    for keyword in UNIQUE_KEYWORDS {
        let Some(position) = words.windows(2).position(|pair| pair[0] == keyword) else {
            continue;
        };
        let message = format!("the option `{keyword}` must be unique, so it is skipped while there are several pods");
        translation.warn(&Finding::warning(
            Reason::InvalidValue,
            message,
            "remove it from the options",
        ));
        if pod_count > 1 {
            words.drain(position..position + 2);
        }
    }
    if words.len() == word_count {
        options
    } else {
        words.join(" ")
    }
}
