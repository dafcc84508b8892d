//! The URLs of authentication services and mirrors. They may have variables, so a URL library cannot parse them.

use crate::translation::{Finding, Translation};
use route_model::{Destination, regex, text};

#[derive(Default)]
pub(crate) struct Url {
    pub(super) scheme: String,
    /// The destination through DNS.
    pub(crate) remote: Destination,
    /// The Service that the name may belong to, as `NAMESPACE/NAME`.
    pub(crate) service: Option<String>,
    pub(crate) name_kind: NameKind,
}

/// The form of a URL's host name.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum NameKind {
    /// It is inside the cluster only if a Service has that short name.
    #[default]
    Other,
    /// `SERVICE.NAMESPACE.svc`
    Service,
    /// `POD.SERVICE.NAMESPACE.svc`
    PodOfService,
    /// `ADDRESS.NAMESPACE.pod`
    PodAddress,
}

/// Parses the URL of an option. `hosts` are the names that `$host` may stand for.
pub(crate) fn read(
    option: &str,
    text: &str,
    namespace: &str,
    hosts: &[String],
    cluster_domain: &str,
) -> Result<Url, Finding> {
    let Some((scheme, mut remote)) = parse(text) else {
        let shown = regex!("//[^/]*@").replace_all(text, "//***@");
        let shown = regex!(r"\?.+").replace(&shown, "?***");
        let expected = "http:// or https://, then a DNS name, an address or $host, and a path";
        return Err(Finding::invalid(
            format!("the {option} `{shown}` is invalid; expected {expected}"),
            "fix the annotation",
        ));
    };
    let name = remote.name.clone().unwrap_or_default();
    let domain = format!(".{cluster_domain}");
    let is_unsafe = |host: &String| host.is_empty() || [".svc", ".pod", &domain].iter().any(|end| host.ends_with(end));
    if name == "$host" && hosts.iter().any(is_unsafe) {
        let problem = "the Ingress has a rule without a host or for a name inside the cluster";
        let hint = "write the host name into the URL; otherwise clients could choose the server";
        return Err(Finding::invalid(
            format!("the {option} uses $host, but {problem}"),
            hint,
        ));
    }
    let mut url = Url {
        scheme,
        ..Url::default()
    };
    let labels: Vec<&str> = name.strip_suffix(&domain).unwrap_or(&name).split('.').collect();
    url.service = if let [ref pod @ .., service, namespace, kind @ ("svc" | "pod")] = labels[..] {
        url.name_kind = match (kind, pod) {
            ("pod", _) => NameKind::PodAddress,
            (_, []) => NameKind::Service,
            _ => NameKind::PodOfService,
        };
        Some(format!("{namespace}/{service}"))
    } else {
        let (service, namespace) = name.split_once('.').unwrap_or((&name, namespace));
        (!namespace.contains('.')).then(|| format!("{namespace}/{service}"))
    };
    if name.rsplit_once('.').is_some_and(|(_, last)| last == "svc") {
        remote.name = Some(name + &domain);
    }
    Ok(Url { remote, ..url })
}

impl Url {
    /// Returns the host name as it is written, without a port or a final dot.
    pub(super) fn written_name(&self) -> String {
        let name = self.remote.host.split(':').next().unwrap_or_default();
        name.trim_matches('.').to_ascii_lowercase()
    }
}

/// Records the host and path of an authentication URL. If that URL leads back to HAProxy, the headers that describe the
/// original request are passed on, but only to a route in `namespace`. An empty namespace means any.
pub(crate) fn mark_auth_endpoint(
    translation: &mut Translation,
    namespace: &str,
    destination: &Destination,
    hosts: &[String],
) {
    let path = text::word_prefix(&destination.path, "/._~-");
    let names = if destination.name.as_deref() == Some("$host") {
        hosts
    } else {
        destination.name.as_slice()
    };
    for name in names.iter().filter(|name| text::is_host(name) && path.len() <= 256) {
        translation.guard_entry(
            "auth-endpoints.map",
            &format!("{namespace}|{name}/{}", path.trim_start_matches('/')),
            "true",
        );
    }
}

fn parse(url: &str) -> Option<(String, Destination)> {
    let syntax = regex!(concat!(
        r"^(https?)://(\$\{?(?:http_host|best_http_host|host|server_name)\b\}?|[\w.-]+|\[[0-9A-Fa-f:]+\])",
        r"(:[0-9]{1,5}|)((?:[/?]|\$\{?(?:request_)?uri\b).*|)$"
    ));
    let (_, [scheme, host, port, path]) = syntax.captures(url)?.extract();
    let (backend, default_port) = if scheme == "https" {
        ("haptic-remote-tls", "443")
    } else {
        ("haptic-remote", "80")
    };
    let (host, name) = if host.starts_with('$') {
        ("${host}", "$host")
    } else {
        (host, host.trim_matches(['[', ']', '.']))
    };
    let name = name.to_ascii_lowercase();
    let is_address = name.contains(':') || name.chars().all(|c| c == '.' || c.is_ascii_digit());
    let destination = Destination {
        backend: backend.to_owned(),
        host: [host, port].concat(),
        path: path.to_owned(),
        port: port
            .get(1..)
            .unwrap_or(default_port)
            .parse()
            .ok()
            .filter(|port| (1..=65_535).contains(port))?,
        address: if name == "localhost" {
            Some("127.0.0.1".to_owned())
        } else {
            is_address.then(|| name.clone())
        },
        name: Some(name),
        body: None,
    };
    Some((scheme.to_owned(), destination))
}
