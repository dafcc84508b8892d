//! Shares a few low-priority threads between namespaces.
//!
//! A job first waits for its namespace, and then for a thread. Both queues are first in, first out. A namespace thus has
//! at most one job in the queue for threads, and the namespaces take turns.

use std::{collections::HashMap, sync::Arc, thread, time::Duration};

use parking_lot::Mutex;
use rustix::{
    process::{getpriority_process, setpriority_process},
    thread::gettid,
    time::{ClockId, clock_gettime},
};
use tokio::{
    sync::{Semaphore, oneshot},
    time::{Instant, sleep_until, timeout},
};
use tracing::{debug, warn};

/// With two threads, one namespace cannot occupy all of them.
const MIN_THREADS: usize = 2;
/// Each thread needs up to 16 MiB for yescrypt.
const MAX_THREADS: usize = 4;
/// Added to the agent's nice value. The thread gets a third of the CPU time of a busy HAProxy thread.
const NICE_INCREMENT: i32 = 5;
/// Maximum number of running and waiting jobs of one namespace.
const MAX_NAMESPACE_JOBS: usize = 32;
/// Total number of jobs from which only namespaces without a job are admitted. It reserves connections for them.
const CROWDED_JOBS: usize = 128;
/// Timeout for a job to start.
const MAX_WAIT: Duration = Duration::from_secs(5);

pub(super) struct Scheduler {
    queues: Mutex<HashMap<String, NamespaceQueue>>,
    threads: Arc<Semaphore>,
    cpu_millicores: Option<u32>,
    /// The time until which earlier jobs have used up their share of the CPU limit.
    resume_at: Mutex<Instant>,
}

struct NamespaceQueue {
    jobs: usize,
    turn: Arc<Semaphore>,
}

/// A job's place in the queue of its namespace, released on drop.
struct QueueSlot<'a> {
    scheduler: &'a Scheduler,
    namespace: &'a str,
    turn: Arc<Semaphore>,
}

// === impl Scheduler ===

impl Scheduler {
    pub(super) fn new(haproxy_threads: u64, cpu_millicores: Option<u64>) -> Self {
        let threads = usize::try_from(haproxy_threads)
            .unwrap_or(MAX_THREADS)
            .clamp(MIN_THREADS, MAX_THREADS);
        Self {
            queues: Mutex::default(),
            threads: Arc::new(Semaphore::new(threads)),
            cpu_millicores: cpu_millicores.and_then(|limit| u32::try_from(limit.max(1)).ok()),
            resume_at: Mutex::new(Instant::now()),
        }
    }

    /// Runs `job` on a thread. Returns `None` if the queue is full or the job cannot start in time.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        namespace: &str,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let slot = self.admit(namespace)?;
        let wait = async {
            let turn = slot.turn.clone().acquire_owned().await.ok()?;
            let thread = self.threads.clone().acquire_owned().await.ok()?;
            let resume_at = *self.resume_at.lock();
            if resume_at > Instant::now() {
                sleep_until(resume_at).await;
            }
            Some((thread, turn))
        };
        let permits = timeout(MAX_WAIT, wait).await.ok()??;
        let started = Instant::now();
        let (reply, result) = oneshot::channel();
        // A thread cannot raise its priority again, so Tokio's blocking threads are not usable. The permits pass through
        // the thread, because it continues if this future is dropped.
        let spawned = thread::Builder::new().name("password".to_owned()).spawn(move || {
            lower_priority();
            let output = job();
            let cpu = Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
            let _ = reply.send((output, cpu, permits));
        });
        spawned
            .inspect_err(|error| warn!(%error, "could not start a thread to verify a password"))
            .ok()?;
        let (output, cpu, _permits) = result.await.ok()?;
        self.charge(started, cpu);
        Some(output)
    }

    fn admit<'a>(&'a self, namespace: &'a str) -> Option<QueueSlot<'a>> {
        let mut queues = self.queues.lock();
        let is_crowded = queues.values().map(|queue| queue.jobs).sum::<usize>() >= CROWDED_JOBS;
        let limit = if is_crowded { 1 } else { MAX_NAMESPACE_JOBS };
        let empty = || NamespaceQueue {
            jobs: 0,
            turn: Arc::new(Semaphore::new(1)),
        };
        let queue = queues.entry(namespace.to_owned()).or_insert_with(empty);
        if queue.jobs >= limit {
            return None;
        }
        queue.jobs += 1;
        Some(QueueSlot {
            scheduler: self,
            namespace,
            turn: queue.turn.clone(),
        })
    }

    /// Delays later jobs so that all jobs use at most half of the CPU limit. A container at its limit is throttled as a
    /// whole, HAProxy included, whatever the priority of its threads.
    fn charge(&self, started: Instant, cpu: Duration) {
        if let Some(millicores) = self.cpu_millicores {
            let mut resume_at = self.resume_at.lock();
            *resume_at = started.max(*resume_at) + cpu * 2000 / millicores;
        }
    }
}

