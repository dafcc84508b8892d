//! Fault injection for tests: a hook that runs at each step of an apply. Only debug builds contain it.

use std::{
    fmt,
    str::FromStr,
    sync::atomic::{AtomicBool, Ordering},
};

use haptic_haproxy::process::{ProcessIdentity, Running};
use rustix::process::{Signal, getpid, kill_process};
use thiserror::Error;

use crate::step::ApplyStep;

/// The agent's next action after a hook returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Continue,
    /// Stop without any cleanup, as if the process had been killed.
    Crash,
}

/// The processes that a hook may signal.
#[derive(Clone, Copy, Debug, Default)]
pub struct FaultTarget {
    pub running: Option<Running>,
}

pub trait FaultHook: Send + Sync {
    fn at(&self, step: ApplyStep, target: FaultTarget) -> Fault;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultAction {
    /// Send `SIGKILL` to the agent's own process.
    KillSelf,
    KillWorker,
    KillMaster,
    /// Stop the agent task without cleanup, but keep its process running.
    Crash,
}

/// A fault that fires the first time a step is reached. The syntax is `STEP:ACTION`, e.g. `config_renamed:kill-self`.
#[derive(Debug)]
pub struct ScriptedFault {
    step: ApplyStep,
    action: FaultAction,
    fired: AtomicBool,
}

#[derive(Debug, Error)]
#[error(
    "invalid fault `{0}`: expected STEP:ACTION, where STEP is staged, journaled, file_renamed, ops_running, \
     ops_ran, acknowledged, config_renamed, reloading or committed, and ACTION is kill-self, \
     kill-worker, kill-master or crash"
)]
pub struct InvalidFault(String);

// === impl ApplyStep ===

impl ApplyStep {
    pub const ALL: [Self; 9] = [
        Self::Staged,
        Self::Journaled,
        Self::FileRenamed,
        Self::ConfigRenamed,
        Self::OpsRunning,
        Self::OpsRan,
        Self::Acknowledged,
        Self::Reloading,
        Self::Committed,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Staged => "staged",
            Self::Journaled => "journaled",
            Self::FileRenamed => "file_renamed",
            Self::OpsRunning => "ops_running",
            Self::OpsRan => "ops_ran",
            Self::Acknowledged => "acknowledged",
            Self::ConfigRenamed => "config_renamed",
            Self::Reloading => "reloading",
            Self::Committed => "committed",
        }
    }
}

impl fmt::Display for ApplyStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

// === impl ScriptedFault ===

impl ScriptedFault {
    pub fn new(step: ApplyStep, action: FaultAction) -> Self {
        Self {
            step,
            action,
            fired: AtomicBool::new(false),
        }
    }

    pub fn has_fired(&self) -> bool {
        self.fired.load(Ordering::SeqCst)
    }
}

impl FromStr for ScriptedFault {
    type Err = InvalidFault;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = || InvalidFault(text.to_owned());
        let (step, action) = text.split_once(':').ok_or_else(invalid)?;
        let step = ApplyStep::ALL
            .into_iter()
            .find(|known| known.name() == step)
            .ok_or_else(invalid)?;
        let action = match action {
            "kill-self" => FaultAction::KillSelf,
            "kill-worker" => FaultAction::KillWorker,
            "kill-master" => FaultAction::KillMaster,
            "crash" => FaultAction::Crash,
            _ => return Err(invalid()),
        };
        Ok(Self::new(step, action))
    }
}

impl FaultHook for ScriptedFault {
    fn at(&self, step: ApplyStep, target: FaultTarget) -> Fault {
        if step != self.step || self.fired.swap(true, Ordering::SeqCst) {
            return Fault::Continue;
        }
        let kill = |process: Option<ProcessIdentity>| {
            if let Some(process) = process {
                process.signal(Signal::KILL);
            }
            Fault::Continue
        };
        match self.action {
            FaultAction::KillWorker => kill(target.running.map(|running| running.worker)),
            FaultAction::KillMaster => kill(target.running.map(|running| running.master)),
            FaultAction::Crash => Fault::Crash,
            FaultAction::KillSelf => {
                // A process may always signal itself, so this call is not expected to return.
                let _ = kill_process(getpid(), Signal::KILL);
                Fault::Crash
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_every_step_and_rejects_unknown_ones() {
        for step in ApplyStep::ALL {
            let fault: ScriptedFault = format!("{step}:kill-worker").parse().expect("valid fault");
            assert_eq!(fault.step, step);
        }
        let error = "renamed:kill-self".parse::<ScriptedFault>().expect_err("no such step");
        assert!(error.to_string().contains("config_renamed"), "{error}");
    }
}
