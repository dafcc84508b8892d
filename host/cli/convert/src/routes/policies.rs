//! Groups the fields of rules into RoutePolicies.

use std::collections::{BTreeMap, BTreeSet};

use route_options::{OptionEffect, OptionName, field_name};
use serde_json::json;

use crate::{
    GeneratedObjects, ObjectName, SourceIngress, TargetInstallation,
    api::Filter,
    metadata::{self, MetadataTarget},
    objects::{NameAllocator, OriginalObjects, POLICY_KIND, PolicyFields, manifest},
    rules::{ConvertedRule, RuleOrigin},
};

/// The policies of each namespace. Ingresses with the same options share one.
pub(super) struct PolicyBuilder<'a> {
    sources: &'a [SourceIngress],
    by_namespace: BTreeMap<&'a str, Vec<PlannedPolicy>>,
}

struct PlannedPolicy {
    name: ObjectName,
    fields: PolicyFields,
    /// The Ingresses that use the policy. The output of the first one contains it.
    users: BTreeSet<usize>,
}

impl<'a> PolicyBuilder<'a> {
    pub(super) fn new(sources: &'a [SourceIngress]) -> Self {
        Self {
            sources,
            by_namespace: BTreeMap::new(),
        }
    }

    /// Returns each rule of an Ingress with filters in place of its fields, unless the defaults of its route have its
    /// effect. Unlike `targetRefs`, a filter closes the rule while its policy is missing.
    ///
    /// `https_redirect` returns the value of that field, if a rule needs it.
    pub(super) fn attach(
        &mut self,
        source: usize,
        https_redirect: impl Fn(&ConvertedRule) -> Option<bool>,
        names: &mut NameAllocator,
    ) -> Vec<ConvertedRule> {
        let SourceIngress { rules, outline, .. } = &self.sources[source];
        let mut rules = rules.clone();
        for rule in &mut rules {
            let redirect = https_redirect(rule)
                .map(|redirects| (field_name(OptionName::HttpsRedirect.key_name()), json!(redirects)));
            rule.action.fields.extend(redirect);
            if rule.origin == RuleOrigin::NotFound && outline.inherited().is_none() {
                // Without the defaults of an Ingress, a rule without a backend responds with 500.
                rule.action
                    .fields
                    .entry(field_name(OptionName::FixedResponseStatus.key_name()))
                    .or_insert(json!(404));
            }
            rule.action.fields.sort_keys();
        }
        rules.retain(|rule| rule.origin != RuleOrigin::NotFound || changes_not_found(rule));
        let common = common_fields(&rules);
        for rule in &mut rules {
            let mut own = std::mem::take(&mut rule.action.fields);
            let mut filters = Vec::new();
            own.retain(|field, _| {
                rule.origin != RuleOrigin::NotFound || !is_for_backends(field) || common.contains_key(field)
            });
            if common.iter().all(|(field, value)| own.get(field) == Some(value)) {
                own.retain(|field, _| !common.contains_key(field));
                filters.extend(self.refer_to(common.clone(), source, names));
            }
            filters.extend(self.refer_to(own, source, names));
            rule.action.filters.splice(..0, filters);
        }
        rules
    }

    /// Adds each policy before the other objects of its first Ingress.
    pub(super) fn write(self, installation: &TargetInstallation, output: &mut GeneratedObjects) {
        for PlannedPolicy { name, fields, users } in self.by_namespace.into_values().flatten().rev() {
            let Some(&owner) = users.first() else { continue };
            let originals = OriginalObjects::new("Ingress", users.iter().map(|user| &self.sources[*user].ingress.name));
            let mut policy = manifest(POLICY_KIND, &name, Some(originals), fields);
            metadata::copy(
                &self.sources[owner].ingress,
                installation,
                MetadataTarget::Policy,
                &mut policy,
            );
            output.by_source[owner].insert(0, policy);
        }
    }

    /// Returns the filter for a policy with these fields, unless there are none.
    fn refer_to(&mut self, fields: PolicyFields, source: usize, names: &mut NameAllocator) -> Option<Filter> {
        if fields.is_empty() {
            return None;
        }
        let ingress = &self.sources[source].ingress.name;
        let policies = self.by_namespace.entry(&ingress.namespace).or_default();
        let is_shareable = !fields
            .keys()
            .any(|field| field_effect(field) == Some(OptionEffect::Stateful));
        let fits =
            |policy: &&mut PlannedPolicy| policy.fields == fields && (is_shareable || policy.users.contains(&source));
        if let Some(policy) = policies.iter_mut().find(fits) {
            policy.users.insert(source);
            return Some(Filter::policy(&policy.name.name));
        }
        let name = names.allocate(POLICY_KIND, ingress, "");
        let filter = Filter::policy(&name.name);
        policies.push(PlannedPolicy {
            name,
            fields,
            users: BTreeSet::from([source]),
        });
        Some(filter)
    }
}

/// Returns the fields that all paths of an Ingress share.
fn common_fields(rules: &[ConvertedRule]) -> PolicyFields {
    let mut path_fields = rules
        .iter()
        .filter(|rule| rule.origin < RuleOrigin::Implicit)
        .map(|rule| &rule.action.fields);
    let mut common = path_fields.next().cloned().unwrap_or_default();
    for fields in path_fields {
        common.retain(|field, value| fields.get(field) == Some(value));
    }
    common
}

/// Returns whether the rule for unmatched paths needs more than the defaults of its route.
fn changes_not_found(ConvertedRule { action, .. }: &ConvertedRule) -> bool {
    !action.filters.is_empty() || !action.fields.keys().all(|field| is_for_backends(field))
}

fn is_for_backends(field: &str) -> bool {
    field_effect(field) == Some(OptionEffect::Backend)
}

fn field_effect(field: &str) -> Option<OptionEffect> {
    OptionName::from_field(field).map(OptionName::effect)
}
