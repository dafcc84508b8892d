//! Writes the chart values for an imported configuration. They contain its templates, and standalone mode reads them too.

use std::fmt::Write as _;

use haptic_api::{PortProtocol, yaml};
use serde_json::{Map, Value, json};

use super::{
    exposure::Port,
    import::Import,
    secrets::{self, is_credential},
};

/// The size of the Secret in which Helm stores a release.
pub(super) const MAX_BYTES: usize = 1 << 20;

const HEADER: &str =
    "# The values of the Helm chart `haptic`. The commands `validate`, `diff` and `run` read this file too.\n";
const IMPORT: &str = "{% from \"service-servers\" import service_servers %}\n";

pub(super) fn write(import: &Import, namespace: &str) -> anyhow::Result<String> {
    let mut text = format!("{HEADER}config:\n  haproxyConfig:\n");
    write_template(&mut text, "    ", &format!("{IMPORT}{}", import.template))?;
    let mut current_field = "";
    for (path, template) in &import.files.templates {
        let (field, name) = path.split_once('/').unwrap_or_default();
        if field != current_field {
            writeln!(text, "  {field}:")?;
            current_field = field;
        }
        writeln!(text, "    {}:", yaml::write(&name)?.trim_end())?;
        if field == "maps" {
            text += "      ordered: true\n";
        } else if field == "files" && import.files.sensitive.iter().any(|sensitive| sensitive == name) {
            text += "      sensitive: true\n";
        }
        write_template(&mut text, "      ", template)?;
    }
    let settings = config_settings(import, namespace);
    if !settings.is_empty() {
        text += &indented("  ", &yaml::write(&settings)?);
    }
    Ok(text + &yaml::write(&chart_settings(import))?)
}

/// Writes the field `template` as a literal block. A serializer would quote any text that has a tab.
fn write_template(text: &mut String, indentation: &str, template: &str) -> anyhow::Result<()> {
    let is_special = |c: char| (c.is_control() && !matches!(c, '\t' | '\n')) || "\u{2028}\u{2029}\u{feff}".contains(c);
    if template.trim().is_empty() || template.contains(is_special) {
        *text += &indented(indentation, &yaml::write(&json!({ "template": template }))?);
        return Ok(());
    }
    let width = if template.starts_with(char::is_whitespace) {
        "2"
    } else {
        ""
    };
    let chomping = match template.strip_suffix('\n') {
        None => "-",
        Some(rest) if rest.ends_with(char::is_whitespace) => "+",
        Some(_) => "",
    };
    writeln!(text, "{indentation}template: |{width}{chomping}")?;
    *text += &indented(&format!("{indentation}  "), template);
    Ok(())
}

fn indented(indentation: &str, text: &str) -> String {
    text.lines()
        .flat_map(|line| [if line.is_empty() { "" } else { indentation }, line, "\n"])
        .collect()
}

/// Returns the fields of `config` besides the templates.
fn config_settings(import: &Import, namespace: &str) -> Map<String, Value> {
    let mut config = json!({});
    for (name, watch) in import.files.secrets.watches(namespace) {
        config["watchedResources"][name] = watch;
    }
    for (name, value) in &import.variables {
        config["haproxyPod"]["variables"][name] = if is_credential(import, name, value) {
            "example"
        } else {
            value
        }
        .into();
    }
    if !import.files.in_pod.is_empty() {
        config["haproxyPod"]["files"] = import.files.in_pod.iter().map(|path| json!({ "path": path })).collect();
    }
    config.as_object().cloned().unwrap_or_default()
}

fn chart_settings(import: &Import) -> Value {
    let mut haproxy = json!({
        "ports": { "http": 0 },
        "extraPorts": import.ports.iter().map(extra_port).collect::<Map<_, _>>(),
        // With `Cluster`, HAProxy would see a node's address instead of the client's.
        "service": { "type": "LoadBalancer", "spec": { "externalTrafficPolicy": "Local" } },
    });
    if import.sections.has_privileged_port {
        // Unlike a capability, this meets the `restricted` Pod Security Standard.
        haproxy["podSecurityContext"]["sysctls"] =
            json!([{ "name": "net.ipv4.ip_unprivileged_port_start", "value": "0" }]);
    }
    // Each pod has its own host name.
    let variables = import.variables.iter().filter(|(name, _)| *name != "HOSTNAME");
    let environment: Vec<_> = variables
        .map(|(name, value)| environment_variable(import, name, value))
        .collect();
    if !environment.is_empty() {
        haproxy["extraEnv"] = environment.into();
    }
    let off = json!({ "enabled": false });
    json!({
        "libraries": ["service-servers"],
        "haproxy": haproxy,
        "ingressClass": { "create": false },
        "ingressStatus": { "fromService": false },
        "metrics": { "haproxy": off },
        "plugins": { "error-file": off },
        "webhook": off,
    })
}

fn extra_port(
    &Port {
        port,
        protocol,
        internal_because,
        ..
    }: &Port,
) -> (String, Value) {
    let name = match (protocol, port) {
        // A default installation has these names, and an upgrade cannot rename a port.
        (PortProtocol::Tcp, 8080) => "http".to_owned(),
        (PortProtocol::Tcp, 8443) => "https".to_owned(),
        (PortProtocol::Tcp, _) => format!("tcp-{port}"),
        (PortProtocol::Udp, _) => format!("udp-{port}"),
    };
    let mut entry = json!({ "port": port, "protocol": protocol });
    if internal_because.is_some() {
        entry["internal"] = true.into();
    }
    (name, entry)
}

fn environment_variable(import: &Import, name: &str, value: &str) -> Value {
    if is_credential(import, name, value) {
        json!({ "name": name, "valueFrom": { "secretKeyRef": { "name": secrets::NAME, "key": name } } })
    } else {
        json!({ "name": name, "value": value })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_template_keeps_every_byte() -> anyhow::Result<()> {
        for template in [
            "",
            "\n",
            "a",
            "a\n",
            "a\n\n",
            "\ta\n b \n",
            "\n  a\n\n\tb",
            "a\n  \n",
            "a\u{85}b\n",
            "---\n# a\n",
        ] {
            let mut text = "file:\n".to_owned();
            write_template(&mut text, "  ", template)?;
            let read = haptic_store::parse_yaml(&format!("{text}next: 1\n"))?;
            assert_eq!(read["file"]["template"], template, "{text}");
        }
        Ok(())
    }
}
