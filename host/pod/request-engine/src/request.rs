//! The engine's view of a request. Text from the client is bytes, because it need not be UTF-8.

use std::net::IpAddr;

use crate::Headers;

/// The number of lines of `X-Forwarded-For` before the last one that a policy reads.
const MAX_EARLIER_LINES: usize = 3;
const USUAL_FORWARDING_BYTES: usize = 128;

/// The parts of a request that select its route.
pub struct RouteQuery<'a> {
    /// `None` for a TCP or TLS connection.
    pub method: Option<&'a [u8]>,
    /// The path and the query.
    pub target: &'a [u8],
    pub headers: Headers<'a>,
    /// The host name in lower case, without a port.
    pub host: &'a [u8],
    /// The path under which the Ingresses' maps are searched. See `Engine::routing_path`.
    pub path: &'a [u8],
    /// `None` on the ports of the Ingresses.
    pub listener: Option<Listener<'a>>,
    /// The target that an HAProxy rule has already chosen, if any.
    pub found: Option<&'a str>,
}

#[derive(Clone, Copy)]
pub struct Listener<'a> {
    pub socket: &'a str,
    /// The SNI name, if the connection may serve only the listener of that name.
    pub server_name: Option<&'a [u8]>,
}

/// A request whose route is known.
pub struct Request<'a> {
    /// The name of the route, and the parameters of its target.
    pub route: &'a str,
    pub parameters: &'a str,
    pub backend: &'a str,
    /// The name of the listener, or `None` on the ports of the Ingresses.
    pub listener: Option<&'a str>,
    pub client: Option<IpAddr>,
    pub is_https: bool,
    pub method: &'a [u8],
    /// The normalized path, and the query.
    pub target: &'a [u8],
    /// The target before its normalization, if that may have changed it.
    pub sent_target: Option<&'a [u8]>,
    /// The version of HTTP, such as `1.1`.
    pub version: &'a str,
    pub host: &'a [u8],
    pub headers: Headers<'a>,
    pub forwarding: Forwarding<'a>,
    pub body: BodyState,
    pub id: &'a [u8],
    pub client_timeout_ms: u64,
}

/// The forwarding headers as the peer has sent them, before the proxy has replaced them.
#[derive(Clone, Copy, Default)]
pub struct Forwarding<'a> {
    /// The values of [`Self::NAMES`]. That of a missing header is empty.
    pub values: [&'a [u8]; 8],
    /// The lines of `X-Forwarded-For` before the last one, separated by commas.
    pub earlier_addresses: &'a [u8],
    pub is_from_trusted_proxy: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct BodyState {
    /// The size that has arrived or that the framing has announced.
    pub known_bytes: u64,
    pub is_complete: bool,
}

impl<'a> Forwarding<'a> {
    pub const NAMES: [&'static str; 8] = [
        "x-forwarded-for",
        "x-forwarded-proto",
        "x-forwarded-port",
        "x-real-ip",
        "x-forwarded-host",
        "x-forwarded-method",
        "x-forwarded-uri",
        "x-forwarded-prefix",
    ];

    /// Returns the text for [`Self::parse`].
    pub(crate) fn encode(headers: &Headers<'_>) -> Vec<u8> {
        let mut values = [&[][..]; Self::NAMES.len()];
        for (name, value) in headers.iter() {
            if let Some(index) = Self::NAMES.iter().position(|known| known.as_bytes() == name) {
                values[index] = value;
            }
        }
        let mut text = Vec::with_capacity(USUAL_FORWARDING_BYTES);
        for value in values {
            text.extend(value);
            text.push(b'\r');
        }
        // Each proxy may have added a line of its own.
        let earlier: Vec<_> = headers
            .values(Self::NAMES[0])
            .rev()
            .skip(1)
            .take(MAX_EARLIER_LINES)
            .collect();
        for line in earlier.into_iter().rev() {
            text.push(b',');
            text.extend(line);
        }
        text
    }

    /// Parses the values of [`Self::NAMES`], each with a carriage return after it, and then the earlier addresses.
    pub fn parse(text: &'a [u8]) -> Self {
        let mut parts = text.split(|byte| *byte == b'\r');
        let values = Self::NAMES.map(|_| parts.next().unwrap_or_default());
        Self {
            values,
            earlier_addresses: parts.next().unwrap_or_default(),
            is_from_trusted_proxy: false,
        }
    }

    /// Returns `None` for another header than those of [`Self::NAMES`].
    pub(crate) fn get(&self, name: &str) -> Option<&'a [u8]> {
        Some(self.values[Self::NAMES.iter().position(|known| known.eq_ignore_ascii_case(name))?])
    }

    pub(crate) fn sent(&self, name: &str) -> Option<&'a [u8]> {
        self.get(name).filter(|value| !value.is_empty())
    }
}

impl BodyState {
    pub const NONE: Self = Self {
        known_bytes: 0,
        is_complete: true,
    };
}
