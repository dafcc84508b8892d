//! The dependencies of the load gate that outlive a configuration.

use std::{sync::Arc, time::Duration};

use haptic_model::MinorVersion;
use haptic_plugin_loader::{PluginLoader, PluginState, PluginStates};

use crate::{clock::WallClock, config_check::ConfigCheck, load_gate::LastServed};

/// The dependencies of the load gate.
#[derive(Clone)]
pub struct LoadContext {
    pub checker: Arc<dyn ConfigCheck>,
    pub loader: PluginLoader,
    pub haproxy: MinorVersion,
    pub clock: WallClock,
    /// How long a candidate waits for the first attempt to fetch its modules before it is validated without them. A
    /// module that arrives later triggers another validation.
    pub fetch_timeout: Duration,
    /// The state of each plugin of the newest configuration.
    pub plugins: Arc<PluginStates>,
    pub last_served: LastServed,
}

// === impl LoadContext ===

impl LoadContext {
    /// Refreshes the states of plugins that await a fetch. Returns whether a module or a data file has arrived.
    pub fn refresh_plugin_states(&self) -> bool {
        let mut arrived = false;
        // A validation may store newer states at any time, so read and update them under one lock.
        self.plugins.send_if_modified(|known| {
            let mut states = (**known).clone();
            arrived = self.loader.refresh_states(&mut states);
            let changed = !known
                .iter()
                .map(PluginState::conditions)
                .eq(states.iter().map(PluginState::conditions));
            if changed {
                *known = Arc::new(states);
            }
            changed
        });
        arrived
    }
}

#[cfg(test)]
mod tests;
