//! Determines the addresses to publish in the status of Ingresses.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use haptic_api::{IngressStatus, ServiceRef};
use haptic_kubernetes::{
    Api, ApiError,
    kinds::{SERVICE, decode},
};
use k8s_openapi::api::core::v1::Service;
use tokio::time::Instant;

use crate::applier::load_balancer::ip_or_hostname;

/// How long the Service's addresses are cached.
const CACHE_TTL: Duration = Duration::from_mins(1);
/// The cache time while the Service has no address, because its load balancer is being provisioned.
const PENDING_CACHE_TTL: Duration = Duration::from_secs(10);

/// A cache of the Service in front of the HAProxy pods.
#[derive(Default)]
pub(super) struct PublishService {
    cached: Option<CachedService>,
}

struct CachedService {
    service: ServiceRef,
    addresses: BTreeSet<Arc<str>>,
    at: Instant,
}

/// The addresses that Ingresses should list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Addresses {
    pub(super) all: BTreeSet<Arc<str>>,
    /// When to read the Service again.
    pub(super) recheck_after: Option<Duration>,
}

// === impl PublishService ===

impl PublishService {
    /// Returns the addresses to publish, or `None` if the Service does not exist. Statuses are left unchanged in that
    /// case.
    pub(super) async fn addresses(
        &mut self,
        api: &Api,
        settings: &IngressStatus,
        namespace: &str,
    ) -> Result<Option<Addresses>, ApiError> {
        let mut all: BTreeSet<Arc<str>> = settings
            .addresses
            .iter()
            .map(|address| address.as_str().into())
            .collect();
        let Some(wanted) = &settings.publish_service else {
            return Ok(Some(Addresses {
                all,
                recheck_after: None,
            }));
        };
        let fresh = self
            .cached
            .as_ref()
            .filter(|cached| cached.service == *wanted && cached.remaining() > Duration::ZERO);
        if fresh.is_none() {
            let namespace = wanted.namespace.as_deref().unwrap_or(namespace);
            let Some(service) = SERVICE.objects(api, namespace).get(&wanted.name).await? else {
                self.cached = None;
                tracing::warn!(
                    %namespace, name = %wanted.name,
                    "the Service in controller.ingressStatus.publishService was not found; Ingresses keep their \
                     current status"
                );
                return Ok(None);
            };
            self.cached = Some(CachedService {
                service: wanted.clone(),
                addresses: service_addresses(decode(&service)?),
                at: Instant::now(),
            });
        }
        let cached = self.cached.as_ref().expect("the cache was filled above");
        all.extend(cached.addresses.iter().cloned());
        Ok(Some(Addresses {
            all,
            recheck_after: Some(cached.remaining()),
        }))
    }
}

// === impl CachedService ===

impl CachedService {
    /// Returns how long the entry remains fresh.
    fn remaining(&self) -> Duration {
        let fresh = if self.addresses.is_empty() {
            PENDING_CACHE_TTL
        } else {
            CACHE_TTL
        };
        fresh.saturating_sub(self.at.elapsed())
    }
}

/// Returns the load balancer addresses, or else the external IPs, or else the cluster IPs.
///
/// The cluster IP is not used while a load balancer is pending, because a cluster-internal address must not end up in
/// public DNS.
fn service_addresses(service: Service) -> BTreeSet<Arc<str>> {
    let entries = service
        .status
        .and_then(|status| status.load_balancer?.ingress)
        .unwrap_or_default();
    let load_balancer: BTreeSet<Arc<str>> = entries
        .iter()
        .filter_map(|entry| ip_or_hostname(entry.ip.as_deref(), entry.hostname.as_deref()))
        .collect();
    if !load_balancer.is_empty() {
        return load_balancer;
    }
    let spec = service.spec.unwrap_or_default();
    let external: BTreeSet<Arc<str>> = spec.external_ips.into_iter().flatten().map(Arc::from).collect();
    if !external.is_empty() || spec.type_.as_deref() == Some("LoadBalancer") {
        return external;
    }
    // `clusterIPs` has both addresses of a dual-stack Service.
    let cluster_ips = spec
        .cluster_ip
        .into_iter()
        .chain(spec.cluster_ips.into_iter().flatten());
    cluster_ips
        .filter(|address| !matches!(address.as_str(), "" | "None"))
        .map(Arc::from)
        .collect()
}

#[cfg(test)]
mod tests;
