//! Speeds up the delivery of a certificate to the pods that have no usable one.
//!
//! A kubelet refreshes a mounted Secret only when it syncs the pod, about once a minute. A changed annotation starts a
//! sync at once. The annotation also shows other components that the pod is waiting, not failing.

use std::{collections::BTreeSet, time::Duration};

use haptic_kubernetes::{
    Api, ApiError, ListContent,
    kinds::{POD, decode},
};
use haptic_pipeline::clock::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use serde_json::json;

/// The pod annotation with the time at which a mounted Secret got a certificate in place of an unusable one.
pub const ISSUED_ANNOTATION: &str = "haptic.rs/certificate-issued";
/// The time that a kubelet may need in seconds, even if the annotation does not start a sync.
const DELIVERY_TIMEOUT: u64 = 120;

/// Returns how much longer a pod with this value of [`ISSUED_ANNOTATION`] may wait for its certificate.
pub fn remaining_delivery_time(annotation: &str, now: Timestamp) -> Option<Duration> {
    let Timestamp(issued) = annotation.parse().ok()?;

    // The issuer's clock may be ahead, but a time in the far future must not hide a failure.
    if issued.abs_diff(now.0) >= DELIVERY_TIMEOUT {
        return None;
    }
    Some(Duration::from_secs(DELIVERY_TIMEOUT - now.0.saturating_sub(issued)))
}

/// Annotates the pods that mount one of `secrets`. A pod that cannot be annotated does not hold up the others.
pub(crate) async fn annotate_pods(
    api: &Api,
    namespace: &str,
    secrets: &BTreeSet<String>,
    now: Timestamp,
) -> Result<(), ApiError> {
    let pods = POD.objects(api, namespace);
    let patch = json!({ "metadata": { "annotations": { ISSUED_ANNOTATION: now.to_string() } } });

    let mut outcome = Ok(());
    for object in pods.list("", ListContent::Whole).await? {
        let Ok(pod) = decode::<Pod>(&object) else { continue };
        if !has_mounted(&pod, secrets) {
            continue;
        }

        // The permission for the status covers annotations, but not a pod's images.
        let name = pod.metadata.name.unwrap_or_default();
        match pods.merge_status(&name, &patch).await {
            Ok(_) => {}
            Err(error) if error.is_not_found() => {}
            Err(error) if error.is_conflict() || error.is_permanent_rejection() => outcome = Err(error),
            Err(error) => return Err(error),
        }
    }
    outcome
}

/// Returns whether a kubelet may have mounted an earlier version of one of `secrets` for the pod.
fn has_mounted(pod: &Pod, secrets: &BTreeSet<String>) -> bool {
    let Some(spec) = &pod.spec else { return false };
    if spec.node_name.is_none() {
        return false;
    }

    let mut names = Vec::new();
    for volume in spec.volumes.iter().flatten() {
        if let Some(secret) = &volume.secret {
            names.extend(&secret.secret_name);
        }
        if let Some(projected) = &volume.projected {
            let sources = projected.sources.iter().flatten();
            names.extend(sources.filter_map(|source| Some(&source.secret.as_ref()?.name)));
        }
    }
    names.into_iter().any(|name| secrets.contains(name))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::Value;

    use super::*;

    #[test]
    fn a_pod_waits_only_around_the_time_of_its_annotation() {
        let annotation = Timestamp(1_000).to_string();
        let remaining = |now| remaining_delivery_time(&annotation, Timestamp(now)).map(|time| time.as_secs());

        assert_eq!(
            [0, 990, 1_000, 1_119, 1_120].map(remaining),
            [None, Some(120), Some(120), Some(1), None]
        );
        assert_eq!(remaining_delivery_time("soon", Timestamp(0)), None);
    }

    #[test]
    fn only_scheduled_pods_with_the_secret_are_annotated() {
        let secrets = BTreeSet::from(["agent".to_owned()]);
        let is_annotated = |node: Option<&str>, volume: &Value| {
            let pod = json!({ "spec": { "nodeName": node, "containers": [], "volumes": [volume] } });
            has_mounted(&decode(&pod).unwrap(), &secrets)
        };
        let plain = json!({ "name": "tls", "secret": { "secretName": "agent" } });
        let projected = json!({ "name": "tls", "projected": { "sources": [{ "secret": { "name": "agent" } }] } });
        let unrelated = json!({ "name": "agent", "secret": { "secretName": "other" } });

        assert!(is_annotated(Some("node"), &plain));
        assert!(is_annotated(Some("node"), &projected));
        assert!(!is_annotated(Some("node"), &unrelated));
        assert!(!is_annotated(None, &plain));
    }
}
