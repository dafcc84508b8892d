//! Builds status conditions and merges them into a list that other controllers also write.

use std::fmt::Display;

use haptic_api::{Condition, ConditionStatus};
use haptic_pipeline::clock::Timestamp;
use haptic_util::truncate;

/// Maximum size of a condition's message, in bytes.
const MAX_MESSAGE_BYTES: usize = 4096;

/// A desired condition. It has no transition time, because that depends on the existing condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConditionDraft {
    pub(crate) kind: String,
    pub status: ConditionStatus,
    pub reason: String,
    pub message: String,
    /// The observed generation.
    pub(crate) generation: Option<i64>,
    /// Marks a placeholder, which never overwrites an existing condition.
    tentative: bool,
}

// === impl ConditionDraft ===

impl ConditionDraft {
    pub(crate) fn new(
        kind: impl Display,
        status: ConditionStatus,
        reason: impl Display,
        message: impl Into<String>,
        generation: Option<i64>,
    ) -> Self {
        let message = truncate(&message.into(), MAX_MESSAGE_BYTES);
        let kind = kind.to_string();
        let reason = reason.to_string();
        Self {
            kind,
            status,
            reason,
            message,
            generation,
            tentative: false,
        }
    }

    /// Creates an `Unknown` placeholder condition.
    pub(crate) fn pending(kind: impl Display, reason: impl Display, message: &str, generation: Option<i64>) -> Self {
        Self {
            tentative: true,
            ..Self::new(kind, ConditionStatus::Unknown, reason, message, generation)
        }
    }

    fn to_condition(&self, since: Timestamp) -> Condition {
        haptic_api::condition(
            &self.kind,
            self.status,
            &self.reason,
            self.message.clone(),
            since.0,
            self.generation,
        )
    }
}

/// Returns the conditions that can describe an object of this generation. A restored status may have later ones.
pub(crate) fn up_to_generation(conditions: &[Condition], generation: Option<i64>) -> Vec<Condition> {
    let is_possible = |condition: &&Condition| generation.is_none() || condition.observed_generation <= generation;
    conditions.iter().filter(is_possible).cloned().collect()
}

/// Merges the drafts into the existing conditions, keeping those of other controllers. Returns `None` if nothing
/// changes or an existing condition has a newer observed generation.
pub(crate) fn merged(present: &[Condition], drafts: &[ConditionDraft], now: Timestamp) -> Option<Vec<Condition>> {
    let mut conditions = present.to_vec();
    for draft in drafts {
        let mut desired = draft.to_condition(now);
        let Some(existing) = conditions.iter_mut().find(|condition| condition.type_ == draft.kind) else {
            conditions.push(desired);
            continue;
        };
        if existing.observed_generation > draft.generation && draft.generation.is_some() {
            return None;
        }
        if draft.tentative {
            continue;
        }
        if existing.status == desired.status {
            desired.last_transition_time = existing.last_transition_time.clone();
        }
        *existing = desired;
    }
    (conditions != present).then_some(conditions)
}

#[cfg(test)]
mod tests;
