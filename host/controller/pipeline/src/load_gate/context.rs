//! The dependencies of the load gate that outlive a configuration.

use std::{sync::Arc, time::Duration};

use haptic_haproxy::engine::EngineFailure;
use haptic_model::MinorVersion;
use haptic_plugin_loader::{PluginLoader, PluginState, PluginStates};
use parking_lot::Mutex;

use crate::{clock::WallClock, config_check::ConfigCheck};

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
    /// The pods that lack a part of the request engine, and why, as last observed.
    pub pods_without_engine: Arc<Mutex<Option<EngineFailure>>>,
    /// The value of `installation.upgraded`.
    pub is_upgraded: bool,
}

// === impl LoadContext ===

impl LoadContext {
    /// Returns why a configuration check or a pod lacks a part of the request engine. The first call blocks.
    pub fn engine_failure(&self) -> Option<EngineFailure> {
        self.checker.engine_failure().or_else(|| self.pods_without_engine.lock().clone())
    }

    /// Refreshes the states of plugins that await a fetch. Returns whether a module or a data file has arrived.
    pub fn refresh_plugin_states(&self) -> bool {
        let mut arrived = false;
        // A validation may store newer states at any time, so read and update them under one lock.
        self.plugins.send_if_modified(|known| {
            let mut states = (**known).clone();
            arrived = self.loader.refresh_states(&mut states);
            let changed = !known.iter().map(PluginState::conditions).eq(states.iter().map(PluginState::conditions));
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
