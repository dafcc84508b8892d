//! The decisions of a unit, which are the only state besides the objects.

use super::{Result, Translation};

impl Translation<'_> {
    /// Records the unit's decision, which later renders and processes can recall.
    pub(crate) fn decide(&mut self, key: &str, value: &str) {
        let _ = self.host.decide(key, value);
    }

    /// Records a decision that holds only until its reservation ends. The unit then runs again.
    pub(crate) fn reserve(&mut self, key: &str, value: &str) {
        let _ = self.host.reserve(key, value);
    }

    /// Returns when the reservation of a decision ends, which starts now unless it has one. `None` if it has ended.
    pub(crate) fn reservation_end(&mut self, key: &str) -> Result<Option<String>> {
        Ok(self.host.reservation_end(key)?)
    }

    /// Returns a decision of the last render. The unit does not run again when only that changes.
    pub(crate) fn recall(&mut self, key: &str) -> Result<Option<String>> {
        Ok(self.host.recall(key)?)
    }
}
