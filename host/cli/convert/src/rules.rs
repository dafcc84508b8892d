//! Converts the paths of an Ingress to rules, one for each host.

mod canary;
mod filters;
mod options;
pub(crate) mod overlaps;
mod snippets;
mod standard;

use haptic_util::json::{items, text};
use route_model::{Match, PathType, Rule as Directive, Target};
use route_options::OptionName;
use serde_json::{Value, json};

use self::{options::ConvertedOptions, snippets::Snippets};
use crate::{
    DeletionOrder, ExistingObject, Fidelity, ORDERED_HINT, ObjectName, Remarks, SourceIngress, TargetInstallation,
    api::{BackendRef, Filter, HeaderMatch, PathMatch, Timeouts},
    fields::FieldTable,
    matches,
    objects::PolicyFields,
    options::Options,
    outline::{ImplicitRoute, Outline, PlannedPath},
};

#[derive(Clone, Default, PartialEq)]
pub(crate) struct ConvertedRule {
    pub(crate) host: String,
    pub(crate) matches: Vec<PathMatch>,
    /// The header that every match also requires.
    pub(crate) header: Option<HeaderMatch>,
    /// The path of the Ingress. Among patterns, the longest wins.
    pub(crate) path: String,
    /// The literal start of every path that matches, in lower case.
    stem: String,
    restricts_access: bool,
    /// Whether its pattern competes with that of another Ingress, so that both must be in one route.
    pub(crate) shares_route: bool,
    pub(crate) origin: RuleOrigin,
    pub(crate) action: RuleAction,
}

/// The cause of a rule. Of two rules for the same requests, the one with the earlier variant wins.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RuleOrigin {
    #[default]
    Path,
    DefaultBackend,
    /// The behaviour of another controller, such as its redirects.
    Implicit,
    /// The response of ingress-nginx to the paths that no rule matches.
    NotFound,
}

/// The backends, filters and policy fields of a rule.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct RuleAction {
    pub(crate) backends: Vec<BackendRef>,
    pub(crate) filters: Vec<Filter>,
    pub(crate) timeouts: Option<Timeouts>,
    pub(crate) fields: PolicyFields,
    /// `None` if the rule needs no field for it, whatever the defaults of its route are.
    pub(crate) https_redirect: Option<bool>,
    /// The Secret that verifies clients.
    pub(crate) client_ca: Option<ObjectName>,
    pub(crate) is_grpc: bool,
}

/// The conversion of one Ingress.
struct IngressConverter<'a> {
    namespace: &'a str,
    outline: &'a Outline,
    installation: &'a TargetInstallation,
    table: &'a FieldTable,
    snippets: Snippets<'a>,
    /// The RoutePolicies of the Ingress.
    policies: Vec<&'a ExistingObject>,
    remarks: Remarks,
    /// Whether routes can replace the Ingress without changing who may access a path.
    is_convertible: bool,
}

/// Converts the paths of each selected Ingress to rules, or excludes the Ingress from the conversion.
pub(crate) fn read_all(sources: &mut [SourceIngress], installation: &TargetInstallation, table: &FieldTable) {
    for index in 0..sources.len() {
        let SourceIngress {
            ingress,
            outline,
            is_converted: true,
            ..
        } = &sources[index]
        else {
            continue;
        };
        let named = ingress
            .annotations
            .get("haptic.rs/route-policy")
            .map_or("", String::as_str);
        let mut converter = IngressConverter {
            namespace: &ingress.name.namespace,
            outline,
            installation,
            table,
            snippets: Snippets::new(sources, index),
            policies: installation.attached_policies(&ingress.name, named),
            remarks: Remarks::default(),
            is_convertible: true,
        };
        if ingress.is_unprotected {
            converter.report_blocker("the access control that `haptic migrate` reports as missing".to_owned());
        }
        let rules = converter.rules();
        let IngressConverter {
            remarks,
            is_convertible,
            ..
        } = converter;
        let source = &mut sources[index];
        source.ingress.remarks.extend(remarks);
        source.own_rules = rules;
        source.is_converted = is_convertible;
    }
}

