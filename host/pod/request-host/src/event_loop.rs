//! The thread that serves HAProxy, and also runs quick plugins.
//!
//! Handing a call to another thread and back costs more CPU time than a small plugin. But any call may turn out to be
//! slow, and interrupting it would destroy its instance. Two threads therefore take turns. The leader drives the
//! runtime, and releases it for each inline job. If the standby sees the same job twice, it becomes the leader. The
//! old leader finishes the job, and becomes the standby.

use std::{collections::VecDeque, io, sync::Arc, thread, time::Duration};

use parking_lot::{Condvar, Mutex};
use tokio::{
    runtime::{Handle, Runtime},
    sync::{Notify, oneshot},
};

const WATCH_INTERVAL: Duration = Duration::from_millis(2);
/// The longest time for which one job delays the event loop.
pub(crate) const MAX_STALL: Duration = WATCH_INTERVAL.saturating_mul(2);

pub(crate) struct EventLoop {
    runtime: Runtime,
    state: Mutex<JobQueue>,
    job_queued: Notify,
    job_started: Condvar,
}

/// Whether another thread takes over if a job is slow. Without one, the job must return at once.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Standby {
    Present,
    #[default]
    Absent,
}

#[derive(Default)]
struct JobQueue {
    /// The queues of the checks limit its length.
    jobs: VecDeque<Job>,
    started_jobs: u64,
    /// The number of the job that the leader runs.
    running: Option<u64>,
    standby: Standby,
    is_standby_asleep: bool,
}

type Job = Box<dyn FnOnce(Standby) -> Delivery + Send>;
/// The step that wakes a job's task. Outside the runtime, it would cost a system call.
type Delivery = Box<dyn FnOnce() + Send>;

// === impl EventLoop ===

impl EventLoop {
    /// Starts the threads that drive `runtime`, which must be a current-thread runtime.
    pub(crate) fn start(runtime: Runtime) -> io::Result<Arc<Self>> {
        let this = Arc::new(Self {
            runtime,
            state: Mutex::default(),
            job_queued: Notify::new(),
            job_started: Condvar::new(),
        });
        for [first, second] in [[Self::lead, Self::stand_by], [Self::stand_by, Self::lead]] {
            let this = Arc::clone(&this);
            let take_turns = move || loop {
                first(&this);
                second(&this);
            };
            thread::Builder::new().name("event-loop".to_owned()).spawn(take_turns)?;
        }
        Ok(this)
    }

    pub(crate) fn handle(&self) -> &Handle {
        self.runtime.handle()
    }

    /// Runs `job` on the event loop's thread. The job must not panic.
    pub(crate) async fn run_inline<T: Send + 'static>(&self, job: impl FnOnce(Standby) -> T + Send + 'static) -> T {
        let (sender, receiver) = oneshot::channel();
        self.state.lock().jobs.push_back(Box::new(move |standby| {
            let result = job(standby);
            Box::new(move || drop(sender.send(result)))
        }));
        self.job_queued.notify_one();
        receiver.await.expect("every queued job runs")
    }

    /// Drives the runtime until the standby takes over.
    fn lead(&self) {
        let mut delivery: Option<Delivery> = None;
        loop {
            let job = self.runtime.block_on(async {
                if let Some(deliver) = delivery.take() {
                    deliver();
                }
                self.next_job().await
            });
            let (number, standby) = self.start_job();
            let deliver = job(standby);
            if self
                .state
                .lock()
                .running
                .take_if(|running| *running == number)
                .is_none()
            {
                return deliver();
            }
            delivery = Some(deliver);
        }
    }

    async fn next_job(&self) -> Job {
        loop {
            if let Some(job) = self.state.lock().jobs.pop_front() {
                return job;
            }
            self.job_queued.notified().await;
        }
    }

    fn start_job(&self) -> (u64, Standby) {
        let mut state = self.state.lock();
        state.started_jobs += 1;
        state.running = Some(state.started_jobs);
        if std::mem::take(&mut state.is_standby_asleep) {
            self.job_started.notify_one();
        }
        (state.started_jobs, state.standby)
    }

    /// Returns when the leader is stuck in a job.
    fn stand_by(&self) {
        let mut state = self.state.lock();
        state.standby = Standby::Present;
        loop {
            let seen = state.started_jobs;
            self.job_started.wait_for(&mut state, WATCH_INTERVAL);
            if state.running == Some(seen) {
                state.running = None;
                state.standby = Standby::Absent;
                return;
            }
            state.is_standby_asleep = state.started_jobs == seen;
            self.job_started.wait_while(&mut state, |state| state.is_standby_asleep);
        }
    }
}
