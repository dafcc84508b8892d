//! Passes `spec.haproxyPod` to the configuration checks, as a file of each render.

use haptic_api::{HAProxyPod, PodPort, PortProtocol};
use haptic_haproxy::config_check::{PodContents, PodPorts};
use haptic_render::{FileTemplate, Template};

/// Returns the name and the template of the file. `config` names the object that has the declarations.
pub(crate) fn declarations_file(config: &str, pod: HAProxyPod) -> (String, FileTemplate) {
    let HAProxyPod {
        files,
        variables,
        ports,
    } = pod;
    let files = files.into_iter().map(|file| (file.path, file.stand_in)).collect();
    let contents = PodContents {
        files,
        variables,
        ports: ports.map(by_protocol),
    };
    let json = serde_json::to_string(&contents).expect("all keys are strings");
    // These sequences occur only in strings, where Jinja must not see them.
    let text = json
        .replace("{{", r"\u007b\u007b")
        .replace("{%", r"\u007b%")
        .replace("{#", r"\u007b#");
    let template = Template {
        name: format!("{config}, haproxyPod").into(),
        source: text.into(),
    };
    let name = PodContents::PATH.trim_start_matches("general/").to_owned();
    (
        name,
        FileTemplate {
            template,
            reload_on_change: false,
            sensitive: false,
        },
    )
}

fn by_protocol(declared: Vec<PodPort>) -> PodPorts {
    let mut ports = PodPorts::default();
    for PodPort { port, protocol } in declared {
        match protocol {
            PortProtocol::Tcp => ports.tcp.insert(port),
            PortProtocol::Udp => ports.udp.insert(port),
        };
    }
    ports
}
