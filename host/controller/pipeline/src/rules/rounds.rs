//! The exclusions of routes during one run of the pipeline, which renders in rounds until nothing is rejected.

use std::sync::Arc;

use haptic_model::{
    Finding, Rendered, Severity,
    traits::{Enforcement, PluginReport},
};
use haptic_render::{LastGood, Memo};
use haptic_store::Snapshot;

use super::RouteValidation;
use crate::{
    attribution::validators::ValidatedOutput,
    quarantine::RejectedUnit,
    routes::{ExcludedRoutes, RouteFile, RouteLine, uncovered_configuration},
};

/// The limit for reviews in one run. A validator may admit a route in each review, and reject it again when it is served.
const MAX_REVIEWS: usize = 8;

#[derive(Default)]
pub(crate) struct RouteRounds {
    pub(crate) excluded: ExcludedRoutes,
    /// Whether `excluded` is from the last run, and has not been compared with a list of this one.
    is_inherited: bool,
    needs_review: bool,
    reviews: usize,
    /// The state before the first round. A route that was never served must not keep a host by a decision.
    start: LastGood,
}

impl RouteRounds {
    pub(crate) fn new(validation: &RouteValidation, memo: &Memo) -> Self {
        let excluded = validation.excluded.lock().clone();
        Self {
            is_inherited: !excluded.is_empty(),
            needs_review: !excluded.is_empty(),
            excluded,
            reviews: 0,
            start: memo.last_good(),
        }
    }

    /// Brings the exclusions up to date with the list of a round. Returns whether that needs another render.
    pub(crate) fn update(
        &mut self,
        validation: &RouteValidation,
        output: ValidatedOutput<'_>,
        snapshot: &Snapshot,
        memo: &mut Memo,
        validate: impl FnOnce(ValidatedOutput<'_>) -> Vec<PluginReport>,
    ) -> bool {
        let Some(list) = output.routes else { return false };
        if std::mem::take(&mut self.is_inherited)
            && self.excluded.release_changed_hosts(list, output.rendered, snapshot)
        {
            return true;
        }

        if std::mem::take(&mut self.needs_review) && !self.excluded.is_empty() && self.reviews < MAX_REVIEWS {
            self.reviews += 1;
            let (complete_list, mut confirmed) = self.excluded.prepare_review(list, output.rendered);
            let complete = ValidatedOutput {
                routes: Some(&complete_list),
                ..output
            };
            confirmed.extend(complete.rejected_routes(&validate(complete)), output.rendered);
            let earlier = std::mem::replace(&mut self.excluded, confirmed);
            if !earlier.has_same_effect(&self.excluded) {
                self.needs_review = true;
                return true;
            }
        }

        if validation.lister.options.enforcement > Enforcement::Audit && self.excluded.add_oversized(list) {
            return true;
        }
        let has_other_remains = self.excluded.update_remains(list);
        if has_other_remains {
            memo.rewind_decisions(&self.start);
            self.needs_review = true;
        }
        has_other_remains
    }

    /// Excludes the routes that a round has rejected. Returns whether any is new.
    pub(crate) fn reject(&mut self, routes: Vec<(RejectedUnit, Arc<RouteLine>)>, rendered: &Rendered) -> bool {
        let has_new_routes = self.excluded.extend(routes, rendered);
        self.needs_review |= has_new_routes;
        has_new_routes
    }

    /// Keeps the exclusions for the next run, and returns the warnings about the list.
    pub(crate) fn finish(
        mut self,
        validation: &RouteValidation,
        list: &Arc<RouteFile>,
        snapshot: &Arc<Snapshot>,
    ) -> Vec<Finding> {
        self.excluded.set_basis(list, snapshot);
        *validation.excluded.lock() = self.excluded;

        let oversized = list.oversized_findings().map(|error| Finding {
            severity: Severity::Warning,
            ..error
        });
        oversized
            .chain((!list.has_maps).then(uncovered_configuration))
            .collect()
    }
}
