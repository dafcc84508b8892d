//! Keeps the expensive changes of one namespace from delaying those of others.
//!
//! If the units of a changed namespace use up its budget while another namespace has changes too, the render stops. The
//! namespace is then *deferred*: renders see all its objects as the last render did, while a second memo renders its
//! changes in the background. The next render adopts that memo.
//!
//! This only selects the snapshot to render. The output for a snapshot is always the same, and a namespace moves only
//! forward and as a whole, so a route is never deployed without a policy that was stored before it in its namespace.
//!
//! A namespace whose changed objects refer to a deferred one is *held*, and moves forward with it. A route therefore does
//! not overtake a policy in the namespace of its parent either.
//!
//! A render stops only between units, so other namespaces still wait for the running unit.

mod references;

use std::{
    collections::{BTreeSet, HashMap, VecDeque},
    sync::{Arc, Weak},
    time::Duration,
};

use haptic_model::{MinorVersion, ObjectRef};
use haptic_plugin_host::thread_cpu_time;
use haptic_render::{Inputs, Memo, UnitMeter};
use haptic_store::Snapshot;
use parking_lot::Mutex;

use crate::{compiled::CompiledConfig, quarantine::Quarantine};

/// The CPU time that the units of one namespace may use in a render while others wait.
pub const NAMESPACE_BUDGET: Duration = Duration::from_millis(500);
/// The background renders of one deferral. The limit keeps a stream of other changes from starving the namespace.
const MAX_PREPARATIONS: u8 = 3;

/// The deferred namespaces of one configuration.
pub struct Deferrals {
    budget: Duration,
    compiled: Weak<CompiledConfig>,
    /// The snapshot of the last render. The first render has none, and defers nothing.
    base: Option<Arc<Snapshot>>,
    /// The store's objects at the time of the last render, with the changes that the render lacks.
    stored: Option<Arc<Snapshot>>,
    /// The memo to return to after an interruption, because an interrupted one has lost the earlier outputs.
    checkpoint: Option<Memo>,
    /// The CPU time that returning to the checkpoint would repeat.
    work_since_checkpoint: Duration,
    /// The deferred namespaces, in the order in which they are prepared.
    queue: VecDeque<Arc<str>>,
    /// The held namespaces. None leaves before an adoption, which could otherwise move it backwards.
    held: BTreeSet<Arc<str>>,
    prepared: Option<Preparation>,
    /// A preparation that must catch up with the other renders first.
    outdated: Option<Preparation>,
    /// The CPU time that adopting the running preparation would repeat.
    work_since_preparation: Duration,
}

/// The background render of one deferred namespace.
pub struct Preparation {
    pub namespace: Arc<str>,
    /// That namespace, and those that move forward with it.
    group: BTreeSet<Arc<str>>,
    compiled: Arc<CompiledConfig>,
    snapshot: Arc<Snapshot>,
    memo: Memo,
    completed_runs: u8,
}

/// The meter of one render.
struct Budgets {
    budget: Duration,
    compiled: Arc<CompiledConfig>,
    base: Arc<Snapshot>,
    snapshot: Arc<Snapshot>,
    /// These namespaces do not wait for this render.
    deferred: Vec<Arc<str>>,
    usage: Mutex<Usage>,
}

#[derive(Default)]
struct Usage {
    /// The thread's CPU time at the start of the running unit.
    started: Duration,
    total: Duration,
    by_namespace: HashMap<Arc<str>, Duration>,
    /// The namespaces whose changes this render has. They are computed only when a budget is used up.
    changed: Option<BTreeSet<Arc<str>>>,
    /// The namespaces with changes that it lacks, as of `seen`.
    waiting: BTreeSet<Arc<str>>,
    seen: Option<Arc<Snapshot>>,
    /// The namespace that has interrupted the render.
    exceeded: Option<Arc<str>>,
}

/// The meter of a background render, which stops when the function returns true.
struct CancellableMeter<F>(F);

// === impl Deferrals ===

impl Deferrals {
    pub fn new(budget: Duration) -> Self {
        Self {
            budget,
            compiled: Weak::new(),
            base: None,
            stored: None,
            checkpoint: None,
            work_since_checkpoint: Duration::ZERO,
            queue: VecDeque::new(),
            held: BTreeSet::new(),
            prepared: None,
            outdated: None,
            work_since_preparation: Duration::ZERO,
        }
    }

    /// Makes the next render include all changes.
    pub fn clear(&mut self) {
        *self = Self::new(self.budget);
    }

    /// Returns the namespaces whose changes the last render lacks.
    pub fn namespaces(&self) -> Vec<Arc<str>> {
        self.queue.iter().chain(&self.held).cloned().collect()
    }

