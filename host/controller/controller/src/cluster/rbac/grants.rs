//! Collects permissions by scope and merges duplicates.

use std::collections::{BTreeMap, BTreeSet};

/// The scope of a permission.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum GrantScope {
    Cluster,
    Namespace(String),
}

/// A set of verbs that one kind of access needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Verbs(pub(super) &'static [&'static str]);

/// Permissions by scope and resource.
#[derive(Clone, Debug, Default)]
pub(super) struct Grants(BTreeMap<GrantScope, BTreeMap<Resource, Objects>>);

/// One rule of a Role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rule {
    pub(super) group: String,
    pub(super) resources: Vec<String>,
    /// Empty for all objects.
    pub(super) names: Vec<String>,
    pub(super) verbs: BTreeSet<&'static str>,
}

/// The API group and the plural name, with any subresource after a slash.
type Resource = (String, String);

/// The verbs allowed on all objects of a resource, and on named objects.
#[derive(Clone, Debug, Default)]
struct Objects {
    all: BTreeSet<&'static str>,
    named: BTreeMap<String, BTreeSet<&'static str>>,
}

// === impl Verbs ===

impl Verbs {
    pub(super) const GET: Self = Self(&["get"]);
    /// For watches. A server that supports streaming lists needs only `watch`; others need `list` first.
    pub(super) const WATCH: Self = Self(&["list", "watch"]);
    pub(super) const CREATE: Self = Self(&["create"]);
    pub(super) const UPDATE: Self = Self(&["update"]);
    pub(super) const PATCH: Self = Self(&["patch"]);
    pub(super) const CREATE_PATCH: Self = Self(&["create", "patch"]);
    pub(super) const GET_PATCH: Self = Self(&["get", "patch"]);
    /// For the Lease, whose watch starts from a `get` instead of a list.
    pub(super) const LEASE: Self = Self(&["get", "update", "watch"]);
    /// For objects that are read, and written with server-side apply, which also requires `create` for a new object.
    /// Setting the owner of a restored object requires `delete`.
    pub(super) const RETAIN: Self = Self(&["create", "delete", "get", "patch"]);
    /// For objects that are written with server-side apply (`patch` and `create`), listed by owner, and deleted.
    pub(super) const PUBLISH: Self = Self(&["create", "delete", "list", "patch"]);
    /// For owned objects, which are also read before each write, so that no foreign object is overwritten.
    pub(super) const OWN: Self = Self(&["create", "delete", "get", "list", "patch"]);
}

// === impl Grants ===

impl Grants {
    /// Grants `verbs` on all objects of a resource.
    pub(super) fn all(&mut self, scope: &GrantScope, group: &str, resource: &str, verbs: Verbs) {
        self.objects(scope, group, resource).all.extend(verbs.0);
    }

    /// Grants `verbs` on one named object.
    pub(super) fn named(&mut self, scope: &GrantScope, group: &str, resource: &str, verbs: Verbs, name: &str) {
        self.objects(scope, group, resource)
            .named
            .entry(name.to_owned())
            .or_default()
            .extend(verbs.0);
    }

    pub(super) fn scopes(&self) -> impl Iterator<Item = &GrantScope> {
        self.0.keys()
    }

    /// Returns the sorted rules of a scope. Resources in one group with the same permissions share a rule.
    pub(super) fn rules(&self, scope: &GrantScope) -> Vec<Rule> {
        type RuleKey<'a> = (&'a str, Vec<&'a str>, BTreeSet<&'static str>);
        let mut rules: BTreeMap<RuleKey<'_>, Vec<&str>> = BTreeMap::new();
        for ((group, resource), objects) in self.0.get(scope).into_iter().flatten() {
            if !objects.all.is_empty() {
                rules
                    .entry((group, Vec::new(), objects.all.clone()))
                    .or_default()
                    .push(resource);
            }
            let mut by_verbs: BTreeMap<BTreeSet<&'static str>, Vec<&str>> = BTreeMap::new();
            for (name, verbs) in &objects.named {
                let more: BTreeSet<_> = verbs.difference(&objects.all).copied().collect();
                if !more.is_empty() {
                    by_verbs.entry(more).or_default().push(name);
                }
            }
            for (verbs, names) in by_verbs {
                rules.entry((group, names, verbs)).or_default().push(resource);
            }
        }
        let owned = |texts: Vec<&str>| texts.into_iter().map(str::to_owned).collect::<Vec<_>>();
        let rule = |((group, names, verbs), resources): (RuleKey<'_>, Vec<&str>)| Rule {
            group: group.to_owned(),
            resources: owned(resources),
            names: owned(names),
            verbs,
        };
        rules.into_iter().map(rule).collect()
    }

    fn objects(&mut self, scope: &GrantScope, group: &str, resource: &str) -> &mut Objects {
        self.0
            .entry(scope.clone())
            .or_default()
            .entry((group.to_owned(), resource.to_owned()))
            .or_default()
    }
}
