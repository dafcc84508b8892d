//! The assertion targets for statuses and owned objects.

use haptic_model::Declarations;
use serde_json::Value;

use crate::declared::{deployed_statuses, printable_objects};

/// Returns whether a target names statuses or owned objects.
pub(super) fn is_target(target: &str) -> bool {
    matches!(target, "statuses" | "resources") || target.starts_with("status:") || target.starts_with("resource:")
}

/// Returns the value of such a target. Statuses are those after a deployment.
pub(super) fn value(declarations: &Declarations, target: &str) -> Result<Value, String> {
    let mut all = if target.starts_with("status") {
        deployed_statuses(declarations)
    } else {
        printable_objects(declarations)
    };
    let Some((_, key)) = target.split_once(':') else {
        return Ok(Value::Object(all.into_iter().collect()));
    };
    all.remove(key).ok_or_else(|| {
        let known = if all.is_empty() {
            "none".to_owned()
        } else {
            haptic_util::join(all.keys(), ", ")
        };
        format!("the render has no `{target}`; it has {known}")
    })
}

/// Returns such a target as YAML.
pub(super) fn text(declarations: &Declarations, target: &str) -> Result<String, String> {
    haptic_api::yaml::write(&value(declarations, target)?).map_err(|error| error.to_string())
}
