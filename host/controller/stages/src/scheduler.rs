//! The DeploymentScheduler (leader-only): pairs the newest render with the discovered pods. The latest render wins, and
//! the render gate's latch holds renders that must wait. `minDeploymentInterval` is enforced per pod after the diff,
//! not here.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    bus::{EventBus, Subscription},
    events::{Event, EventKind, GateVerdict, Render},
    latch::Latch,
    pod::{Pod, PodOutcome, PodReport},
};

pub struct DeploymentScheduler {
    bus: Arc<EventBus>,
    events: Subscription,
    latch: Latch,
    /// The newest render that was scheduled for all pods and has not been rejected.
    admitted: Option<Arc<Render>>,
    /// The newest render that passed the gate.
    passed: Option<Arc<Render>>,
    /// The newest render, if the latch is holding it.
    held: Option<Arc<Render>>,
    pods: Option<Arc<[Pod]>>,
    /// The names and UIDs of the pods that have a configuration.
    configured: BTreeMap<Arc<str>, Arc<str>>,
}

// === impl DeploymentScheduler ===

impl DeploymentScheduler {
    pub fn new(bus: &Arc<EventBus>) -> Self {
        let events = bus.subscribe(
            "DeploymentScheduler",
            &[
                EventKind::BecameLeader,
                EventKind::TemplateRendered,
                EventKind::HAProxyPodsDiscovered,
                EventKind::RenderGateCompleted,
                EventKind::DeploymentCompleted,
            ],
        );
        Self {
            bus: bus.clone(),
            events,
            latch: Latch::closed(),
            admitted: None,
            passed: None,
            held: None,
            pods: None,
            configured: BTreeMap::new(),
        }
    }

    /// Runs until the bus is closed.
    pub async fn run(mut self) {
        while let Some(event) = self.events.next().await {
            self.handle(event);
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::BecameLeader { .. } => {
                self.latch = Latch::closed();
                self.admitted = None;
                self.passed = None;
                self.held = None;
            }
            Event::TemplateRendered { render, .. } => self.handle_render(render),
            Event::RenderGateCompleted { outcome, render, .. } => self.handle_verdict(render, &outcome.verdict),
            Event::HAProxyPodsDiscovered { pods, .. } => self.handle_pods(pods),
            Event::DeploymentCompleted { reports, .. } => self.record_configured(&reports),
            _ => {}
        }
    }

    fn handle_render(&mut self, render: Arc<Render>) {
        self.held = None;
        if self.latch.admit(render.plan()) {
            self.schedule(render);
        } else {
            self.held = Some(render);
        }
    }

    fn handle_verdict(&mut self, render: Arc<Render>, verdict: &GateVerdict) {
        if matches!(verdict, GateVerdict::Unfinished { .. }) {
            return;
        }
        let was_closed = self.latch.is_closed();
        self.latch.record_verdict(render.plan(), verdict);
        if matches!(verdict, GateVerdict::Rejected { .. }) {
            let is_rejected = |known: &mut Arc<Render>| known.plan() == render.plan();
            self.passed.take_if(is_rejected);
            // A pod discovered later must not receive a rejected render.
            if self.admitted.take_if(is_rejected).is_some() {
                self.deploy_to_new_pods();
            }
            return;
        }
        // The verdict also covers a held render with the same content, so release that one instead.
        let render = self.held.take_if(|held| held.plan() == render.plan()).unwrap_or(render);
        if *verdict == GateVerdict::Passed {
            self.passed = Some(render.clone());
        }
        let scheduled_seq = self.admitted.as_ref().map(|admitted| admitted.seq);
        // A render that was already scheduled has not reached the pods discovered after the latch closed.
        if scheduled_seq < Some(render.seq) || (was_closed && scheduled_seq == Some(render.seq)) {
            self.schedule(render);
        }
    }

    fn handle_pods(&mut self, pods: Arc<[Pod]>) {
        self.configured
            .retain(|name, uid| pods.iter().any(|pod| (&pod.name, &pod.uid) == (name, uid)));
        self.pods = Some(pods);
        let plan_passed = self.passed.as_ref().map(|passed| passed.plan());
        let is_deployable = |admitted: &Arc<Render>| !self.latch.is_closed() || plan_passed == Some(admitted.plan());
        match self.admitted.clone().filter(is_deployable) {
            Some(render) => self.schedule(render),
            None => self.deploy_to_new_pods(),
        }
    }

    fn record_configured(&mut self, reports: &[PodReport]) {
        for report in reports.iter().filter(|report| report.outcome != PodOutcome::Failed) {
            if self.configured.contains_key(&report.pod) {
                continue;
            }
            let pod = self
                .pods
                .iter()
                .flat_map(|pods| pods.iter())
                .find(|pod| pod.name == report.pod);
            self.configured
                .extend(pod.map(|pod| (pod.name.clone(), pod.uid.clone())));
        }
    }

    fn schedule(&mut self, render: Arc<Render>) {
        self.admitted = Some(render.clone());
        if let Some(pods) = self.pods.clone() {
            self.bus.publish(Event::DeploymentScheduled {
                correlation: render.correlation,
                render,
                pods,
            });
        }
    }

    /// Deploys the last passed render to pods without a configuration while renders are held. They would otherwise
    /// handle no traffic until the error is fixed. Other pods already run that render or a newer one.
    fn deploy_to_new_pods(&self) {
        let (Some(render), Some(pods)) = (self.passed.clone(), &self.pods) else {
            return;
        };
        let new_pods: Arc<[Pod]> = pods
            .iter()
            .filter(|pod| !self.configured.contains_key(&pod.name))
            .cloned()
            .collect();
        if !new_pods.is_empty() {
            let correlation = render.correlation;
            self.bus.publish(Event::DeploymentScheduled {
                correlation,
                render,
                pods: new_pods,
            });
        }
    }
}

#[cfg(test)]
mod tests;
