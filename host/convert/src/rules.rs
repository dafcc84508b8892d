//! Converts the paths of an Ingress to rules, one for each host.

mod canary;
mod filters;
mod options;
pub(crate) mod overlaps;

use haptic_util::json::{items, text};
use route_model::{Match, PathType, Rule as Directive, Target, regex, text::word_prefix};
use serde_json::{Value, json};

use self::options::Settled;
use crate::{
    Ingress, Installation, ObjectName, Remarks,
    fields::FieldTable,
    matches::{self, PathMatch},
    objects::PolicyFields,
    outline::{ImplicitRoute, Options, Outline, Path},
};

#[derive(Clone, Default, PartialEq)]
pub(crate) struct Rule {
    /// Empty for every host.
    pub(crate) host: String,
    pub(crate) matches: Vec<PathMatch>,
    /// The header that every match also requires.
    pub(crate) header: Option<Value>,
    /// The path of the Ingress. Among patterns, the longest wins.
    pub(crate) path: String,
    /// The literal start of every path that matches, in lower case.
    stem: String,
    restricts_access: bool,
    /// Whether its pattern competes with that of another Ingress, so that both must be in one route.
    pub(crate) shares_route: bool,
    pub(crate) origin: Origin,
    pub(crate) action: Action,
}

/// The reason for a rule. Of two rules for the same requests, the one with the earlier reason wins.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    #[default]
    Path,
    DefaultBackend,
    /// The behaviour of another controller, such as its response to the paths that no rule has.
    Implicit,
}

/// What a rule does with its requests.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Action {
    pub(crate) backends: Vec<Value>,
    pub(crate) filters: Vec<Value>,
    pub(crate) fields: PolicyFields,
    /// The Secret that verifies clients.
    pub(crate) client_ca: Option<ObjectName>,
    pub(crate) is_grpc: bool,
    pub(crate) is_closed: bool,
}

/// The conversion of one Ingress.
struct Reader<'a> {
    namespace: &'a str,
    outline: &'a Outline,
    installation: &'a Installation,
    table: &'a FieldTable,
    remarks: &'a mut Remarks,
}

const GUESSED_PORT: u16 = 80;

pub(crate) fn of_ingress(
    ingress: &mut Ingress,
    outline: &Outline,
    installation: &Installation,
    table: &FieldTable,
) -> Vec<Rule> {
    let remarks = &mut ingress.remarks;
    if outline.is_passthrough {
        let remark = "TLS passthrough, which no listener on the ports of the Ingresses supports; keep the Ingress";
        remarks.unconverted.insert(remark.to_owned());
        return Vec::new();
    } else if outline.is_canary {
        remarks.notes.insert("the route of its main Ingress has this canary".to_owned());
    }
    let mut reader = Reader { namespace: &ingress.name.namespace, outline, installation, table, remarks };
    let mut rules: Vec<_> = outline.plan.paths.iter().flat_map(|path| reader.of_path(path)).collect();
    rules.extend(outline.implicit_routes().iter().flat_map(|route| reader.of_implicit(route)));
    if ingress.is_unprotected {
        for rule in &mut rules {
            rule.action.is_closed = true;
        }
        remarks
            .unconverted
            .insert("the access control that `haptic migrate` reports as missing; the rules are closed".to_owned());
    }
    if rules.iter().any(|rule| rule.host.is_empty()) {
        let remark = "the rules without a host, which a route serves only for the hosts of other routes; keep them in an Ingress too";
        remarks.unconverted.insert(remark.to_owned());
    }
    rules
}

fn for_hosts(rules: &[Rule], hosts: &[String]) -> Vec<Rule> {
    hosts.iter().flat_map(|host| rules.iter().map(|rule| Rule { host: host.clone(), ..rule.clone() })).collect()
}

