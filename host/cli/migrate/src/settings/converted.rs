//! The result of converting the text of a setting.

use serde_json::Value;

/// The value for haptic. `Null` sets nothing.
#[derive(Default)]
pub(super) struct Converted {
    pub(super) value: Value,
    /// A sentence about each entry that the value lacks.
    pub(super) skipped: Vec<String>,
}
