//! Determines from a Pod object whether its agent is reachable, and at which address.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use haptic_certificates::ISSUED_ANNOTATION;
use haptic_store::RawObject;
use k8s_openapi::api::core::v1::{self as core, ContainerStatus, Pod};
use serde::Deserialize as _;
use serde_json::Value;

/// A pod whose agent can be probed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) name: Arc<str>,
    pub(super) identity: Identity,
    /// The pod's container instances. Changes with every container restart.
    pub(super) containers: Vec<Container>,
    pub(super) lifecycle: Lifecycle,
    /// The value of [`ISSUED_ANNOTATION`].
    pub(super) certificate_issued: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lifecycle {
    Active,
    /// The pod is being deleted. It takes requests until its agent stops HAProxy.
    Terminating,
}

/// Identifies a pod. A pod with the same name but another identity is a different pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) uid: Arc<str>,
    pub(super) agent: SocketAddr,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Container {
    name: String,
    id: String,
    restarts: i32,
}

// === impl Candidate ===

impl Candidate {
    /// Returns `None` if the pod has no IP or has terminated, or its agent container is not running.
    /// Readiness is ignored, because a pod only becomes Ready after a deployment.
    pub(super) fn from_pod(pod: &RawObject, agent_port: u16) -> Option<Self> {
        let name = pod.name.clone();
        let pod = decode_pod(&pod.value())?;
        let agent = agent_address(&pod, agent_port)?;
        let uid = pod.metadata.uid.as_deref().unwrap_or_default().into();
        let mut containers: Vec<_> = statuses(&pod).map(Container::from_status).collect();
        containers.sort();
        let identity = Identity { uid, agent };
        let lifecycle = if pod.metadata.deletion_timestamp.is_some() {
            Lifecycle::Terminating
        } else {
            Lifecycle::Active
        };
        let annotations = pod.metadata.annotations.as_ref();
        let certificate_issued = annotations.and_then(|annotations| annotations.get(ISSUED_ANNOTATION).cloned());
        Some(Self {
            name,
            identity,
            containers,
            lifecycle,
            certificate_issued,
        })
    }
}

/// Decodes a Pod. A malformed one is skipped with a warning, so that it does not affect the other pods.
pub(in crate::cluster) fn decode_pod(object: &Value) -> Option<Pod> {
    let warn = |error: &serde_json::Error| {
        tracing::warn!(pod = object["metadata"]["name"].as_str(), %error, "skipping a malformed Pod");
    };
    Pod::deserialize(object).inspect_err(warn).ok()
}

/// Returns the address of the pod's agent, under the conditions of [`Candidate::from_pod`].
pub(in crate::cluster) fn agent_address(pod: &Pod, agent_port: u16) -> Option<SocketAddr> {
    let status = pod.status.as_ref()?;
    if matches!(status.phase.as_deref(), Some("Failed" | "Succeeded")) || !agent_runs(pod, agent_port) {
        return None;
    }
    let address: IpAddr = status.pod_ip.as_ref()?.parse().ok()?;
    Some(SocketAddr::new(address, agent_port))
}

// === impl Container ===

impl Container {
    fn from_status(status: &ContainerStatus) -> Self {
        let id = status.container_id.clone().unwrap_or_default();
        Self {
            name: status.name.clone(),
            id,
            restarts: status.restart_count,
        }
    }
}

/// Returns whether the agent's container, identified by its declared port, is running. Declaring the port is optional;
/// without it any running container counts, and the probe decides.
fn agent_runs(pod: &Pod, agent_port: u16) -> bool {
    let declares = |container: &&core::Container| {
        container
            .ports
            .iter()
            .flatten()
            .any(|port| port.container_port == i32::from(agent_port))
    };
    let specified = pod
        .spec
        .iter()
        .flat_map(|spec| spec.containers.iter().chain(spec.init_containers.iter().flatten()));
    let agents: Vec<_> = specified.filter(declares).map(|container| &container.name).collect();
    statuses(pod).any(|status| {
        let is_running = status.state.as_ref().is_some_and(|state| state.running.is_some());
        is_running && (agents.is_empty() || agents.contains(&&status.name))
    })
}

/// Returns the statuses of all containers, including init containers, where sidecars are listed.
fn statuses(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status
        .iter()
        .flat_map(|status| status.container_statuses.iter().chain(&status.init_container_statuses))
        .flatten()
}
