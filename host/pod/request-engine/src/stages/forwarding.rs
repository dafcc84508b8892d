//! The stage that replaces the forwarding headers, which are untrusted if they come from a client.

use super::StageRun;
use crate::{Field, Forwarding, headers::split_port};

/// The names that are removed in exactly this spelling. CGI-style servers treat `_` as `-`.
const REMOVED_NAMES: [&[u8]; 10] = [
    b"forwarded",
    b"proxy",
    b"x-real-ip",
    b"x-real_ip",
    b"x_real-ip",
    b"x_real_ip",
    b"x-scheme",
    b"x_scheme",
    b"x-original-forwarded-for",
    b"x_original-forwarded-for",
];

impl StageRun<'_, '_> {
    pub(super) fn replace_forwarding_headers(&mut self) {
        let headers = &mut self.request.headers;
        let variables = &mut self.request.variables;
        let trusted_names = self
            .settings
            .trusted_proxy_headers
            .iter()
            .filter(|_| variables.is_from_trusted_proxy);
        let kept: Vec<Field> = trusted_names
            .filter_map(|name| Some((name.as_bytes().to_vec(), headers.last(name)?.to_vec())))
            .collect();
        if headers.iter().any(|(name, _)| is_forwarding_header(name)) {
            variables.sent_forwarding = Forwarding::encode(headers);
            headers.remove_where(is_forwarding_header);
        }

        let host = headers.items("host").next().unwrap_or_default().to_vec();
        // The pod's own port is not the one that the client has used.
        let default_port = if variables.is_https() { 443 } else { 80 };
        let port = split_port(&host).1.filter(|port| *port != 0).unwrap_or(default_port);
        headers.add_known("x-forwarded-for", variables.client.clone().into_bytes());
        headers.add_known("x-forwarded-proto", variables.scheme.clone());
        headers.add_known("x-forwarded-host", host);
        headers.add_known("x-forwarded-port", port.to_string().into_bytes());
        headers.add_known("x-real-ip", variables.client.clone().into_bytes());
        for (name, value) in kept {
            headers.remove(&name);
            headers.add(name, value);
        }
    }
}

fn is_forwarding_header(name: &[u8]) -> bool {
    name.starts_with(b"x-forwarded")
        || name.starts_with(b"x_forwarded")
        || name.ends_with(b"forwarded_for")
        || name.ends_with(b"_forwarded-for")
        || REMOVED_NAMES.contains(&name)
}
