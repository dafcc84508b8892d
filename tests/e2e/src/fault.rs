//! Values for the agent's fault injection. `HAPTIC_FAULT=STEP:ACTION` performs the action the first time an apply
//! reaches the step.

/// The steps of an apply, in order.
pub const STEPS: [&str; 8] = [
    "staged",
    "journaled",
    "file_renamed",
    "config_renamed",
    "ops_running",
    "ops_ran",
    "reloading",
    "committed",
];

/// The process that a fault kills.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Victim {
    Haptic,
    Worker,
    Master,
}

// === impl Victim ===

impl Victim {
    pub const ALL: [Self; 3] = [Self::Haptic, Self::Worker, Self::Master];

    /// Returns the environment variable that makes an agent kill this process at `step`.
    pub fn killed_at(self, step: &str) -> (&'static str, String) {
        let action = match self {
            Self::Haptic => "kill-self",
            Self::Worker => "kill-worker",
            Self::Master => "kill-master",
        };
        ("HAPTIC_FAULT", format!("{step}:{action}"))
    }
}
