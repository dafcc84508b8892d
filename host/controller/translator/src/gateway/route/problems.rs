//! What the status of a route reports.

use crate::translation::{Finding, Phase, Reason, Translation, distinct};
use serde_json::json;

use super::parents::ParentStatus;
use crate::gateway::{
    conditions::{ACCEPTED, Conditions, PROGRAMMED, Problem, RESOLVED_REFS},
    rule::TranslatedRule,
};

#[derive(Default)]
pub(super) struct RouteProblems {
    /// Why rules or matches do not serve their requests.
    pub(super) dropped: Vec<String>,
    /// Why rules do not serve their requests, if the cause is another object. Admission must not deny the route then.
    blocked: Vec<String>,
    /// Messages about the settings that are ignored while their rules are still served.
    pub(super) limited: Vec<String>,
    unresolved: Option<Problem>,
    pub(super) is_served: bool,
    fields: ProblemFields,
}

/// The path of the first rule with each kind of problem.
#[derive(Default)]
struct ProblemFields {
    dropped: Option<String>,
    blocked: Option<String>,
    limited: Option<String>,
    unresolved: Option<String>,
}

impl ProblemFields {
    fn add(&mut self, field: &str, rule: &TranslatedRule) {
        let kinds = [
            (
                &mut self.dropped,
                rule.error.is_some() || !rule.invalid_matches.is_empty(),
            ),
            (&mut self.blocked, rule.blocked.is_some()),
            (&mut self.limited, !rule.limited.is_empty()),
            (&mut self.unresolved, rule.unresolved.is_some()),
        ];
        for (first, has_problem) in kinds {
            if has_problem && first.is_none() {
                *first = Some(field.to_owned());
            }
        }
    }
}

impl RouteProblems {
    pub(super) fn add(&mut self, field: &str, rule: &TranslatedRule, is_closed: bool) {
        self.fields.add(field, rule);
        self.is_served |= rule.error.is_none() && rule.blocked.is_none() && !is_closed && !rule.matches.is_empty();
        self.dropped
            .extend(rule.error.iter().chain(&rule.invalid_matches).cloned());
        self.blocked.extend(rule.blocked.clone());
        self.limited.extend(rule.limited.iter().cloned());
        self.unresolved = self.unresolved.take().or(rule.unresolved.clone());
    }

    pub(super) fn report(self, translation: &mut Translation, parents: &[ParentStatus]) {
        let joined = |parts: [&str; 2]| {
            parts
                .into_iter()
                .filter(|part| !part.is_empty())
                .collect::<Vec<_>>()
                .join("; ")
        };
        let [dropped, blocked, limited] =
            [self.dropped, self.blocked, self.limited].map(|messages| distinct(messages).join("; "));
        let unserved = joined([&dropped, &blocked]);
        let invalid = (!self.is_served).then(|| Problem::new(Reason::UnsupportedValue, &unserved));
        // Gateway API prescribes the first words.
        let partial = match (&*unserved, &*limited) {
            _ if !self.is_served => None,
            ("", "") => None,
            ("", _) => Some(format!("Fall Back: {limited}")),
            _ => Some(format!("Dropped Rule {}", joined([&unserved, &limited]))),
        };
        let partial = partial.map(|message| Problem(Reason::UnsupportedValue, message));
        let own = joined([&dropped, if self.is_served { &limited } else { "" }]);
        if !own.is_empty() && (self.is_served || parents.iter().any(|parent| parent.problem.is_none())) {
            let start = if self.is_served && !dropped.is_empty() {
                "Dropped Rule "
            } else {
                ""
            };
            let finding = Finding::warning(Reason::UnsupportedValue, [start, &own].concat(), "");
            let field = self.fields.dropped.or(self.fields.limited);
            translation.warn(&finding.at_optional(field).error_if(!dropped.is_empty()));
        }
        if !blocked.is_empty() {
            translation
                .warn(&Finding::error(Reason::UnresolvedReference, blocked, "").at_optional(self.fields.blocked));
        }
        for parent in parents {
            let mut conditions = Conditions::default();
            let label = format!("{}: ", parent.label);
            match &parent.problem {
                Some(problem) => {
                    conditions.report_at(translation, ACCEPTED, Some(problem), &label, Some(&parent.field));
                }
                None => conditions.add(ACCEPTED, invalid.as_ref()),
            }
            conditions.report_at(
                translation,
                RESOLVED_REFS,
                self.unresolved.as_ref(),
                "",
                self.fields.unresolved.as_deref(),
            );
            conditions.flag(
                "PartiallyInvalid",
                partial.as_ref().filter(|_| parent.problem.is_none()),
            );
            if let Some(problem) = &parent.unusable {
                conditions.report_at(translation, PROGRAMMED, Some(problem), &label, Some(&parent.field));
            }
            translation.status(Phase::Rendered, parent.with_conditions(json!(conditions)));
        }
    }
}
