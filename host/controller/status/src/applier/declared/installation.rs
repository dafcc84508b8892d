//! Finds the second owner of owned objects, which exists for as long as haptic is installed.

use std::sync::Arc;

use haptic_kubernetes::{
    Api, ApiError,
    kinds::{LEASE, POD, decode_metadata},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use parking_lot::Mutex;

/// The workload of the leader's pod, such as its ReplicaSet. Every kind of uninstallation deletes it, unlike the Lease,
/// which Argo CD does not manage. The Lease is used only for a controller without a workload in the namespace.
pub(in crate::applier) struct Installation {
    pod: Arc<str>,
    lease: Arc<str>,
    owner: Mutex<Option<OwnerReference>>,
}

// === impl Installation ===

impl Installation {
    pub(in crate::applier) fn new(pod: Arc<str>, lease: &str) -> Self {
        Self {
            pod,
            lease: lease.into(),
            owner: Mutex::default(),
        }
    }

    /// Returns the owner that the last refresh found.
    pub(super) fn owner(&self) -> Option<OwnerReference> {
        self.owner.lock().clone()
    }

    pub(super) async fn refresh(&self, api: &Api, namespace: &str) -> Result<(), ApiError> {
        // The Lease may be created again, but a pod stays in its workload.
        if self.owner().is_some_and(|owner| owner.kind != LEASE.name) {
            return Ok(());
        }
        let owner = match self.read_workload(api, namespace).await? {
            Some(workload) => Some(workload),
            None => self.read_lease(api, namespace).await?,
        };
        *self.owner.lock() = owner;
        Ok(())
    }

    async fn read_workload(&self, api: &Api, namespace: &str) -> Result<Option<OwnerReference>, ApiError> {
        // The controller has the permission to list pods, but not to get one.
        let mut found = None;
        let by_name = format!("metadata.name={}", self.pod);
        POD.objects(api, namespace)
            .for_each("", &by_name, |pod| found = Some(pod))
            .await?;
        let Some(pod) = found else { return Ok(None) };
        let mut owners = decode_metadata(&pod)?.owner_references.into_iter().flatten();
        let workload = owners.find(|owner| owner.controller == Some(true));
        Ok(workload.map(|workload| OwnerReference {
            controller: None,
            block_owner_deletion: None,
            ..workload
        }))
    }

    async fn read_lease(&self, api: &Api, namespace: &str) -> Result<Option<OwnerReference>, ApiError> {
        let Some(lease) = LEASE.objects(api, namespace).get(&self.lease).await? else {
            return Ok(None);
        };
        Ok(decode_metadata(&lease)?.uid.map(|uid| OwnerReference {
            api_version: LEASE.api_version.to_owned(),
            kind: LEASE.name.to_owned(),
            name: self.lease.to_string(),
            uid,
            ..OwnerReference::default()
        }))
    }
}
