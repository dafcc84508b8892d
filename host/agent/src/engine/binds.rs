//! Finds the listening addresses that HAProxy cannot bind.

use haptic_agent_api::BindAddress;
use haptic_haproxy::process::{failed_binds, test_bind};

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
    /// A start needs no test.
    pub(crate) fn test_binds(&self, binds: &[BindAddress]) -> Result<(), LoadFailure> {
        if self.running.is_none() {
            return Ok(());
        }
        let (unbound, errors): (Vec<_>, Vec<_>) = self.unbindable(binds).unzip();
        if unbound.is_empty() {
            return Ok(());
        }
        Err(LoadFailure { message: errors[..errors.len().min(MAX_QUOTED_ERRORS)].join("; "), unbound })
    }

    /// Matches HAProxy's output after a failed load with the addresses of the set.
    pub(crate) fn load_failure(&self, message: String, binds: &[BindAddress]) -> LoadFailure {
        let failed = failed_binds(&message);
        let is_named = |bind: &&BindAddress| {
            let same_ip = |ip: std::net::IpAddr| bind.address.map_or(ip.is_unspecified(), |address| address == ip);
            failed.iter().any(|address| address.port() == bind.port && same_ip(address.ip()))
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
        let new = binds.iter().filter(|bind| self.binds.as_ref().is_none_or(|known| !known.contains(bind)));
        new.filter_map(|bind| Some((bind.clone(), test_bind(bind.address, bind.port).err()?.to_string())))
    }
}
