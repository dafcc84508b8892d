//! The status of a RoutePolicy, with one ancestor for each object that it refers to or that refers to it.

use crate::translation::{
    Finding, Metadata, Phase, Reason, Result, Translation,
    policies::{MAX_POLICIES, TARGETS, USERS},
    settings::INGRESS_CONTROLLER,
};
use serde_json::{Value, json};

use super::{
    GATEWAY_GROUP, MAX_TARGETS, ParsedPolicy, RoutePolicy, STANDS_IN_FOR, TARGET_KINDS, TargetRef, admit_first_version,
    merge::{lost_fields, lost_protections},
    ownership,
};
use crate::gateway::listeners::PARENTS;

/// The reason and the message of a condition that is false.
type Problem = (Reason, String);

struct StatusReporter<'a> {
    namespace: &'a str,
    name: &'a str,
    parsed: ParsedPolicy,
}

pub(crate) fn report(translation: &mut Translation, policy: RoutePolicy) -> Result<()> {
    let Metadata { namespace, name, .. } = &policy.metadata;
    let reporter = StatusReporter {
        namespace,
        name,
        parsed: ParsedPolicy::find(translation, namespace, name)?,
    };
    let controller = INGRESS_CONTROLLER.value(translation)?;
    let users = USERS.keys(translation, (namespace, name))?;
    let listed = policy.spec["targetRefs"]
        .as_array()
        .into_iter()
        .flatten()
        .take(MAX_TARGETS);
    let targets: Vec<TargetRef> = listed
        .filter_map(|target| crate::translation::parse(target).ok())
        .collect();
    if let Some(original) = policy.spec[STANDS_IN_FOR].as_str() {
        return reporter.report_stand_in(translation, original, &targets);
    }

    let mut ancestors = Vec::new();
    for target in &targets {
        let Some(problem) = reporter.check(translation, target)? else {
            let TargetRef { kind, name, .. } = target;
            let message = format!("the policy does not apply to {kind} {name}, which this installation does not serve");
            let hint = "check the class or the parents of the target, unless another installation serves it";
            translation.warn(&Finding::warning(Reason::TargetNotServed, message, hint));
            continue;
        };
        if let Err((reason, message)) = &problem {
            let is_own_error = ![Reason::TargetNotFound, Reason::TargetNotServed].contains(reason);
            translation.warn(
                &Finding::warning(*reason, message, "")
                    .at("spec.targetRefs")
                    .error_if(is_own_error),
            );
        }
        ancestors.push((target.clone(), problem.err()));
    }
    for (.., kind, name) in users {
        if !targets.iter().any(|target| target.kind == kind && target.name == name) {
            let group = if kind == "Ingress" {
                "networking.k8s.io"
            } else {
                GATEWAY_GROUP
            }
            .to_owned();
            ancestors.push((
                TargetRef {
                    group,
                    kind,
                    name,
                    section_name: String::new(),
                },
                None,
            ));
        }
    }
    if targets.is_empty() && ancestors.is_empty() {
        let message = "the policy has no effect, because it has no target and no served route refers to it";
        let hint = "name it in an ExtensionRef filter or the annotation haptic.rs/route-policy, or set spec.targetRefs";
        translation.warn(&Finding::warning(Reason::UnusedPolicy, message, hint));
    }
    let has_invalid_target = ancestors
        .iter()
        .any(|(_, problem)| matches!(problem, Some((Reason::Invalid, _))));
    let ParsedPolicy { invalid, resolved, .. } = &reporter.parsed;
    let has_errors = has_invalid_target || !invalid.is_empty() || resolved.is_closed;
    if has_errors && reporter.parsed.protects() && !targets.is_empty() {
        admit_first_version(translation)?;
    }

    for (target, problem) in ancestors.into_iter().take(MAX_TARGETS) {
        let mut reference = json!(target);
        reference["namespace"] = json!(namespace);
        let conditions = reporter.conditions(problem);
        let ancestor = json!({ "ancestorRef": reference, "controllerName": controller, "conditions": conditions });
        translation.status(Phase::Rendered, json!({ "ancestors": [ancestor] }));
    }
    Ok(())
}

fn condition(kind: &str, problem: Option<Problem>) -> Value {
    match problem {
        None => json!({ "type": kind, "status": "True", "reason": kind, "message": "" }),
        Some((reason, message)) => json!({ "type": kind, "status": "False", "reason": reason, "message": message }),
    }
}

