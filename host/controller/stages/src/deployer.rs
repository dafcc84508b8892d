//! The Deployer (leader-only): applies the scheduled render to all pods in parallel, and reports per-pod and aggregate
//! results.
//!
//! Each pod has its own actor with a latest-wins inbox, so a slow, reloading or dead pod does not delay the others
//! unless `deployment.maxParallel` limits concurrency. A pass of the render gate makes the agents promote the plan to
//! last known good. After a rejection, the pods get a `fallback`.

mod audit;
mod baseline;
mod concurrency;
mod fallback;
mod inbox;
mod patch;
mod plan_upload;
mod pod_actor;
mod request;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use haptic_agent_api::Token;
use haptic_pipeline::clock::sleep_until_due;
use thiserror::Error;
use tokio::{sync::mpsc, task::JoinSet, time::Instant};
use tokio_util::sync::CancellationToken;

use crate::{
    agent::Connect,
    bus::{EventBus, Subscription},
    deployer::{
        concurrency::SharedLimit,
        fallback::Fallback,
        inbox::{Assignment, Inbox, Validated},
        plan_upload::UploadPause,
        pod_actor::{ActorExit, PodActor, PodResult},
    },
    events::{Event, EventKind, GateVerdict, Render},
    pod::{Pod, PodOutcome, PodReport},
};

/// Capacity of the channel for pod results. Actors wait when it is full.
pub(crate) const RESULT_CAPACITY: usize = 256;
/// How long a pod's result waits for those of the other pods. Later ones are reported on their own.
const REPORT_DELAY: Duration = Duration::from_millis(500);

pub struct Deployer {
    bus: Arc<EventBus>,
    events: Subscription,
    connect: Connect,
    /// The fencing epoch of this term. Nothing is applied until it is known.
    epoch: Option<u64>,
    pods: Arc<[Pod]>,
    actors: BTreeMap<Arc<str>, Actor>,
    fallback: Fallback,
    tasks: JoinSet<ActorExit>,
    results: (mpsc::Sender<PodResult>, mpsc::Receiver<PodResult>),
    deployments: BTreeMap<u64, Deployment>,
    concurrency: SharedLimit,
    upload_pause: UploadPause,
    next: u64,
}

/// The reason the Deployer stopped before the bus was closed.
#[derive(Debug, Error)]
pub enum DeployerError {
    #[error("a newer leader has written to pod {pod}: {message}; stepping down")]
    Fenced { pod: Arc<str>, message: String },
    #[error("the deployment task of a pod stopped unexpectedly")]
    PodTask(#[source] tokio::task::JoinError),
}

struct Actor {
    pod: Pod,
    inbox: Arc<Inbox>,
    /// Drops the request in flight when the pod leaves the fleet, so that its failure is not reported.
    left: CancellationToken,
}

/// A scheduled render whose deployment is in progress.
struct Deployment {
    render: Arc<Render>,
    pending_pods: BTreeSet<Arc<str>>,
    reports: Vec<PodReport>,
    /// When `reports` are published at the latest.
    due: Option<Instant>,
}

// === impl Deployer ===

impl Deployer {
    pub fn new(bus: &Arc<EventBus>, connect: Connect) -> Self {
        let events = bus.subscribe(
            "Deployer",
            &[
                EventKind::BecameLeader,
                EventKind::DriftPreventionTriggered,
                EventKind::HAProxyPodsDiscovered,
                EventKind::DeploymentScheduled,
                EventKind::RenderGateCompleted,
            ],
        );
        Self {
            bus: bus.clone(),
            events,
            connect,
            epoch: None,
            pods: Arc::default(),
            actors: BTreeMap::new(),
            fallback: Fallback::default(),
            tasks: JoinSet::new(),
            results: mpsc::channel(RESULT_CAPACITY),
            deployments: BTreeMap::new(),
            concurrency: SharedLimit::default(),
            upload_pause: UploadPause::default(),
            next: 0,
        }
    }

