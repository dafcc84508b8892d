//! Chooses what the pods run after a rejection, until a newer render passes the gate. No choice has older routes or less
//! protection than the newest render that a pod has acknowledged.

use std::sync::Arc;

use haptic_haproxy::plan::guard_changes;
use haptic_model::{FileKind, FilePath, FileRecord, Mode, Plan, Rendered};
use haptic_request_api::CHECKS_DIRECTORY;
use imbl::ordmap::DiffItem;

use crate::events::{GateOutcome, GateVerdict, Render};

#[derive(Debug, Default)]
pub(super) struct Fallback {
    /// The newest render that passed a full configuration check, or that a pod has loaded.
    verified: Option<Arc<Render>>,
    /// The newest render that any pod has run.
    acknowledged: Option<Arc<Render>>,
    /// Whether the last verdict was a rejection.
    is_rejected: bool,
    /// The first rejected render whose error no quarantine removes.
    reverted_since: Option<u64>,
}

// === impl Fallback ===

impl Fallback {
    /// Records a verdict, and returns the render that the pods must now run if it is a rejection.
    pub(super) fn record_verdict(&mut self, render: &Arc<Render>, outcome: &GateOutcome) -> Option<Arc<Render>> {
        if self.verified.as_ref().is_some_and(|verified| verified.seq > render.seq) {
            return None;
        }
        match &outcome.verdict {
            GateVerdict::Passed => {
                self.verified = Some(render.clone());
                self.is_rejected = false;
                self.reverted_since = None;
            }
            GateVerdict::Unknown { .. } => (self.is_rejected, self.reverted_since) = (false, None),
            GateVerdict::Unfinished { .. } => {}
            GateVerdict::Rejected { findings } => {
                self.is_rejected = true;
                self.verified.take_if(|verified| verified.plan() == render.plan());
                // The next render lacks only the rejected objects. A revert would also undo the changes of all others.
                if outcome.quarantined == 0 && findings.iter().all(|finding| finding.object.is_none()) {
                    self.reverted_since.get_or_insert(render.seq);
                }
                return self.target();
            }
        }
        None
    }

    /// Records that a pod runs `render`. Returns the render that all pods must now run, if that has changed.
    pub(super) fn record_success(&mut self, render: &Arc<Render>, mode: Option<Mode>) -> Option<Arc<Render>> {
        let is_newer = |known: &Option<Arc<Render>>| known.as_ref().is_none_or(|known| known.seq < render.seq);
        if mode == Some(Mode::Reload) && is_newer(&self.verified) {
            self.verified = Some(render.clone());
        }
        if !is_newer(&self.acknowledged) {
            return None;
        }
        self.acknowledged = Some(render.clone());
        self.is_rejected.then(|| self.target()).flatten()
    }

    /// Returns the render for a pod whose HAProxy has failed to load `render`, if there is a safer one.
    pub(super) fn after_failed_load(&self, render: &Render) -> Option<Arc<Render>> {
        let reverted = self
            .is_rejected
            .then(|| self.reverted())
            .flatten()
            .filter(|reverted| reverted.plan() != render.plan())?;
        self.target()
            .filter(|target| target.plan() != render.plan())
            .or(Some(reverted))
    }

    /// Returns the render to deploy in place of `scheduled`, which is the last one that passed if a pod is new.
    pub(super) fn at_least_acknowledged(&self, scheduled: &Arc<Render>) -> Arc<Render> {
        let is_behind = self
            .acknowledged
            .as_ref()
            .is_some_and(|acknowledged| acknowledged.seq > scheduled.seq);
        is_behind
            .then(|| self.target())
            .flatten()
            .unwrap_or_else(|| scheduled.clone())
    }

    fn target(&self) -> Option<Arc<Render>> {
        let newest = self
            .acknowledged
            .iter()
            .chain(&self.verified)
            .max_by_key(|render| render.seq)?;
        if self.reverted_since.is_some_and(|since| since <= newest.seq) {
            self.reverted()
        } else {
            Some(newest.clone())
        }
    }

    /// Returns the verified render with the runtime files of the acknowledged one.
    fn reverted(&self) -> Option<Arc<Render>> {
        let (Some(verified), Some(acknowledged)) = (&self.verified, &self.acknowledged) else {
            return self.verified.clone().or_else(|| self.acknowledged.clone());
        };
        if acknowledged.seq <= verified.seq {
            return Some(verified.clone());
        }
        let Some(rendered) = with_runtime_files(&verified.output.rendered, &acknowledged.output.rendered) else {
            return Some(acknowledged.clone());
        };
        let mut render = Render {
            seq: acknowledged.seq,
            ..Render::clone(verified)
        };
        render.output.rendered = rendered;
        Some(Arc::new(render))
    }
}

/// Returns `old` with the maps, patterns, TLS files and request checks of `new`. A route whose backend only `new` has
/// is closed. Returns `None` if the rules differ, because those of `old` might not enforce these files.
fn with_runtime_files(old: &Rendered, new: &Rendered) -> Option<Rendered> {
    let has_other_settings = old.plan.backends.diff(&new.plan.backends).any(|item| match item {
        DiffItem::Update {
            old: (_, old),
            new: (_, new),
        } => (&old.profile, &old.body) != (&new.profile, &new.body),
        DiffItem::Add(..) | DiffItem::Remove(..) => false,
    });
    if has_other_settings || guard_changes(Some(&old.plan), &new.plan).rules_changed {
        return None;
    }
    // The origins of `old` would blame the wrong objects for lines of the new files.
    let mut mixed = Rendered {
        sources: Arc::default(),
        owners: None,
        ..old.clone()
    };
    let plan = Arc::make_mut(&mut mixed.plan);
    let files = Arc::make_mut(&mut mixed.files);
    for item in old.plan.files.diff(&new.plan.files) {
        if let DiffItem::Add(path, record)
        | DiffItem::Update {
            new: (path, record), ..
        } = item
            && is_read_at_run_time(path, record)
        {
            plan.files.insert(path.clone(), record.clone());
            files.insert(path.clone(), new.files.get(path)?.clone());
        }
    }
    plan.id = Plan::identify(&plan.files);
    Arc::make_mut(&mut mixed.modules).extend(new.modules.iter().map(|(digest, module)| (*digest, module.clone())));
    Some(mixed)
}

fn is_read_at_run_time(path: &FilePath, file: &FileRecord) -> bool {
    match file.kind {
        FileKind::Config => false,
        FileKind::General => file.reload_on_change || path.as_str().starts_with(CHECKS_DIRECTORY),
        FileKind::Map | FileKind::Cert | FileKind::Ca | FileKind::Crl | FileKind::CrtList => true,
    }
}
