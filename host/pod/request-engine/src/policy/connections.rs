//! Applies a route's policy to a TCP or TLS connection. Only address lists and connection limits need no request.

use std::net::IpAddr;

use route_model::{AddressAction, Policy};

use super::{access::first_rule, limits::counted_network};
use crate::{Engine, Environment, Interrupt, TargetText, target::PolicyLevel};

#[derive(Debug, PartialEq, Eq)]
pub enum ConnectionVerdict {
    Denied,
    /// The caller counts the connection if there is a limit.
    Admitted(Option<ConnectionLimit>),
}

/// The lowest limit of all levels that do not exempt the client.
#[derive(Debug, PartialEq, Eq)]
pub struct ConnectionLimit {
    /// The route and the client.
    pub key: String,
    pub connections: u64,
}

/// Returns whether a level could deny a client only by reading a request.
fn needs_request(level: &PolicyLevel) -> bool {
    let without_lists = Policy {
        addresses: Vec::new(),
        ..level.policy.clone()
    };
    without_lists.restricts_access() || level.has_blocks() || !level.checks.is_empty() || !level.firewalls.is_empty()
}

impl Engine {
    pub fn admit_connection(
        &self,
        environment: &mut dyn Environment,
        target: TargetText<'_>,
        client: Option<IpAddr>,
    ) -> Result<ConnectionVerdict, Interrupt> {
        let client = client.as_ref().map(IpAddr::to_canonical);

        let mut limits = Vec::new();
        for level in &self.target(target.parameters)?.levels {
            if needs_request(level) {
                environment.note(format_args!("the route's access control needs HTTP"));
                return Ok(ConnectionVerdict::Denied);
            }

            let lists = level.policy.addresses.iter();
            let rules = lists.map(|(action, list)| (*action == AddressAction::Allow, list));
            match first_rule(self, environment, client, rules)? {
                Some(true) => environment.note(format_args!("an address list allows the client")),
                Some(false) => {
                    environment.note(format_args!("an address list denies the client"));
                    return Ok(ConnectionVerdict::Denied);
                }
                None => {}
            }

            if let Some(limit) = level.policy.limits.as_ref().filter(|limit| limit.connections > 0) {
                let exempt = limit.exempt.as_ref().map(|networks| self.includes(networks, client));
                if exempt.transpose()? != Some(true) {
                    limits.push(limit.connections);
                }
            }
        }

        let Some(connections) = limits.into_iter().min() else {
            return Ok(ConnectionVerdict::Admitted(None));
        };
        environment.note(format_args!("the connection counts towards a limit of {connections}"));
        let network = client.map_or_default(|address| counted_network(address).to_string());
        let key = format!("{}|{network}", target.route);
        Ok(ConnectionVerdict::Admitted(Some(ConnectionLimit { key, connections })))
    }
}
