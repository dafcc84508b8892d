//! Translates a route of any kind. It reads the listeners that its parents emitted, and never the Gateway itself.

mod access;
pub(crate) mod backends;
mod callbacks;
pub(crate) mod closed;
mod converted;
pub(crate) mod declaration;
pub(crate) mod neighbours;
pub(crate) mod objects;
pub(crate) mod parents;
mod patterns;
mod policies;
mod problems;
mod size;

use std::collections::{BTreeMap, BTreeSet};

use crate::translation::{
    Collection, Finding, Metadata, Resource, Result, Stop, Translation, non_empty,
    policies::{Attached, attached, report_use},
};
use route_model::{CLOSED_BACKEND, Match, Operator, Subject, Target, Test};
use serde::Serialize;
use serde_json::Value;

use self::{
    access::RouteAccess,
    callbacks::Callback,
    converted::IngressInheritance,
    objects::{BackendReference, ParsedRule, RouteObject, RouteSpec},
    parents::{Attachment, ParentStatus},
    problems::RouteProblems,
};
use crate::dependencies::{self, Dependency, Dependent, Purpose};
use crate::gateway::{
    objects::{GatewayInput, GatewaySettings, required},
    rule::{self, ListenerPort, RouteKind, TranslatedRule},
    sharing::moving::SharedRule,
};
use crate::platform::Selection;

/// One entry for each route that is attached to a listener, by the listener's ID.
pub(super) const ATTACHED_ROUTES: Collection<(String,), bool> = Collection::new("gateway-attached-routes");

/// The routes that use a backend, by the backend's name.
pub(crate) const BACKEND_USERS: Collection<(String,), BackendUser> = Collection::new("_gateway-backend-users");

/// The price of reading an object covers this many copies of it.
const FREE_COPIES: usize = 8;

/// The argument of a route's unit.
pub(crate) type RouteInput = GatewayInput<RouteObject>;

/// A route whose status reports the outages of its backends.
#[derive(Clone, PartialEq, Serialize)]
pub(crate) struct BackendUser {
    resource: Resource,
    namespace: String,
    name: String,
    /// The entries of the accepted parents in the status, without conditions.
    parents: Vec<Value>,
}

/// The routes of one rule. There is one for each combination of a match and a place.
#[derive(Serialize)]
pub(crate) struct RuleRoutes {
    matches: Vec<Match>,
    places: Vec<Place>,
    targets: Vec<Target>,
    /// Whether its requests must not reach another route if a validator rejects it.
    restricts_access: bool,
}

/// A listener, and a route's hosts on it.
#[derive(Serialize)]
struct Place {
    /// The route's name in logs.
    name: String,
    listener: String,
    hosts: Vec<String>,
    yields: bool,
}

struct Route<'a> {
    kind: &'a str,
    metadata: &'a Metadata,
    spec: &'a RouteSpec,
    hostnames: Vec<String>,
    settings: &'a GatewaySettings,
    /// The RoutePolicies that target the route.
    policies: Vec<Attached>,
    platform: Selection,
    inheritance: IngressInheritance,
    /// Whether it is attached to an HTTPS listener with a host name.
    has_certificate: bool,
}

/// A route together with a group of its listeners that have the same `ListenerContext`. The rules are translated once
/// for each such group.
pub(crate) struct RouteScope<'a> {
    /// The route's name in logs.
    pub(crate) name: String,
    pub(crate) kind: RouteKind,
    route: &'a Route<'a>,
    group: &'a [&'a Attachment],
    access: &'a RouteAccess,
    used: &'a mut UsedReferences,
}

/// The names of what a route's rules refer to.
#[derive(Default)]
struct UsedReferences {
    backends: BTreeSet<String>,
    /// Those of `backends` that have a BackendTLSPolicy.
    verified_backends: BTreeSet<String>,
    policies: BTreeSet<String>,
    dependencies: Vec<Dependency>,
    /// The redirect paths of its logins. The value is the length of the most specific match that covers the path in a
    /// rule with that login, or `None` if there is no such match.
    callbacks: BTreeMap<Callback, Option<usize>>,
    /// The cookie domains of its own logins, and the hosts that have each login.
    cookie_domains: BTreeMap<String, BTreeSet<String>>,
}

