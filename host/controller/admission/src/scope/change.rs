//! Checks the difference between two renders for the render gate.

use std::slice;

use haptic_model::{FileSet, Rendered};
use haptic_pipeline::{
    attribution::{rejection, relevant_messages},
    config_check::{ConfigCheckMessage, ConfigCheckResult},
};
use haptic_render::Renderer;

use super::CheckScope;

/// Checks the scope of the change from `before` to `after`. Returns `None` if only a full check can decide.
///
/// A pass says nothing about the rest of `after`. A rejection holds for all of it: every error is in the changed output
/// of a unit and names nothing that the scope omits, and the same scope of `before` passes.
pub fn check_change(
    before: &Rendered,
    after: &Rendered,
    renderer: &Renderer,
    check: impl Fn(&FileSet) -> ConfigCheckResult,
) -> Option<ConfigCheckResult> {
    let scope = CheckScope::from_change(before, after)?;
    let result = scope.translate(check(&scope.files));
    let messages = match &result {
        ConfigCheckResult::Passed { .. } => return Some(result),
        ConfigCheckResult::Rejected { messages, .. } => messages,
        ConfigCheckResult::Unavailable { .. } | ConfigCheckResult::Unfinished { .. } => return None,
    };
    // A withheld message may name anything.
    let is_doubtful =
        |message: &ConfigCheckMessage| scope.may_have_caused(message) || message.text.contains("withheld");
    let is_in_changed_unit = |message: &ConfigCheckMessage| {
        !scope.is_about_context(message) && !rejection(slice::from_ref(message), after, renderer).units.is_empty()
    };
    if messages.iter().any(is_doubtful) || !relevant_messages(messages, after).iter().all(is_in_changed_unit) {
        return None;
    }
    matches!(check(&scope.before(before)?.files), ConfigCheckResult::Passed { .. }).then_some(result)
}
