//! Limits the wait for the initial sync of watches, and reports what is still missing.

use std::{convert::Infallible, sync::Arc, time::Duration};

use haptic_admin::IterationHealth;
use haptic_kubernetes::{ResourceState, States};
use haptic_model::{Finding, FindingCode};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

/// How long a successor waits for watched resources whose errors need an operator.
const SYNC_TIMEOUT: Duration = Duration::from_secs(30);

/// How much longer it waits for a large list that is still in progress.
const LIST_GRACE_PERIOD: Duration = Duration::from_secs(270);

/// Component names of the watchers in health reports.
pub(super) const CONFIG: &str = "ConfigWatch";

pub(super) const WATCHERS: &str = "ResourceWatcher";

pub(super) async fn sync_timeout(mut states: watch::Receiver<States>) {
    sleep(SYNC_TIMEOUT).await;
    let needs_operator = |state: &ResourceState| {
        !state.is_synced() && state.api_error().is_some_and(|error| error.needs_operator_action())
    };
    let _ = timeout(
        LIST_GRACE_PERIOD,
        states.wait_for(|states| states.values().any(needs_operator)),
    )
    .await;
}

pub(super) async fn wait_if_some(sync_timeout: Option<impl Future<Output = ()>>) {
    match sync_timeout {
        Some(sync_timeout) => sync_timeout.await,
        None => std::future::pending().await,
    }
}

/// Returns each resource that has not synced, with the reason.
fn waiting(states: &States) -> impl Iterator<Item = (&Arc<str>, String)> {
    let unsynced_findings = states.iter().filter(|(_, state)| !state.is_synced());
    unsynced_findings.map(|(name, state)| {
        (
            name,
            state
                .api_error()
                .map_or_else(|| "the initial list has not completed".to_owned(), ToString::to_string),
        )
    })
}

/// Returns one finding for each resource that has not synced.
pub(super) fn unsynced_findings(states: &States, config: &str) -> Vec<Finding> {
    waiting(states)
        .map(|(name, reason)| {
            let message = format!("{config}: watchedResources.{name} has not synced: {reason}");
            Finding::error(FindingCode::ConfigInvalid, message)
                .hint("correct the resource, or apply the output of `haptic rbac` for this configuration")
        })
        .collect()
}

/// Keeps the health report up to date with the resources that the startup is waiting for.
pub(super) async fn report_unsynced(
    component: &'static str,
    mut states: watch::Receiver<States>,
    health: &IterationHealth,
) -> Infallible {
    loop {
        let waiting: Vec<String> = waiting(&states.borrow_and_update())
            .map(|(name, reason)| format!("{name}: {reason}"))
            .collect();
        health.component(
            component,
            Some(waiting.join("; ")).filter(|waiting| !waiting.is_empty()),
        );
        if states.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