impl Reader<'_> {
    fn of_path(&mut self, path: &Path) -> Vec<Rule> {
        let (matching, target) = (&path.route.matching, self.outline.target_of(path));
        let restricts_access =
            self.outline.is_closed || path.target.as_ref().is_some_and(|target| target.restricts_access);
        let stem = matching.lookup().path.to_ascii_lowercase();
        let rule = Rule { path: matching.path.clone(), stem, restricts_access, ..Rule::default() };
        if let Some(problem) = &path.problem {
            return self.without_match(path, rule, &format!("{}: {}", path.field, text(&problem["message"])));
        }
        let options = self.outline.options_of(path);
        let mut action = if self.outline.is_closed || (path.target.is_some() && target.is_none()) {
            self.lose("its options, because haptic closes the Ingress; the rules are closed too".to_owned());
            Action { is_closed: true, ..Action::default() }
        } else {
            self.action(Settled::new(options, target), matching)
        };
        action.backends.extend(self.backend(&path.backend["service"], &path.field, options));
        let needs_groups = regex!(r"\$\{?[0-9]").is_match(&json!(action.fields).to_string());
        let Some(mut matches) = matches::of(matching, needs_groups) else {
            return self.without_match(
                path,
                rule,
                &format!("the pattern {}, whose syntax Gateway API lacks", matching.path),
            );
        };
        if matching.kind == PathType::Regex && matches.iter().any(PathMatch::is_pattern) {
            let note = "a path that matches a pattern in only one of its readings, such as one with %0A or %2F.., can get 400 or 403";
            self.remarks.notes.insert(note.to_owned());
        }
        let stem = matching.path.strip_suffix('/').filter(|_| matching.kind == PathType::Begin);
        if let Some(stem) =
            stem.filter(|stem| self.outline.implicit_routes().iter().any(|it| it.selector.matching.path == *stem))
        {
            // An exact match redirects the only other path that the prefix takes.
            matches = matches::of(&Match { path: stem.to_owned(), ..Match::default() }, false).unwrap_or(matches);
        }
        let origin = match matching.kind {
            _ if path.route.yields => Origin::Implicit,
            PathType::Default => Origin::DefaultBackend,
            _ => Origin::Path,
        };
        let rule = Rule { matches, origin, action, ..rule };
        let canary = path
            .target
            .as_ref()
            .zip(target)
            .and_then(|(planned, target)| planned.canary.as_ref().zip(target.policy.canary.as_ref()));
        let Some(((service, variant), canary)) = canary else { return for_hosts(&[rule], &path.route.hosts) };
        if *variant != path.target.as_ref().and_then(|target| target.variant) {
            self.lose("the canary's own settings for load balancing and affinity".to_owned());
        }
        if canary.sticky
            && rule.action.fields.contains_key("affinityCookie")
            && canary.header.as_ref().or(canary.cookie.as_ref()).is_some()
        {
            self.lose("the precedence of the affinity cookie over the canary's header and cookie".to_owned());
        }
        if rule.action.fields.contains_key("nginxCompatible") {
            self.remarks.notes.insert("the canary gets its requests even while it has no ready endpoint".to_owned());
        }
        let backend = self.backend(service, "the canary", options);
        for_hosts(&canary::split(rule, canary, backend), &path.route.hosts)
    }

    /// Reports a path that no match can express. If it is protected, no wider rule may get its requests.
    fn without_match(&mut self, path: &Path, rule: Rule, what: &str) -> Vec<Rule> {
        if !rule.restricts_access {
            self.lose(what.to_owned());
            return Vec::new();
        }
        let start = format!("/{}", word_prefix(rule.stem.trim_start_matches('/'), "/._~-"));
        self.lose(format!("{what}; the paths that start with {start} are closed"));
        let matches =
            matches::of(&Match { kind: PathType::Begin, path: start, ignore_case: true, tests: Vec::new() }, false);
        let action = Action { is_closed: true, ..Action::default() };
        for_hosts(&[Rule { matches: matches.unwrap_or_default(), action, ..rule }], &path.route.hosts)
    }

    fn of_implicit(&mut self, ImplicitRoute { selector, targets: [target] }: &ImplicitRoute) -> Vec<Rule> {
        let mut matching = selector.matching.clone();
        let action = match &target.policy.rules[..] {
            _ if matching.kind == PathType::Root => {
                self.reply(target, &[("app-root", self.outline.plain["app-root"].clone())])
            }
            [Directive::Return { status, text }] if !selector.yields || matching.kind == PathType::Prefix => {
                // The redirect to a path with a slash takes nothing below it.
                matching.kind = if selector.yields { PathType::Exact } else { matching.kind };
                let filter = filters::redirect(*status, text).filter(|_| target.filters.nginx.is_none());
                filter.map_or_else(
                    || self.reply(target, &[("redirect", json!(text)), ("redirect-code", json!(status))]),
                    |filter| Action { filters: vec![filter], ..Action::default() },
                )
            }
            _ if *target == Target::new(&target.backend) => Action::default(),
            _ => self.action(Settled::new(&self.outline.plain, Some(target)), &matching),
        };
        let mut rule = Rule {
            matches: matches::of(&matching, false).unwrap_or_default(),
            origin: Origin::Implicit,
            action,
            ..Rule::default()
        };
        if selector.yields && matching.kind == PathType::Default {
            // A rule without a backend would respond with 500.
            rule.action.fields.entry("fixedResponseStatus").or_insert(json!(404));
            rule.action.is_grpc = false;
        }
        for_hosts(&[rule], &selector.hosts)
    }

    /// Returns the action of a route that has only a redirect, and the defaults of its controller.
    fn reply(&mut self, target: &Target, redirect: &[(&str, Value)]) -> Action {
        let defaults =
            [("like-nginx", json!(target.filters.nginx.as_ref().map(|_| true))), ("hsts", json!(target.filters.hsts))];
        let set = defaults.iter().chain(redirect).filter(|(_, value)| !value.is_null());
        let fields = set.filter_map(|(option, value)| self.table.field(option, value, self.namespace));
        Action { fields: fields.collect(), ..Action::default() }
    }

    /// Returns the reference to a Service. Unlike an Ingress, a route needs the number of its port.
    fn backend(&mut self, service: &Value, field: &str, options: &Options) -> Option<Value> {
        let (name, wanted) = (text(&service["name"]), &service["port"]);
        if name.is_empty() {
            self.lose(format!("the backend of {field}, which is not a Service"));
            return None;
        }
        let ports = self.installation.service_ports.get(&ObjectName::new(self.namespace, name)).map_or(&[][..], items);
        let find =
            |own: &str, given: &str| ports.iter().find(|port| !wanted[given].is_null() && port[own] == wanted[given]);
        let by_target = || {
            find("targetPort", "number").or(find("targetPort", "name")).filter(|_| options.contains_key("like-nginx"))
        };
        let found = find("port", "number").or(find("name", "name")).or_else(by_target);
        let port = found.map(|port| &port["port"]).or(wanted.get("number")).cloned().unwrap_or_else(|| {
            self.lose(format!(
                "the port {} of Service {name}, whose number is unknown; add the Service to the input, or correct the port {GUESSED_PORT}",
                text(&wanted["name"])
            ));
            json!(GUESSED_PORT)
        });
        let reads_port =
            options.contains_key("fallback-service") || json!(options).to_string().contains("service_port");
        if reads_port && wanted["name"].is_string() {
            self.remarks
                .notes
                .insert("$service_port and X-Service-Port have the number of a port instead of its name".to_owned());
        }
        Some(json!({ "name": name, "port": port }))
    }

    fn lose(&mut self, what: String) {
        self.remarks.unconverted.insert(what);
    }
}