fn for_hosts(rules: &[ConvertedRule], hosts: &[String]) -> Vec<ConvertedRule> {
    hosts
        .iter()
        .flat_map(|host| {
            rules.iter().map(|rule| ConvertedRule {
                host: host.clone(),
                ..rule.clone()
            })
        })
        .collect()
}

// === impl ConvertedRule ===

impl ConvertedRule {
    pub(crate) fn has_pattern(&self) -> bool {
        self.matches.iter().any(PathMatch::is_pattern)
    }
}

// === impl IngressConverter ===

impl<'a> IngressConverter<'a> {
    fn rules(&mut self) -> Vec<ConvertedRule> {
        let outline = self.outline;
        if outline.is_passthrough {
            self.report_blocker("TLS passthrough, which no listener on the ports of the Ingresses supports".to_owned());
            return Vec::new();
        } else if outline.is_canary {
            self.remarks
                .notes
                .insert("the route of its main Ingress has this canary".to_owned());
        }
        let mut rules: Vec<_> = outline
            .plan
            .paths
            .iter()
            .flat_map(|path| self.read_path(path))
            .collect();
        rules.extend(
            outline
                .implicit_routes()
                .iter()
                .flat_map(|route| self.read_implicit_route(route)),
        );
        if rules.iter().any(|rule| rule.host.is_empty()) {
            self.report_blocker(
                "the rules without a host, which a route serves only for the hosts of other routes".to_owned(),
            );
        }
        if self.snippets.protects_neighbour() {
            let effect = "its server snippet also protects the other Ingresses of its hosts";
            match self.installation.deletion {
                DeletionOrder::AnyOrder => {
                    self.report_blocker(format!("the whole Ingress, because {effect}; {ORDERED_HINT}"));
                }
                DeletionOrder::AsNoted => {
                    self.remarks
                        .notes
                        .extend([format!("delete this Ingress last, because {effect}")]);
                }
            }
        }
        for policy in self
            .policies
            .iter()
            .filter(|policy| !policy.spec()["targetRefs"].is_null())
        {
            self.remarks.notes.insert(format!(
                "RoutePolicy {} also applies to the routes; remove the Ingress from its targetRefs after deleting it",
                policy.name
            ));
        }
        rules
    }

