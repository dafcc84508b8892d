//! The checks that the agent has set.

use std::{
    collections::{HashMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::{Mutex, RwLock};
use prometheus_client::metrics::counter::Counter;

use crate::{check::LoadedCheck, uploads::Uploads};

/// The time for which a removed plugin still gets the responses to the requests that it has admitted.
const RESPONSE_GRACE: Duration = Duration::from_mins(10);
/// The number of such plugins in one namespace.
const MAX_REMOVED: usize = 32;

pub(crate) struct Checks {
    by_id: RwLock<HashMap<String, Arc<LoadedCheck>>>,
    /// The removed checks that have a response phase, the oldest first.
    removed: Mutex<VecDeque<RemovedCheck>>,
    is_ready: AtomicBool,
    pub(crate) missing: Counter,
    pub(crate) uploads: Uploads,
}

struct RemovedCheck {
    id: String,
    check: Arc<LoadedCheck>,
    since: Instant,
}

impl Checks {
    pub(crate) fn new(missing: Counter) -> Self {
        let by_id = RwLock::default();
        let removed = Mutex::default();
        Self {
            by_id,
            removed,
            is_ready: AtomicBool::new(false),
            missing,
            uploads: Uploads::default(),
        }
    }

    pub(crate) fn get(&self, id: &str) -> Option<Arc<LoadedCheck>> {
        self.by_id.read().get(id).cloned()
    }

    pub(crate) fn get_for_response(&self, id: &str) -> Option<Arc<LoadedCheck>> {
        self.get(id).or_else(|| {
            Some(Arc::clone(
                &self.removed.lock().iter().rfind(|removed| removed.id == id)?.check,
            ))
        })
    }

    /// Returns the previous check, so that its instances are freed outside the lock.
    pub(crate) fn set(&self, id: String, check: LoadedCheck) -> Option<Arc<LoadedCheck>> {
        self.by_id.write().insert(id, Arc::new(check))
    }

    pub(crate) fn remove(&self, id: &str) {
        let mut displaced = None;
        if let Some(check) = self.get(id).filter(|check| check.has_response_phase()) {
            let mut removed = self.removed.lock();
            let is_of_tenant = |other: &RemovedCheck| other.check.spec.tenant == check.spec.tenant;
            if removed.iter().filter(|other| is_of_tenant(other)).count() >= MAX_REMOVED {
                displaced = removed
                    .iter()
                    .position(is_of_tenant)
                    .and_then(|oldest| removed.remove(oldest));
            }
            removed.push_back(RemovedCheck {
                id: id.to_owned(),
                check,
                since: Instant::now(),
            });
        }
        let check = self.by_id.write().remove(id);
        // Their instances are freed outside the locks.
        drop((check, displaced));
    }

    pub(crate) fn expire_removed(&self) {
        let mut removed = self.removed.lock();
        let count = removed.partition_point(|entry| entry.since.elapsed() > RESPONSE_GRACE);
        let _expired: Vec<_> = removed.drain(..count).collect();
        drop(removed);
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.is_ready.load(Ordering::Acquire)
    }

    pub(crate) fn set_ready(&self) {
        self.is_ready.store(true, Ordering::Release);
    }
}
