//! The request that a trace follows.

use std::net::{IpAddr, Ipv4Addr};

use serde::{Deserialize, Serialize};

/// An address for documentation, which stands for a client on the internet.
const DEFAULT_CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1));

/// A request as a client sends it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct RouteQuery {
    pub(crate) method: String,
    pub(crate) is_https: bool,
    /// Whether the scheme was given. Otherwise a trace shows the listeners of both.
    #[serde(default)]
    pub(crate) has_scheme: bool,
    /// The value of the `Host` header.
    pub(crate) authority: String,
    /// The host in the form that HAProxy matches on.
    pub(crate) host: String,
    pub(crate) path: String,
    /// Empty, or the query with its `?`.
    pub(crate) query: String,
    /// The names are in lower case.
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) client: IpAddr,
}

/// An invalid part of a request. No message repeats a header, because it may be a credential.
#[derive(Debug, thiserror::Error)]
pub enum InvalidRequest {
    #[error("the method is not valid; use a word such as POST")]
    Method,
    #[error("header {0} is not valid; write it as `NAME: VALUE` on one line")]
    Header(usize),
    #[error("the header Host comes from the host or URL; set it there")]
    HostHeader,
    #[error("the client is not an IP address; use one such as 192.0.2.7")]
    Client(#[source] std::net::AddrParseError),
}

impl RouteQuery {
    /// Creates a GET request. `host` may also be a full URL.
    pub fn new(host: &str, path: &str) -> Self {
        let (scheme, rest) = host.trim().split_once("://").unwrap_or(("http", host.trim()));
        let (authority, url_target) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let authority = authority.rsplit_once('@').map_or(authority, |(_user, rest)| rest);
        let target = Some(path.trim()).filter(|path| !path.is_empty()).unwrap_or(url_target);
        let target = target.split('#').next().unwrap_or_default();
        let (path, query) = target.split_at(target.find('?').unwrap_or(target.len()));
        let slash = if path.starts_with('/') { "" } else { "/" };
        Self {
            method: "GET".to_owned(),
            has_scheme: host.contains("://"),
            is_https: scheme.eq_ignore_ascii_case("https"),
            authority: authority.replace(char::is_control, ""),
            // Normalize like the frontend: strip the port and any trailing dot, and convert to lower case.
            host: authority
                .split(':')
                .next()
                .unwrap_or_default()
                .trim_end_matches('.')
                .to_ascii_lowercase(),
            path: format!("{slash}{path}"),
            query: query.to_owned(),
            headers: Vec::new(),
            client: DEFAULT_CLIENT,
        }
    }

    /// Sets the method, the client's address and headers of the form `NAME: VALUE`. An empty text changes nothing.
    pub fn with<'a>(
        mut self,
        method: &str,
        client: &str,
        headers: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, InvalidRequest> {
        match method.trim() {
            "" => {}
            method if is_token(method) => method.clone_into(&mut self.method),
            _ => return Err(InvalidRequest::Method),
        }
        if !client.trim().is_empty() {
            self.client = client.trim().parse().map_err(InvalidRequest::Client)?;
        }
        for (line, number) in headers
            .into_iter()
            .map(str::trim)
            .zip(1..)
            .filter(|(line, _)| !line.is_empty())
        {
            let field = line
                .split_once(':')
                .filter(|(name, value)| is_token(name) && !value.contains(['\r', '\n', '\0']));
            let (name, value) = field.ok_or(InvalidRequest::Header(number))?;
            if name.eq_ignore_ascii_case("host") {
                return Err(InvalidRequest::HostHeader);
            }
            self.headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
        }
        Ok(self)
    }
}

fn is_token(text: &str) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte))
}
