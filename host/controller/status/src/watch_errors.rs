//! Reports watches that fail for a reason that needs an operator, such as a deleted CRD or a revoked permission. The
//! controller continues without them, so the failure would otherwise go unnoticed.

use std::{sync::Arc, time::Duration};

use haptic_kubernetes::States;
use haptic_model::{Finding, FindingCode};
use tokio::{sync::watch, time::sleep};

use crate::{config_state::ConfigState, owner::config_reference};

/// Delay before reporting a change, because a starting API server briefly forbids requests that it later allows.
const SETTLE_DELAY: Duration = Duration::from_secs(2);

/// Keeps [`ConfigState::watches`] up to date for as long as the watches run.
pub async fn report_watch_errors(mut states: watch::Receiver<States>, config_state: &watch::Sender<Arc<ConfigState>>) {
    loop {
        let now = states.borrow_and_update().clone();
        config_state.send_if_modified(|config_state| {
            let findings = findings(&now, config_state);
            let differs = config_state.watches != findings;
            if differs {
                Arc::make_mut(config_state).watches = findings;
            }
            differs
        });
        if states.changed().await.is_err() {
            return;
        }
        sleep(SETTLE_DELAY).await;
    }
}

fn findings(states: &States, config_state: &ConfigState) -> Arc<[Finding]> {
    let config = config_state.owner.as_ref().map(config_reference);
    let findings = states.iter().filter_map(|(name, state)| {
        // After a 404, API discovery decides, because the resource may be optional.
        let error = state
            .api_error()
            .filter(|error| error.needs_operator_action() && !error.is_not_found())?;
        let message = if state.is_synced() {
            format!("watchedResources.{name} is stale because its watch is failing: {error}")
        } else {
            format!("watchedResources.{name} cannot be listed, so what depends on it is not served: {error}")
        };
        let finding = Finding::warning(FindingCode::ReadFailed, message).about(config.clone());
        // The other errors already include a next step.
        Some(if error.is_forbidden() {
            finding
                .hint("apply the output of `haptic rbac` for this configuration, or stop watching a deleted namespace")
        } else {
            finding
        })
    });
    let retained = states.iter().filter_map(|(name, state)| {
        let message = format!("watchedResources.{name}: {}", state.retained()?);
        let hint = "install the CRD and create the objects again, or delete that Secret to stop using them";
        Some(
            Finding::warning(FindingCode::ReadFailed, message)
                .about(config.clone())
                .hint(hint),
        )
    });
    findings.chain(retained).collect()
}
