//! Renders the current and the proposed state with otherwise identical inputs.

use std::{collections::BTreeSet, sync::Arc};

use haptic_model::{Finding, FindingCode, MinorVersion, ObjectRef, Rendered, Severity};
use haptic_pipeline::compiled::CompiledConfig;
use haptic_render::{Inputs, Memo, Quarantined, RenderError, RollbackRecord};
use haptic_store::{RawChange, Read, Snapshot};

use crate::{Admission, Proposal};

/// The renders of both states. A finding that appears in both was not caused by a proposal.
pub(crate) struct States {
    pub(crate) before: Result<Rendered, RenderError>,
    pub(crate) after: Result<Rendered, RenderError>,
    /// The violations that the controller tolerates and rejects.
    pub(crate) verdicts: RollbackRecord,
    /// The objects with a route that the controller skips.
    rejected_objects: BTreeSet<ObjectRef>,
    /// The objects of the current and of the proposed state.
    pub(crate) snapshots: [Arc<Snapshot>; 2],
    /// Findings for proposed objects that templates would not see.
    skipped: Vec<Finding>,
    /// Lookups that found nothing, made by the units of the objects that have new findings.
    pub(crate) missing: Vec<Read>,
}

/// The inputs from which both states are rendered.
pub(crate) struct ReviewInputs<'a> {
    pub(crate) compiled: &'a CompiledConfig,
    pub(crate) proposals: &'a [&'a Proposal],
    /// Objects that exist on the API server but have not reached the store yet.
    pub(crate) known: Vec<(Arc<str>, RawChange)>,
    /// Content that HAProxy rejects in both states.
    pub(crate) rejected: Quarantined,
    pub(crate) haproxy: MinorVersion,
}

// === impl Admission ===

impl Admission {
    /// Renders both states. Returns `None` if the proposals change nothing that templates can see.
    pub(crate) fn states(&self, review: &ReviewInputs<'_>) -> Option<States> {
        let (before, after, skipped) = review.snapshots();
        if skipped.is_empty() && after.changes_since(&before).is_empty() {
            return None;
        }
        // Objects that a proposal changes are released from quarantine in both states.
        let mut quarantined = self.quarantine.still_quarantined(&after);
        quarantined.extend(&review.rejected);
        if let Some(routes) = &review.compiled.pipeline.routes {
            routes.exclude_skipped(&mut quarantined, |object| review.is_proposed(object));
        }
        let renderer = &review.compiled.pipeline.renderer;
        let mut memo = self.memo.lock();
        // The copy shares the outputs of all units with the reconciliations.
        let memo = memo.get_or_insert_with(|| review.compiled.memo.lock().clone());
        memo.set_time(self.clock.now());
        let render = |snapshot: Arc<Snapshot>, memo: &mut Memo| {
            let inputs = Inputs {
                snapshot,
                quarantined: quarantined.clone(),
                haproxy: review.haproxy,
            };
            renderer.render(&inputs, memo)
        };
        let snapshots = [Arc::clone(&before), Arc::clone(&after)];
        let before = render(before, memo);
        let after = memo.tentatively(|memo| render(after, memo));
        // A review never fetches, because the write may be denied or be a dry run.
        drop(memo.take_missing_http());
        let mut states = States {
            before,
            after,
            verdicts: memo.rollback_record().clone(),
            rejected_objects: quarantined.remains.into_keys().collect(),
            snapshots,
            skipped,
            missing: Vec::new(),
        };
        let reference_findings = states.reference_findings();
        let objects: BTreeSet<_> = reference_findings
            .iter()
            .filter_map(|finding| finding.object.as_ref())
            .collect();
        states.missing = objects
            .into_iter()
            .flat_map(|object| memo.missed_lookups(object))
            .collect();
        Some(states)
    }
}

// === impl ReviewInputs ===

