//! Parses the backends and servers of a running worker.

use std::{collections::BTreeMap, net::IpAddr};

use haptic_model::ServerState;

/// Bits of `srv_admin_state`. The others come from tracked servers and name resolution.
const FORCED_MAINTENANCE: u8 = 0x01;
const FORCED_DRAIN: u8 = 0x08;
/// Column of `status` in `show stat`. HAProxy only ever appends columns.
const STATUS_COLUMN: usize = 17;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backend {
    pub name: String,
    pub unpublished: bool,
    pub servers: Vec<Server>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    pub name: String,
    /// `None` for an unresolved name or a unix socket.
    pub address: Option<IpAddr>,
    pub port: u16,
    pub weight: u16,
    pub state: ServerState,
}

/// Joins the backend rows of `show stat` with `show servers state`. Returns `None` for an unknown format.
pub(super) fn parse(statistics: &str, state: &str) -> Option<Vec<Backend>> {
    let mut backends = BTreeMap::new();
    for row in rows(statistics) {
        let mut columns = row.split(',');
        let name = columns.next()?;
        let unpublished = columns.nth(STATUS_COLUMN - 1)?.contains("UNPUB");
        backends.insert(
            name,
            Backend {
                name: name.to_owned(),
                unpublished,
                servers: Vec::new(),
            },
        );
    }
    for (backend, server) in parse_state(state)? {
        if let Some(backend) = backends.get_mut(backend) {
            backend.servers.push(server);
        }
    }
    Some(backends.into_values().collect())
}

/// Parses `show servers state` into servers with the names of their backends. Returns `None` for an unknown format.
pub(crate) fn parse_state(text: &str) -> Option<Vec<(&str, Server)>> {
    let mut servers = Vec::new();
    for row in rows(text.strip_prefix("1\n")?) {
        let columns: Vec<_> = row.split(' ').collect();
        let [_, backend, _, name, address, _, admin, weight, ..] = columns[..] else {
            return None;
        };
        let state = match admin.parse::<u8>().ok()? {
            admin if admin & FORCED_MAINTENANCE != 0 => ServerState::Maint,
            admin if admin & FORCED_DRAIN != 0 => ServerState::Drain,
            _ => ServerState::Ready,
        };
        // An offset such as `+10` or `-10` is shown in place of the port, and no plan has one.
        let port = columns.get(18)?.parse().unwrap_or(0);
        let weight = weight.parse().ok()?;
        servers.push((
            backend,
            Server {
                name: name.to_owned(),
                address: address.parse().ok(),
                port,
                weight,
                state,
            },
        ));
    }
    Some(servers)
}

fn rows(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}
