//! Translates a route of any kind. It reads the listeners that its parents emitted, and never the Gateway itself.

mod access;
pub(crate) mod backends;
mod callbacks;
pub(crate) mod closed;
mod converted;
pub(crate) mod declaration;
pub(crate) mod neighbours;
pub(crate) mod parents;
mod patterns;
mod policies;
mod problems;
mod size;

use std::collections::{BTreeMap, BTreeSet};

use crate::translation::{
    Collection, Finding, Metadata, Result, Stop, Translation, non_empty,
    policies::{Attached, attached, report_use},
};
use route_model::{CLOSED_BACKEND, Match, Operator, Subject, Target, Test};
use serde::Serialize;
use serde_json::{Value, json};

use self::{
    access::RouteAccess, callbacks::Callback, converted::IngressInheritance, parents::Attachment,
    problems::RouteProblems,
};
use crate::dependencies::{self, Dependency, Dependent, Purpose};
use crate::gateway::{
    objects::{GatewayInput, GatewaySettings, Reference, items, read},
    rule::{self, ListenerPort, RouteKind, TranslatedRule},
    sharing::moving::SharedRule,
};

/// One entry for each route that is attached to a listener, by the listener's ID.
pub(super) const ATTACHED_ROUTES: Collection<(String,), bool> = Collection::new("gateway-attached-routes");

/// The routes that use a backend, by the backend's name.
pub(crate) const BACKEND_USERS: Collection<(String,), BackendUser<'static>> = Collection::new("_gateway-backend-users");

/// A route whose status reports the outages of its backends.
#[derive(Serialize)]
pub(crate) struct BackendUser<'a> {
    resource: String,
    namespace: &'a str,
    name: &'a str,
    /// The entries of the accepted parents in the status, without conditions.
    parents: Vec<&'a Value>,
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
    metadata: Metadata,
    spec: &'a Value,
    hostnames: Vec<String>,
    settings: &'a GatewaySettings,
    /// The RoutePolicies that target the route.
    policies: Vec<Attached>,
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

pub(crate) fn translate(translation: &mut Translation, input: &GatewayInput) -> Result<Vec<RuleRoutes>> {
    let mut route = Route::new(input)?;
    route.policies = attached(translation, &route.metadata.namespace, route.kind, &route.metadata.name)?;
    route.inheritance = IngressInheritance::read(translation, &route.metadata)?;
    let (mut parents, attachments) = route.attach(translation)?;
    route.has_certificate = attachments.iter().any(Attachment::has_certificate);
    if parents.is_empty() {
        return Ok(Vec::new());
    }
    parents::find_unusable(translation, &mut parents, &attachments);
    let mut problems = RouteProblems::default();
    let mut used = UsedReferences::default();
    let mut routes = Vec::new();
    let access = route.access(translation, &attachments, &mut problems)?;
    route.check_hostnames()?;
    let served = parents::with_https_ports(translation, &attachments)?;
    let mut groups: Vec<Vec<&Attachment>> = Vec::new();
    for attachment in &served {
        match groups.iter_mut().find(|group| group[0].context == attachment.context) {
            Some(group) => group.push(attachment),
            None => groups.push(vec![attachment]),
        }
    }
    translation.spend_copies(groups.len(), route.spec)?;
    route.check_policy_bytes(translation, &groups)?;
    // Without a listener, the rules are translated only for the status.
    for group in non_empty(groups).unwrap_or(vec![Vec::new()]) {
        let name = format!("{}/{}", route.kind, route.metadata.id());
        let kind = route.rule_kind();
        let mut scope = RouteScope {
            name,
            kind,
            route: &route,
            group: &group,
            access: &access,
            used: &mut used,
        };
        routes.extend(scope.rules(translation, &mut problems)?);
    }
    for attachment in attachments.iter().filter(|_| problems.is_served) {
        ATTACHED_ROUTES.insert(translation, (&attachment.listener,));
    }
    let Metadata { namespace, name, .. } = &route.metadata;
    let sections = route.rule_names();
    used.policies
        .extend(route.policies.iter().map(|policy| policy.name.clone()));
    used.policies.extend(route.inheritance.policies.iter().cloned());
    for policy in &used.policies {
        report_use(translation, policy, [namespace, route.kind, name], &sections);
    }
    let dependent = Dependent::object(route.kind, namespace, name);
    dependencies::publish(translation, &dependent, used.dependencies);
    route.publish_callbacks(translation, used.callbacks);
    callbacks::report_cookie_domains(translation, &used.cookie_domains);
    route.report_closed_hosts(translation, &attachments);
    let entries: Vec<_> = parents
        .iter()
        .filter(|parent| parent.problem.is_none())
        .map(|parent| &parent.entry)
        .collect();
    let resource = format!("{}s", route.kind.to_ascii_lowercase());
    let user = BackendUser {
        resource,
        namespace,
        name,
        parents: entries,
    };
    for backend in used.backends {
        BACKEND_USERS.emit(translation, (backend,), &user);
    }
    problems.report(translation, &parents);
    Ok(routes)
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
    fn new(input: &'a GatewayInput) -> Result<Self> {
        let kind = input.kind();
        let metadata = input.metadata()?;
        let spec = &input.item["spec"];
        let settings = &input.settings;
        let hostnames = Vec::new();
        let policies = Vec::new();
        let inheritance = IngressInheritance::default();
        Ok(Self {
            kind,
            metadata,
            spec,
            hostnames,
            settings,
            policies,
            inheritance,
            has_certificate: false,
        })
    }

    fn rule_kind(&self) -> RouteKind {
        match self.kind {
            "HTTPRoute" => RouteKind::Http,
            "GRPCRoute" => RouteKind::Grpc,
            _ => RouteKind::Stream,
        }
    }

    fn rule_names(&self) -> Vec<&str> {
        items(&self.spec["rules"])
            .iter()
            .filter_map(|rule| rule["name"].as_str())
            .collect()
    }

    /// Returns the filters of all rules and backends.
    fn filters(&self) -> impl Iterator<Item = &Value> {
        let rules = items(&self.spec["rules"]);
        let owners = rules
            .iter()
            .chain(rules.iter().flat_map(|rule| items(&rule["backendRefs"])));
        owners.flat_map(|owner| items(&owner["filters"]))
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
    pub(crate) fn add_filter_service(&mut self, field: &str, purpose: Purpose, reference: &Value) -> Result<()> {
        let reference: Reference = read("a reference to a backend", reference)?;
        let namespace = reference.namespace_or(&self.route.metadata.namespace);
        let dependency = Dependency::new(purpose, &format!("{namespace}/{}", reference.name));
        self.add_dependency(field, dependency);
        Ok(())
    }

    pub(crate) fn port(&self) -> ListenerPort {
        self.group
            .first()
            .map_or_default(|attachment| attachment.context.port.clone())
    }

    fn rules(&mut self, translation: &mut Translation, problems: &mut RouteProblems) -> Result<Vec<RuleRoutes>> {
        let rules = non_empty(read("spec.rules", &self.route.spec["rules"])?).unwrap_or(vec![json!({})]);
        let mut routes = Vec::new();
        for (index, rule) in rules.iter().enumerate() {
            let field = format!("spec.rules[{index}]");
            let translated = rule::translate(translation, self, &field, read(&field, rule)?)?;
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
        rule.publish(translation, self.route.kind, &self.route.metadata);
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
