//! Reports owned objects whose kind has left `ownedResources`. The controller may no longer delete them.

use std::{convert::Infallible, sync::Arc};

use haptic_model::{Finding, FindingCode};
use haptic_pipeline::declared::WriteAccess;
use haptic_store::{Snapshot, WatchedResource};
use tokio::sync::watch;

use super::{
    Watches,
    objects::{OWNER_LABEL, label},
};
use crate::{applier::inputs::StatusInputs, config_state::ConfigOwner, owner::config_reference};

/// Searches the watched objects after the first render and on every drift comparison. Runs until it is dropped.
pub(in crate::applier) async fn report_abandoned(
    access: &WriteAccess,
    watches: &Watches,
    mut inputs: watch::Receiver<StatusInputs>,
    report: impl Fn(Arc<[Finding]>),
) -> Infallible {
    let is_owned = |watch: &WatchedResource| {
        access
            .owned
            .iter()
            .any(|kind| kind.resource.resources == watch.resources)
    };
    let mut searched = None;
    let mut reported = Vec::new();
    loop {
        let (resync_count, snapshot, owner) = {
            let inputs = inputs.borrow_and_update();
            let snapshot = inputs.newest.as_ref().map(|newest| newest.snapshot.clone());
            (inputs.resync_count, snapshot, inputs.config_state.owner.clone())
        };
        if let Some((snapshot, owner)) = snapshot.zip(owner)
            && searched.replace(resync_count) != Some(resync_count)
        {
            let stored = watches.iter().filter(|watch| !is_owned(watch));
            let findings: Vec<_> = stored.filter_map(|watch| search(&snapshot, watch, &owner)).collect();
            if findings != reported {
                for finding in &findings {
                    tracing::warn!(target: "haptic::finding", code = %finding.code, "{finding}");
                }
                report(findings.as_slice().into());
                reported = findings;
            }
        }
        if inputs.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

fn search(snapshot: &Snapshot, watch: &WatchedResource, owner: &ConfigOwner) -> Option<Finding> {
    let resources = &watch.resources;
    let label = label(&watch.resources, owner);
    let mut abandoned = snapshot.objects_by_resource(&watch.name).filter(|object| {
        object
            .at(&["metadata", "labels", OWNER_LABEL])
            .is_some_and(|value| value.as_str() == Some(&label))
    });
    let first = abandoned.next()?.reference();
    let others = match abandoned.count() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    let message =
        format!("cannot update or delete {first}{others}, because ownedResources no longer has `{resources}`");
    let hint =
        format!("if they are unused, run `kubectl delete {resources} --all-namespaces -l {OWNER_LABEL}={label}`");
    Some(
        Finding::warning(FindingCode::WriteFailed, message)
            .about(Some(config_reference(owner)))
            .hint(hint),
    )
}