/// Lowers the priority of the current thread. On Linux, each thread has its own.
fn lower_priority() {
    let thread = Some(gettid());
    if let Err(error) = getpriority_process(thread).and_then(|nice| setpriority_process(thread, nice + NICE_INCREMENT))
    {
        debug!(%error, "could not lower the priority of a password thread");
    }
}

// === impl QueueSlot ===

impl Drop for QueueSlot<'_> {
    fn drop(&mut self) {
        let mut queues = self.scheduler.queues.lock();
        if let Some(queue) = queues.get_mut(self.namespace) {
            queue.jobs -= 1;
            if queue.jobs == 0 {
                queues.remove(self.namespace);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use std::sync::mpsc;

    use tokio::task::{JoinSet, yield_now};

    use super::*;

    /// Occupies a thread for `namespace` until the returned sender is dropped.
    async fn occupy(scheduler: &Arc<Scheduler>, namespace: &'static str) -> mpsc::Sender<()> {
        let scheduler = scheduler.clone();
        let (release, released) = mpsc::channel::<()>();
        tokio::spawn(async move { scheduler.run(namespace, move || released.recv()).await });
        yield_now().await;
        release
    }

    #[tokio::test]
    async fn namespaces_take_turns() {
        let scheduler = Arc::new(Scheduler::new(1, None));
        let _held = occupy(&scheduler, "held").await;
        let first = occupy(&scheduler, "a").await;
        let order = Arc::new(Mutex::new(String::new()));
        let mut jobs = JoinSet::new();
        for namespace in ["a", "a", "a", "b", "b", "c"] {
            let scheduler = scheduler.clone();
            let order = order.clone();
            jobs.spawn(async move { scheduler.run(namespace, move || order.lock().push_str(namespace)).await });
            yield_now().await;
        }
        drop(first);
        jobs.join_all().await;
        assert_eq!(*order.lock(), "bcabaa");
        assert_eq!(scheduler.queues.lock().keys().collect::<Vec<_>>(), ["held"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_job_times_out_behind_its_own_namespace_although_a_thread_is_free() {
        let scheduler = Arc::new(Scheduler::new(1, None));
        let _held = occupy(&scheduler, "a").await;
        let start = Instant::now();
        assert_eq!(scheduler.run("a", || ()).await, None);
        assert_eq!(start.elapsed().as_secs(), 5);
        assert_eq!(scheduler.run("b", || ()).await, Some(()));
    }

    #[test]
    fn full_queues_leave_room_for_other_namespaces() {
        let scheduler = Scheduler::new(1, None);
        let fill = |namespace| (0..100).map_while(|_| scheduler.admit(namespace)).collect::<Vec<_>>();
        let slots = ["a", "b", "c", "d", "e", "f"].map(fill);
        assert_eq!(slots.each_ref().map(Vec::len), [32, 32, 32, 32, 1, 1]);
        drop(slots);
        assert!(scheduler.queues.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn jobs_use_half_of_the_cpu_limit() {
        let scheduler = Scheduler::new(1, Some(500));
        let start = Instant::now();
        scheduler.charge(start, Duration::from_millis(250));
        scheduler.charge(start, Duration::from_millis(250));
        assert_eq!(scheduler.run("a", || ()).await, Some(()));
        assert_eq!(start.elapsed().as_secs(), 2);
        assert!(
            *scheduler.resume_at.lock() > start + Duration::from_secs(2),
            "the job's own time is charged"
        );
    }

    #[tokio::test]
    async fn only_the_job_has_a_lower_priority() {
        let nice = || getpriority_process(Some(gettid())).unwrap();
        let own = nice();
        assert_eq!(
            Scheduler::new(1, None).run("a", nice).await,
            Some((own + NICE_INCREMENT).min(19))
        );
        assert_eq!(nice(), own);
    }
}
