//! Cumulative statistics per plugin name.
//!
//! The counters are atomics, because a render can make a hundred thousand calls. [`crate::PluginMetrics`] exports them.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use haptic_model::traits::{Contract, PluginCounter, PluginFailureKind};
use parking_lot::Mutex;

use crate::{
    last_failure::LastFailure,
    rate_limit::{DroppedLogs, TokenBucket},
    report::ValidatedReport,
};

/// Upper bounds of the call duration histogram, in nanoseconds. They range from a trivial filter to a validator that
/// reads megabytes. Longer calls go into an overflow bucket.
pub(crate) const BOUNDS_NANOS: [u64; 12] = [
    1_000,
    5_000,
    25_000,
    100_000,
    500_000,
    2_500_000,
    10_000_000,
    50_000_000,
    250_000_000,
    1_000_000_000,
    5_000_000_000,
    25_000_000_000,
];

/// Every [`PluginFailureKind::reason`].
pub(crate) const REASONS: [&str; 11] = [
    "timeout",
    "memory_limit",
    "output_limit",
    "input_limit",
    "stack_limit",
    "handle_limit",
    "parts_limit",
    "trap",
    "contract",
    "reported",
    "not_loaded",
];

/// Number of names above which those without a loaded plugin are evicted. The limit is needed because users choose the
/// names, including in rejected configurations.
const MAX_NAMES: usize = 1000;

pub(crate) const CONTRACTS: [Contract; 4] = [
    Contract::AuxiliaryFile,
    Contract::RenderedOutput,
    Contract::TemplateFilter,
    Contract::Request,
];

/// All statistics of one plugin name. They persist across module and config changes, so that rates stay correct over a
/// reload.
pub(crate) struct Totals {
    pub(crate) name: Arc<str>,
    pub(crate) last_failure: LastFailure,
    contracts: [ContractTotals; CONTRACTS.len()],
    loads: [AtomicU64; Origin::ALL.len()],
    load_failures: Mutex<BTreeMap<&'static str, u64>>,
    memory_peak: AtomicU64,
    compile_nanos: AtomicU64,
    load_nanos: AtomicU64,
    logs: Mutex<TokenBucket>,
    dropped: DroppedLogs,
    failure_logs: Mutex<TokenBucket>,
}

/// The statistics of one contract of a plugin.
#[derive(Default)]
pub(crate) struct ContractTotals {
    verdicts: [AtomicU64; CallVerdict::ALL.len()],
    failures: [AtomicU64; REASONS.len()],
    nanos: AtomicU64,
    buckets: [AtomicU64; BOUNDS_NANOS.len() + 1],
}

/// The outcome of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallVerdict {
    Valid,
    Warning,
    Error,
    /// A filter returned a value.
    Returned,
    /// A filter rejected its arguments.
    Rejected,
    Failed,
}

/// The origin of a compiled module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Compiled,
    /// The on-disk cache, or the binary.
    Cache,
    /// Another loaded plugin with the same module.
    Shared,
}

/// A validated call result that maps to a [`CallVerdict`].
pub(crate) trait HasVerdict {
    fn verdict(&self) -> CallVerdict;
}

/// The statistics of all plugins, by name.
#[derive(Clone, Default)]
pub(crate) struct AllTotals(Arc<Mutex<BTreeMap<Arc<str>, Arc<Totals>>>>);

// === impl AllTotals ===

impl AllTotals {
    pub(crate) fn for_plugin(&self, name: &Arc<str>) -> Arc<Totals> {
        let mut all = self.0.lock();
        if all.len() >= MAX_NAMES && !all.contains_key(name) {
            all.retain(|_, totals| Arc::strong_count(totals) > 1);
        }
        Arc::clone(
            all.entry(Arc::clone(name))
                .or_insert_with(|| Arc::new(Totals::new(Arc::clone(name)))),
        )
    }

    /// Returns the statistics of all plugins, sorted by name.
    pub(crate) fn all(&self) -> Vec<Arc<Totals>> {
        self.0.lock().values().cloned().collect()
    }
}

// === impl Totals ===

impl Totals {
    pub(crate) fn new(name: Arc<str>) -> Self {
        Self {
            name,
            last_failure: LastFailure::default(),
            contracts: Default::default(),
            loads: Default::default(),
            load_failures: Mutex::default(),
            memory_peak: AtomicU64::new(0),
            compile_nanos: AtomicU64::new(0),
            load_nanos: AtomicU64::new(0),
            logs: Mutex::new(TokenBucket::for_plugin_logs()),
            dropped: DroppedLogs::default(),
            failure_logs: Mutex::new(TokenBucket::for_failures()),
        }
    }

