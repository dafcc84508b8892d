//! Selects the proxy for a kubeconfig by the rules of kubectl, and opens tunnels through it.

use std::net::IpAddr;

use futures_util::{FutureExt as _, TryFutureExt as _, future::BoxFuture};
use http::Uri;
use hyper_util::{
    client::{
        legacy::connect::{
            HttpConnector,
            proxy::{SocksV5, Tunnel},
        },
        proxy::matcher::{Intercept, Matcher},
    },
    rt::TokioIo,
};
use thiserror::Error;
use tokio::net::TcpStream;
use tower::{BoxError, ServiceExt as _};

use crate::client::ConnectError;

/// An HTTP CONNECT or SOCKS5 proxy.
#[derive(Clone, Debug)]
pub(super) struct Proxy {
    /// The address and, separately, the credentials.
    intercept: Intercept,
    /// The kubeconfig field or the environment variable that names the proxy.
    setting: &'static str,
}

#[derive(Debug, Error)]
#[error("failed to connect through the proxy {proxy}; check {setting}")]
struct TunnelFailed {
    proxy: Uri,
    setting: &'static str,
    source: BoxError,
}

// === impl Proxy ===

impl Proxy {
    /// Returns the proxy for `server`. A `proxy-url` always applies. Otherwise the variable for the server's scheme
    /// does, unless the server is on loopback or in `NO_PROXY`.
    pub(super) fn select(
        server: &Uri,
        proxy_url: Option<String>,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, ConnectError> {
        if let Some(url) = proxy_url.filter(|url| !url.is_empty()) {
            return Self::parse(server, url, "the kubeconfig's proxy-url").map(Some);
        }
        let first_set = |names: [&'static str; 2]| {
            names
                .into_iter()
                .find_map(|name| Some((name, variable(name).filter(|value| !value.is_empty())?)))
        };
        let no_proxy = first_set(["NO_PROXY", "no_proxy"]).map_or_default(|(_, list)| list);
        if is_loopback(server) || is_excluded(server, &no_proxy) {
            return Ok(None);
        }
        let names = if is_plain(server) {
            ["HTTP_PROXY", "http_proxy"]
        } else {
            ["HTTPS_PROXY", "https_proxy"]
        };
        first_set(names)
            .map(|(name, url)| Self::parse(server, url, name))
            .transpose()
    }

    fn parse(server: &Uri, url: String, setting: &'static str) -> Result<Self, ConnectError> {
        let is_supported = |proxy: &Intercept| match proxy.uri().scheme_str() {
            Some("http") => true,
            Some("socks5" | "socks5h") => proxy.uri().port().is_some(),
            _ => false,
        };
        let intercept = Matcher::builder()
            .all(url)
            .build_lossy()
            .intercept(server)
            .filter(is_supported);
        intercept
            .map(|intercept| Self { intercept, setting })
            .ok_or(ConnectError::Proxy { setting })
    }

    /// Opens a tunnel to `server`. The proxy resolves the server's name.
    pub(super) fn connect(
        &self,
        tcp: HttpConnector,
        server: Uri,
    ) -> BoxFuture<'static, Result<TokioIo<TcpStream>, BoxError>> {
        let proxy = self.intercept.uri().clone();
        let setting = self.setting;
        // Both connectors assume port 443 for any scheme.
        let server = format!("{}:{}", server.host().unwrap_or_default(), port(&server))
            .parse()
            .unwrap_or(server);
        let connecting = if is_plain(&proxy) {
            let mut tunnel = Tunnel::new(proxy.clone(), tcp);
            if let Some(credentials) = self.intercept.basic_auth() {
                tunnel = tunnel.with_auth(credentials.clone());
            }
            tunnel.oneshot(server).err_into::<BoxError>().boxed()
        } else {
            let mut socks = SocksV5::new(proxy.clone(), tcp);
            if let Some((user, password)) = self.intercept.raw_auth() {
                socks = socks.with_auth(user.to_owned(), password.to_owned());
            }
            socks.oneshot(server).err_into::<BoxError>().boxed()
        };
        Box::pin(connecting.map_err(move |source| BoxError::from(TunnelFailed { proxy, setting, source })))
    }
}

fn is_plain(uri: &Uri) -> bool {
    uri.scheme_str() == Some("http")
}

fn port(server: &Uri) -> u16 {
    server.port_u16().unwrap_or(if is_plain(server) { 80 } else { 443 })
}

fn is_loopback(server: &Uri) -> bool {
    let host = server.host().unwrap_or_default();
    host == "localhost"
        || host
            .trim_matches(['[', ']'])
            .parse::<IpAddr>()
            .is_ok_and(|ip| ip.to_canonical().is_loopback())
}

/// Returns whether the `NO_PROXY` list covers `server`.
fn is_excluded(server: &Uri, no_proxy: &str) -> bool {
    // The matcher knows names, addresses and networks, but not ports, `*.NAME`, or `*` for an address.
    let port = format!(":{}", port(server));
    let entries = no_proxy
        .split(',')
        .map(str::trim)
        .map(|entry| match entry.parse::<IpAddr>() {
            Ok(_) => entry,
            Err(_) => entry.strip_suffix(&port).unwrap_or(entry).trim_matches(['[', ']']),
        });
    let entries: Vec<_> = entries.map(|entry| entry.strip_prefix("*.").unwrap_or(entry)).collect();
    let matcher = Matcher::builder()
        .all("http://proxy.invalid")
        .no(entries.join(","))
        .build_lossy();
    entries.contains(&"*") || matcher.intercept(server).is_none()
}

#[cfg(test)]
mod tests;
