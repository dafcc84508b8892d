//! Finds the listening addresses that HAProxy cannot bind.

use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, SocketAddr},
};

use haptic_agent_api::BindAddress;
use haptic_haproxy::process::{failed_binds, listening_addresses, test_bind};

use crate::engine::AgentTask;

/// Maximum number of bind errors quoted in one message.
const MAX_QUOTED_ERRORS: usize = 8;

/// The reason why a file set was not loaded.
#[derive(Debug)]
pub(crate) struct LoadFailure {
    pub(crate) message: String,
    /// The addresses that could not be bound, if that was the cause.
    pub(crate) unbound: Vec<BindAddress>,
}

// === impl AgentTask ===

impl AgentTask {
    /// Tests the addresses that HAProxy does not listen on yet, because a failed bind during a reload pauses all traffic.
    /// Before a start, this only looks for other listeners.
    pub(crate) fn test_binds(&self, binds: &[BindAddress]) -> Result<(), LoadFailure> {
        let (unbound, errors): (Vec<_>, Vec<_>) = if self.running.is_some() {
            self.unbindable(binds).unzip()
        } else {
            self.taken(binds).into_iter().unzip()
        };
        if unbound.is_empty() {
            return Ok(());
        }
        Err(LoadFailure {
            message: quote(&errors),
            unbound,
        })
    }

    /// Fails if a start from the files on disk would share a port with another process. This also covers the last known
    /// good set, and the `bind` lines that no plan lists.
    pub(crate) fn test_shared_ports(&self) -> Result<(), String> {
        let Some(check) = &self.config.port_check else {
            return Ok(());
        };
        let config = std::fs::read(&self.launch.config).unwrap_or_default();
        let mut addresses = listening_addresses(&String::from_utf8_lossy(&config));
        // HAProxy reports a port that cannot be shared, unless its line is in an `.if` that does not apply.
        addresses.retain(|address| test_bind(Some(address.ip()), address.port()).is_ok());
        let errors: Vec<_> = check(&addresses).into_iter().map(|(_, error)| error).collect();
        if errors.is_empty() { Ok(()) } else { Err(quote(&errors)) }
    }

    /// Matches HAProxy's output after a failed load with the addresses of the set.
    pub(crate) fn load_failure(&self, message: String, binds: &[BindAddress]) -> LoadFailure {
        let failed = failed_binds(&message);
        let is_named = |bind: &&BindAddress| {
            let same_ip = |ip: std::net::IpAddr| bind.address.map_or(ip.is_unspecified(), |address| address == ip);
            failed
                .iter()
                .any(|address| address.port() == bind.port && same_ip(address.ip()))
        };
        let mut unbound: Vec<_> = binds.iter().filter(is_named).cloned().collect();
        if !failed.is_empty() {
            // The output is truncated, so it may not name all of them.
            unbound.extend(self.unbindable(binds).map(|(bind, _)| bind));
            unbound.sort();
            unbound.dedup();
        }
        LoadFailure { message, unbound }
    }

    fn unbindable(&self, binds: &[BindAddress]) -> impl Iterator<Item = (BindAddress, String)> {
        let new = binds
            .iter()
            .filter(|bind| self.binds.as_ref().is_none_or(|known| !known.contains(bind)));
        let new: Vec<_> = new.cloned().collect();
        let mut taken = self.taken(&new);
        new.into_iter().filter_map(move |bind| {
            let error = taken
                .remove(&bind)
                .or_else(|| Some(test_bind(bind.address, bind.port).err()?.to_string()))?;
            Some((bind, error))
        })
    }

    /// Returns the addresses on which another process listens, with a message for each.
    fn taken(&self, binds: &[BindAddress]) -> BTreeMap<BindAddress, String> {
        let Some(check) = &self.config.port_check else {
            return BTreeMap::new();
        };
        let errors = BTreeMap::from_iter(check(&binds.iter().map(socket_address).collect::<Vec<_>>()));
        binds
            .iter()
            .filter_map(|bind| Some((bind.clone(), errors.get(&socket_address(bind))?.clone())))
            .collect()
    }
}

fn socket_address(bind: &BindAddress) -> SocketAddr {
    SocketAddr::new(bind.address.unwrap_or(Ipv4Addr::UNSPECIFIED.into()), bind.port)
}

fn quote(errors: &[String]) -> String {
    errors[..errors.len().min(MAX_QUOTED_ERRORS)].join("; ")
}
