//! Finds the rules of different Ingresses that compete for a request.
//!
//! Gateway API decides between them by the age of their routes, which depends on how the output is applied.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::{Origin, Rule};
use crate::{Source, matches::PathMatch};

pub(crate) fn resolve(sources: &mut [Source]) {
    remove_shadowed(sources);
    let mut by_host: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (owner, source) in sources.iter().enumerate() {
        for (index, rule) in
            source.rules.iter().enumerate().filter(|(_, it)| it.matches.iter().any(PathMatch::is_pattern))
        {
            by_host.entry(rule.host.clone()).or_default().push((owner, index));
        }
    }
    for rules in by_host.into_values() {
        for (&(owner, index), &(other, at)) in rules.iter().flat_map(|one| rules.iter().map(move |other| (one, other)))
        {
            let (rival, name) = (&sources[other].rules[at], sources[other].ingress.name.clone());
            if owner == other || !sources[owner].rules[index].may_overlap(rival) {
                continue;
            }
            let (restricts_access, Source { ingress, rules, .. }) = (rival.restricts_access, &mut sources[owner]);
            if ingress.name.namespace == name.namespace {
                rules[index].shares_route = true;
                continue;
            }
            rules[index].action.is_closed |= restricts_access;
            let effect = if restricts_access { ", which restricts access; the rule is closed" } else { "" };
            ingress
                .remarks
                .unconverted
                .insert(format!("the precedence of {} and a path of Ingress {name}{effect}", rules[index].path));
        }
    }
}

/// Removes the matches that another rule wins.
fn remove_shadowed(sources: &mut [Source]) {
    let (mut claimed, mut with_root) = (BTreeSet::new(), BTreeSet::new());
    for origin in [Origin::Path, Origin::DefaultBackend, Origin::Implicit] {
        for Source { ingress, rules, .. } in &mut *sources {
            for Rule { host, matches, header, .. } in rules.iter_mut().filter(|rule| rule.origin == origin) {
                let count = matches.len();
                if origin == Origin::Path && matches.contains(&PathMatch::root()) {
                    with_root.insert(host.clone());
                } else if origin == Origin::Implicit && with_root.contains(host) {
                    matches.retain(|path| *path != PathMatch::Exact("/".to_owned()));
                }
                matches.retain(|path| claimed.insert((host.clone(), path.clone(), json!(header).to_string())));
                if origin == Origin::Path && matches.len() < count {
                    ingress
                        .remarks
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

impl Rule {
    /// Returns `false` only if no path matches a pattern of both rules.
    fn may_overlap(&self, other: &Self) -> bool {
        let covers = |short: &Self, long: &Self| {
            let rest = long.stem.strip_prefix(&short.stem);
            // The pattern beside a prefix takes only the paths that extend its last segment.
            rest.is_some_and(|rest| short.matches.iter().all(PathMatch::is_pattern) || !rest.starts_with('/'))
        };
        covers(self, other) || covers(other, self)
    }
}