    fn read_path(&mut self, path: &PlannedPath) -> Vec<ConvertedRule> {
        let matching = &path.route.matching;
        let target = self.outline.path_target(path);
        if self.outline.is_closed || (path.target.is_some() && target.is_none()) {
            self.report_blocker("its options, because haptic closes the Ingress".to_owned());
            return Vec::new();
        }
        let restricts_access = path.target.as_ref().is_some_and(|target| target.restricts_access);
        if let Some(problem) = &path.problem {
            // haptic also skips this path of the Ingress. If the path is protected, it may deny requests for other
            // paths instead.
            let part = format!("{}: {}", path.field, text(&problem["message"]));
            self.is_convertible &= !restricts_access;
            self.report_unconverted(part);
            return Vec::new();
        }
        let options = self.outline.path_options(path);
        let mut converted = ConvertedOptions::new(options, target);
        // A narrower match would leave the requests of a protected path to another rule.
        let may_narrow = self.installation.fidelity == Fidelity::PreferStandard && !restricts_access;
        let matching = &may_narrow
            .then(|| converted.narrow_to_prefix(matching))
            .flatten()
            .unwrap_or(matching.clone());
        // Only the field `appProtocol` would make a backend use another protocol.
        if options
            .get(OptionName::BackendProtocol)
            .is_some_and(|protocol| protocol == "http")
            && self
                .service_ports(&path.backend["service"])
                .iter()
                .all(|port| port["appProtocol"].is_null())
        {
            converted.take(OptionName::BackendProtocol);
        }
        let needs_groups = converted.reads_groups();
        let mut action = self.action(converted, matching);
        if !action
            .filters
            .iter()
            .any(|filter| matches!(filter, Filter::RequestRedirect { .. }))
        {
            action
                .backends
                .extend(self.backend(&path.backend["service"], &path.field, options));
        }
        let Some(mut matches) = matches::convert(matching, needs_groups) else {
            self.report_blocker(format!("the pattern {}, whose syntax Gateway API lacks", matching.path));
            return Vec::new();
        };
        let stem = matching.lookup().path.to_ascii_lowercase();
        let rule = ConvertedRule {
            path: matching.path.clone(),
            stem,
            restricts_access,
            ..ConvertedRule::default()
        };
        if matching.kind == PathType::Regex && matches.iter().any(PathMatch::is_pattern) {
            let note = "a path that matches a pattern in only one of its readings, such as one with %0A or %2F.., can get 400 or 403";
            self.remarks.notes.insert(note.to_owned());
        }
        let stem = matching
            .path
            .strip_suffix('/')
            .filter(|_| matching.kind == PathType::Begin);
        if let Some(stem) = stem.filter(|stem| {
            self.outline
                .implicit_routes()
                .iter()
                .any(|route| route.selector.matching.path == *stem)
        }) {
            // The prefix also matches the path without its slash, but an exact match redirects that path.
            matches = matches::convert(
                &Match {
                    path: stem.to_owned(),
                    ..Match::default()
                },
                false,
            )
            .unwrap_or(matches);
        }
        let origin = match matching.kind {
            _ if path.route.yields => RuleOrigin::Implicit,
            PathType::Default => RuleOrigin::DefaultBackend,
            _ => RuleOrigin::Path,
        };
        let rule = ConvertedRule {
            matches,
            origin,
            action,
            ..rule
        };
        let canary = path
            .target
            .as_ref()
            .zip(target)
            .and_then(|(planned, target)| planned.canary.as_ref().zip(target.policy.canary.as_ref()));
        let Some(((service, variant), canary)) = canary else {
            return for_hosts(&[rule], &path.route.hosts);
        };
        if *variant != path.target.as_ref().and_then(|target| target.variant) {
            self.report_unconverted("the canary's own settings for load balancing and affinity".to_owned());
        }
        if options.has(OptionName::AffinityCookie) && canary.header.as_ref().or(canary.cookie.as_ref()).is_some() {
            self.report_unconverted(
                "the precedence of the affinity cookie over the canary's header and cookie".to_owned(),
            );
        }
        if options.has(OptionName::LikeNginx) {
            self.remarks
                .notes
                .insert("the canary gets its requests even while it has no ready endpoint".to_owned());
        }
        let backend = self.backend(service, "the canary", options);
        for_hosts(&canary::split(rule, canary, backend), &path.route.hosts)
    }

    fn read_implicit_route(
        &mut self,
        ImplicitRoute {
            selector,
            targets: [target],
        }: &ImplicitRoute,
    ) -> Vec<ConvertedRule> {
        let mut matching = selector.matching.clone();
        let action = match &target.policy.rules[..] {
            _ if matching.kind == PathType::Root => {
                let root = self.outline.plain.get(OptionName::AppRoot).cloned().unwrap_or_default();
                self.redirect_action(target, &[(OptionName::AppRoot, root)])
            }
            [Directive::Return { status, text }] if !selector.yields || matching.kind == PathType::Prefix => {
                // The redirect that appends a slash matches only the exact path.
                matching.kind = if selector.yields {
                    PathType::Exact
                } else {
                    matching.kind
                };
                let filter = filters::redirect(*status, text).filter(|_| target.filters.nginx.is_none());
                filter.map_or_else(
                    || {
                        self.redirect_action(
                            target,
                            &[
                                (OptionName::Redirect, json!(text)),
                                (OptionName::RedirectCode, json!(status)),
                            ],
                        )
                    },
                    |filter| RuleAction {
                        filters: vec![filter],
                        ..self.redirect_action(target, &[])
                    },
                )
            }
            _ if *target == Target::new(&target.backend) => RuleAction::default(),
            _ => self.action(ConvertedOptions::new(&self.outline.plain, Some(target)), &matching),
        };
        let mut rule = ConvertedRule {
            matches: matches::convert(&matching, false).unwrap_or_default(),
            origin: RuleOrigin::Implicit,
            action,
            ..ConvertedRule::default()
        };
        if selector.yields && matching.kind == PathType::Default {
            rule.origin = RuleOrigin::NotFound;
            rule.action.is_grpc = false;
        }
        for_hosts(&[rule], &selector.hosts)
    }