pub(crate) fn translate(translation: &mut Translation, input: &RouteInput) -> Result<Vec<RuleRoutes>> {
    let mut route = Route::new(input)?;
    route.read_policies(translation)?;
    route.inheritance = IngressInheritance::read(translation, route.metadata)?;

    let (mut parents, attachments) = route.attach(translation)?;
    route.has_certificate = attachments.iter().any(Attachment::has_certificate);
    if parents.is_empty() {
        return Ok(Vec::new());
    }
    parents::find_unusable(translation, &mut parents, &attachments);

    let mut problems = RouteProblems::default();
    let access = route.access(translation, &attachments, &mut problems)?;
    route.check_hostnames()?;

    let served = parents::with_https_ports(translation, &attachments)?;
    let groups = group_by_context(&served);
    spend_copies(translation, groups.len(), route.spec.bytes)?;
    route.check_policy_bytes(translation, &groups)?;

    let mut used = UsedReferences::default();
    let mut routes = Vec::new();
    // Without a listener, the rules are translated only for the status.
    for group in non_empty(groups).unwrap_or(vec![Vec::new()]) {
        routes.extend(
            route
                .scope(&group, &access, &mut used)
                .rules(translation, &mut problems)?,
        );
    }

    if problems.is_served {
        for attachment in &attachments {
            ATTACHED_ROUTES.insert(translation, (&attachment.listener,));
        }
    }
    route.publish_backend_use(translation, &used.backends, &parents)?;
    route.publish_references(translation, used);
    route.report_closed_hosts(translation, &attachments);
    problems.report(translation, &parents);
    Ok(routes)
}

/// Pays for `count` copies of a part whose JSON has this size.
pub(super) fn spend_copies(translation: &mut Translation, count: usize, bytes: usize) -> Result<()> {
    if count <= FREE_COPIES {
        return Ok(());
    }
    translation.spend_bytes(count.saturating_mul(bytes))
}

fn group_by_context(attachments: &[Attachment]) -> Vec<Vec<&Attachment>> {
    let mut groups: Vec<Vec<&Attachment>> = Vec::new();
    for attachment in attachments {
        match groups.iter_mut().find(|group| group[0].context == attachment.context) {
            Some(group) => group.push(attachment),
            None => groups.push(vec![attachment]),
        }
    }
    groups
}

// === impl RuleRoutes ===

impl RuleRoutes {
    fn new(matches: Vec<Match>, places: Vec<Place>, targets: Vec<Target>) -> Self {
        let restricts_access = targets
            .iter()
            .any(|target| target.restricts_access() || target.backend == CLOSED_BACKEND);
        Self {
            matches,
            places,
            targets,
            restricts_access,
        }
    }
}

// === impl Route ===

impl<'a> Route<'a> {
    fn new(input: &'a RouteInput) -> Result<Self> {
        Ok(Self {
            kind: &input.item.kind,
            metadata: input.item.metadata()?,
            spec: &input.item.spec,
            hostnames: Vec::new(),
            settings: &input.settings,
            policies: Vec::new(),
            platform: Selection::default(),
            inheritance: IngressInheritance::default(),
            has_certificate: false,
        })
    }

    fn read_policies(&mut self, translation: &mut Translation) -> Result<()> {
        let Metadata {
            namespace,
            name,
            labels,
            ..
        } = self.metadata;
        self.policies = attached(translation, namespace, self.kind, name)?;
        self.platform = Selection::read(translation, namespace, labels)?;
        Ok(())
    }

    fn scope(
        &'a self,
        group: &'a [&'a Attachment],
        access: &'a RouteAccess,
        used: &'a mut UsedReferences,
    ) -> RouteScope<'a> {
        RouteScope {
            name: format!("{}/{}", self.kind, self.metadata.id()),
            kind: self.rule_kind(),
            route: self,
            group,
            access,
            used,
        }
    }

    fn rule_kind(&self) -> RouteKind {
        RouteKind::from_name(self.kind)
    }

    fn rule_names(&self) -> Vec<&str> {
        let names = self.spec.outlines().map(|rule| rule.name.as_str());
        names.filter(|name| !name.is_empty()).collect()
    }

    fn publish_backend_use(
        &self,
        translation: &mut Translation,
        backends: &BTreeSet<String>,
        parents: &[ParentStatus],
    ) -> Result<()> {
        let accepted = parents.iter().filter(|parent| parent.problem.is_none());
        let user = BackendUser {
            resource: Resource::find(self.kind).ok_or_else(|| format!("{} is not a kind of route", self.kind))?,
            namespace: self.metadata.namespace.clone(),
            name: self.metadata.name.clone(),
            parents: accepted.map(|parent| parent.entry.clone()).collect(),
        };

        for backend in backends {
            BACKEND_USERS.emit(translation, (backend,), &user);
        }
        Ok(())
    }

    /// Emits the policies, dependencies and logins that the route uses.
    fn publish_references(&self, translation: &mut Translation, mut used: UsedReferences) {
        let Metadata { namespace, name, .. } = self.metadata;
        let sections = self.rule_names();
        used.policies
            .extend(self.policies.iter().map(|policy| policy.name.clone()));
        used.policies.extend(self.inheritance.policies.iter().cloned());
        for policy in &used.policies {
            report_use(translation, policy, [namespace, self.kind, name], &sections);
        }

        let dependent = Dependent::object(self.kind, namespace, name);
        dependencies::publish(translation, &dependent, used.dependencies);

        self.publish_callbacks(translation, used.callbacks);
        callbacks::report_cookie_domains(translation, &used.cookie_domains);
    }
}

// === impl RouteScope ===

