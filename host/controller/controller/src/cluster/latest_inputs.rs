//! Keeps [`ConfigState::latest`] up to date, from which the status derives the progress of a change.

use std::{convert::Infallible, sync::Arc, time::Duration};

use haptic_pipeline::clock::sleep_until_due;
use haptic_status::{config_inputs::LatestInputs, config_state::ConfigState};
use tokio::{sync::watch, time::Instant};

use crate::cluster::config::watch::{ConfigUpdates, ObservedConfig};

/// How long a rejection must last without a further change before it is final.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// The same while no configuration is active. In an installation, certificates and CRDs may still be on their way.
const FIRST_SETTLE_TIME: Duration = Duration::from_secs(30);

pub(super) async fn track(mut updates: ConfigUpdates, state: &watch::Sender<Arc<ConfigState>>) -> Infallible {
    let mut state_changes = state.subscribe();
    let mut rejected_since: Option<(Arc<ObservedConfig>, Instant)> = None;
    loop {
        let observed = updates.borrow_and_update().clone();
        let current = state_changes.borrow_and_update().clone();
        let mut due = None;
        if let Some(observed) = observed {
            let inputs = observed.inputs();
            let is_rejected = current
                .rejected
                .as_ref()
                .is_some_and(|rejected| rejected.inputs == inputs);
            rejected_since.take_if(|(earlier, _)| !is_rejected || earlier.differs(&observed));
            if is_rejected {
                let (_, since) = rejected_since.get_or_insert_with(|| (observed.clone(), Instant::now()));
                due = Some(
                    *since
                        + if current.active.is_some() {
                            SETTLE_TIME
                        } else {
                            FIRST_SETTLE_TIME
                        },
                );
            }
            let is_rejection_final = due.take_if(|due| *due <= Instant::now()).is_some();
            let unreferenced = observed.unreferenced.clone();
            let latest = LatestInputs {
                inputs,
                unreferenced,
                release: observed.release,
                is_rejection_final,
            };
            state.send_if_modified(|state| {
                let differs = state.latest != latest || state.owner != observed.owner;
                if differs {
                    let state = Arc::make_mut(state);
                    state.latest = latest;
                    state.owner.clone_from(&observed.owner);
                }
                differs
            });
        }
        tokio::select! {
            Ok(()) = updates.changed() => {}
            Ok(()) = state_changes.changed() => {}
            () = sleep_until_due(due) => {}
        }
    }
}
