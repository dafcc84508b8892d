//! The progress of the newest change of the configuration, a library or a plugin, for tools that wait for it.
//!
//! Helm and Flux read the conditions `Reconciling` and `Stalled` of the kstatus convention. They fail as soon as an
//! object is stalled, so a rejection counts only while nothing that could resolve it is under way.

use std::cmp::Ordering;

use haptic_api::{
    Condition,
    ConditionStatus::{False, True},
    ConfigReason,
};

use crate::{
    applier::conditions::accepted,
    condition::ConditionDraft,
    config_inputs::LatestInputs,
    config_state::{ConfigOwner, ConfigState},
};

pub(crate) const RECONCILING: &str = "Reconciling";
pub(crate) const STALLED: &str = "Stalled";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Current,
    Reconciling { reason: String, message: String },
    Stalled { reason: String, message: String },
}

impl Progress {
    /// Returns the progress of the configuration as a whole, up to its activation.
    pub(crate) fn for_config(state: &ConfigState) -> Self {
        let LatestInputs {
            inputs,
            release,
            is_rejection_final,
            ..
        } = &state.latest;
        let is_rejected = state
            .rejected
            .as_ref()
            .is_some_and(|rejected| rejected.inputs == *inputs);
        let is_active = state.active.as_ref().is_some_and(|active| active.inputs == *inputs);
        let pending = |message: String| Self::Reconciling {
            reason: ConfigReason::Pending.to_string(),
            message,
        };
        // In a rollback, an older controller is about to take over. It may not know these conditions.
        if *release == Some(Ordering::Less) || (is_active && !is_rejected) {
            return Self::Current;
        }
        if !is_rejected {
            return pending("the newest change is being validated".to_owned());
        }
        let ConditionDraft { reason, message, .. } = accepted(state);
        match release {
            Some(Ordering::Greater) => pending(format!("waiting for a controller of the chart's version; {message}")),
            _ if *is_rejection_final => Self::Stalled { reason, message },
            _ => Self::Reconciling { reason, message },
        }
    }

    /// Returns the progress of one generation of a library or plugin. Its messages name the configuration.
    pub(crate) fn for_input(state: &ConfigState, kind: &str, name: &str, generation: Option<i64>) -> Self {
        let latest = state.latest.inputs.find(kind, name);
        let active = state.active.as_ref().and_then(|active| active.inputs.find(kind, name));
        let prefix = state.owner.as_ref().map_or_default(message_prefix);
        if active == latest && active.is_none_or(|active| Some(active.generation) >= generation) {
            return Self::Current;
        }
        match Self::for_config(state) {
            Self::Current => Self::Current,
            Self::Reconciling { reason, message } => Self::Reconciling {
                reason,
                message: prefix + &message,
            },
            Self::Stalled { reason, message } => Self::Stalled {
                reason,
                message: prefix + &message,
            },
        }
    }

    pub(crate) fn drafts(&self, generation: Option<i64>) -> [ConditionDraft; 2] {
        [RECONCILING, STALLED].map(|kind| match (self, kind) {
            (Self::Reconciling { reason, message }, RECONCILING) | (Self::Stalled { reason, message }, STALLED) => {
                ConditionDraft::new(kind, True, reason, message.as_str(), generation)
            }
            (Self::Current, _) => ConditionDraft::new(kind, False, ConfigReason::Accepted, "", generation),
            (Self::Reconciling { reason, .. } | Self::Stalled { reason, .. }, _) => {
                ConditionDraft::new(kind, False, reason, "", generation)
            }
        })
    }
}

pub(crate) fn message_prefix(owner: &ConfigOwner) -> String {
    format!("HAProxyTemplateConfig {}: ", owner.name)
}

/// Returns whether stored conditions report that this generation is complete.
pub(crate) fn is_complete(conditions: &[Condition], generation: Option<i64>) -> bool {
    let is_false = |kind: &str| {
        let condition = conditions.iter().find(|condition| condition.type_ == kind);
        condition.is_some_and(|condition| condition.status == "False" && condition.observed_generation == generation)
    };
    is_false(RECONCILING) && is_false(STALLED)
}

#[cfg(test)]
mod tests {
    use haptic_model::{Finding, FindingCode};

    use super::*;
    use crate::config_inputs::{ConfigInputs, InputVersion};
    use crate::config_state::{ActiveGeneration, RejectedGeneration};

    /// Returns the inputs with this generation of the library `own`.
    fn inputs(generation: i64) -> ConfigInputs {
        let library = |name: &str, generation: i64| InputVersion {
            kind: "HAProxyTemplateLibrary".into(),
            name: name.into(),
            uid: name.to_owned(),
            generation,
            serial: generation.unsigned_abs(),
        };
        ConfigInputs([library("own", generation), library("other", 1)].into())
    }

    /// Generation 1 of the library is active, and generation 2 is rejected.
    fn state(latest: LatestInputs) -> ConfigState {
        let findings = [Finding::error(FindingCode::TemplateFailed, "a typo")].into();
        ConfigState {
            active: Some(ActiveGeneration {
                generation: 1,
                inputs: inputs(1),
                ..ActiveGeneration::default()
            }),
            rejected: Some(RejectedGeneration {
                generation: 1,
                inputs: inputs(2),
                findings,
            }),
            latest,
            ..ConfigState::default()
        }
    }

    #[test]
    fn only_a_lasting_rejection_of_the_newest_objects_stalls() {
        for (generation, is_rejection_final, release, expected) in [
            (2, true, None, "Stalled"),
            (2, false, None, "Reconciling"),
            (3, true, None, "Reconciling"),
            (1, true, None, "Current"),
            (2, true, Some(Ordering::Greater), "Reconciling"),
            (2, true, Some(Ordering::Less), "Current"),
        ] {
            let latest = LatestInputs {
                inputs: inputs(generation),
                is_rejection_final,
                release,
                ..LatestInputs::default()
            };
            let state = state(latest);
            let library = |name| Progress::for_input(&state, "HAProxyTemplateLibrary", name, Some(1));
            for progress in [Progress::for_config(&state), library("own")] {
                assert!(
                    format!("{progress:?}").starts_with(expected),
                    "{progress:?} for {:?}",
                    state.latest
                );
            }
            assert_eq!(library("other"), Progress::Current);
        }
    }
}
