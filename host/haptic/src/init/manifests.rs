//! Writes the manifests and the chart values for an imported haproxy.cfg.

use std::{collections::BTreeMap, fmt::Write as _};

use serde_json::{Map, Value, json};

use super::import::Import;

/// The name of the library, of its directory and of the Secret.
pub(super) const NAME: &str = "haproxy";
pub(super) const SECRETS_FILE: &str = "secrets.yaml";
const SERVERS_LIBRARY: &str = "service-servers";
/// The tag shares the first line, so that all lines keep their numbers.
const IMPORT: &str = r#"{% from "service-servers" import service_servers +%}"#;

/// Returns the content of each file by its path.
pub(super) fn files(import: &Import, namespace: &str) -> anyhow::Result<BTreeMap<String, String>> {
    let in_library = import.files.templates.iter().map(|(path, text)| (format!("{NAME}/{path}"), text.clone()));
    let mut files: BTreeMap<_, _> = in_library.collect();
    files.insert(format!("{NAME}/haproxy.cfg.j2"), format!("{IMPORT}{}", import.template));
    let mut documents = vec![
        (format!("{NAME}/library.haptic.yaml"), object("HAProxyTemplateLibrary", NAME, &library(import))),
        ("config.yaml".to_owned(), object("HAProxyTemplateConfig", "main", &config(import))),
        ("helm/values.yaml".to_owned(), values(import, namespace)),
    ];
    let data = secret_data(import);
    if !data.is_empty() {
        let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": NAME }, "stringData": data });
        documents.push((SECRETS_FILE.to_owned(), secret));
        files.insert(".gitignore".to_owned(), format!("/{SECRETS_FILE}\n"));
    }
    for (path, document) in documents {
        files.insert(path, serde_norway::to_string(&document)?);
    }
    files.insert("helm/.haptic-skip".to_owned(), "This directory has no manifests.\n".to_owned());
    Ok(files)
}

pub(super) fn next_steps(import: &Import, directory: &str, namespace: &str) -> String {
    let mut text = format!("\nRun it on this machine:\n  haptic validate {directory}\n  haptic run {directory}\n");
    if !import.variables.is_empty() {
        let _ = writeln!(text, "  It needs these variables: {}", haptic_util::join(import.variables.keys(), ", "));
    }
    let apply = format!("kubectl -n {namespace} apply --server-side -f");
    let _ = writeln!(text, "Or in a cluster that has the CRDs and the namespace (see `haptic docs install`):");
    if !secret_data(import).is_empty() {
        let _ = writeln!(text, "  {apply} {directory}/{SECRETS_FILE}");
    }
    let _ = writeln!(text, "  haptic library pack {directory}/{NAME} | {apply} -");
    let _ = writeln!(text, "  helm -n {namespace} install haptic charts/haptic --values {directory}/helm/values.yaml");
    let _ = writeln!(text, "To follow a Service, replace `server` lines in {directory}/{NAME}/haproxy.cfg.j2 with:");
    text.push_str("  {{ service_servers(\"NAMESPACE/NAME\", PORT, \"check\") }}\n");
    if import.has_fixed_names {
        text.push_str(
            "Without `resolvers`, a server's host name is resolved only at a reload, and it is down if that fails.\n",
        );
    }
    text + "See `haptic docs own-configuration`.\n"
}

fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec })
}

fn library(import: &Import) -> Value {
    let mut spec = json!({ "revision": "1", "requires": { "libraries": [SERVERS_LIBRARY] } });
    for name in import.files.templates.keys().filter_map(|path| path.strip_prefix("maps/")) {
        spec["maps"][name] = json!({ "ordered": true });
    }
    for name in &import.files.sensitive {
        spec["files"][name] = json!({ "sensitive": true });
    }
    spec
}

fn config(import: &Import) -> Value {
    let mut spec = json!({ "libraryRefs": [{ "name": NAME }] });
    if !import.files.secrets.is_empty() {
        spec["watchedResources"]["haproxy_secrets"] =
            json!({ "apiVersion": "v1", "resources": "secrets", "fieldSelector": format!("metadata.name={NAME}") });
    }
    for (name, value) in &import.variables {
        spec["haproxyPod"]["variables"][name] = if is_secret(name, value) { "example" } else { value }.into();
    }
    if !import.files.in_pod.is_empty() {
        spec["haproxyPod"]["files"] = import.files.in_pod.iter().map(|path| json!({ "path": path })).collect();
    }
    spec
}

fn values(import: &Import, namespace: &str) -> Value {
    let mut config = config(import);
    if let Some(watch) = config.pointer_mut("/watchedResources/haproxy_secrets") {
        watch["namespaces"] = json!([namespace]);
    }
    let port = |(port, protocol): &(u16, &str)| {
        (format!("{}-{port}", protocol.to_lowercase()), json!({ "port": port, "protocol": protocol }))
    };
    let variable = |(name, value): (&String, &String)| {
        if is_secret(name, value) {
            json!({ "name": name, "valueFrom": { "secretKeyRef": { "name": NAME, "key": name } } })
        } else {
            json!({ "name": name, "value": value })
        }
    };
    // Unlike a capability, this meets the `restricted` Pod Security Standard.
    let low_ports = json!({ "name": "net.ipv4.ip_unprivileged_port_start", "value": "0" });
    let off = json!({ "enabled": false });
    json!({
        "libraries": [SERVERS_LIBRARY],
        "config": config,
        "haproxy": {
            "ports": { "http": 0 },
            "extraPorts": import.ports.iter().map(port).collect::<Map<_, _>>(),
            "podSecurityContext": { "sysctls": import.has_privileged_port.then_some(low_ports).as_slice() },
            // Each pod has its own host name.
            "extraEnv": import.variables.iter().filter(|(name, _)| *name != "HOSTNAME").map(variable).collect::<Value>(),
            "service": { "enabled": !import.ports.is_empty() },
        },
        "ingressClass": { "create": false },
        "ingressStatus": { "fromService": false },
        "metrics": { "haproxy": off },
        "plugins": { "error-file": off },
        "webhook": off,
    })
}

fn secret_data(import: &Import) -> BTreeMap<&String, &String> {
    import.variables.iter().filter(|(name, value)| is_secret(name, value)).chain(&import.files.secrets).collect()
}

/// Guesses whether a variable holds a credential.
fn is_secret(name: &str, value: &str) -> bool {
    let name = name.to_uppercase();
    ["AUTH", "CRED", "KEY", "PASS", "PWD", "SECRET", "TOKEN"].iter().any(|part| name.contains(part))
        && !["ADDR", "ADDRESS", "HOST", "PORT", "SERVER", "TIMEOUT"].iter().any(|end| name.ends_with(end))
        && !(value.starts_with('/') && std::path::Path::new(value).exists())
}
