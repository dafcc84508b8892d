//! The text that follows an import: what becomes public, and the commands that run the result.

use haptic_api::PortProtocol;
use haptic_store::VALUES_FILE;

use super::{exposure::Port, import::Import, secrets};

pub(super) fn describe(import: &Import, directory: &str, namespace: &str) -> String {
    let values = format!("{directory}/{VALUES_FILE}");
    let mut lines = vec![String::new()];
    lines.extend(exposure(&import.ports));
    lines.push(format!(
        "To follow a Service, replace a backend's `server` lines in {values} with:"
    ));
    lines.push(r#"  {{ service_servers("NAMESPACE/NAME", PORT, "check") }}"#.to_owned());
    if import.has_fixed_names {
        lines.push(
            "Without `resolvers`, a server's host name is resolved only at a reload, and it is down if that fails."
                .into(),
        );
    }
    lines.push(format!(
        "Run it on this machine:\n  haptic validate {directory}\n  haptic run {directory}"
    ));
    if !import.variables.is_empty() {
        lines.push(format!(
            "  It needs these variables: {}",
            haptic_util::join(import.variables.keys(), ", ")
        ));
    }
    lines.push("Or in a cluster, with the CRDs and $REGISTRY of `haptic docs install`:".to_owned());
    if secrets::has_secrets(import) {
        lines.push(format!(
            "  kubectl create namespace {namespace} --dry-run=client --output yaml | kubectl apply -f -"
        ));
        lines.push(format!(
            "  kubectl apply --server-side -f {directory}/{}",
            secrets::FILE
        ));
    }
    lines.push(format!(
        "  helm upgrade --install haptic charts/haptic --namespace {namespace} --create-namespace --values {values} \
         --set imageRegistry=\"$REGISTRY\" --wait"
    ));
    lines.push("The same helm command applies every later change.".to_owned());
    let mut certificates = import.files.secrets.key_pairs.keys().peekable();
    if let Some(first) = certificates.peek().copied() {
        let names = haptic_util::join(certificates, ", ");
        lines.push(format!(
            "Renewals of the original certificates no longer apply. Renew their TLS Secrets ({names}) instead:"
        ));
        lines.push(format!(
            "  kubectl --namespace {namespace} create secret tls {first} --cert tls.crt --key tls.key --dry-run=client \
             --output yaml | kubectl apply --server-side --force-conflicts -f -"
        ));
    }
    lines.push("See `haptic docs own-configuration`.\n".to_owned());
    lines.join("\n")
}

fn exposure(ports: &[Port]) -> Vec<String> {
    let (public, internal): (Vec<_>, Vec<_>) = ports.iter().partition(|port| port.internal_because.is_none());
    let mut lines = Vec::new();
    if !public.is_empty() {
        lines.push("In a cluster, these ports become PUBLIC, on a Service of type LoadBalancer:".to_owned());
        lines.extend(public.into_iter().map(describe_port));
    }
    if !internal.is_empty() {
        lines.push("These ports stay off the Service, until you remove `internal` in haproxy.extraPorts:".to_owned());
        lines.extend(internal.into_iter().map(describe_port));
    }
    lines
}

fn describe_port(
    Port {
        port,
        protocol,
        section,
        internal_because,
        management,
    }: &Port,
) -> String {
    let protocol = if *protocol == PortProtocol::Tcp { "TCP" } else { "UDP" };
    let management = management.map_or_default(|what| format!(", with {what}"));
    let reason = internal_because.map_or_default(|reason| format!(" ({reason})"));
    format!("  {port}/{protocol}: {section}{management}{reason}")
}
