//! The limit of one pod.

use std::{
    collections::HashMap,
    mem,
    sync::{Arc, Weak},
    time::Instant,
};

use parking_lot::Mutex;

use super::settings::Rate;

/// The clients in one generation of a table.
const MAX_CLIENTS: usize = 10_000;
const MIN_CLIENTS: usize = 100;
/// The clients in one generation of all tables together. They take at most about 35 MiB.
const TOTAL_CLIENTS: usize = 250_000;

/// Each rate has its own table, so that one route's clients cannot evict those of another.
pub(super) struct LocalLimit {
    rates: Vec<Rate>,
    tables: Vec<Table>,
    started: Instant,
}

/// The division of [`TOTAL_CLIENTS`] among the tenants. Each tenant's budget holds one clone of `token`.
#[derive(Default)]
pub(crate) struct Budgets {
    token: Arc<()>,
    tenants: Mutex<HashMap<String, Weak<TenantShare>>>,
}

/// One tenant's share. Its clones divide it equally.
#[derive(Clone)]
pub(super) struct Budget(Arc<TenantShare>);

struct TenantShare {
    token: Arc<()>,
}

/// The time at which each client's backlog ends. The older generation is dropped when it has expired, or when the
/// newer one is full.
struct Table {
    current: HashMap<u128, u64>,
    previous: HashMap<u128, u64>,
    /// The latest time in `current` and in `previous`.
    current_end: u64,
    previous_end: u64,
    budget: Budget,
}

// === impl LocalLimit ===

impl LocalLimit {
    pub(super) fn new(rates: &[Rate], budget: &Budget) -> Self {
        let tables = rates.iter().map(|_| Table::new(budget.clone())).collect();
        Self {
            rates: rates.to_vec(),
            tables,
            started: Instant::now(),
        }
    }

    /// Counts a request, or returns the microseconds until one is admitted.
    pub(super) fn admit(&mut self, client: u128, now: Instant) -> Result<(), u64> {
        let time = self.microseconds(now);
        let mut backlogs: Vec<_> = self
            .tables
            .iter()
            .map(|table| table.get(client).saturating_sub(time))
            .collect();
        let admitted = Rate::admit(&self.rates, &mut backlogs);
        // A rejected client is stored again, so that it stays in the table while it is active.
        self.set(client, &backlogs, now);
        admitted
    }

    /// Like [`Self::set`], but never lowers a backlog, because the store may have lost or evicted its key.
    pub(super) fn raise(&mut self, client: u128, backlogs: &[u64], now: Instant) {
        let time = self.microseconds(now);
        for (table, backlog) in self.tables.iter_mut().zip(backlogs) {
            table.set(client, time.saturating_add(*backlog).max(table.get(client)), time);
        }
    }

    pub(super) fn set(&mut self, client: u128, backlogs: &[u64], now: Instant) {
        let time = self.microseconds(now);
        for (table, backlog) in self.tables.iter_mut().zip(backlogs) {
            table.set(client, time.saturating_add(*backlog), time);
        }
    }

    fn microseconds(&self, now: Instant) -> u64 {
        u64::try_from(now.saturating_duration_since(self.started).as_micros()).unwrap_or(u64::MAX)
    }
}

// === impl Budgets ===

impl Budgets {
    pub(super) fn tenant_budget(&self, tenant: &str) -> Budget {
        let mut tenants = self.tenants.lock();
        Budget(tenants.get(tenant).and_then(Weak::upgrade).unwrap_or_else(|| {
            let share = Arc::new(TenantShare {
                token: Arc::clone(&self.token),
            });
            tenants.retain(|_, share| share.strong_count() > 0);
            tenants.insert(tenant.to_owned(), Arc::downgrade(&share));
            share
        }))
    }
}

// === impl Budget ===

impl Budget {
    fn clients(&self) -> usize {
        let tenants = (Arc::strong_count(&self.0.token) - 1).max(1);
        (TOTAL_CLIENTS / tenants / Arc::strong_count(&self.0)).clamp(MIN_CLIENTS, MAX_CLIENTS)
    }
}

// === impl Table ===

impl Table {
    fn new(budget: Budget) -> Self {
        Self {
            current: HashMap::new(),
            previous: HashMap::new(),
            current_end: 0,
            previous_end: 0,
            budget,
        }
    }

    fn get(&self, client: u128) -> u64 {
        self.current
            .get(&client)
            .or_else(|| self.previous.get(&client))
            .copied()
            .unwrap_or(0)
    }

    fn set(&mut self, client: u128, end: u64, now: u64) {
        let size = self.current.len();
        if size >= self.budget.clients() || (size >= MIN_CLIENTS && self.previous_end < now) {
            self.previous = mem::take(&mut self.current);
            self.previous_end = mem::take(&mut self.current_end);
        }
        self.current.insert(client, end);
        self.current_end = self.current_end.max(end);
    }
}
