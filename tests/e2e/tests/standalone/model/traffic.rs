//! Light load on the shop's own services, which no change of the model touches, and on the routes that were last
//! protected and deleted.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Result, ensure};
use haptic_e2e::{Shop, get};
use parking_lot::Mutex;
use tokio::task::JoinHandle;

use super::ratchet;

const REQUEST_INTERVAL: Duration = Duration::from_millis(10);

pub(crate) struct Traffic {
    tally: Arc<Mutex<Tally>>,
    client: JoinHandle<()>,
}

#[derive(Default)]
struct Tally {
    succeeded: u64,
    failures: Vec<String>,
    /// The worker is stopped or dead, so a request may get no response. It may never get a wrong one.
    outage: bool,
    /// The last round that was reported as deployed.
    acknowledged: u32,
}

// === impl Traffic ===

impl Traffic {
    pub(crate) fn start(address: SocketAddr) -> Self {
        let tally = Arc::new(Mutex::new(Tally::default()));
        Self {
            client: tokio::spawn(send_requests(address, Arc::clone(&tally))),
            tally,
        }
    }

    /// Tolerates requests without a response until the next [`Self::check`].
    pub(crate) fn allow_outage(&self) {
        self.tally.lock().outage = true;
    }

    pub(crate) fn acknowledge(&self, round: u32) {
        self.tally.lock().acknowledged = round;
    }

    pub(crate) fn check(&self) -> Result<()> {
        let mut tally = self.tally.lock();
        tally.outage = false;
        ensure!(
            tally.failures.is_empty(),
            "requests failed, or a change was undone: {:#?}",
            tally.failures
        );
        Ok(())
    }

    pub(crate) fn succeeded(&self) -> u64 {
        self.tally.lock().succeeded
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.client.abort();
    }
}

async fn send_requests(address: SocketAddr, tally: Arc<Mutex<Tally>>) {
    let mut ticks = tokio::time::interval(REQUEST_INTERVAL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    for (index, target) in Shop::targets().iter().enumerate().cycle() {
        ticks.tick().await;
        let host = &ratchet::hosts(tally.lock().acknowledged)[index];
        if let Some(response) = get(address, host, "/")
            .await
            .ok()
            .filter(|response| !ratchet::is_closed(response))
        {
            tally
                .lock()
                .failures
                .push(format!("{host} is open again: {response:?}"));
        }
        let began_in_outage = tally.lock().outage;
        let result = get(address, &target.host, "/").await;
        let mut tally = tally.lock();
        match result {
            Ok(response)
                if response
                    .served_by()
                    .is_some_and(|name| name.starts_with(&target.served_by)) =>
            {
                tally.succeeded += 1;
            }
            Err(_) if began_in_outage || tally.outage => {}
            failure => tally.failures.push(format!("{}: {failure:?}", target.host)),
        }
    }
}
