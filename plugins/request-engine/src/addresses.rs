//! Address lists.

use std::net::{IpAddr, SocketAddr};

use bstr::ByteSlice as _;
use ipnet::IpNet;

use crate::{Engine, EngineError};

/// Sorted networks that do not overlap.
pub(crate) struct Networks(Vec<IpNet>);

/// Returns the last address of a header such as `X-Forwarded-For`. It may have a port.
pub(crate) fn last_address(header: &[u8]) -> Option<IpAddr> {
    let last = header.trim_ascii_end().rsplit(|byte| b", ".contains(byte)).next()?.to_str().ok()?;
    let bare = last.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(last);
    let address = bare.parse().or_else(|_| last.parse().map(|socket: SocketAddr| socket.ip())).ok()?;
    Some(IpAddr::to_canonical(&address))
}

impl Engine {
    /// Returns whether a list of networks, or `all`, includes the client.
    pub(crate) fn includes(&self, list: &str, client: Option<IpAddr>) -> Result<bool, EngineError> {
        if list == "all" {
            return Ok(true);
        }
        let networks = self.networks.get(list, || Networks::parse(list).ok_or(EngineError::InvalidTarget))?;
        Ok(networks.contains(client.ok_or(EngineError::NoClientAddress)?))
    }
}

impl Networks {
    fn parse(list: &str) -> Option<Self> {
        let network = |text: &str| text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)).ok();
        Some(Self(IpNet::aggregate(&list.split(',').map(network).collect::<Option<_>>()?)))
    }

    fn contains(&self, address: IpAddr) -> bool {
        let after = self.0.partition_point(|network| network.network() <= address);
        self.0[..after].last().is_some_and(|network| network.contains(&address))
    }
}
