//! Limits the share of a thread that the work of one namespace takes.

use std::{
    cell::{Cell, RefCell},
    time::{Duration, Instant},
};

use request_engine::{EngineError, HashMap};
use rustix::time::{ClockId, clock_gettime};

/// The CPU time that a request may use before it must wait until its namespace is within its budget. The engine then
/// runs again from the start, with a longer slice if needed.
const FIRST_SLICE: Duration = Duration::from_millis(5);
const MAX_SLICE: Duration = Duration::from_millis(200);
/// The precision of [`CpuClock`].
pub(crate) const TICK: Duration = Duration::from_millis(1);

/// The CPU budgets of the namespaces on one thread. For each, it stores the time from which it may use the thread
/// again.
pub(crate) struct Budgets {
    busy_until: RefCell<HashMap<String, Instant>>,
    /// The inverse of the share.
    divisor: u32,
    max_wait: Duration,
}

/// Measures CPU time, excluding the time for which the thread was descheduled. It needs at most one system call per
/// tick.
#[derive(Default)]
pub(crate) struct CpuClock {
    last_sample: Cell<Option<(Instant, Duration)>>,
}

/// The CPU time that one request has used.
pub(crate) struct WorkMeter {
    measured_until: Instant,
    /// The work of this run of the engine, and the part of it that is not charged yet.
    total: Duration,
    uncharged: Duration,
    /// The part of `total` whose results are cached, so that the next run will not repeat it.
    cached: Duration,
    slice: Duration,
    pub(crate) is_slow: bool,
    pub(crate) deadline: Option<Instant>,
}

// === impl Budgets ===

impl Budgets {
    pub(crate) fn for_patterns() -> Self {
        Self {
            busy_until: RefCell::default(),
            divisor: 4,
            max_wait: Duration::from_secs(2),
        }
    }

    pub(crate) fn for_passwords() -> Self {
        Self {
            busy_until: RefCell::default(),
            divisor: 5,
            max_wait: Duration::from_secs(3),
        }
    }

    pub(crate) fn charge(&self, tenant: &str, work: Duration) {
        let mut all = self.busy_until.borrow_mut();
        let now = Instant::now();
        all.retain(|_, until| *until > now);
        *all.entry(tenant.to_owned()).or_insert(now) += work * self.divisor;
    }

    /// Returns the time until the tenant's turn, or an error if that is after the request's deadline.
    pub(crate) fn delay(&self, tenant: &str, deadline: &mut Option<Instant>) -> Result<Option<Duration>, EngineError> {
        let until = self.busy_until.borrow().get(tenant).copied();
        let now = Instant::now();
        let Some(until) = until.filter(|until| *until > now + TICK) else {
            return Ok(None);
        };
        if until < *deadline.get_or_insert(now + self.max_wait) {
            Ok(Some(until - now))
        } else {
            Err(EngineError::OverBudget)
        }
    }
}

// === impl CpuClock ===

impl CpuClock {
    pub(crate) fn start(&self) -> Instant {
        let now = Instant::now();
        self.work_between(now, now);
        now
    }

    /// Returns the work since `start`, which it moves to the present.
    pub(crate) fn lap(&self, start: &mut Instant) -> Duration {
        let now = Instant::now();
        self.work_between(std::mem::replace(start, now), now)
    }

    fn work_between(&self, start: Instant, now: Instant) -> Duration {
        let elapsed = now - start;
        let previous = self.last_sample.get();
        if previous.is_some_and(|(at, _)| now - at < TICK) {
            return elapsed;
        }
        let used = Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
        self.last_sample.set(Some((now, used)));
        previous.map_or(elapsed, |(_, before)| elapsed.min(used.saturating_sub(before)))
    }
}

// === impl WorkMeter ===

impl WorkMeter {
    pub(crate) fn new() -> Self {
        let total = Duration::ZERO;
        let uncharged = Duration::ZERO;
        let cached = Duration::ZERO;
        let is_slow = false;
        let deadline = None;
        Self {
            measured_until: Instant::now(),
            total,
            uncharged,
            cached,
            slice: FIRST_SLICE,
            is_slow,
            deadline,
        }
    }

    /// Starts a run of the engine, and returns the current time. The slice grows to cover the work that this run must
    /// repeat.
    pub(crate) fn start_run(&mut self, clock: &CpuClock) -> Instant {
        self.slice = self
            .slice
            .max(self.total.saturating_sub(self.cached) * 2)
            .min(MAX_SLICE);
        self.measured_until = clock.start();
        self.total = Duration::ZERO;
        self.cached = Duration::ZERO;
        self.measured_until
    }

    pub(crate) fn mark_cached(&mut self, work: Duration) {
        self.cached += work;
    }

    /// Records the work since the previous call, and returns it. A tenant is charged for each full slice.
    pub(crate) fn record(&mut self, clock: &CpuClock, budgets: &Budgets, tenant: &str) -> Duration {
        let work = clock.lap(&mut self.measured_until);
        self.total += work;
        self.uncharged += work;
        if self.uncharged > FIRST_SLICE {
            budgets.charge(tenant, std::mem::take(&mut self.uncharged));
            self.is_slow = true;
        }
        work
    }

    /// Returns whether the request must wait for its turn before more work. A run that has had its turn keeps it for a
    /// slice, so that it gets further than the previous one.
    pub(crate) fn needs_turn(&self, has_had_turn: bool, is_costly: bool) -> bool {
        self.total > self.slice || !has_had_turn && (is_costly || self.is_slow)
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.total > MAX_SLICE
    }
}
