//! Limits for the rate of requests, for concurrent requests and for the body.

use std::{
    net::{IpAddr, Ipv6Addr},
    ops::Range,
};

use super::{PolicyEvaluation, PolicyResult, to_status};
use crate::{Reason, Reply, rates::RateLimit};

#[derive(Default)]
pub(super) struct LimitState {
    /// The number of the client's requests on this route. All levels share one counter.
    connections: Option<u64>,
    /// The levels whose limits apply to this client.
    limiting: Vec<usize>,
    /// The first level whose rate is exceeded.
    exceeded: Option<usize>,
}

impl PolicyEvaluation<'_> {
    /// Counts the request against the limits of `levels`, the first of which it has entered. Once a rate is exceeded,
    /// the rates of later levels are not counted.
    pub(super) fn count_rates(&mut self, levels: Range<usize>) -> PolicyResult {
        let mut client = self.client;
        for level in levels {
            let policy = &self.target.levels[level].policy;
            if level >= self.entered {
                client = self.client_for(policy, client)?.or(client);
            }
            let Some(limits) = &policy.limits else { continue };
            if limits
                .exempt
                .as_ref()
                .map(|list| self.engine.includes(list, client))
                .transpose()?
                == Some(true)
            {
                continue;
            }
            self.limits.limiting.push(level);
            let network = client.map(counted_network);
            if limits.connections > 0 && self.limits.connections.is_none() {
                let key = format!(
                    "{}|{}",
                    self.request.route,
                    network.map_or_default(|address| address.to_string())
                );
                self.limits.connections = Some(self.environment.count_connection(&key)?);
            }
            if let Some(rates) = limits.rates.as_deref().filter(|_| self.limits.exceeded.is_none())
                && !self.environment.admit(RateLimit {
                    route: self.request.route,
                    level,
                    client: network,
                    rates,
                })?
            {
                self.limits.exceeded = Some(level);
            }
        }
        Ok(())
    }

    pub(super) fn enforce_limits(&mut self, level: usize) -> PolicyResult {
        let Some(limits) = self
            .level
            .policy
            .limits
            .as_ref()
            .filter(|_| self.limits.limiting.contains(&level))
        else {
            return Ok(());
        };
        let exceeds_rate = self.limits.exceeded == Some(level);
        let exceeds_connections =
            limits.connections > 0 && self.limits.connections.is_some_and(|count| count > limits.connections);
        if exceeds_rate {
            return Err(self.reply(Reason::RateLimit, to_status(limits.status)?));
        }
        if exceeds_connections {
            return Err(self.reply(Reason::ConnectionLimit, to_status(limits.status)?));
        }
        self.environment
            .note(format_args!("the request counts towards a limit"));
        Ok(())
    }

    pub(super) fn content_length(&self) -> Option<u64> {
        str::from_utf8(self.headers.last("content-length")?).ok()?.parse().ok()
    }

    pub(super) fn body_bytes(&self) -> u64 {
        self.request.body.known_bytes.max(self.content_length().unwrap_or(0))
    }

    pub(super) fn limit_body(&mut self) -> PolicyResult {
        let Some(limit) = self.filters.body else { return Ok(()) };
        if self.body_bytes() > limit {
            self.environment
                .note(format_args!("the body is larger than {limit} bytes"));
            return Err(Reply::error_page(Reason::TooLarge, 413).into());
        }
        self.forward.body_limit = (!self.request.body.is_complete && self.content_length().is_none()).then_some(limit);
        Ok(())
    }
}

/// Returns an IPv4 address, or the start of the /64 network in which one IPv6 client can use any address.
pub(super) fn counted_network(client: IpAddr) -> IpAddr {
    match client.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
    }
}
