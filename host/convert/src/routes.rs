//! Groups rules into routes, and their fields into RoutePolicies.

use std::{cmp::Reverse, collections::BTreeMap};

use serde_json::{Value, json};

use crate::{
    Output, Source,
    gateways::Gateways,
    matches::PathMatch,
    objects::{Names, POLICY_KIND, PolicyFields, closing_fields, copy_annotations, manifest},
    rules::{Origin, Rule},
};

/// The limits of the schema. Sixteen rules with eight matches each are the most that a route can have.
const MAX_RULES: usize = 16;
const MAX_MATCHES: usize = 8;
const MAX_HOSTS: usize = 16;

/// A rule with the filters that name its policies.
#[derive(Clone, PartialEq)]
struct Written {
    source: usize,
    rule: Rule,
}

/// The hosts that have the same rules.
struct Group {
    hosts: Vec<String>,
    rules: Vec<Written>,
}

pub(crate) fn add(sources: &[Source], gateways: &Gateways<'_>, names: &mut Names, output: &mut Output) {
    // Patterns rank by the age of their route and then by their order, so those that compete share a route.
    let mut pattern_owners = BTreeMap::new();
    let mut by_host: BTreeMap<_, Vec<Written>> = BTreeMap::new();
    let mut policies = Vec::new();
    for (index, source) in sources.iter().enumerate() {
        let mut own = Policies::new(source);
        for rule in &source.rules {
            let mut owner = index;
            if rule.shares_route {
                owner = *pattern_owners.entry((&source.ingress.name.namespace, &rule.host)).or_insert(index);
            }
            let kind = if rule.fits_grpc_route() { "GRPCRoute" } else { "HTTPRoute" };
            let written = Written { source: index, rule: own.attach(rule, names) };
            by_host.entry((owner, kind, &rule.host)).or_default().push(written);
        }
        policies.push(own.objects);
    }
    let mut groups: BTreeMap<_, Vec<Group>> = BTreeMap::new();
    for ((owner, kind, host), rules) in by_host {
        let (known, rules) =
            (groups.entry((owner, kind, gateways.gateway_of(host), host.is_empty())).or_default(), merged(rules));
        match known.iter_mut().find(|group| group.rules == rules && group.hosts.len() < MAX_HOSTS) {
            Some(group) => group.hosts.push(host.clone()),
            None => known.push(Group { hosts: vec![host.clone()], rules }),
        }
    }
    for ((owner, kind, ..), groups) in groups {
        let ingress = &sources[owner].ingress;
        for (hosts, rules) in groups.iter().flat_map(|group| group.rules.chunks(MAX_RULES).map(|it| (&group.hosts, it)))
        {
            let name = names.allocate(kind, &ingress.name, "");
            let mut spec = json!({ "parentRefs": gateways.parents(hosts, &name.namespace) });
            if !hosts[0].is_empty() {
                spec["hostnames"] = json!(hosts);
            }
            spec["rules"] = rules.iter().map(|written| written.rule.manifest(kind)).collect();
            let mut route = manifest(kind, &name, spec);
            copy_annotations(&mut route, &ingress.annotations, &["external-dns.alpha.kubernetes.io/"]);
            output.by_source[owner].push(route);
            output.routes.insert(format!("{kind}/{name}"), rules.iter().map(|written| written.source).collect());
        }
    }
    // A policy comes before the route that needs it.
    for (objects, policies) in output.by_source.iter_mut().zip(policies) {
        objects.splice(..0, policies);
    }
}

/// Orders the rules with patterns by their precedence, and joins neighbours that do the same.
fn merged(mut rules: Vec<Written>) -> Vec<Written> {
    rules.sort_by_key(|it| {
        (it.rule.origin, Reverse(it.rule.matches.iter().any(PathMatch::is_pattern).then_some(it.rule.path.len())))
    });
    rules.dedup_by(|Written { rule: next, source }, earlier| {
        let Written { rule: previous, source: previous_source } = earlier;
        let is_joined = (&next.action, &next.header, &*source)
            == (&previous.action, &previous.header, &*previous_source)
            && previous.matches.len() + next.matches.len() <= MAX_MATCHES
            && previous.action.filters.iter().all(|filter| filter["urlRewrite"]["path"].is_null());
        if is_joined {
            previous.matches.append(&mut next.matches);
        }
        is_joined
    });
    rules
}

/// The policies of one Ingress. The first has the fields that all its paths share, and others add to it.
struct Policies<'a> {
    source: &'a Source,
    common: PolicyFields,
    objects: Vec<Value>,
}

// === impl Policies ===

impl<'a> Policies<'a> {
    fn new(source: &'a Source) -> Self {
        let mut paths =
            source.rules.iter().filter(|rule| rule.origin != Origin::Implicit).map(|rule| &rule.action.fields);
        let mut common = paths.next().cloned().unwrap_or_default();
        for fields in paths {
            common.retain(|field, value| fields.get(field) == Some(value));
        }
        Self { source, common, objects: Vec::new() }
    }

    /// Returns the rule without its host, and with filters in place of its fields. Unlike `targetRefs`, a filter closes the rule while its
    /// policy is missing.
    fn attach(&mut self, rule: &Rule, names: &mut Names) -> Rule {
        let mut rule = rule.clone();
        rule.host.clear();
        let (mut own, mut layers) = (std::mem::take(&mut rule.action.fields), Vec::new());
        if self.common.iter().all(|(field, value)| own.get(field) == Some(value)) {
            own.retain(|field, _| !self.common.contains_key(field));
            layers.push((self.common.clone(), ""));
        }
        let is_not_found = rule.origin == Origin::Implicit && own.get("fixedResponseStatus") == Some(&json!(404));
        layers.push((own, if is_not_found { "-not-found" } else { "" }));
        layers.extend(rule.action.is_closed.then(|| (closing_fields(), "-closed")));
        let references = layers.into_iter().filter(|(fields, _)| !fields.is_empty()).map(|(fields, suffix)| {
            let spec = Value::Object(fields);
            let position = self.objects.iter().position(|policy| policy["spec"] == spec).unwrap_or_else(|| {
                let name = names.allocate(POLICY_KIND, &self.source.ingress.name, suffix);
                self.objects.push(manifest(POLICY_KIND, &name, spec));
                self.objects.len() - 1
            });
            let reference = json!({ "group": "haptic.rs", "kind": POLICY_KIND, "name": self.objects[position]["metadata"]["name"] });
            json!({ "type": "ExtensionRef", "extensionRef": reference })
        });
        rule.action.filters.splice(..0, references.collect::<Vec<_>>());
        rule
    }
}

// === impl Rule ===

impl Rule {
    fn fits_grpc_route(&self) -> bool {
        self.action.is_grpc
            && self.matches.iter().all(|path| path.for_grpc().is_some())
            && self.action.filters.iter().all(|filter| filter["type"] != "URLRewrite")
    }

    fn manifest(&self, kind: &str) -> Value {
        let write = |path: &PathMatch| {
            let mut written = path.for_grpc().filter(|_| kind == "GRPCRoute").unwrap_or(json!({ "path": path }));
            if let Some(header) = &self.header {
                written["headers"] = json!([header]);
            }
            written
        };
        let takes_all = self.matches == [PathMatch::root()] && self.header.is_none();
        let matches = self.matches.iter().filter(|_| !takes_all).map(write).collect();
        let lists = [("matches", &matches), ("filters", &self.action.filters), ("backendRefs", &self.action.backends)];
        lists.into_iter().filter(|(_, list)| !list.is_empty()).map(|(field, list)| (field, json!(list))).collect()
    }
}
