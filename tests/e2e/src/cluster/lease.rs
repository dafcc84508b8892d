//! Records each change of a Lease's holder or epoch.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use futures_util::{StreamExt as _, pin_mut};
use k8s_openapi::api::coordination::v1::Lease;
use kube::{
    Api, Client,
    api::{ListParams, WatchParams},
    core::WatchEvent,
};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Duration, Instant, MissedTickBehavior, interval, timeout},
};

/// The recorded states of a Lease. The watch stops on drop.
pub struct LeaseHistory {
    states: watch::Receiver<Vec<LeaseState>>,
    task: JoinHandle<()>,
}

/// One observed state of a Lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseState {
    /// When the state was observed.
    pub at: Instant,
    /// `None` if the Lease was released or does not exist.
    pub holder: Option<Arc<str>>,
    /// 0 if no epoch has been recorded.
    pub epoch: u64,
}

const FENCING_EPOCH: &str = "haptic.rs/fencing-epoch";
const TIMEOUT: Duration = Duration::from_mins(2);
const RETRY: Duration = Duration::from_millis(100);

// === impl LeaseHistory ===

impl LeaseHistory {
    /// Starts watching the Lease.
    pub(super) fn start(client: Client, namespace: &str, name: &str) -> Self {
        let (sender, states) = watch::channel(Vec::new());
        let api: Api<Lease> = Api::namespaced(client, namespace);
        let fields = format!("metadata.name={name}");
        let task = tokio::spawn(async move {
            let mut retries = interval(RETRY);
            retries.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                retries.tick().await;
                // Retry on errors, because the test may stop the API server.
                let _ = watch_once(&api, &fields, &sender).await;
            }
        });
        Self { states, task }
    }

    /// Returns the states recorded so far.
    pub fn states(&self) -> Vec<LeaseState> {
        self.states.borrow().clone()
    }

    /// Waits until `condition` returns `Some` for the latest state.
    pub async fn until<T>(&self, description: &str, mut condition: impl FnMut(&LeaseState) -> Option<T>) -> Result<T> {
        let mut states = self.states.clone();
        let mut value = None;
        let is_met = |states: &Vec<LeaseState>| {
            value = states.last().and_then(&mut condition);
            value.is_some()
        };
        let waited = timeout(TIMEOUT, states.wait_for(is_met))
            .await
            .map(|waited| waited.map(|_| ()));
        waited.with_context(|| {
            format!(
                "timed out after {TIMEOUT:?} waiting for: {description}; Lease states: {:?}",
                self.states()
            )
        })??;
        value.context("the wait returned no value")
    }

    /// Checks that the epoch never decreases and that each epoch has only one holder.
    pub fn check_epochs(&self) -> Result<()> {
        let states = self.states();
        for pair in states.windows(2) {
            ensure!(pair[1].epoch >= pair[0].epoch, "the epoch decreased: {pair:?}");
        }
        let held = states
            .iter()
            .filter_map(|state| state.holder.as_ref().map(|holder| (state.epoch, holder)));
        let mut holders = std::collections::BTreeMap::new();
        for (epoch, holder) in held {
            let first = holders.entry(epoch).or_insert(holder);
            ensure!(
                *first == holder,
                "epoch {epoch} was held by both {first} and {holder}: {states:?}"
            );
        }
        Ok(())
    }
}

impl Drop for LeaseHistory {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn watch_once(api: &Api<Lease>, fields: &str, sender: &watch::Sender<Vec<LeaseState>>) -> Result<()> {
    let list = api.list(&ListParams::default().fields(fields)).await?;
    record(sender, list.items.first());
    let version = list.metadata.resource_version.unwrap_or_default();
    let events = api.watch(&WatchParams::default().fields(fields), &version).await?;
    pin_mut!(events);
    while let Some(event) = events.next().await {
        match event? {
            WatchEvent::Added(lease) | WatchEvent::Modified(lease) => record(sender, Some(&lease)),
            WatchEvent::Deleted(_) => record(sender, None),
            WatchEvent::Bookmark(_) | WatchEvent::Error(_) => {}
        }
    }
    Ok(())
}

/// Records a state if its holder or epoch changed. Renewals are ignored.
fn record(sender: &watch::Sender<Vec<LeaseState>>, lease: Option<&Lease>) {
    let spec = lease.and_then(|lease| lease.spec.as_ref());
    let holder = spec
        .and_then(|spec| spec.holder_identity.as_deref())
        .filter(|holder| !holder.is_empty());
    let annotations = lease.and_then(|lease| lease.metadata.annotations.as_ref());
    let epoch = annotations.and_then(|annotations| annotations.get(FENCING_EPOCH)?.parse().ok());
    let last = sender.borrow().last().cloned();
    // A deleted Lease has no epoch, so keep the previous one.
    let epoch = epoch.unwrap_or_else(|| last.as_ref().map_or(0, |last| last.epoch));
    let state = LeaseState {
        at: Instant::now(),
        holder: holder.map(Arc::from),
        epoch,
    };
    if last.is_none_or(|last| (last.holder, last.epoch) != (state.holder.clone(), state.epoch)) {
        sender.send_modify(|states| states.push(state));
    }
}
