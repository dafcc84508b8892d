//! Reports the policies of other implementations, which haptic would ignore. `validate`, `run` and `migrate` use it.

mod fields;
mod targets;

use std::collections::BTreeSet;

use haptic_model::{Finding, FindingCode, Severity};
use haptic_store::RawObject;

pub use self::{
    fields::PolicyPurpose,
    targets::{PolicyTarget, ServedObjects},
};
pub(crate) use self::{fields::TARGETS, targets::services};
use crate::gateway_api::finding_about;

/// A policy that selects something that haptic serves.
pub struct ForeignPolicy<'a> {
    pub object: &'a RawObject,
    pub targets: BTreeSet<PolicyTarget>,
    pub purpose: PolicyPurpose,
}

/// The number of targets that a message names.
const NAMED_TARGETS: usize = 3;

/// Returns whether a policy may be of this API group. Skipping the others avoids parsing every Secret and workload.
pub fn is_foreign_group(group: &str) -> bool {
    group.contains('.') && ![haptic_api::GROUP, "discovery.k8s.io", "networking.k8s.io"].contains(&group)
}

// === impl ForeignPolicy ===

impl<'a> ForeignPolicy<'a> {
    /// Returns the policies among objects that haptic does not watch.
    pub fn find(unwatched: impl IntoIterator<Item = &'a RawObject>, served: &ServedObjects) -> Vec<Self> {
        let read = |object: &'a RawObject| {
            let spec = &object.value()["spec"];
            let targets = served.selected_by(&object.namespace, spec);
            (!targets.is_empty()).then(|| Self {
                object,
                targets,
                purpose: PolicyPurpose::from_spec(&object.kind, spec),
            })
        };
        unwatched
            .into_iter()
            .filter(|object| is_foreign_group(object.group()))
            .filter_map(read)
            .collect()
    }

    /// Returns an error if the policy may restrict access, and otherwise a warning.
    pub fn finding(&self) -> Finding {
        let named: Vec<_> = self
            .targets
            .iter()
            .take(NAMED_TARGETS)
            .map(ToString::to_string)
            .collect();
        let more = self.targets.len() - named.len();
        let message = format!(
            "haptic ignores this policy of {} on {}{}{}",
            self.object.group(),
            named.join(", "),
            if more > 0 {
                format!(" and {more} more")
            } else {
                String::new()
            },
            if self.purpose.may_restrict {
                "; it may restrict access, so the routes could be open to everybody in a cluster"
            } else {
                ""
            },
        );
        let severity = if self.purpose.may_restrict {
            Severity::Error
        } else {
            Severity::Warning
        };
        let finding = Finding {
            severity,
            ..Finding::warning(FindingCode::TemplateWarning, message)
        };
        finding_about(self.object, "IgnoredPolicy", finding.hint(self.purpose.advice()))
    }
}
