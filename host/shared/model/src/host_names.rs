//! The host names that HAProxy resolves while it parses a configuration.
//!
//! A failure is fatal for all of them, except for the servers of backends. A render therefore writes the name of a log
//! server or the like as the default of a variable, which the agent sets to the name's last known address.

use std::ops::Range;

/// The start of a reference to such a variable.
const REFERENCE: &str = "\"${HAPTIC_HOST_";

/// Returns the index of the word with the address of a log server, name server, mailer or peer.
pub fn destination(section: &str, keyword: &str) -> Option<usize> {
    match (section, keyword) {
        (_, "log") => Some(1),
        (_, "nameserver" | "mailer" | "peer") | ("peers" | "ring", "server") => Some(2),
        _ => None,
    }
}

/// Finds the host name in an address such as `udp@logs.example:514`.
pub fn find(address: &str) -> Option<Range<usize>> {
    let (prefix, rest) = address.split_once('@').unwrap_or(("ip", address));
    let family = prefix.rsplit('+').next()?.trim_end_matches(['4', '6']);
    let host = rest.rsplit_once(':').map_or(rest, |(host, _)| host);
    let is_name = matches!(family, "ip" | "ipv" | "tcp" | "mptcp" | "udp" | "quic")
        && !matches!(address, "global" | "stdout" | "stderr")
        && host.bytes().any(|byte| byte.is_ascii_alphabetic())
        && host
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
    let start = address.len() - rest.len();
    is_name.then(|| start..start + host.len())
}

/// Returns the name of a host's variable. Different hosts have different variables.
pub fn variable(host: &str) -> String {
    format!(
        "HAPTIC_HOST_{}",
        host.replace('_', "_5F").replace('-', "_2D").replace('.', "_2E")
    )
}

/// Returns the text that expands to a host's address under an agent, and to its name elsewhere.
pub fn reference(host: &str) -> String {
    format!("\"${{{}-{host}}}\"", variable(host))
}

/// Returns the hosts of the references in a text.
pub fn referenced(text: &str) -> impl Iterator<Item = &str> {
    let hosts = text
        .split(REFERENCE)
        .skip(1)
        .filter_map(|rest| Some(rest.split_once('}')?.0.split_once('-')?.1));
    hosts.filter(|host| find(host) == Some(0..host.len()))
}

/// Returns a text as its template has it, with names instead of references.
pub fn as_written(text: &str) -> String {
    referenced(text).fold(text.to_owned(), |text, host| text.replace(&reference(host), host))
}
