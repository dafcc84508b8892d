//! The Deployer (leader-only): applies the scheduled render to all pods in parallel, and reports per-pod and aggregate
//! results.
//!
//! Each pod has its own actor with a latest-wins inbox, so a slow, reloading or dead pod does not delay the others
//! unless `deployment.maxParallel` limits concurrency. The actors also receive the render gate's verdicts. A rejection
//! reverts pods that applied that plan or a later one without a reload. A pass makes the agent promote the plan to last
//! known good.

mod audit;
mod baseline;
mod concurrency;
mod inbox;
mod patch;
mod plan_upload;
mod pod_actor;
mod request;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_agent_api::Token;
use thiserror::Error;
use tokio::{sync::mpsc, task::JoinSet};

use crate::{
    agent::Connect,
    bus::{EventBus, Subscription},
    deployer::{
        concurrency::SharedLimit,
        inbox::{Assignment, Inbox, Validated},
        plan_upload::UploadPause,
        pod_actor::{ActorExit, PodActor, PodResult},
    },
    events::{Event, EventKind, GateVerdict, Render},
    pod::{Pod, PodOutcome, PodReport},
};

/// Capacity of the channel for pod results. Actors wait when it is full.
pub(crate) const RESULT_CAPACITY: usize = 256;

pub struct Deployer {
    bus: Arc<EventBus>,
    events: Subscription,
    connect: Connect,
    /// The fencing epoch of this term. Nothing is applied until it is known.
    epoch: Option<u64>,
    actors: BTreeMap<Arc<str>, Actor>,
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
}

/// A scheduled render whose deployment is in progress.
struct Deployment {
    render: Arc<Render>,
    pending_pods: BTreeSet<Arc<str>>,
    reports: Vec<PodReport>,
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
            actors: BTreeMap::new(),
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
            tokio::select! {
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
                self.epoch = Some(epoch);
                self.request_verification();
            }
            Event::DriftPreventionTriggered { .. } => self.request_verification(),
            Event::HAProxyPodsDiscovered { pods, .. } => self.retire_all_but(&pods),
            Event::DeploymentScheduled { render, pods, .. } => self.deploy(&render, &pods),
            Event::RenderGateCompleted { outcome, render, .. } => {
                for actor in self.actors.values() {
                    match outcome.verdict {
                        GateVerdict::Passed => {
                            let versions = outcome.passed_by.clone();
                            actor.inbox.validated(Validated { render: render.clone(), versions });
                        }
                        GateVerdict::Rejected { .. } => actor.inbox.rejected(outcome.plan, outcome.seq),
                        GateVerdict::Unknown { .. } => actor.inbox.released(outcome.plan),
                        GateVerdict::Unfinished { .. } => {}
                    }
                }
            }
            _ => {}
        }
    }

    /// Makes every actor verify its pod's state. The flag is set on the inbox because a newer render may replace the
    /// queued one.
    fn request_verification(&self) {
        self.actors.values().for_each(|actor| actor.inbox.request_verification());
    }

    fn deploy(&mut self, render: &Arc<Render>, pods: &[Pod]) {
        let Some(leader_epoch) = self.epoch else {
            tracing::error!("a deployment was scheduled before this controller became leader");
            return;
        };
        let (correlation, plan) = (render.correlation, render.plan());
        self.bus.publish(Event::DeploymentStarted { correlation, plan, pods: pods.len() });
        let id = self.next;
        self.next += 1;
        let pending_pods = pods.iter().map(|pod| pod.name.clone()).collect();
        self.deployments.insert(id, Deployment { render: render.clone(), pending_pods, reports: Vec::new() });
        let token = Token { leader_epoch, render_seq: render.seq };
        let concurrency = self.concurrency.get(render.pacing.max_parallel);
        for pod in pods {
            let inbox = self.inbox_for(pod);
            let (render, concurrency) = (render.clone(), concurrency.clone());
            let replaced = inbox.assign(Assignment { deployment: id, render, token, limit: concurrency });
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
        self.tasks.spawn(actor.run());
        self.actors.insert(pod.name.clone(), Actor { pod: pod.clone(), inbox: inbox.clone() });
        inbox
    }

    fn retire_all_but(&mut self, pods: &[Pod]) {
        let gone: Vec<_> =
            self.actors.keys().filter(|name| pods.iter().all(|pod| pod.name != **name)).cloned().collect();
        for name in gone {
            self.retire(&name);
        }
    }

    fn retire(&mut self, pod: &Arc<str>) {
        let Some(actor) = self.actors.remove(pod) else { return };
        actor.inbox.close();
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
        let PodResult { deployment, render, report } = done;
        if report.outcome == PodOutcome::Failed {
            let correlation = render.correlation;
            self.bus.publish(Event::InstanceDeploymentFailed { correlation, report: Arc::new(report.clone()) });
        }
        let awaited =
            self.deployments.get_mut(&deployment).filter(|in_progress| in_progress.pending_pods.contains(&report.pod));
        if let Some(in_progress) = awaited {
            in_progress.pending_pods.remove(&report.pod);
            in_progress.reports.push(report);
            return self.complete_if_done(deployment);
        }
        // This is the result of a retry or of a scheduled reload, so its deployment has already been reported.
        let correlation = render.correlation;
        self.bus.publish(Event::DeploymentCompleted { correlation, render, reports: [report].into() });
    }

    fn complete_if_done(&mut self, id: u64) {
        if self.deployments.get(&id).is_none_or(|in_progress| !in_progress.pending_pods.is_empty()) {
            return;
        }
        let Some(mut done) = self.deployments.remove(&id) else { return };
        // The render was superseded on every pod, and a later deployment reports in its place.
        if done.reports.is_empty() {
            return;
        }
        done.reports.sort_by(|a, b| a.pod.cmp(&b.pod));
        let (correlation, render) = (done.render.correlation, done.render);
        self.bus.publish(Event::DeploymentCompleted { correlation, render, reports: done.reports.into() });
    }
}

#[cfg(test)]
mod tests;