    pub(crate) fn count<T: HasVerdict>(
        &self,
        contract: Contract,
        elapsed: Duration,
        outcome: Result<&T, &PluginFailureKind>,
    ) {
        let totals = self.contract(contract);
        let verdict = match outcome {
            Ok(result) => result.verdict(),
            Err(kind) => {
                let reason = REASONS.iter().position(|reason| *reason == kind.reason());
                totals.failures[reason.expect("every reason is in the list")].fetch_add(1, Relaxed);
                CallVerdict::Failed
            }
        };
        totals.verdicts[verdict as usize].fetch_add(1, Relaxed);
        let nanos = nanos(elapsed);
        totals.nanos.fetch_add(nanos, Relaxed);
        totals.buckets[BOUNDS_NANOS.partition_point(|bound| *bound < nanos)].fetch_add(1, Relaxed);
    }

    pub(crate) fn loaded(&self, origin: Origin, compile: Duration, load: Duration) {
        self.loads[origin as usize].fetch_add(1, Relaxed);
        self.compile_nanos.store(nanos(compile), Relaxed);
        self.load_nanos.store(nanos(load), Relaxed);
    }

    pub(crate) fn load_failed(&self, reason: &'static str) {
        *self.load_failures.lock().entry(reason).or_default() += 1;
    }

    /// Records an instance's final memory size.
    pub(crate) fn held(&self, bytes: u64) {
        // Read first: most instances are below the peak, and a read does not invalidate other cores' cache lines.
        if bytes > self.memory_peak.load(Relaxed) {
            self.memory_peak.fetch_max(bytes, Relaxed);
        }
    }

    /// Returns whether the rate limit allows another log message from the plugin.
    pub(crate) fn may_log(&self) -> bool {
        self.logs.lock().take()
    }

    pub(crate) fn record_dropped_logs(&self, logs: u64) {
        self.dropped.add(&self.name, logs);
    }

    /// Returns whether the rate limit allows logging another failure. Failures are always counted and reported.
    pub(crate) fn may_log_failure(&self) -> bool {
        self.failure_logs.lock().take()
    }

    pub(crate) fn contract(&self, contract: Contract) -> &ContractTotals {
        // A test checks that `CONTRACTS` has the enum's order.
        &self.contracts[contract as usize]
    }

    pub(crate) fn loads(&self) -> impl Iterator<Item = (&'static str, u64)> {
        Origin::ALL
            .into_iter()
            .map(|origin| (origin.label(), self.loads[origin as usize].load(Relaxed)))
    }

    pub(crate) fn load_failures(&self) -> BTreeMap<&'static str, u64> {
        self.load_failures.lock().clone()
    }

    pub(crate) fn memory_peak(&self) -> u64 {
        self.memory_peak.load(Relaxed)
    }

    /// Returns the value for the latest load.
    pub(crate) fn compile_time(&self) -> Duration {
        Duration::from_nanos(self.compile_nanos.load(Relaxed))
    }

    /// Returns the value for the latest load.
    pub(crate) fn load_time(&self) -> Duration {
        Duration::from_nanos(self.load_nanos.load(Relaxed))
    }

    pub(crate) fn dropped(&self) -> u64 {
        self.dropped.count()
    }

    pub(crate) fn counter(&self) -> PluginCounter {
        let failures = |reason: &str| {
            self.contracts
                .iter()
                .map(|contract| contract.failures_for(reason))
                .sum::<u64>()
        };
        PluginCounter {
            calls: self.contracts.iter().map(ContractTotals::calls).sum(),
            failures: REASONS.iter().map(|reason| failures(reason)).sum(),
            timeouts: failures("timeout"),
            memory_denials: failures("memory_limit"),
            traps: failures("trap") + failures("stack_limit"),
            nanos: self.contracts.iter().map(|contract| contract.nanos.load(Relaxed)).sum(),
            memory_peak_bytes: self.memory_peak(),
            dropped_notes: self.dropped(),
        }
    }
}

// === impl ContractTotals ===

impl ContractTotals {
    pub(crate) fn calls(&self) -> u64 {
        self.verdicts.iter().map(|verdict| verdict.load(Relaxed)).sum()
    }

    /// Returns the call counts by verdict.
    pub(crate) fn verdicts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        CallVerdict::ALL
            .into_iter()
            .map(|verdict| (verdict.label(), self.verdicts[verdict as usize].load(Relaxed)))
    }

    /// Returns the failure counts by [`PluginFailureKind::reason`].
    pub(crate) fn failures(&self) -> impl Iterator<Item = (&'static str, u64)> {
        REASONS
            .into_iter()
            .zip(self.failures.iter().map(|failures| failures.load(Relaxed)))
    }

    pub(crate) fn time(&self) -> Duration {
        Duration::from_nanos(self.nanos.load(Relaxed))
    }

    /// Returns the non-cumulative call counts per bucket of [`BOUNDS_NANOS`].
    pub(crate) fn buckets(&self) -> impl Iterator<Item = u64> {
        self.buckets.iter().map(|bucket| bucket.load(Relaxed))
    }

    fn failures_for(&self, reason: &str) -> u64 {
        self.failures()
            .filter(|(other, _)| *other == reason)
            .map(|(_, count)| count)
            .sum()
    }
}

