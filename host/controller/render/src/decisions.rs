//! The decisions of units that outlast a render, such as the owner of a host.
//!
//! A unit makes at most one, under a key of its choice, and any unit can recall those of the last successful render.
//! That read is not tracked. The decision ends with its unit, and is retained with the [`crate::LastGood`] versions.

use std::sync::Arc;

use imbl::OrdMap;

pub type Decisions = OrdMap<Arc<str>, Arc<str>>;

#[derive(Clone)]
pub(crate) struct Decision {
    pub(crate) key: Arc<str>,
    pub(crate) value: Arc<str>,
}

/// The changes to the decisions that take effect when the render succeeds.
#[derive(Clone, Default)]
pub(crate) struct PendingDecisions {
    withdrawn: Vec<Arc<str>>,
    made: Vec<Decision>,
}

impl PendingDecisions {
    pub(crate) fn replace(&mut self, earlier: Option<&Decision>, later: Option<&Decision>) {
        self.withdrawn.extend(earlier.map(|decision| Arc::clone(&decision.key)));
        self.made.extend(later.cloned());
    }

    pub(crate) fn apply(self, decisions: &mut Decisions) {
        for key in &self.withdrawn {
            decisions.remove(key);
        }
        decisions.extend(self.made.into_iter().map(|decision| (decision.key, decision.value)));
    }
}
