//! The validating admission webhook, which API servers call over HTTPS before they store a write.
//!
//! The server runs for the whole process and delegates to the active iteration. During a hand-over, the predecessor
//! reviews requests until its successor is active. Followers review requests too, because every replica has the objects
//! and a warm render cache.
//!
//! A denial means that the write would break something. If no decision is possible (no active iteration, a timeout or a
//! full queue), the response is HTTP 500 with the cause and the next step, and the `failurePolicy` applies.
//!
//! ```text
//! API server ─TLS─▶ server ─▶ AdmissionQueue ─▶ workers (half the cores) ─▶ Admission of the active iteration
//! ```

mod certificate;
mod configuration;
mod fresh;
mod handler;
mod metrics;
mod queue;
mod registered;
mod review;
mod server;
mod token;

use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use haptic_admin::{Health, ServeError, SharedRegistry};
use haptic_admission::{Admission, AdmissionDecision};
use haptic_kubernetes::Api;
use haptic_pipeline::{
    clock::WallClock,
    config_check::{CancelOnDrop, ConfigCheck},
};
use haptic_store::WatchedResource;
use tokio::{
    sync::watch,
    task::{JoinSet, spawn_blocking},
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use crate::cluster::{
    resources::versions::Resolution,
    webhook::{
        certificate::WebhookCertificate,
        handler::Handler,
        metrics::WebhookMetrics,
        queue::{AdmissionQueue, Ticket},
        registered::RegisteredResources,
        server::Server,
    },
};
pub use configuration::{FailurePolicy, WebhookConfiguration, WebhookNames};
pub(crate) use fresh::{ApiReader, ResolvedResource};
pub use token::{WebhookCopier, token_configuration_name};

/// The longest time for which admission keeps its copy of the memo.
const MEMO_LIFETIME: Duration = Duration::from_secs(15);

/// The process-wide webhook: an HTTPS server and the queue behind it.
pub struct WebhookServer {
    server: Server,
    copier: WebhookCopier,
    queue: Arc<AdmissionQueue>,
    active_reviewer: watch::Receiver<Option<Arc<Reviewer>>>,
    handle: WebhookHandle,
}

/// The handle through which iterations install their reviewer. Cheap to clone.
#[derive(Clone)]
pub struct WebhookHandle {
    reviewer: Arc<watch::Sender<Option<Arc<Reviewer>>>>,
    metrics: WebhookMetrics,
}

/// Reviews admission requests for one iteration.
pub(crate) struct Reviewer {
    iteration: u64,
    registered: RegisteredResources,
    admission: Admission,
    api: Api,
}

// === impl WebhookServer ===

impl WebhookServer {
    /// Binds the listener. `tls` is the directory of a mounted Secret with `tls.crt` and `tls.key`, which may not exist
    /// yet.
    ///
    /// # Errors
    /// Returns an error if the address cannot be bound.
    pub async fn bind(
        address: SocketAddr,
        tls: PathBuf,
        copier: WebhookCopier,
        health: Health,
        clock: WallClock,
        registry: &SharedRegistry,
    ) -> Result<Self, ServeError> {
        let metrics = WebhookMetrics::register(&mut registry.write());
        let (reviewer, active_reviewer) = watch::channel(None);
        let queue = AdmissionQueue::new(metrics.clone());
        let certificate = WebhookCertificate::new(tls, health, clock);
        let handler = Handler::new(queue.clone(), active_reviewer.clone(), metrics.clone());
        let router = handler.router(copier.token_check());
        let server = Server::bind(address, certificate, router).await?;
        let handle = WebhookHandle {
            reviewer: Arc::new(reviewer),
            metrics,
        };
        Ok(Self {
            server,
            copier,
            queue,
            active_reviewer,
            handle,
        })
    }

    pub fn address(&self) -> SocketAddr {
        self.server.address()
    }

    /// Returns the handle for iterations.
    pub fn handle(&self) -> WebhookHandle {
        self.handle.clone()
    }

    /// Serves until `shutdown` is cancelled, and for a while longer, because API servers learn of a terminating replica
    /// with a delay.
    pub async fn run(self, shutdown: CancellationToken) {
        let mut workers = JoinSet::new();
        for _ in 0..worker_count() {
            workers.spawn(run_worker(self.queue.clone(), self.active_reviewer.clone()));
        }
        workers.spawn(release_memos(self.active_reviewer.clone()));
        workers.spawn(self.copier.run());
        self.server.run(shutdown).await;
        workers.shutdown().await;
    }
}

// === impl WebhookHandle ===

impl WebhookHandle {
    /// Makes this reviewer handle all further requests.
    pub(crate) fn install(&self, reviewer: Reviewer) {
        self.reviewer.send_replace(Some(Arc::new(reviewer)));
    }

    /// Wraps a checker so that its durations are recorded in the webhook's metrics.
    pub(crate) fn timed(&self, checker: Arc<dyn ConfigCheck>) -> Arc<dyn ConfigCheck> {
        self.metrics.timed(checker)
    }

    /// Removes the reviewer of `iteration`, unless a successor has already replaced it.
    pub(crate) fn withdraw(&self, iteration: u64) {
        self.reviewer.send_if_modified(|reviewer| {
            let gone = reviewer
                .as_ref()
                .is_some_and(|reviewer| reviewer.iteration == iteration);
            if gone {
                *reviewer = None;
            }
            gone
        });
    }
}

// === impl Reviewer ===

impl Reviewer {
    pub(crate) fn new(iteration: u64, resources: Vec<ResolvedResource>, admission: Admission, api: Api) -> Self {
        Self {
            iteration,
            registered: RegisteredResources::new(resources),
            admission,
            api,
        }
    }
}

/// Pairs the watched resources with their resolved API versions.
pub(crate) fn pinned(resources: &[WatchedResource], resolution: &Resolution) -> Vec<ResolvedResource> {
    let pinned = |resource: &WatchedResource| ResolvedResource {
        resource: resource.clone(),
        api_version: resolution.version(resource).into(),
    };
    resources.iter().map(pinned).collect()
}

/// Returns the number of workers: half of the cores that the cgroup allows.
fn worker_count() -> usize {
    (haptic_util::cgroup::threads() / 2).max(1)
}

/// Runs a worker, which reviews queued requests in batches.
async fn run_worker(queue: Arc<AdmissionQueue>, active_reviewer: watch::Receiver<Option<Arc<Reviewer>>>) {
    loop {
        let mut tickets = queue.next().await;
        let reviewer = active_reviewer.borrow().clone();
        // Without a reviewer the tickets are dropped, and each handler reports the error.
        if let Some(reviewer) = reviewer {
            let started = Instant::now();
            let decisions = review_batch(reviewer, &mut tickets).await;
            // This precedes the responses, so a client that writes one object after another never waits.
            let writers = tickets.len() + queue.depth();
            tickets
                .into_iter()
                .zip(decisions)
                .for_each(|(ticket, decision)| send_decision(ticket, decision));
            if writers > 1 {
                queue.gather(writers, started.elapsed()).await;
            }
        }
    }
}

async fn release_memos(active_reviewer: watch::Receiver<Option<Arc<Reviewer>>>) {
    loop {
        sleep(MEMO_LIFETIME).await;
        let Some(reviewer) = active_reviewer.borrow().clone() else {
            continue;
        };
        // The task is lost only when the runtime shuts down.
        let _ = spawn_blocking(move || reviewer.admission.release_memo()).await;
    }
}

/// Returns one decision per ticket, or none if the review panicked.
async fn review_batch(reviewer: Arc<Reviewer>, tickets: &mut [Ticket]) -> Vec<AdmissionDecision> {
    let proposals: Vec<_> = tickets.iter().map(|ticket| ticket.proposal.clone()).collect();
    let cancel_on_drop = CancelOnDrop::default();
    let cancelled = cancel_on_drop.cancellation();
    let mut reviewing = spawn_blocking(move || reviewer.admission.review(&proposals, &cancelled));
    let decisions = tokio::select! {
        decisions = &mut reviewing => decisions,
        () = all_abandoned(tickets) => {
            // Cancel the review, but keep the worker busy until it has stopped.
            drop(cancel_on_drop);
            reviewing.await
        }
    };
    decisions
        .inspect_err(|error| tracing::error!(%error, "admission review stopped unexpectedly"))
        .unwrap_or_default()
}

async fn all_abandoned(tickets: &mut [Ticket]) {
    futures_util::future::join_all(tickets.iter_mut().map(|ticket| ticket.reply.closed())).await;
}

fn send_decision(ticket: Ticket, decision: AdmissionDecision) {
    // A handler that stopped waiting has already responded.
    let _ = ticket.reply.send(decision);
}
