//! Admission: predicts how a proposed object would affect the configuration before the API server stores it.
//!
//! Proposals are overlaid on the store, and both the current and the proposed state go through strict validation:
//! render, auxiliary-file validators, `haproxy -c`, rendered-output validators. Only errors that are new in the
//! proposed state deny a write. An existing error whose text is byte-for-byte unchanged never does, because one bad
//! object must not lock the cluster. If a validator or the API server does not respond, the decision is undetermined.
//!
//! Unless the output is small, `haproxy -c` checks only the part that the proposals affect. No verdict outlasts a review.
//!
//! Queued proposals are reviewed as one batch. A batch that fails is split until each proposal has its own decision. A
//! review blocks, so run it on a blocking thread.
//!
//! ```text
//! Store ──overlay──▶ before │ after ──render──▶ validators ─▶ haproxy -c ─▶ validators ──diff──▶ AdmissionDecision
//! ```

mod compare;
mod issues;
pub mod scope;
mod state;
mod verdict;

use std::{sync::Arc, time::Duration};

use haptic_api::LenientAdmission;
use haptic_model::{Finding, MinorVersion, ObjectRef};
use haptic_pipeline::{
    clock::WallClock,
    compiled::ActiveConfig,
    config_check::{Cancellation, ConfigCheck},
    quarantine::Quarantine,
};
use haptic_render::Memo;
use haptic_store::{RawChange, Read};
use parking_lot::Mutex;

use compare::ReviewContext;

/// The reason of a finding by which templates have an object of a lenient kind admitted with its own errors.
const ADMITTED_WITH_ERRORS: &str = "AdmittedWithErrors";

/// A source of up-to-date objects.
pub trait FreshObjects: Send + Sync {
    /// Returns those `missing` objects that exist, each with the name of its watched resource. Blocks.
    ///
    /// # Errors
    /// Fails if it cannot determine whether an object exists.
    fn read(&self, missing: &[Read]) -> Result<Vec<(Arc<str>, RawChange)>, Box<Finding>>;
}

/// A write that is awaiting an admission decision.
#[derive(Clone, Debug)]
pub struct Proposal {
    pub object: ObjectRef,
    /// The change to each watched resource that the object may belong to.
    pub changes: Vec<(Arc<str>, RawChange)>,
    /// Set if only errors of the object itself deny the write.
    pub lenient: Option<LenientAdmission>,
}

/// The result of reviewing one proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdmissionDecision {
    Allowed {
        warnings: Vec<Finding>,
    },
    /// The write would introduce a new error.
    Denied {
        causes: Vec<Finding>,
    },
    /// The review could not be completed. The finding explains why.
    Undetermined(Finding),
}

/// Reviews proposals against the active configuration. It renders on a copy of the reconciliations' memo, so that
/// no proposal reaches their output.
pub struct Admission {
    compiled: ActiveConfig,
    quarantine: Arc<Quarantine>,
    checker: Arc<dyn ConfigCheck>,
    clock: WallClock,
    /// Returns the lowest HAProxy version in the fleet.
    haproxy: Box<dyn Fn() -> MinorVersion + Send + Sync>,
    fresh: Arc<dyn FreshObjects>,
    /// `None` until a review needs it. The lock also serializes renders.
    memo: Mutex<Option<Memo>>,
    /// The longest estimated duration of a full `haproxy -c`. A larger output gets a scoped check.
    full_check_limit: Duration,
}

// === impl Proposal ===

impl Proposal {
    fn is_deletion(&self) -> bool {
        self.changes
            .iter()
            .all(|(_, change)| matches!(change, RawChange::Delete(_)))
    }

    /// Returns whether a new error of a unit is only a warning for this write. `findings` are those of the proposed state.
    fn tolerates(&self, error: &Finding, findings: &[Finding]) -> bool {
        let admits = |finding: &Finding| {
            finding.reason() == ADMITTED_WITH_ERRORS && finding.object.as_ref() == Some(&self.object)
        };
        self.lenient.as_ref().is_some_and(|lenient| {
            error.object.as_ref() != Some(&self.object)
                || lenient.warn_reasons.iter().any(|reason| reason == error.reason())
                || findings.iter().any(admits)
        })
    }
}

// === impl Admission ===

impl Admission {
    pub fn new(
        compiled: ActiveConfig,
        quarantine: Arc<Quarantine>,
        checker: Arc<dyn ConfigCheck>,
        clock: WallClock,
        haproxy: impl Fn() -> MinorVersion + Send + Sync + 'static,
        fresh: Arc<dyn FreshObjects>,
    ) -> Self {
        let haproxy = Box::new(haproxy);
        let full_check_limit = scope::SCOPE_BREAK_EVEN;
        Self {
            compiled,
            quarantine,
            checker,
            clock,
            haproxy,
            fresh,
            memo: Mutex::default(),
            full_check_limit,
        }
    }

    /// Frees the copy of the memo. Call it regularly: a copy keeps its own output of every unit that has changed since
    /// it was taken, and the next review has to render those that it has not seen. Blocks.
    pub fn release_memo(&self) {
        let memo = self.memo.lock().take();
        drop(memo);
    }

    /// Returns one decision per proposal, in order. Each object may be proposed at most once.
    pub fn review(&self, proposals: &[Proposal], cancelled: &Cancellation) -> Vec<AdmissionDecision> {
        let context = ReviewContext::new(cancelled);
        verdict::decide(proposals, |batch| {
            let batch: Vec<&Proposal> = batch.iter().map(|index| &proposals[*index]).collect();
            self.attempt(&batch, &context)
        })
    }
}

#[cfg(test)]
mod tests;
