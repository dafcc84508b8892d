//! Tests whether an address can be bound before HAProxy tries it.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
};

use rustix::net::{AddressFamily, SocketType, bind, socket, sockopt};
use thiserror::Error;

/// An address that HAProxy would fail to bind.
#[derive(Debug, Error)]
#[error("address {address} cannot be bound: {source}; free it or change the bind line")]
pub struct BindError {
    address: SocketAddr,
    #[source]
    source: io::Error,
}

/// Binds an address the way HAProxy does (`SO_REUSEADDR` and `SO_REUSEPORT`), without listening, and releases it.
///
/// A failed bind during a reload pauses every listener of the old worker for about two seconds, and `haproxy -c` does
/// not detect it. An address that HAProxy already listens on passes, because the port is shared.
pub fn test_bind(address: Option<IpAddr>, port: u16) -> Result<(), BindError> {
    let address = SocketAddr::new(address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED)), port);
    try_bind(address).map_err(|errno| BindError {
        address,
        source: errno.into(),
    })
}

/// Returns the addresses in HAProxy's `cannot bind socket (…) for [ADDRESS:PORT]` alerts.
pub fn failed_binds(output: &str) -> Vec<SocketAddr> {
    let address = |line: &str| {
        let (_, rest) = line.split_once("cannot bind socket")?;
        let (ip, port) = rest.rsplit_once('[')?.1.split_once(']')?.0.rsplit_once(':')?;
        Some(SocketAddr::new(ip.parse().ok()?, port.parse().ok()?))
    };
    output.lines().filter_map(address).collect()
}

fn try_bind(address: SocketAddr) -> Result<(), rustix::io::Errno> {
    let family = if address.is_ipv4() {
        AddressFamily::INET
    } else {
        AddressFamily::INET6
    };
    let socket = socket(family, SocketType::STREAM, None)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    sockopt::set_socket_reuseport(&socket, true)?;
    bind(&socket, &address)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn reports_an_address_that_is_in_use() {
        let occupant = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = occupant.local_addr().unwrap().port();
        let error = test_bind(Some(Ipv4Addr::LOCALHOST.into()), port).unwrap_err();
        assert!(error.to_string().contains(&format!("127.0.0.1:{port}")), "{error}");
        drop(occupant);
        test_bind(Some(Ipv4Addr::LOCALHOST.into()), port).unwrap();
    }

    #[test]
    fn rejects_a_non_local_address() {
        assert!(test_bind(Some("192.0.2.1".parse().unwrap()), 8080).is_err());
    }
}