    /// Returns the action of a route that only redirects. Few of its controller's defaults apply to it.
    fn redirect_action(&self, target: &Target, redirect: &[(OptionName, Value)]) -> RuleAction {
        let inherited = self.outline.inherited().map(|(_, options)| options);
        let hsts = target
            .filters
            .hsts
            .as_deref()
            .or(self.installation.settings["hsts"].as_str());
        let wanted = [
            (
                OptionName::LikeNginx,
                json!(target.filters.nginx.is_some()),
                json!(false),
            ),
            (
                OptionName::Hsts,
                json!(hsts.filter(|value| !value.is_empty()).unwrap_or("false")),
                json!("false"),
            ),
            (OptionName::MaxBodySize, json!(0), json!(0)),
        ];
        let mut options = redirect.to_vec();
        for (option, value, unset) in wanted {
            if *inherited.and_then(|options| options.get(option)).unwrap_or(&unset) != value {
                options.push((option, value));
            }
        }
        let fields = options
            .iter()
            .filter_map(|(option, value)| self.table.field(option.as_str(), value, self.namespace));
        RuleAction {
            fields: fields.collect(),
            https_redirect: Some(false),
            ..RuleAction::default()
        }
    }

    /// Returns the reference to a Service. Unlike an Ingress, a route needs the number of its port.
    fn backend(&mut self, service: &Value, field: &str, options: &Options) -> Option<BackendRef> {
        let name = text(&service["name"]);
        let wanted = &service["port"];
        if name.is_empty() {
            self.report_blocker(format!("the backend of {field}, which is not a Service"));
            return None;
        }
        let ports = self.service_ports(service);
        let find = |own: &str, given: &str| {
            ports
                .iter()
                .find(|port| !wanted[given].is_null() && port[own] == wanted[given])
        };
        let by_target = || {
            find("targetPort", "number")
                .or(find("targetPort", "name"))
                .filter(|_| options.has(OptionName::LikeNginx))
        };
        let found = find("port", "number").or(find("name", "name")).or_else(by_target);
        let Some(port) = found
            .map(|port| &port["port"])
            .or(wanted.get("number"))
            .and_then(Value::as_u64)
        else {
            let port = text(&wanted["name"]);
            self.report_blocker(format!(
                "the port {port} of Service {name}, whose number is unknown; add the Service to the input"
            ));
            return None;
        };
        let reads_port = options.has(OptionName::FallbackService)
            || options::templates(options).any(|text| text.contains("service_port"));
        if reads_port && wanted["name"].is_string() {
            self.remarks
                .notes
                .insert("$service_port and X-Service-Port have the number of a port instead of its name".to_owned());
        }
        Some(BackendRef::new(name, port))
    }

    fn service_ports(&self, service: &Value) -> &'a [Value] {
        let name = ObjectName::new(self.namespace, text(&service["name"]));
        self.installation.service_ports.get(&name).map_or(&[], items)
    }

    /// Reports a part that the routes lack.
    fn report_unconverted(&mut self, part: String) {
        self.remarks.unconverted.insert(part);
    }

    /// Reports a part that prevents the conversion of the whole Ingress.
    fn report_blocker(&mut self, part: String) {
        self.is_convertible = false;
        self.report_unconverted(part);
    }
}
