//! The URLs of authentication services and mirrors. They may have variables, so a URL library cannot parse them.

use route_model::{Destination, regex};
use serde::{Deserialize, Serialize};

use crate::finding::Finding;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Input {
    option: String,
    url: String,
    namespace: String,
    /// The hosts that `$host` may stand for.
    hosts: Vec<String>,
    cluster_domain: String,
}

#[derive(Default, Serialize)]
pub(crate) struct Url {
    scheme: String,
    /// The destination through DNS, or `None` if the URL is invalid.
    remote: Option<Destination>,
    /// The Service that the name may belong to, as `NAMESPACE/NAME`.
    service: Option<String>,
    /// Whether the name is inside the cluster even if that Service does not exist.
    is_internal: bool,
    /// Whether the name is that of one pod.
    is_pod: bool,
    findings: Vec<Finding>,
}

pub(crate) fn read(input: Input) -> Result<Url, String> {
    let invalid = |message, hint| Ok(Url { findings: vec![Finding::invalid(message, hint)], ..Url::default() });
    let Some((scheme, mut remote)) = parse(&input.url) else {
        let shown = regex!("//[^/]*@").replace_all(&input.url, "//***@");
        let expected = "http:// or https://, then a DNS name, an address or $host, and a path";
        return invalid(
            format!("the {} `{shown}` is invalid; expected {expected}", input.option),
            "fix the annotation",
        );
    };
    let (name, domain) = (remote.name.clone().unwrap_or_default(), format!(".{}", input.cluster_domain));
    let is_unsafe = |host: &String| host.is_empty() || [".svc", ".pod", &domain].iter().any(|end| host.ends_with(end));
    if name == "$host" && input.hosts.iter().any(is_unsafe) {
        let problem = "the Ingress has a rule without a host or for a name inside the cluster";
        let hint = "write the host name into the URL; otherwise clients could choose the server";
        return invalid(format!("the {} uses $host, but {problem}", input.option), hint);
    }
    let mut url = Url { scheme, ..Url::default() };
    let labels: Vec<&str> = name.strip_suffix(&domain).unwrap_or(&name).split('.').collect();
    url.service = if let [ref pod @ .., service, namespace, kind @ ("svc" | "pod")] = labels[..] {
        (url.is_internal, url.is_pod) = (true, kind == "pod" || !pod.is_empty());
        Some(format!("{namespace}/{service}"))
    } else {
        let (service, namespace) = name.split_once('.').unwrap_or((&name, &input.namespace));
        (!namespace.contains('.')).then(|| format!("{namespace}/{service}"))
    };
    if name.rsplit_once('.').is_some_and(|(_, last)| last == "svc") {
        remote.name = Some(name + &domain);
    }
    Ok(Url { remote: Some(remote), ..url })
}

fn parse(url: &str) -> Option<(String, Destination)> {
    let syntax = regex!(concat!(
        r"^(https?)://(\$\{?(?:http_host|best_http_host|host|server_name)\b\}?|[\w.-]+|\[[0-9A-Fa-f:]+\])",
        r"(:[0-9]{1,5}|)((?:[/?]|\$\{?(?:request_)?uri\b).*|)$"
    ));
    let (_, [scheme, host, port, path]) = syntax.captures(url)?.extract();
    let (backend, default_port) =
        if scheme == "https" { ("haptic-remote-tls", "443") } else { ("haptic-remote", "80") };
    let (host, name) =
        if host.starts_with('$') { ("${host}", "$host") } else { (host, host.trim_matches(['[', ']', '.'])) };
    let name = name.to_ascii_lowercase();
    let is_address = name.contains(':') || name.chars().all(|c| c == '.' || c.is_ascii_digit());
    let destination = Destination {
        backend: backend.to_owned(),
        host: [host, port].concat(),
        path: path.to_owned(),
        port: port.get(1..).unwrap_or(default_port).parse().ok().filter(|port| (1..=65_535).contains(port))?,
        address: if name == "localhost" { Some("127.0.0.1".to_owned()) } else { is_address.then(|| name.clone()) },
        name: Some(name),
        body: None,
    };
    Some((scheme.to_owned(), destination))
}
