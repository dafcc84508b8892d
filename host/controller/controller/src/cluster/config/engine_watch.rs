//! Requests a new iteration when the pods need another edition or interface of the libraries, and keeps the warning
//! about the request engine current as pods come and go.

use std::sync::Arc;

use haptic_editions::EngineUse;
use haptic_haproxy::engine::EngineFailure;
use haptic_model::Finding;
use haptic_pipeline::load_gate::LoadContext;
use haptic_status::{config_state::ConfigState, fleet::Fleet};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::cluster::config::reload_authority::ReloadAuthority;

pub(crate) struct EngineWatch {
    pub engine: EngineUse,
    pub fleet: Fleet,
    pub gate: LoadContext,
    pub authority: Arc<ReloadAuthority>,
    pub config_state: Arc<watch::Sender<Arc<ConfigState>>>,
    /// The warnings that this iteration has in `config_state`.
    pub warnings: Arc<[Finding]>,
    pub stop: CancellationToken,
}

/// Records the fleet's state for the next candidate, and returns why a part of the engine is unavailable.
pub(crate) fn observe(fleet: &Fleet, gate: &LoadContext) -> Option<EngineFailure> {
    // Until discovery has synced, any pod that has not responded may lack the engine.
    let is_synced = *fleet.synced.borrow();
    let pods = fleet.without_engine.borrow().clone();
    if is_synced || pods.is_some() {
        *gate.pods_without_engine.lock() = pods;
    }
    gate.engine_failure()
}

impl EngineWatch {
    /// Runs until `stop` is cancelled.
    pub(crate) async fn run(mut self) {
        let mut was_outdated = false;
        let mut reported = self.engine.initial_warning();
        loop {
            let failure = observe(&self.fleet, &self.gate);
            // A repeated request would cancel the successor. One after a change back cancels a needless successor.
            if self.engine.is_outdated(failure.as_ref()) != was_outdated {
                was_outdated = !was_outdated;
                let failure = failure.as_ref().map(|failure| failure.reason.as_str());
                tracing::info!(failure, "the availability of the request engine changed");
                self.authority.engine_changed();
            }
            let warning = failure.map(|failure| self.engine.warning(&failure));
            if warning != reported {
                self.replace_warning(reported.as_ref(), warning.clone());
                reported = warning;
            }
            tokio::select! {
                () = self.stop.cancelled() => return,
                Ok(()) = self.fleet.without_engine.changed() => {}
                Ok(()) = self.fleet.synced.changed() => {}
            }
        }
    }

    fn replace_warning(&mut self, old: Option<&Finding>, new: Option<Finding>) {
        let others = self.warnings.iter().filter(|warning| Some(*warning) != old).cloned();
        let warnings: Arc<[Finding]> = new.into_iter().chain(others).collect();
        let previous = std::mem::replace(&mut self.warnings, warnings.clone());
        self.config_state.send_if_modified(|state| {
            // A successor may have taken over already.
            let active = Arc::make_mut(state).active.as_mut().filter(|active| Arc::ptr_eq(&active.warnings, &previous));
            active.map(|active| active.warnings = warnings).is_some()
        });
    }
}
