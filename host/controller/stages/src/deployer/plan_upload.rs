//! Uploads plan documents to the agent in the background, one at a time, latest wins. An upload waits until the pod is
//! briefly idle, because serializing a large plan costs more than most applies. For the same reason, a pause follows
//! each upload.

use std::{sync::Arc, time::Duration};

use haptic_model::{Plan, PlanId};
use parking_lot::Mutex;
use tokio::{task::JoinSet, time::Instant};

use crate::agent::{Agent, AgentError, PlanStored, PlanUploaded};

/// How long the pod must be idle before an upload starts.
const IDLE_DELAY: Duration = Duration::from_millis(200);
/// Delay before a failed upload is retried.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// How long a stopping actor waits for the final upload.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after an upload, as a multiple of its duration.
const PAUSE_FACTOR: u32 = 99;
/// Maximum pause after an upload. A leader that crashes during a pause leaves its successor without a baseline.
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// The end of the pause between uploads. All pods share it, so that they upload the same plan and share its document.
#[derive(Clone, Default)]
pub(super) struct UploadPause(Arc<Mutex<Option<Instant>>>);

pub(super) struct PlanUpload {
    pause: UploadPause,
    agent: Arc<dyn Agent>,
    next: Option<(Arc<Plan>, Instant)>,
    stored: Option<PlanId>,
    /// Holds at most one upload.
    running: JoinSet<(Arc<Plan>, Result<PlanUploaded, AgentError>)>,
}

// === impl PlanUpload ===

impl PlanUpload {
    pub(super) fn new(agent: Arc<dyn Agent>, pause: UploadPause) -> Self {
        Self {
            pause,
            agent,
            next: None,
            stored: None,
            running: JoinSet::new(),
        }
    }

    pub(super) fn enqueue(&mut self, plan: &Arc<Plan>) {
        self.next =
            (self.stored != Some(plan.id)).then(|| (plan.clone(), self.pause.delay(Instant::now() + IDLE_DELAY)));
    }

    /// Returns when [`Self::start`] should next be called.
    pub(super) fn due(&self) -> Option<Instant> {
        self.next
            .as_ref()
            .filter(|_| self.running.is_empty())
            .map(|(_, due)| *due)
    }

    pub(super) fn start(&mut self) {
        if self.due().is_none_or(|due| due > Instant::now()) {
            return;
        }
        let Some((plan, _)) = self.next.take() else { return };
        let agent = self.agent.clone();
        let pause = self.pause.clone();
        self.running.spawn(async move {
            let started = Instant::now();
            let stored = agent.put_plan(plan.clone()).await;
            if let Ok(uploaded) = &stored {
                pause.extend(started.elapsed(), uploaded.bytes);
            }
            (plan, stored)
        });
    }

    /// Waits for the running upload to finish, or forever if there is none. Cancel safe.
    pub(super) async fn completed(&mut self) {
        match self.running.join_next().await {
            Some(Ok((plan, stored))) => self.record_result(plan, stored),
            Some(Err(error)) => tracing::error!(%error, "the plan document upload stopped unexpectedly"),
            None => std::future::pending().await,
        }
    }

    /// Uploads the newest document, with a timeout. The next leader needs it for its first diff.
    pub(super) async fn finish(mut self) {
        let flush = async {
            loop {
                while let Some(Ok((plan, stored))) = self.running.join_next().await {
                    if let Err(error) = &stored {
                        tracing::warn!(%error, plan = %plan.id, "failed to store the plan document; the next leader will reload this pod");
                        return;
                    }
                    self.record_result(plan, stored);
                }
                let Some((plan, _)) = self.next.take() else { return };
                self.next = Some((plan, Instant::now()));
                self.start();
            }
        };
        if tokio::time::timeout(FLUSH_TIMEOUT, flush).await.is_err() {
            tracing::warn!("timed out storing the plan document; the next leader will reload this pod");
        }
    }

    fn record_result(&mut self, plan: Arc<Plan>, stored: Result<PlanUploaded, AgentError>) {
        if let Some((_, due)) = &mut self.next {
            *due = self.pause.delay(*due);
        }
        match stored.map(|uploaded| uploaded.outcome) {
            Ok(PlanStored::Stored) => self.stored = Some(plan.id),
            Ok(PlanStored::Superseded) => {}
            Err(error) => {
                tracing::warn!(%error, "failed to store the plan document; retrying");
                self.next.get_or_insert((plan, Instant::now() + RETRY_DELAY));
            }
        }
    }
}

// === impl UploadPause ===

impl UploadPause {
    /// Returns `due`, or the end of the pause if that is later.
    fn delay(&self, due: Instant) -> Instant {
        self.0.lock().map_or(due, |end| end.max(due))
    }

    /// Extends the pause after an upload. It lasts at most a second per megabyte, because a small document that took
    /// long was only waiting for a busy agent.
    fn extend(&self, took: Duration, bytes: usize) {
        let pause = (took * PAUSE_FACTOR)
            .min(Duration::from_micros(bytes as u64))
            .min(MAX_PAUSE);
        let mut end = self.0.lock();
        *end = (*end).max(Some(Instant::now() + pause));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeAgent, render};

    #[tokio::test(start_paused = true)]
    async fn uploads_of_all_pods_take_a_hundredth_of_the_time() {
        for (took_ms, bytes, wait_ms) in [(20, 5_000_000, 1_980), (100, 5_000, 200), (9_000, 90_000_000, 30_000)] {
            let pause = UploadPause::default();
            let mut other_pod = PlanUpload::new(Arc::new(FakeAgent::new()), pause.clone());
            pause.extend(Duration::from_millis(took_ms), bytes);
            other_pod.enqueue(&render(1, "a").output.rendered.plan);
            assert_eq!(other_pod.due(), Some(Instant::now() + Duration::from_millis(wait_ms)));
        }
    }
}
