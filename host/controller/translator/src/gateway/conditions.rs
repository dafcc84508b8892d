//! The conditions of a status.

use crate::translation::{Finding, Phase, Reason, Translation};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The reason and the message of a condition that is not in its healthy state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Problem(pub(crate) Reason, pub(crate) String);

#[derive(Default, Serialize)]
pub(crate) struct Conditions(Vec<Value>);

pub(crate) const ACCEPTED: &str = "Accepted";
pub(crate) const PROGRAMMED: &str = "Programmed";
pub(crate) const RESOLVED_REFS: &str = "ResolvedRefs";

/// Declares the status for a Gateway or a ListenerSet whose unit fails.
pub(crate) fn report_failure(translation: &mut Translation) {
    let condition = json!({ "type": ACCEPTED, "status": "False", "reason": Reason::Invalid });
    translation.status(Phase::Failed, json!({ "conditions": [condition] }));
}

// === impl Problem ===

impl Problem {
    pub(crate) fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self(reason, message.into())
    }
}

// === impl Conditions ===

impl Conditions {
    /// Adds a condition that is true unless there is a problem.
    pub(crate) fn add(&mut self, kind: &str, problem: Option<&Problem>) {
        match problem {
            None => self.push(kind, "True", json!(kind), ""),
            Some(Problem(reason, message)) => self.push(kind, "False", json!(reason), message),
        }
    }

    /// Adds a condition, and reports its problem as a finding that starts with `subject`.
    pub(crate) fn report(
        &mut self,
        translation: &mut Translation,
        kind: &str,
        problem: Option<&Problem>,
        subject: &str,
    ) {
        self.report_at(translation, kind, problem, subject, None);
    }

    /// Like [`Self::report`], for a problem in a known field.
    pub(crate) fn report_at(
        &mut self,
        translation: &mut Translation,
        kind: &str,
        problem: Option<&Problem>,
        subject: &str,
        field: Option<&str>,
    ) {
        self.add(kind, problem);
        if let Some(Problem(reason, message)) = problem {
            let finding = Finding::warning(*reason, [subject, message].concat(), "").error_if(kind == ACCEPTED);
            translation.warn(&finding.at_optional(field.map(str::to_owned)));
        }
    }

    /// Adds a condition that is present only while there is a problem, and is then true.
    pub(crate) fn flag(&mut self, kind: &str, problem: Option<&Problem>) {
        if let Some(Problem(reason, message)) = problem {
            self.push(kind, "True", json!(reason), message);
        }
    }

    pub(crate) fn push(&mut self, kind: &str, status: &str, reason: Value, message: &str) {
        self.0
            .push(json!({ "type": kind, "status": status, "reason": reason, "message": message }));
    }
}
