//! Address lists.

use std::{
    net::{IpAddr, SocketAddr},
    rc::Rc,
};

use bstr::ByteSlice as _;
use ipnet::IpNet;
use route_model::{AddressPage, ListReference, PageResult};

use crate::{Engine, EngineError, Environment, Interrupt, MapName};

/// A parsed page takes about this many times the size of its text.
const PARSED_PAGE_FACTOR: usize = 3;

/// Sorted networks that do not overlap.
pub(crate) struct Networks(Vec<IpNet>);

/// Returns the last address of a header such as `X-Forwarded-For`. It may have a port.
pub(crate) fn last_address(header: &[u8]) -> Option<IpAddr> {
    let last = header
        .trim_ascii_end()
        .rsplit(|byte| b", ".contains(byte))
        .next()?
        .to_str()
        .ok()?;
    parse_address(last).as_ref().map(IpAddr::to_canonical)
}

/// Parses an entry of such a header. It may have a port, and an IPv6 address may have brackets.
pub(crate) fn parse_address(entry: &str) -> Option<IpAddr> {
    let bare = entry
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
        .unwrap_or(entry);
    bare.parse()
        .or_else(|_| entry.parse().map(|socket: SocketAddr| socket.ip()))
        .ok()
}

/// Parses a network or a single address.
pub(crate) fn parse_network(text: &str) -> Option<IpNet> {
    text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)).ok()
}

impl Engine {
    /// Returns whether a list of networks, or `all`, includes the client.
    pub(crate) fn includes(&self, list: &str, client: Option<IpAddr>) -> Result<bool, EngineError> {
        if list == "all" {
            return Ok(true);
        }
        let networks = self
            .networks
            .get(list, || Networks::parse(list).ok_or(EngineError::InvalidTarget))?;
        Ok(networks.contains(client.ok_or(EngineError::NoClientAddress)?))
    }

    /// Like [`Self::includes`], for an item of a policy's `addresses`, which may refer to a stored list.
    pub(crate) fn rule_includes(
        &self,
        environment: &mut dyn Environment,
        list: &str,
        client: Option<IpAddr>,
    ) -> Result<bool, Interrupt> {
        let Some(reference) = ListReference::parse(list) else {
            return Ok(self.includes(list, client)?);
        };
        let client = client.ok_or(EngineError::NoClientAddress)?;
        let mut page = self.address_page(environment, reference.digest)?;
        for _ in 0..AddressPage::MAX_DEPTH {
            let next = match page.find(client) {
                PageResult::Included => return Ok(!reference.is_inverted),
                PageResult::Excluded => return Ok(reference.is_inverted),
                PageResult::Next(digest) => self.address_page(environment, digest)?,
            };
            page = next;
        }
        Err(EngineError::InvalidTarget.into())
    }

    /// Returns a page of a stored list. Its key is its digest, so no cached page becomes outdated.
    fn address_page(&self, environment: &mut dyn Environment, digest: &str) -> Result<Rc<AddressPage>, Interrupt> {
        self.address_pages.get_sized(digest, || {
            let key = format!("@{digest}");
            let text = environment
                .lookup(MapName::Routes, key.as_bytes())?
                .ok_or(EngineError::MissingFragment)?;
            let page = AddressPage::parse(&text).ok_or(EngineError::InvalidTarget)?;
            Ok((page, text.len() * PARSED_PAGE_FACTOR))
        })
    }
}

impl Networks {
    fn parse(list: &str) -> Option<Self> {
        Some(Self(IpNet::aggregate(
            &list.split(',').map(parse_network).collect::<Option<_>>()?,
        )))
    }

    fn contains(&self, address: IpAddr) -> bool {
        let after = self.0.partition_point(|network| network.network() <= address);
        self.0[..after].last().is_some_and(|network| network.contains(&address))
    }
}
