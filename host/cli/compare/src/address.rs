//! The address of a controller, as written on the command line.

use std::{
    fmt,
    net::{IpAddr, Ipv6Addr},
    num::NonZeroU16,
    str::FromStr,
};

use rustls::pki_types::DnsName;

use crate::request::Scheme;

/// A host and its ports, written as `HOST[,http=PORT][,https=PORT]`. The port `off` excludes a scheme.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub(crate) host: String,
    http: Option<NonZeroU16>,
    https: Option<NonZeroU16>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    #[error("expected a host name or an IP address; add ports as in `192.0.2.1,http=8080,https=8443`")]
    Host,
    #[error("expected `http=PORT` and `https=PORT` after the host, each at most once")]
    Option,
    #[error("expected a port from 1 to 65535, or `off`")]
    Port,
}

// === impl Address ===

impl Address {
    pub(crate) fn port(&self, scheme: Scheme) -> Option<u16> {
        match scheme {
            Scheme::Http => self.http.map(NonZeroU16::get),
            Scheme::Https => self.https.map(NonZeroU16::get),
        }
    }
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let mut parts = text.split(',').map(str::trim);
        let host = parts.next().unwrap_or_default();
        let bracketed = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let host = bracketed
            .filter(|inner| inner.parse::<Ipv6Addr>().is_ok())
            .unwrap_or(host);
        if host.parse::<IpAddr>().is_err() && DnsName::try_from(host).is_err() {
            return Err(AddressError::Host);
        }
        let mut http = None;
        let mut https = None;
        for part in parts {
            match part.split_once('=') {
                Some(("http", port)) if http.is_none() => http = Some(port),
                Some(("https", port)) if https.is_none() => https = Some(port),
                _ => return Err(AddressError::Option),
            }
        }
        let port = |text: &str| {
            (text != "off")
                .then(|| text.parse().map_err(|_| AddressError::Port))
                .transpose()
        };
        Ok(Self {
            host: host.to_owned(),
            http: port(http.unwrap_or("80"))?,
            https: port(https.unwrap_or("443"))?,
        })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let port = |port: Option<NonZeroU16>| port.map_or_else(|| "off".to_owned(), |port| port.to_string());
        write!(f, "{},http={},https={}", self.host, port(self.http), port(self.https))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_hosts_with_default_other_and_excluded_ports() {
        for (text, expected) in [
            ("lb.example", "lb.example,http=80,https=443"),
            ("192.0.2.1,https=8443,http=8080", "192.0.2.1,http=8080,https=8443"),
            ("2001:db8::1,http=off", "2001:db8::1,http=off,https=443"),
            ("[::1],https=1", "::1,http=80,https=1"),
        ] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), expected);
        }
    }

    #[test]
    fn rejects_urls_and_ports_without_a_scheme() {
        for text in [
            "",
            "192.0.2.1:80",
            "[::1]:80",
            "https://lb.example",
            "user@lb.example",
            "192.0.2",
            "[a]",
        ] {
            assert_eq!(text.parse::<Address>(), Err(AddressError::Host), "{text}");
        }
        for text in ["a,80", "a,", "a,ftp=21", "a,http=1,http=2"] {
            assert_eq!(text.parse::<Address>(), Err(AddressError::Option), "{text}");
        }
        for text in ["a,http=0", "a,https=65536", "a,http="] {
            assert_eq!(text.parse::<Address>(), Err(AddressError::Port), "{text}");
        }
    }
}
