//! Applies the verdicts of validators: their exceptions, the modes of their rules, and the routes that they reject.
//!
//! Two things outlast a run, so that the cost of a change follows its size: the list that the validators saw last, and
//! the routes that they rejected.

mod admitted;
mod changes;
mod rounds;
mod tolerance;
mod violations;

use haptic_model::{ObjectRef, traits::OutputValidators};
use haptic_render::Quarantined;
use parking_lot::Mutex;

pub(crate) use self::{changes::ChangeTracker, rounds::RouteRounds};
pub use self::{
    tolerance::Tolerance,
    violations::{Violation, violation_key},
};
use crate::routes::{ExcludedRoutes, RouteLister};

/// The state of the validators that read the route list.
pub struct RouteValidation {
    pub(crate) lister: RouteLister,
    pub(crate) changes: ChangeTracker,
    /// The routes that the last run of the pipeline excluded.
    excluded: Mutex<ExcludedRoutes>,
}

impl RouteValidation {
    /// Returns `None` unless one of the validators reads the list.
    pub(crate) fn new(validators: &dyn OutputValidators) -> Option<Self> {
        Some(Self {
            lister: RouteLister::for_validators(validators)?,
            changes: ChangeTracker::default(),
            excluded: Mutex::default(),
        })
    }

    /// Excludes the routes that the controller skips, apart from those of the objects that are about to change.
    pub fn exclude_skipped(&self, quarantined: &mut Quarantined, is_changing: impl Fn(&ObjectRef) -> bool) {
        let mut excluded = self.excluded.lock().clone();
        excluded.release(is_changing);
        quarantined.extend(&excluded.added_to(Quarantined::default()));
    }

    /// Makes the next request mark all routes as changed.
    pub fn mark_all_routes(&self) {
        self.changes.reset();
    }
}