impl ReviewInputs<'_> {
    pub(crate) fn is_proposed(&self, object: &ObjectRef) -> bool {
        self.proposals.iter().any(|proposal| proposal.object == *object)
    }

    /// Returns whether all proposals are deletions. A deletion may fix a failing render or plugin, so those failures do
    /// not block it.
    pub(crate) fn only_deletes(&self) -> bool {
        self.proposals.iter().all(|proposal| proposal.is_deletion())
    }

    fn snapshots(&self) -> (Arc<Snapshot>, Arc<Snapshot>, Vec<Finding>) {
        let mut store = self.compiled.store.lock();
        let changes = self.proposals.iter().flat_map(|proposal| &proposal.changes);
        let all: Vec<_> = self.known.iter().chain(changes).cloned().collect();
        let mut overlay = |changes: &[_]| store.overlay(changes).expect("the resources belong to this store");
        let before = overlay(&self.known).snapshot;
        let after = overlay(&all);
        (before, after.snapshot, after.findings)
    }
}

// === impl States ===

impl States {
    /// Returns the finding for a failed API server read in either state, if any.
    pub(crate) fn failed_read(&self) -> Option<&Finding> {
        let mut all = findings(&self.before).iter().chain(findings(&self.after));
        all.find(|finding| finding.code == FindingCode::ReadFailed)
    }

    /// Returns the errors that appear only in the proposed state and deny one of the writes.
    pub(crate) fn new_errors(&self, proposals: &[&Proposal]) -> Vec<Finding> {
        self.new_findings(|finding| self.denies(finding, proposals))
    }

    fn denies(&self, finding: &Finding, proposals: &[&Proposal]) -> bool {
        let tolerates = |proposal: &&Proposal| proposal.tolerates(finding, findings(&self.after));
        // A rejected route has no claim to its host.
        let is_rejected = finding
            .object
            .as_ref()
            .is_some_and(|object| self.rejected_objects.contains(object));
        if is_rejected && finding.code == FindingCode::RouteConflict {
            return false;
        }
        is_error(finding) && (self.after.is_err() || !proposals.iter().all(tolerates))
    }

    /// Returns the warnings for the client: new warnings, and all findings about the proposed objects that do not deny
    /// the write.
    pub(crate) fn warnings(&self, proposals: &[&Proposal]) -> Vec<Finding> {
        let mut warnings = self.new_findings(|finding| !self.denies(finding, proposals));
        warnings.extend(self.skipped.iter().cloned());
        let own = |finding: &&Finding| {
            proposals
                .iter()
                .any(|proposal| finding.object.as_ref() == Some(&proposal.object))
        };
        let known: BTreeSet<&Finding> = findings(&self.before).iter().collect();
        let is_advisory = |finding: &&Finding| !is_error(finding) || known.contains(*finding);
        warnings.extend(findings(&self.after).iter().filter(own).filter(is_advisory).cloned());
        warnings.sort();
        warnings.dedup();
        warnings
    }

    /// Returns the new findings that a missing object could explain.
    fn reference_findings(&self) -> Vec<Finding> {
        self.new_findings(|finding| {
            finding.severity == Severity::Error || finding.code == FindingCode::UnresolvedReference
        })
    }

    fn new_findings(&self, predicate: impl Fn(&Finding) -> bool) -> Vec<Finding> {
        let known: BTreeSet<&Finding> = findings(&self.before).iter().collect();
        let new = findings(&self.after)
            .iter()
            .filter(|finding| predicate(finding) && !known.contains(finding));
        new.cloned().collect()
    }
}

/// Returns true for an error that can deny a write. A new URL is fetched only after the write.
fn is_error(finding: &Finding) -> bool {
    finding.severity == Severity::Error && finding.code != FindingCode::FetchPending
}

fn findings(rendered: &Result<Rendered, RenderError>) -> &[Finding] {
    match rendered {
        Ok(rendered) => &rendered.findings,
        Err(error) => &error.findings,
    }
}