// === impl CallVerdict ===

impl CallVerdict {
    pub(crate) const ALL: [Self; 6] = [
        Self::Valid,
        Self::Warning,
        Self::Error,
        Self::Returned,
        Self::Rejected,
        Self::Failed,
    ];

    fn label(self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::Warning => "warning",
            Self::Error => "error",
            Self::Returned => "answered",
            Self::Rejected => "refused",
            Self::Failed => "failed",
        }
    }
}

// === impl Origin ===

impl Origin {
    pub(crate) const ALL: [Self; 3] = [Self::Compiled, Self::Cache, Self::Shared];

    fn label(self) -> &'static str {
        match self {
            Self::Compiled => "compiled",
            Self::Cache => "cache",
            Self::Shared => "shared",
        }
    }
}

// === impl HasVerdict ===

impl HasVerdict for ValidatedReport {
    fn verdict(&self) -> CallVerdict {
        match (self.errors.is_empty(), self.warnings.is_empty()) {
            (false, _) => CallVerdict::Error,
            (true, false) => CallVerdict::Warning,
            (true, true) => CallVerdict::Valid,
        }
    }
}

/// A filter's value, or its rejection message.
impl HasVerdict for Result<String, String> {
    fn verdict(&self) -> CallVerdict {
        if self.is_ok() {
            CallVerdict::Returned
        } else {
            CallVerdict::Rejected
        }
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(result: Result<&str, PluginFailureKind>) -> Result<Result<String, String>, PluginFailureKind> {
        result.map(|text| Ok(text.to_owned()))
    }

    #[test]
    fn contract_list_matches_enum_order() {
        assert_eq!(CONTRACTS.map(|contract| contract as usize), [0, 1, 2, 3]);
    }

    #[test]
    fn counts_by_contract_verdict_and_reason() {
        let totals = Totals::new("p".into());
        totals.count(
            Contract::TemplateFilter,
            Duration::from_nanos(999),
            outcome(Ok("1")).as_ref(),
        );
        totals.count(
            Contract::TemplateFilter,
            Duration::from_hours(1),
            outcome(Err(PluginFailureKind::StackLimit)).as_ref(),
        );
        let filters = totals.contract(Contract::TemplateFilter);
        assert_eq!(
            filters.verdicts().filter(|(_, count)| *count > 0).collect::<Vec<_>>(),
            [("answered", 1), ("failed", 1)]
        );
        assert_eq!(
            filters.failures().find(|(_, count)| *count > 0),
            Some(("stack_limit", 1))
        );
        let buckets: Vec<_> = filters.buckets().collect();
        assert_eq!(
            (buckets[0], buckets[BOUNDS_NANOS.len()], buckets.iter().sum()),
            (1, 1, 2_u64)
        );
        assert_eq!(totals.contract(Contract::AuxiliaryFile).calls(), 0);
        let counter = totals.counter();
        assert_eq!((counter.calls, counter.failures, counter.traps), (2, 1, 1));
    }

    #[test]
    fn failure_reason_is_the_same_in_metrics_and_status() {
        let limit = 1;
        let limit_bytes = 1;
        let message = String::new();
        let kinds = [
            PluginFailureKind::Timeout { limit_ms: 1 },
            PluginFailureKind::MemoryLimit { limit_bytes },
            PluginFailureKind::OutputLimit { limit_bytes },
            PluginFailureKind::InputLimit { limit_bytes, bytes: 2 },
            PluginFailureKind::StackLimit,
            PluginFailureKind::HandleLimit { limit },
            PluginFailureKind::PartsLimit {
                message: message.clone(),
            },
            PluginFailureKind::Trap {
                message: message.clone(),
            },
            PluginFailureKind::Contract {
                message: message.clone(),
            },
            PluginFailureKind::Reported {
                message: message.clone(),
            },
            PluginFailureKind::NotLoaded { message },
        ];
        assert_eq!(kinds.each_ref().map(PluginFailureKind::reason), REASONS);
        for kind in kinds {
            let written = serde_json::to_value(&kind).expect("the failure serializes to JSON");
            assert_eq!(written["reason"], kind.reason());
        }
    }

    #[test]
    fn evicts_unused_names_at_the_limit() {
        let all = AllTotals::default();
        let kept = all.for_plugin(&"kept".into());
        kept.held(7);
        for number in 0..3 * MAX_NAMES {
            all.for_plugin(&format!("gone-{number}").into());
        }
        assert!(all.all().len() <= MAX_NAMES);
        assert_eq!(all.for_plugin(&"kept".into()).memory_peak(), 7);
    }

    #[test]
    fn memory_peak_is_the_maximum_over_instances() {
        let totals = Totals::new("p".into());
        for held in [1, 3, 2] {
            totals.held(held);
        }
        assert_eq!(totals.counter().memory_peak_bytes, 3);
    }
}
