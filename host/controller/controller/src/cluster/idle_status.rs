//! Reports why the configuration is rejected while no replica leads.

use std::convert::Infallible;

use haptic_kubernetes::{ElectionClock, ElectionSettings, Jitter, is_held_by_another};
use haptic_status::applier::{Reporter, WriteSettings, report_config_state};
use tokio::time::sleep;

use crate::cluster::{config::watch::default_lease_name, context::ProcessContext};

/// Reports why no configuration is active, as long as there is no leader to do so. A leader's status takes precedence.
pub(super) async fn report_while_inactive(shared: &ProcessContext) -> Infallible {
    let mut active = shared.active.subscribe();
    loop {
        let reporting = async {
            loop {
                wait_for_other_leader(shared, false).await;
                let reporting = report_config_state(
                    shared.api.clone(),
                    shared.config_state.subscribe(),
                    shared.gate.plugins.subscribe(),
                    shared.own_writes.clone(),
                    shared.clock.clone(),
                    Reporter::new(&shared.identity),
                    WriteSettings::new(Jitter::random()),
                );
                tokio::select! {
                    never = reporting => match never {},
                    () = wait_for_other_leader(shared, true) => {}
                }
            }
        };
        tokio::select! {
            never = reporting => match never {},
            Ok(_) = active.wait_for(|active| *active) => {}
        }
        if active.wait_for(|active| !*active).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Waits until the Lease is held by another replica (`wanted`) or is not. Polls the Lease, because this replica is not
/// in the election yet.
async fn wait_for_other_leader(shared: &ProcessContext, wanted: bool) {
    let clock = ElectionClock::new(shared.clock.reader());
    loop {
        let lease = shared
            .config_updates
            .borrow()
            .as_ref()
            .map_or_else(default_lease_name, |observed| observed.lease());
        let settings = ElectionSettings::new(&*shared.config.namespace, lease, shared.identity.clone());
        // A replica that cannot read the Lease assumes there is no leader, so that it still reports the status.
        if is_held_by_another(&shared.api, &settings, &clock)
            .await
            .unwrap_or(false)
            == wanted
        {
            return;
        }
        sleep(settings.retry_period).await;
    }
}
