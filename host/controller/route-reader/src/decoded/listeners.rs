//! Finds the port, the host name and the certificates of the listeners in the route tables.

use route_list::{MatchType, Protocol};

use super::{DecodedRoute, LISTENERS};
use crate::RenderLookups;

#[derive(Default)]
pub(super) struct Listener {
    address: route_list::Listener,
    host: String,
    certificates: Vec<String>,
    is_passthrough: bool,
}

impl Listener {
    /// Returns the certificates of the HTTPS port of the library `ssl`.
    pub(super) fn default_certificates() -> Vec<String> {
        vec!["ssl/https.crtlist".to_owned(), "ssl/default.pem".to_owned()]
    }

    /// Puts a route on this listener.
    pub(super) fn attach<'a>(&self, mut decoded: DecodedRoute<'a>) -> DecodedRoute<'a> {
        let route = &mut decoded.route;
        route.listener = Some(self.address.clone());
        let covers_listener = route
            .host
            .strip_prefix('*')
            .is_some_and(|domain| self.host.ends_with(domain));
        if route.host.is_empty() || covers_listener {
            route.host.clone_from(&self.host);
        }
        if self.is_passthrough {
            route.protocol = Protocol::Tls;
            route.matching.kind = MatchType::Any;
        }

        DecodedRoute {
            certificates: self.certificates.clone(),
            is_passthrough: self.is_passthrough,
            ..decoded
        }
    }

    pub(super) fn find(render: &mut RenderLookups<'_>, name: &str) -> Self {
        let entries = render.with_value(LISTENERS, name);
        let (socket, host) = entries
            .first()
            .and_then(|entry| entry.key.split_once('|'))
            .unwrap_or_default();
        let mut listener = Self {
            host: host.to_owned(),
            ..Self::default()
        };
        name.clone_into(&mut listener.address.name);

        // The socket of a Gateway is `routes:NAMESPACE/NAME:PORT`, and a suffix names its hop.
        let Some((gateway, rest)) = socket
            .strip_prefix("routes:")
            .and_then(|address| address.split_once(':'))
        else {
            return listener;
        };
        let (port, hop) = rest.split_once('/').unwrap_or((rest, ""));
        let lists = |mode: &str| {
            let start = format!("ssl/gateway_{}_{port}_{mode}", gateway.replace('/', "_"));
            vec![format!("{start}.crtlist"), format!("{start}_default.crtlist")]
        };
        listener.certificates = match (port, hop) {
            ("https", _) => Self::default_certificates(),
            (_, "tls") => lists("terminate"),
            (_, "sni") => Vec::new(),
            // A port without TLS has no such files.
            _ => lists("https"),
        };
        gateway.clone_into(&mut listener.address.gateway);
        port.clone_into(&mut listener.address.port);
        listener.is_passthrough = hop == "sni";
        listener
    }
}
