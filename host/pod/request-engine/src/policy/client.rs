//! The client's address and scheme, where a policy takes them from the headers of a proxy.

use std::net::IpAddr;

use route_model::Policy;

use super::{PolicyEvaluation, PolicyResult};
use crate::{addresses::last_address, headers::names_https};

/// The headers that the proxy has replaced with the address that it knows.
const ADDRESS_HEADERS: [&str; 2] = ["x-forwarded-for", "x-real-ip"];
const MAX_PROXIES: usize = 8;

impl PolicyEvaluation<'_> {
    /// Returns the client address that a policy takes from the headers, or `None` if the client is `peer`.
    pub(super) fn client_for(&self, policy: &Policy, peer: Option<IpAddr>) -> PolicyResult<Option<IpAddr>> {
        let header = policy.address_header.as_deref();
        let is_replaced = |name: &str| ADDRESS_HEADERS.iter().any(|known| known.eq_ignore_ascii_case(name));
        let Some(proxies) = &policy.trusted_proxies else {
            // With globally trusted proxies, the replaced headers already contain the client's address. Without them,
            // use the value that the peer sent.
            let prefers_sent = |name: &&str| is_replaced(name) && !self.engine.settings.has_trusted_proxies;
            let sent = header
                .filter(prefers_sent)
                .and_then(|name| self.request.forwarding.sent(name));
            return Ok(sent
                .or(header.and_then(|name| self.headers.last(name)))
                .and_then(last_address));
        };
        let name = header.unwrap_or(ADDRESS_HEADERS[0]);
        let text = if is_replaced(name) {
            self.request.forwarding.sent(name)
        } else {
            self.headers.last(name)
        };
        let earlier = name
            .eq_ignore_ascii_case(ADDRESS_HEADERS[0])
            .then_some(self.request.forwarding.earlier_addresses);
        let lines = text.into_iter().chain(earlier);
        let mut entries = lines
            .flat_map(|line| line.rsplit(|byte| *byte == b','))
            .map(last_address);
        // Each proxy appends its peer. Skip the entries that the global settings or an outer policy have already
        // consumed.
        let has_passed = self.request.forwarding.is_from_trusted_proxy
            || peer != self.request.client.as_ref().map(IpAddr::to_canonical);
        if has_passed && is_replaced(name) {
            entries.by_ref().take(MAX_PROXIES).find(|entry| *entry == peer);
        }
        let mut client = None;
        for entry in entries.take(MAX_PROXIES) {
            if entry.is_none() || !self.engine.includes(proxies, client.or(peer))? {
                break;
            }
            client = entry;
        }
        Ok(client)
    }

    pub(super) fn set_client(&mut self, address: IpAddr) {
        self.client = Some(address);
        self.environment
            .note(format_args!("a header names the client {address}"));
        for name in ADDRESS_HEADERS {
            self.headers.set(name, address.to_string().as_bytes());
        }
    }

    /// Takes the scheme from `X-Forwarded-Proto`, if the current level trusts the peer.
    pub(super) fn take_forwarded_scheme(&mut self) -> PolicyResult {
        let Some(proxies) = &self.level.policy.trusted_proxies else {
            return Ok(());
        };
        let sent = self.request.forwarding.sent("x-forwarded-proto").unwrap_or_default();
        let last = sent.rsplit(|byte| *byte == b',').next().unwrap_or_default();
        let Some(is_https) = names_https(last.trim_ascii()) else {
            return Ok(());
        };
        if !self.engine.includes(proxies, self.client)? {
            return Ok(());
        }
        self.is_https = is_https;
        self.headers.set("x-forwarded-proto", self.scheme());
        if self
            .headers
            .last("host")
            .is_some_and(|host| super::filters::without_port(host) == host)
        {
            self.headers
                .set("x-forwarded-port", if self.is_https { b"443" } else { b"80" });
        }
        Ok(())
    }
}
