//! Lets the caller of a render measure the work of its units, and stop it between two of them.

use haptic_model::ObjectRef;

/// An observer of the units that a render cannot reuse. It never changes the output of a render that completes.
pub trait UnitMeter: Send + Sync {
    /// Returns whether the unit of this object may run. Otherwise the render fails.
    fn start(&self, object: Option<&ObjectRef>) -> bool;

    /// Reports the fuel that a snippet of the running unit has consumed. A snippet that fails reports nothing.
    fn record_fuel(&self, _object: Option<&ObjectRef>, _fuel: u64) {}

    /// Reports that the unit has run.
    fn finish(&self, _object: Option<&ObjectRef>) {}
}