    /// Runs until the bus is closed or a newer leader fences this term.
    pub async fn run(mut self) -> Result<(), DeployerError> {
        loop {
            let due = self.deployments.values().filter_map(|deployment| deployment.due).min();
            tokio::select! {
                () = sleep_until_due(due) => self.complete_overdue(),
                event = self.events.next() => match event {
                    Some(event) => self.handle(event),
                    None => break,
                },
                Some(done) = self.results.1.recv() => self.collect(done),
                Some(exit) = self.tasks.join_next() => match exit.map_err(DeployerError::PodTask)? {
                    ActorExit::Retired => {}
                    ActorExit::Fenced { pod, message } => return Err(DeployerError::Fenced { pod, message }),
                },
            }
        }
        for actor in self.actors.values() {
            actor.inbox.close();
        }
        // Let in-flight applies finish, because their results determine what the pods run.
        while let Some(exit) = self.tasks.join_next().await {
            exit.map_err(DeployerError::PodTask)?;
        }
        Ok(())
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::BecameLeader { epoch, .. } => {
                // Another leader may have deployed newer renders meanwhile.
                self.epoch = Some(epoch);
                self.fallback = Fallback::default();
                self.request_verification();
            }
            Event::DriftPreventionTriggered { .. } => {
                self.request_verification();
                self.repair_unassigned_pods();
            }
            Event::HAProxyPodsDiscovered { pods, .. } => {
                self.retire_all_but(&pods);
                self.pods = pods;
            }
            Event::DeploymentScheduled { render, pods, .. } => {
                self.deploy(&self.fallback.at_least_acknowledged(&render), &pods);
            }
            Event::RenderGateCompleted { outcome, render, .. } => {
                for actor in self.actors.values().filter(|_| outcome.verdict == GateVerdict::Passed) {
                    actor.inbox.validated(Validated {
                        render: render.clone(),
                        versions: outcome.passed_by.clone(),
                    });
                }
                // This also replaces a rejected render that waits in an inbox or for a retry.
                if let Some(fallback) = self.fallback.record_verdict(&render, &outcome) {
                    self.deploy_to_all(&fallback);
                }
            }
            _ => {}
        }
    }

    /// Makes every actor verify its pod's state. The flag is set on the inbox because a newer render may replace the
    /// queued one.
    fn request_verification(&self) {
        self.actors
            .values()
            .for_each(|actor| actor.inbox.request_verification());
    }

    /// Starts a drift comparison of each pod that has not received a render in this term.
    fn repair_unassigned_pods(&mut self) {
        let Some(leader_epoch) = self.epoch else { return };
        for pod in self.pods.iter().filter(|pod| !self.actors.contains_key(&pod.name)) {
            let name = pod.name.clone();
            let agent = (self.connect)(&pod.endpoint);
            let token = Token {
                leader_epoch,
                render_seq: 0,
            };
            self.tasks.spawn(async move {
                if let Err(error) = audit::repair_from_stored_plan(&name, &*agent, token).await {
                    tracing::warn!(pod = %name, %error, "failed to check the pod for drift");
                }
                ActorExit::Retired
            });
        }
    }

    fn deploy(&mut self, render: &Arc<Render>, pods: &[Pod]) {
        let Some(leader_epoch) = self.epoch else {
            tracing::error!("a deployment was scheduled before this controller became leader");
            return;
        };
        let correlation = render.correlation;
        let plan = render.plan();
        self.bus.publish(Event::DeploymentStarted {
            correlation,
            plan,
            pods: pods.len(),
        });
        let id = self.next;
        self.next += 1;
        let pending_pods = pods.iter().map(|pod| pod.name.clone()).collect();
        self.deployments.insert(
            id,
            Deployment {
                render: render.clone(),
                pending_pods,
                reports: Vec::new(),
                due: None,
            },
        );
        let token = Token {
            leader_epoch,
            render_seq: render.seq,
        };
        let concurrency = self.concurrency.get(render.pacing.max_parallel);
        for pod in pods {
            let inbox = self.inbox_for(pod);
            let render = render.clone();
            let concurrency = concurrency.clone();
            let replaced = inbox.assign(Assignment {
                deployment: id,
                render,
                token,
                limit: concurrency,
            });
            if let Some(replaced) = replaced {
                self.superseded(replaced.deployment, &pod.name);
            }
        }
        if pods.is_empty() {
            self.complete_if_done(id);
        }
    }

