//! The limits of `haproxy -c`.

use std::time::Duration;

use haptic_haproxy::config_check::ConfigCheckLimits;

/// The resource limits of one configuration check, from `spec.renderGate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConfigCheckBudget {
    /// Limit on both elapsed time, excluding time spent waiting for a CPU, and CPU time in whole seconds. Default: 10
    /// s, plus 1 ms per certificate.
    pub time: Duration,
    /// Address space limit in bytes. Default: 2 GiB.
    pub memory: u64,
}

impl ConfigCheckBudget {
    pub fn limits(self) -> ConfigCheckLimits {
        ConfigCheckLimits {
            wall: self.time,
            cpu: self.time,
            memory_bytes: self.memory,
            ..ConfigCheckLimits::STANDARD
        }
    }
}

impl Default for ConfigCheckBudget {
    fn default() -> Self {
        Self {
            time: ConfigCheckLimits::STANDARD.wall,
            memory: ConfigCheckLimits::STANDARD.memory_bytes,
        }
    }
}