impl RouteScope<'_> {
    pub(crate) fn is_closed(&self) -> bool {
        self.access.is_closed
    }

    pub(crate) fn is_verified(&self, backend: &str) -> bool {
        self.used.verified_backends.contains(backend)
    }

    /// Records a Service that a field needs. A route without a listener needs none.
    pub(crate) fn add_dependency(&mut self, field: &str, dependency: Dependency) {
        if !self.group.is_empty() {
            self.used.dependencies.push(dependency.at(field));
        }
    }

    /// Records the Service in the `backendRef` of a filter.
    pub(crate) fn add_filter_service(&mut self, field: &str, purpose: Purpose, reference: &BackendReference) {
        let namespace = reference.namespace_or(&self.route.metadata.namespace);
        let dependency = Dependency::new(purpose, &format!("{namespace}/{}", reference.name));
        self.add_dependency(field, dependency);
    }

    pub(crate) fn port(&self) -> ListenerPort {
        self.group
            .first()
            .map_or_default(|attachment| attachment.context.port.clone())
    }

    fn rules(&mut self, translation: &mut Translation, problems: &mut RouteProblems) -> Result<Vec<RuleRoutes>> {
        let implicit = [ParsedRule::default()];
        let rules = match required("spec.rules", &self.route.spec.rules)?.as_slice() {
            [] => &implicit,
            rules => rules,
        };

        let mut routes = Vec::new();
        for (index, rule) in rules.iter().enumerate() {
            let field = format!("spec.rules[{index}]");
            let translated = rule::translate(translation, self, &field, rule.require(&field)?)?;
            if let Some(error) = translated
                .invalid_matches
                .first()
                .filter(|_| self.is_closed() || translated.is_restricted)
            {
                let hint = "fix the match; until then the namespace's routes for these hosts are closed";
                return Err(Stop::Failed(
                    Finding::invalid(error.clone(), hint).at(format!("{field}.matches")),
                ));
            }

            let hosts: usize = self.group.iter().map(|attachment| attachment.hosts.len()).sum();
            translation.spend_names(translated.matches.len().saturating_mul(hosts))?;
            problems.add(&field, &translated, self.is_closed());
            self.publish_shared(translation, &translated);

            let TranslatedRule {
                matches,
                targets: mut by_match,
                ..
            } = translated;
            if by_match.len() == 1 {
                routes.extend(self.routes(translation, matches, by_match.remove(0)));
                continue;
            }
            for (matching, targets) in matches.into_iter().zip(by_match) {
                routes.extend(self.routes(translation, vec![matching], targets));
            }
        }
        routes.extend(self.unmatched_paths(translation, &routes)?);
        Ok(routes)
    }

    /// Emits the matches of a rule on a shared Gateway. `sharing::moving` needs them while the Ingresses own the host.
    fn publish_shared(&self, translation: &mut Translation, translated: &TranslatedRule) {
        let is_shared = self
            .group
            .iter()
            .any(|attachment| self.route.settings.sharing.includes(&attachment.gateway));
        if !is_shared || self.kind == RouteKind::Stream {
            return;
        }
        let mut rule = SharedRule::inheriting(&translated.matches, &translated.targets);
        if translated.has_access_control {
            rule.mark_access_as_own();
        }
        rule.publish(translation, self.route.kind, self.route.metadata);
    }

    fn places(&self, yields: bool) -> Vec<Place> {
        let place = |attachment: &&Attachment| Place {
            name: self.name.clone(),
            listener: attachment.listener.clone(),
            hosts: attachment.hosts.clone(),
            yields,
        };
        self.group.iter().map(place).collect()
    }

    fn routes(
        &self,
        translation: &mut Translation,
        mut matches: Vec<Match>,
        mut targets: Vec<Target>,
    ) -> Vec<RuleRoutes> {
        self.publish_restrictions(translation, &matches, &targets);
        for (key, text) in Target::store_large(&mut targets) {
            translation.map_entry("routes.map", &key, &text);
        }
        // A gRPC rule for all paths is declared twice. With a test of the content type, it wins gRPC calls over an
        // HTTPRoute on the same host. Without the test, it yields, and so gets only what no other route matches.
        let is_general =
            |matching: &Match| matching.path == "/" && matching.tests.iter().all(|test| test.0 != Subject::Path);
        let mut others = Vec::new();
        for matching in matches
            .iter_mut()
            .filter(|matching| self.kind == RouteKind::Grpc && is_general(matching))
        {
            others.push(matching.clone());
            let pattern = "application/grpc.*".to_owned();
            matching.tests.push(Test(
                Subject::Header,
                "content-type".to_owned(),
                Operator::Matches,
                pattern,
            ));
        }
        let last = non_empty(others).map(|matches| RuleRoutes::new(matches, self.places(true), targets.clone()));
        [RuleRoutes::new(matches, self.places(false), targets)]
            .into_iter()
            .chain(last)
            .collect()
    }
}
