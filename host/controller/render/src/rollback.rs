//! The violations in the stored format of release 0.6.
//!
//! After a rollback, its mode `DenyNew` would serve every violating route that this record does not have as rejected,
//! unless the record has the version of its validator.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use imbl::OrdMap;

const TOLERATED: &str = "tolerated";
const REJECTED: &str = "rejected";

#[derive(Clone, Default)]
pub struct RollbackRecord {
    /// The tolerated keys and the versions of the validators, as release 0.6 has stored them.
    pub inherited: OrdMap<Arc<str>, Arc<str>>,
    /// The keys of the violations that the last run has rejected.
    pub rejected: Arc<BTreeSet<Arc<str>>>,
    /// Whether no configuration was accepted since release 0.6, so that its tolerances count as exceptions.
    pub has_tolerances: bool,
}

impl RollbackRecord {
    pub fn tolerates(&self, key: &str) -> bool {
        self.inherited.get(key).is_some_and(|verdict| &**verdict == TOLERATED)
    }

    pub(crate) fn from_verdicts(mut verdicts: BTreeMap<Arc<str>, Arc<str>>) -> Self {
        let rejected = verdicts.extract_if(.., |_, verdict| &**verdict == REJECTED);
        let rejected = Arc::new(rejected.map(|(key, _)| key).collect());
        Self {
            has_tolerances: !verdicts.is_empty(),
            inherited: verdicts.into_iter().collect(),
            rejected,
        }
    }

    pub(crate) fn to_verdicts(&self) -> BTreeMap<Arc<str>, Arc<str>> {
        let rejected = self.rejected.iter().map(|key| (Arc::clone(key), REJECTED.into()));
        self.inherited.clone().into_iter().chain(rejected).collect()
    }
}