    /// Returns whether the last render lacks the changes of a namespace.
    pub fn contains(&self, namespace: &str) -> bool {
        self.held.contains(namespace) || self.queue.iter().any(|deferred| **deferred == *namespace)
    }

    /// Calls `render` with the store's objects, apart from the changes of deferred namespaces, until it is not
    /// interrupted. Returns the last snapshot and its result. `memo` is that of `compiled`.
    pub fn render<T>(
        &mut self,
        compiled: &Arc<CompiledConfig>,
        memo: &mut Memo,
        mut render: impl FnMut(&Arc<Snapshot>, &mut Memo) -> T,
    ) -> (Arc<Snapshot>, T) {
        if !std::ptr::eq(self.compiled.as_ptr(), Arc::as_ptr(compiled)) {
            *self = Self {
                compiled: Arc::downgrade(compiled),
                ..Self::new(self.budget)
            };
        }
        self.adopt_prepared(memo);
        let Some(base) = self.base.clone() else {
            let snapshot = compiled.store.lock().snapshot();
            self.base = Some(Arc::clone(&snapshot));
            let result = render(&snapshot, memo);
            return (snapshot, result);
        };
        // A copy costs as much as the memo has units, so it is made only after a budget's worth of work.
        if self.checkpoint.is_none() || self.work_since_checkpoint > self.budget {
            self.checkpoint = Some(memo.clone());
            self.work_since_checkpoint = Duration::ZERO;
        }
        loop {
            let mut snapshot = compiled.store.lock().snapshot();
            self.stored = Some(Arc::clone(&snapshot));
            if !self.queue.is_empty() {
                self.hold_dependents(&snapshot, &base);
                snapshot = Arc::new(snapshot.with_namespaces_from(&base, |namespace| self.contains(namespace)));
            }
            let budgets = Arc::new(Budgets {
                budget: self.budget,
                compiled: Arc::clone(compiled),
                base: Arc::clone(&base),
                snapshot: Arc::clone(&snapshot),
                deferred: self.namespaces(),
                usage: Mutex::default(),
            });
            let before = memo.without_caches();
            memo.set_meter(Some(budgets.clone()));
            let result = render(&snapshot, memo);
            memo.set_meter(None);
            let Usage { total, exceeded, .. } = std::mem::take(&mut *budgets.usage.lock());
            let Some(namespace) = exceeded else {
                self.work_since_checkpoint += total;
                self.work_since_preparation += total;
                self.base = Some(Arc::clone(&snapshot));
                return (snapshot, result);
            };
            tracing::info!(%namespace, "the changes of a namespace exceed its render budget; others go first");
            self.queue.push_back(namespace);
            *memo = before;
            memo.adopt(self.checkpoint.clone().unwrap_or_default(), &BTreeSet::new());
            self.work_since_checkpoint = Duration::ZERO;
        }
    }

    /// Returns the background render for the next deferred namespace. Only one may run at a time.
    pub fn next_preparation(&mut self) -> Option<Preparation> {
        let namespace = Arc::clone(self.queue.front().filter(|_| self.prepared.is_none())?);
        let compiled = self.compiled.upgrade()?;
        let base = self.base.as_ref()?;
        let stored = self.stored.as_ref()?;
        let (changes, group, memo, completed_runs) = match self.outdated.take() {
            Some(outdated) => (
                outdated.snapshot,
                outdated.group,
                outdated.memo,
                outdated.completed_runs,
            ),
            None => (
                Arc::clone(stored),
                self.group(&namespace, stored, base),
                Memo::default(),
                0,
            ),
        };
        let snapshot = Arc::new(base.with_namespaces_from(&changes, |other| group.contains(other)));
        self.work_since_preparation = Duration::ZERO;
        Some(Preparation {
            namespace,
            group,
            compiled,
            snapshot,
            memo,
            completed_runs,
        })
    }

    /// Makes the next render include the changes that a background render has prepared, unless it would have to repeat
    /// more than a budget of other work. The next background render then does that work.
    pub fn complete(&mut self, preparation: Preparation) {
        if !std::ptr::eq(self.compiled.as_ptr(), Arc::as_ptr(&preparation.compiled)) {
            return;
        }
        if self.work_since_preparation > self.budget && preparation.completed_runs < MAX_PREPARATIONS {
            self.outdated = Some(preparation);
        } else {
            self.prepared = Some(preparation);
        }
    }

