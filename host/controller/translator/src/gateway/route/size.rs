//! The limit for the policies of one route. Each backend has its own copy of them, so they count once for each.

use std::collections::BTreeMap;

use crate::translation::{Result, Stop, Translation};

use super::{Attachment, Route, objects::ParsedFilter};
use crate::policies::POLICIES;

/// The size limit. It fits two policies of the largest size on each of the 256 backends that Gateway API allows.
const MAX_BYTES: usize = 8_000_000;
/// The largest size of one policy's options. With it, most routes pass the check without reading their policies.
const MAX_POLICY_BYTES: usize = 14_000;

impl Route<'_> {
    /// Fails before any policy is applied if the route exceeds the limit. `groups` has the listeners by their context.
    pub(super) fn check_policy_bytes(&self, translation: &mut Translation, groups: &[Vec<&Attachment>]) -> Result<()> {
        let uses = self.count_policy_uses(groups);
        if uses.values().sum::<usize>() <= MAX_BYTES / MAX_POLICY_BYTES {
            return Ok(());
        }
        let mut bytes = 0_usize;
        for ([namespace, name], count) in uses {
            if let Some(policy) = POLICIES.first_shared(translation, (namespace, name))? {
                bytes = bytes.saturating_add(policy.option_bytes().saturating_mul(count));
            }
        }
        if bytes <= MAX_BYTES {
            return Ok(());
        }
        let message =
            format!("its policies need {bytes} bytes, counted for each backend, and the limit is {MAX_BYTES}");
        Err(Stop::invalid(
            message,
            "split the route, or use fewer backends or smaller policies",
        ))
    }

    /// Returns how many backends each policy applies to, by its namespace and name.
    fn count_policy_uses<'a>(&'a self, groups: &[Vec<&'a Attachment>]) -> BTreeMap<[&'a str; 2], usize> {
        let mut uses = BTreeMap::new();
        let mut all_backends = 0;
        for rule in self.spec.outlines() {
            let backends = &rule.backend_refs;
            let count = backends.len().max(1);
            all_backends += count;
            let attached = self
                .policies
                .iter()
                .filter(|policy| policy.section.is_empty() || rule.name == policy.section);
            let rule_policies = attached
                .map(|policy| policy.name.as_str())
                .chain(referenced(&rule.filters))
                .map(|name| (name, count));
            let backend_policies = backends.iter().flat_map(|backend| referenced(&backend.filters));
            for (name, count) in rule_policies.chain(backend_policies.map(|name| (name, 1))) {
                *uses.entry([self.metadata.namespace.as_str(), name]).or_default() += count * groups.len().max(1);
            }
        }
        for level in groups.iter().flat_map(|group| &group[0].context.policies) {
            for name in level.scopes.iter().flatten() {
                *uses.entry([level.namespace.as_str(), name.as_str()]).or_default() += all_backends;
            }
        }
        uses
    }
}

/// Returns the names in the `ExtensionRef` filters of a rule or a backend.
fn referenced(filters: &[ParsedFilter]) -> impl Iterator<Item = &str> {
    filters.iter().filter_map(ParsedFilter::extension_name)
}