    /// Returns the inbox of the pod's actor. A pod with the same name but a different UID or endpoint gets a new actor.
    fn inbox_for(&mut self, pod: &Pod) -> Arc<Inbox> {
        if let Some(actor) = self.actors.get(&pod.name)
            && (&actor.pod.uid, &actor.pod.endpoint) == (&pod.uid, &pod.endpoint)
        {
            return actor.inbox.clone();
        }
        self.retire(&pod.name.clone());
        let inbox = Inbox::new();
        let actor = PodActor::new(
            pod.clone(),
            (self.connect)(&pod.endpoint),
            inbox.clone(),
            self.results.0.clone(),
            self.upload_pause.clone(),
        );
        let left = CancellationToken::new();
        let run = left.clone().run_until_cancelled_owned(Box::pin(actor.run()));
        self.tasks.spawn(async move { run.await.unwrap_or(ActorExit::Retired) });
        self.actors.insert(
            pod.name.clone(),
            Actor {
                pod: pod.clone(),
                inbox: inbox.clone(),
                left,
            },
        );
        inbox
    }

    fn retire_all_but(&mut self, pods: &[Pod]) {
        let gone: Vec<_> = self
            .actors
            .keys()
            .filter(|name| pods.iter().all(|pod| pod.name != **name))
            .cloned()
            .collect();
        for name in gone {
            self.retire(&name);
        }
    }

    fn retire(&mut self, pod: &Arc<str>) {
        let Some(actor) = self.actors.remove(pod) else { return };
        actor.left.cancel();
        let in_progress: Vec<_> = self.deployments.keys().copied().collect();
        for deployment in in_progress {
            self.superseded(deployment, pod);
        }
    }

    fn superseded(&mut self, deployment: u64, pod: &Arc<str>) {
        if let Some(in_progress) = self.deployments.get_mut(&deployment) {
            in_progress.pending_pods.remove(pod);
            self.complete_if_done(deployment);
        }
    }

    fn collect(&mut self, done: PodResult) {
        let render = done.render.clone();
        let pod = done.report.pod.clone();
        let outcome = done.report.outcome;
        let mode = done.report.mode;
        let has_failed_to_load = done.report.load_error().is_some();
        self.publish_result(done);
        if outcome == PodOutcome::Serving
            && let Some(fallback) = self.fallback.record_success(&render, mode)
        {
            self.deploy_to_all(&fallback);
        } else if has_failed_to_load
            && let Some(fallback) = self.fallback.after_failed_load(&render)
            && let Some(pod) = self.actors.get(&pod).map(|actor| actor.pod.clone())
        {
            self.deploy(&fallback, &[pod]);
        }
    }

    fn deploy_to_all(&mut self, render: &Arc<Render>) {
        self.deploy(
            render,
            &self.actors.values().map(|actor| actor.pod.clone()).collect::<Vec<_>>(),
        );
    }

    fn publish_result(&mut self, done: PodResult) {
        let PodResult {
            deployment,
            render,
            report,
        } = done;
        if report.outcome == PodOutcome::Failed {
            let correlation = render.correlation;
            self.bus.publish(Event::InstanceDeploymentFailed {
                correlation,
                report: Arc::new(report.clone()),
            });
        }
        let awaited = self
            .deployments
            .get_mut(&deployment)
            .filter(|in_progress| in_progress.pending_pods.contains(&report.pod));
        if let Some(in_progress) = awaited {
            in_progress.pending_pods.remove(&report.pod);
            in_progress.reports.push(report);
            in_progress.due.get_or_insert_with(|| Instant::now() + REPORT_DELAY);
            return self.complete_if_done(deployment);
        }
        // This is the result of a slow pod, a retry or a scheduled reload, so its deployment has already been reported.
        let correlation = render.correlation;
        self.bus.publish(Event::DeploymentCompleted {
            correlation,
            render,
            reports: [report].into(),
        });
    }

    fn complete_overdue(&mut self) {
        let now = Instant::now();
        let mut overdue = Vec::new();
        for (id, deployment) in &mut self.deployments {
            if deployment.due.is_some_and(|due| due <= now) {
                deployment.pending_pods.clear();
                overdue.push(*id);
            }
        }
        for id in overdue {
            self.complete_if_done(id);
        }
    }

    fn complete_if_done(&mut self, id: u64) {
        if self
            .deployments
            .get(&id)
            .is_none_or(|in_progress| !in_progress.pending_pods.is_empty())
        {
            return;
        }
        let Some(mut done) = self.deployments.remove(&id) else {
            return;
        };
        // The render was superseded on every pod, and a later deployment reports in its place.
        if done.reports.is_empty() {
            return;
        }
        done.reports.sort_by(|a, b| a.pod.cmp(&b.pod));
        let correlation = done.render.correlation;
        let render = done.render;
        self.bus.publish(Event::DeploymentCompleted {
            correlation,
            render,
            reports: done.reports.into(),
        });
    }
}

#[cfg(test)]
mod tests;
