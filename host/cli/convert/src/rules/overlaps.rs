//! Finds the rules of different Ingresses that compete for a request.
//!
//! Gateway API decides between them by the age of their routes, which depends on how the output is applied.

use std::collections::{BTreeMap, BTreeSet};

use super::{ConvertedRule, RuleOrigin};
use crate::{SourceIngress, TargetInstallation, api::PathMatch};

/// The index of a source, and the index of one of its rules.
type RulePosition = (usize, usize);

/// Resolves the overlaps between rules. Returns `false` if it excluded more Ingresses from the conversion.
pub(crate) fn resolve(sources: &mut [SourceIngress], installation: &TargetInstallation) -> bool {
    remove_shadowed(sources);
    let mut is_resolved = true;
    let mut copies = BTreeSet::new();
    for ((owner, index), (other, at)) in competing_patterns(sources) {
        let rule = &sources[owner].rules[index];
        let competitor = &sources[other].rules[at];
        if owner == other || can_share_route(&sources[owner], &sources[other], installation) {
            // Among patterns, a header match counts before the order of the rules.
            if rule.header.is_none() && rule.origin == RuleOrigin::Path && rule.path.len() >= competitor.path.len() {
                copies.extend(competitor.header.clone().map(|header| (owner, index, header)));
            }
            sources[owner].rules[index].shares_route |= owner != other;
            continue;
        }
        let part = format!(
            "the precedence of {} and a path of Ingress {}",
            rule.path, sources[other].ingress.name
        );
        if competitor.restricts_access {
            sources[owner].keep(format!("{part}, which restricts access"));
            is_resolved = false;
        } else {
            sources[owner].attempt_remarks.unconverted.insert(part);
        }
    }
    for (owner, index, header) in copies {
        let rules = &mut sources[owner].rules;
        let rule = &rules[index];
        let header = Some(header);
        if !rules
            .iter()
            .any(|other| (&other.host, &other.path, &other.header) == (&rule.host, &rule.path, &header))
        {
            let matches = rule.matches.iter().filter(|path| path.is_pattern()).cloned().collect();
            rules.push(ConvertedRule {
                matches,
                header,
                ..rule.clone()
            });
        }
    }
    is_resolved
}

/// Returns whether one route can have the rules of both Ingresses. A route has one set of defaults, and a policy that
/// targets one of its Ingresses would apply to all its rules.
fn can_share_route(one: &SourceIngress, other: &SourceIngress, installation: &TargetInstallation) -> bool {
    one.ingress.name.namespace == other.ingress.name.namespace
        && one.outline.inherited() == other.outline.inherited()
        && [one, other]
            .iter()
            .all(|source| installation.attached_policies(&source.ingress.name, "").is_empty())
}

/// Returns each pair of rules whose patterns may match the same request, in both orders.
fn competing_patterns(sources: &[SourceIngress]) -> Vec<(RulePosition, RulePosition)> {
    let mut by_host: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (owner, source) in sources.iter().enumerate() {
        for (index, rule) in source.rules.iter().enumerate().filter(|(_, rule)| rule.has_pattern()) {
            by_host.entry(&rule.host).or_default().push(((owner, index), rule));
        }
    }
    let mut pairs = Vec::new();
    for rules in by_host.values() {
        for (position, rule) in rules {
            let competes = |(other, competitor): &&(RulePosition, &ConvertedRule)| {
                (position.0 != other.0 || rule.path != competitor.path) && rule.may_overlap(competitor)
            };
            pairs.extend(rules.iter().filter(competes).map(|(other, _)| (*position, *other)));
        }
    }
    pairs
}

/// Removes each match that a rule with higher precedence also has.
fn remove_shadowed(sources: &mut [SourceIngress]) {
    let mut claimed = BTreeSet::new();
    let mut with_root = BTreeSet::new();
    for origin in [
        RuleOrigin::Path,
        RuleOrigin::DefaultBackend,
        RuleOrigin::Implicit,
        RuleOrigin::NotFound,
    ] {
        for SourceIngress {
            attempt_remarks, rules, ..
        } in &mut *sources
        {
            for ConvertedRule {
                host, matches, header, ..
            } in rules.iter_mut().filter(|rule| rule.origin == origin)
            {
                let count = matches.len();
                if origin == RuleOrigin::Path && matches.contains(&PathMatch::root()) {
                    with_root.insert(host.clone());
                } else if origin == RuleOrigin::Implicit && with_root.contains(host) {
                    matches.retain(|path| *path != PathMatch::Exact("/".to_owned()));
                }
                matches.retain(|path| claimed.insert((host.clone(), path.clone(), header.clone())));
                if origin == RuleOrigin::Path && matches.len() < count {
                    attempt_remarks
                        .notes
                        .insert(format!("a path of {host} is skipped, because an earlier rule has it"));
                }
            }
        }
    }
    for source in sources {
        source.rules.retain(|rule| !rule.matches.is_empty());
    }
}

impl ConvertedRule {
    /// Returns `false` only if no path matches a pattern of both rules.
    fn may_overlap(&self, other: &Self) -> bool {
        let covers = |short: &Self, long: &Self| {
            let rest = long.stem.strip_prefix(&short.stem);
            // The pattern that accompanies a prefix matches only the paths that extend its last segment.
            rest.is_some_and(|rest| short.matches.iter().all(PathMatch::is_pattern) || !rest.starts_with('/'))
        };
        covers(self, other) || covers(other, self)
    }
}