    /// Holds each namespace whose changes refer to a deferred or held one.
    fn hold_dependents(&mut self, stored: &Snapshot, base: &Snapshot) {
        let candidates = references::find(stored, base, |namespace| !self.contains(namespace));
        loop {
            let count = self.held.len();
            for (namespace, referenced) in &candidates {
                if referenced.iter().any(|other| self.contains(other)) {
                    self.held.insert(Arc::clone(namespace));
                }
            }
            if self.held.len() == count {
                return;
            }
        }
    }

    /// Returns a deferred namespace, the held ones, and the deferred ones that their changes refer to.
    fn group(&self, namespace: &Arc<str>, stored: &Snapshot, base: &Snapshot) -> BTreeSet<Arc<str>> {
        let mut group = self.held.clone();
        group.insert(Arc::clone(namespace));
        if self.queue.len() == 1 {
            return group;
        }

        let referenced = references::find(stored, base, |other| self.contains(other));
        let mut pending = Vec::from_iter(group.clone());
        while let Some(member) = pending.pop() {
            for other in referenced.get(&member).into_iter().flatten() {
                if self.contains(other) && group.insert(Arc::clone(other)) {
                    pending.push(Arc::clone(other));
                }
            }
        }
        group
    }

    fn adopt_prepared(&mut self, memo: &mut Memo) {
        let (Some(prepared), Some(base)) = (self.prepared.take(), &self.base) else {
            return;
        };
        // If the namespace is deferred again for later changes, the prepared ones are deployed all the same.
        let base = base.with_namespaces_from(&prepared.snapshot, |other| prepared.group.contains(other));
        self.base = Some(Arc::new(base));
        self.checkpoint = None;
        self.queue.retain(|deferred| !prepared.group.contains(deferred));
        self.held.clear();
        memo.adopt(prepared.memo, &prepared.group);
    }
}

// === impl Preparation ===

impl Preparation {
    /// Renders the namespace's changes into a copy of the memo. This blocks, so call it on a blocking thread.
    #[must_use]
    pub fn run(
        mut self,
        quarantine: &Quarantine,
        haproxy: MinorVersion,
        is_cancelled: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        if self.completed_runs == 0 {
            self.memo = self.compiled.memo.lock().clone();
        }
        self.memo.set_meter(Some(Arc::new(CancellableMeter(is_cancelled))));
        let quarantined = quarantine.still_quarantined(&self.snapshot);
        let inputs = Inputs {
            snapshot: Arc::clone(&self.snapshot),
            quarantined,
            haproxy,
        };
        // The render that adopts the memo has the same error, and reports it.
        if let Err(error) = self.compiled.pipeline.renderer.render(&inputs, &mut self.memo) {
            tracing::debug!(namespace = %self.namespace, %error, "the background render failed");
        }
        self.memo.set_meter(None);
        self.completed_runs += 1;
        self
    }
}

impl<F: Fn() -> bool + Send + Sync> UnitMeter for CancellableMeter<F> {
    fn start(&self, _: Option<&ObjectRef>) -> bool {
        !(self.0)()
    }
}

// === impl Budgets ===

impl Budgets {
    /// Returns whether this render has changes of the namespace, and another namespace has changes too.
    fn delays_others(&self, usage: &mut Usage, namespace: &Arc<str>) -> bool {
        let changed = usage
            .changed
            .get_or_insert_with(|| self.snapshot.changed_namespaces(&self.base));
        if !changed.contains(namespace) {
            return false;
        }
        let latest = self.compiled.store.lock().snapshot();
        usage
            .waiting
            .extend(latest.changed_namespaces(usage.seen.as_ref().unwrap_or(&self.snapshot)));
        usage.seen = Some(latest);
        changed
            .iter()
            .chain(&usage.waiting)
            .any(|other| other != namespace && !self.deferred.contains(other))
    }
}

impl UnitMeter for Budgets {
    fn start(&self, object: Option<&ObjectRef>) -> bool {
        let usage = &mut *self.usage.lock();
        if let Some(namespace) = object
            .map(|object| &object.namespace)
            .filter(|namespace| !namespace.is_empty())
            && usage.exceeded.is_none()
            && usage
                .by_namespace
                .get(namespace)
                .is_some_and(|used| *used >= self.budget)
            && self.delays_others(usage, namespace)
        {
            usage.exceeded = Some(Arc::clone(namespace));
        }
        usage.started = thread_cpu_time();
        usage.exceeded.is_none()
    }

    fn finish(&self, object: Option<&ObjectRef>) {
        let usage = &mut *self.usage.lock();
        let used = thread_cpu_time().saturating_sub(usage.started);
        usage.total += used;
        if let Some(object) = object {
            *usage.by_namespace.entry(Arc::clone(&object.namespace)).or_default() += used;
        }
    }
}

#[cfg(test)]
mod tests;
