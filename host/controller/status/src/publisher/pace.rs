//! Postpones publications in which only endpoints have changed.
//!
//! Each publication writes all of haproxy.cfg, and etcd keeps every version until its next compaction. A rollout of a
//! large workload changes endpoints for minutes.

use std::{sync::Arc, time::Duration};

use haptic_model::{CONFIG_PATH, Plan, SectionKind};
use imbl::ordmap::DiffItem;
use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};

use super::DesiredState;
use crate::config_state::ConfigOwner;

/// The rate at which endpoint changes may write haproxy.cfg, up to [`MAX_DELAY`].
const BYTES_PER_SECOND: u64 = 4_000;
const MAX_DELAY: Duration = Duration::from_mins(1);

/// What was published last.
pub(super) struct Publication {
    plan: Option<Arc<Plan>>,
    owner: Option<ConfigOwner>,
    pods: Vec<(Arc<str>, bool)>,
    resync_count: u64,
    at: Instant,
}

impl Publication {
    pub(super) fn new(state: &DesiredState) -> Self {
        Self {
            plan: state.render.as_ref().map(|render| render.output.rendered.plan.clone()),
            owner: state.owner.clone(),
            pods: state.rollout.pod_health(),
            resync_count: state.resync_count,
            at: Instant::now(),
        }
    }

    pub(super) async fn wait_until_next_is_due(&self, desired: &mut watch::Receiver<DesiredState>) {
        let Some(plan) = &self.plan else { return };
        let bytes = plan.files.get(CONFIG_PATH).map_or(0, |config| config.size);
        let due = self.at + Duration::from_secs(bytes / BYTES_PER_SECOND).min(MAX_DELAY);
        let is_urgent = |next: &DesiredState| {
            let next = Self::new(next);
            (&next.owner, &next.pods, next.resync_count) != (&self.owner, &self.pods, self.resync_count)
                || next.plan.is_none_or(|next| !differs_only_in_servers(plan, &next))
        };
        _ = timeout_at(due, desired.wait_for(is_urgent)).await;
    }
}

/// Returns `false` for equal plans, whose publication writes only a status.
fn differs_only_in_servers(old: &Plan, new: &Plan) -> bool {
    let core = |plan: &Plan| {
        let sections = plan
            .sections
            .iter()
            .take_while(|section| section.kind == SectionKind::Core);
        sections.map(|section| section.text).collect::<Vec<_>>()
    };
    old.id != new.id
        && old
            .files
            .diff(&new.files)
            .all(|item| matches!(item, DiffItem::Update { new: (path, _), .. } if path.as_str() == CONFIG_PATH))
        && old.backends.diff(&new.backends).all(|item| match item {
            DiffItem::Update {
                old: (_, old),
                new: (_, new),
            } => old.profile == new.profile && old.body == new.body,
            DiffItem::Add(..) | DiffItem::Remove(..) => false,
        })
        && core(old) == core(new)
}
