//! The servers that the macro `service_servers` writes into an operator's own backend.

use crate::translation::{Finding, Reason, Result, Translation, to_text};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Backend, BackendInput, BackendKind, ServicePort, ServiceSpec,
    endpoints::{Server, Slice},
    rules::HaproxyVersion,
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
    /// The name or the number of the port.
    port: Value,
    options: String,
    /// The pods that keep their sessions and get no new ones.
    drained: Vec<String>,
    service: Option<ServiceSpec>,
    slices: Vec<Slice>,
    haproxy: HaproxyVersion,
}

/// The arguments of the function `server`.
#[derive(Serialize)]
pub(crate) struct PodServer {
    name: String,
    address: String,
    port: Value,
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
        haproxy,
    } = call;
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
            slices,
            haproxy,
            topology_mode: Value::Null,
            own_rules: String::new(),
            use_app_protocol: false,
        };
        endpoints = super::resolve(translation, &mut input)?.servers;
    }
    translation.spend_comparisons(endpoints.len(), endpoints.len() + drained.len())?;
    let mut servers = one_for_each_pod(endpoints);
    let options = shared_options(translation, options, servers.len());
    for server in &mut servers {
        let is_drained = drained.contains(&server.name);
        server.options = if is_drained {
            format!("{options} weight 0")
        } else {
            options.clone()
        };
    }
    for pod in drained
        .iter()
        .filter(|pod| servers.iter().all(|server| server.name != **pod))
    {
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
            port: 1.into(),
            is_disabled: true,
            options,
        });
    }
    Ok(servers)
}

/// Returns the name or number by which the Service has the port. A number may be written as text.
fn find_port(translation: &mut Translation, label: &str, service: &ServiceSpec, wanted: Value) -> Option<Value> {
    let is_tcp = |port: &&ServicePort| port.protocol != "UDP" && port.protocol != "SCTP";
    let ports: Vec<_> = service.ports.iter().flatten().filter(is_tcp).collect();
    if service.external_host().is_some() || ports.iter().any(|port| wanted.is_string() && port.name == wanted) {
        return Some(wanted);
    }
    let wanted = to_text(&wanted);
    if let Some(port) = ports.iter().find(|port| to_text(&port.port) == wanted) {
        return Some(port.port.clone());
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
    let mut text = to_text(&port.port);
    if let Some(name) = port.name.as_str().filter(|name| !name.is_empty()) {
        text += &format!(" or \"{name}\"");
    }
    if !port.target_port.is_null() && port.target_port != port.port {
        text += &format!(" (target port {})", to_text(&port.target_port));
    }
    text
}

/// A pod can be in several EndpointSlices. Its first endpoint that is not disabled counts.
fn one_for_each_pod(endpoints: Vec<Server>) -> Vec<PodServer> {
    let mut servers: Vec<PodServer> = Vec::new();
    for Server(name, address, port, is_disabled, ..) in endpoints {
        let server = PodServer {
            name,
            address,
            port,
            is_disabled,
            options: String::new(),
        };
        match servers.iter_mut().find(|known| known.name == server.name) {
            Some(known) if known.is_disabled && !is_disabled => *known = server,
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