impl StatusReporter<'_> {
    /// Reports that a policy which haptic cannot enforce closes its targets, unless all are another controller's.
    fn report_stand_in(&self, translation: &mut Translation, original: &str, targets: &[TargetRef]) -> Result<()> {
        let mut closed = Vec::new();
        for target in targets {
            if self.check(translation, target)?.is_some() {
                closed.push(format!("{} {}", target.kind, target.name));
            }
        }

        if !closed.is_empty() {
            let message = format!(
                "haptic cannot enforce {original}, which therefore closes {}",
                closed.join(", ")
            );
            let hint = "correct that policy, or replace it with a RoutePolicy; `haptic validate` has the cause";
            translation.warn(&Finding::error(Reason::IgnoredPolicy, message, hint));
        }
        Ok(())
    }

    /// Returns whether the policy applies to a target, or `None` if the target belongs to another controller.
    fn check(
        &self,
        translation: &mut Translation,
        target: &TargetRef,
    ) -> Result<Option<std::result::Result<(), Problem>>> {
        let TargetRef {
            kind,
            name,
            section_name,
            ..
        } = target;
        let missing = |what: String| {
            Some(Err((
                Reason::TargetNotFound,
                format!("{what}; create it, or fix spec.targetRefs"),
            )))
        };
        let Some(&(_, resource)) = TARGET_KINDS.iter().find(|(_, known)| known.kind() == kind) else {
            return Ok(missing(format!("a policy cannot target the kind {kind}")));
        };
        let sections = if ["Gateway", "ListenerSet"].contains(&kind.as_str()) {
            let parent = PARENTS.first_shared(translation, (kind, self.namespace, name))?;
            parent.map(|parent| parent.listeners.iter().map(|listener| listener.name.clone()).collect())
        } else {
            USERS.first(translation, (self.namespace, self.name, kind, name))?
        };
        let exists = translation.exists(resource, &[self.namespace, name])?;
        Ok(match sections {
            None if !exists => missing(format!("{kind} {}/{name} does not exist", self.namespace)),
            None => ownership::is_own(translation, resource, self.namespace, name)?.then(|| {
                Err((
                    Reason::TargetNotServed,
                    format!("{kind} {name} is not served; see its status and Events"),
                ))
            }),
            Some(sections) if !section_name.is_empty() && !sections.contains(section_name) => {
                let effect = if self.parsed.protects() {
                    ", so all its routes are closed"
                } else {
                    ""
                };
                missing(format!("{kind} {name} has no section {section_name}{effect}"))
            }
            Some(_) => Some(self.find_problem(translation, target)?.map_or(Ok(()), Err)),
        })
    }

    fn find_problem(&self, translation: &mut Translation, target: &TargetRef) -> Result<Option<Problem>> {
        let TargetRef {
            kind,
            name,
            section_name,
            ..
        } = target;
        let key = (self.namespace, kind.to_ascii_lowercase(), name, section_name);
        let count = TARGETS.count(translation, &key)?;
        if count > MAX_POLICIES {
            let message =
                format!("{kind} {name} is closed, because it has more than {MAX_POLICIES} policies; combine them");
            return Ok(Some((Reason::Conflicted, message)));
        }
        if kind != "Ingress" && self.parsed.options.client_ca().is_some() {
            let message = "spec.clientCaSecret works only for Ingresses, and closes other routes; use spec.tls.frontend of the Gateway";
            return Ok(Some((Reason::Invalid, message.to_owned())));
        }
        let competitors = if count > 1 {
            TARGETS.all(translation, key)?
        } else {
            Vec::new()
        };
        let mut conflicts = Vec::new();
        for older in competitors.iter().take_while(|policy| policy.name != self.name) {
            let options = ParsedPolicy::find_options(translation, self.namespace, &older.name)?;
            let protections = lost_protections(&self.parsed.options, &options).join(", ");
            if !protections.is_empty() {
                let cause = format!("the older policy {} would replace {protections}", older.name);
                let message = format!("{kind} {name} is closed, because {cause}; set each field in one policy");
                return Ok(Some((Reason::Conflicted, message)));
            }
            let lost = lost_fields(&self.parsed.options, &options).into_iter();
            conflicts.extend(lost.map(|field| format!("{field} of the older policy {}", older.name)));
        }
        conflicts.truncate(MAX_TARGETS);
        let message = format!(
            "{kind} {name} uses {}; set each field in one policy",
            conflicts.join(", ")
        );
        Ok((!conflicts.is_empty()).then_some((Reason::Conflicted, message)))
    }

    fn conditions(&self, problem: Option<Problem>) -> [Value; 2] {
        let ParsedPolicy {
            invalid,
            unresolved,
            resolved,
            is_closed,
            ..
        } = &self.parsed;
        let to_problem = |reason, messages: &[String], closes: bool| {
            let effect = if closes {
                "the routes are closed with 403"
            } else {
                "the other fields apply"
            };
            (!messages.is_empty()).then(|| {
                (
                    reason,
                    format!("{effect}: {}", messages[..messages.len().min(8)].join("; ")),
                )
            })
        };
        [
            condition("Accepted", to_problem(Reason::Invalid, invalid, *is_closed).or(problem)),
            condition(
                "ResolvedRefs",
                to_problem(Reason::UnresolvedReference, unresolved, resolved.is_closed),
            ),
        ]
    }
}
