//! Determines the addresses of the nodes that run a ready HAProxy pod.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use haptic_kubernetes::{
    Api, ApiError, ListContent, Objects,
    kinds::{NODE, POD, decode},
};
use k8s_openapi::api::core::v1::{Node, Pod};
use tokio::time::Instant;

pub(super) const LIST_INTERVAL: Duration = Duration::from_secs(10);
const NODE_CACHE_TTL: Duration = Duration::from_mins(5);

#[derive(Default)]
pub(super) struct PublishNodes {
    /// The addresses of each node, and when they were read.
    nodes: BTreeMap<String, (Vec<Arc<str>>, Instant)>,
    listed_at: Option<Instant>,
}

impl PublishNodes {
    /// Returns `None` while no pod is ready. Statuses are left unchanged then, so that DNS records stay.
    pub(super) async fn addresses(
        &mut self,
        api: &Api,
        namespace: &str,
        pod_selector: &str,
    ) -> Result<Option<BTreeSet<Arc<str>>>, ApiError> {
        if self.listed_at.is_none_or(|at| at.elapsed() >= LIST_INTERVAL) {
            let mut names = BTreeSet::new();
            for pod in POD
                .objects(api, namespace)
                .list(pod_selector, ListContent::Whole)
                .await?
            {
                names.extend(node_if_ready(decode(&pod)?));
            }
            self.nodes
                .retain(|name, (_, at)| at.elapsed() < NODE_CACHE_TTL && names.remove(name));
            for name in names {
                if let Some(node) = Objects::in_cluster(api, NODE.api_version, NODE.resources)
                    .get(&name)
                    .await?
                {
                    self.nodes
                        .insert(name, (node_addresses(decode(&node)?), Instant::now()));
                }
            }
            self.listed_at = Some(Instant::now());
        }
        let all = self.nodes.values().flat_map(|(addresses, _)| addresses).cloned();
        Ok((!self.nodes.is_empty()).then(|| all.collect()))
    }
}

fn node_if_ready(pod: Pod) -> Option<String> {
    let is_ready = pod
        .status?
        .conditions?
        .iter()
        .any(|condition| condition.type_ == "Ready" && condition.status == "True");
    pod.spec?
        .node_name
        .filter(|_| is_ready && pod.metadata.deletion_timestamp.is_none())
}

/// Returns the external addresses, or else the internal ones.
fn node_addresses(node: Node) -> Vec<Arc<str>> {
    let all = node.status.and_then(|status| status.addresses).unwrap_or_default();
    let kind = if all.iter().any(|address| address.type_ == "ExternalIP") {
        "ExternalIP"
    } else {
        "InternalIP"
    };
    all.into_iter()
        .filter(|address| address.type_ == kind)
        .map(|address| address.address.into())
        .collect()
}
