//! Applies policies to one backend of a rule of Gateway API.

use route_model::{Block, Check, Guard, Match, Operator, PathType, Policy, Subject, Target, Test, regex};
use serde_json::json;
use translation::{
    Query, Result, Translation, distinct,
    policies::{Effect, Request},
};

use super::{
    Reading,
    filters::{self, ReservedHeaders},
    merge::{self, Merged},
};
use crate::{
    annotations::{
        basic,
        fields::{PREFIX, path_of},
    },
    checks::{self, Declared},
    ingress::{
        ServiceRef, access,
        backend::{self, Balance},
        references::has_endpoints,
        target::{self, Host, Settings},
    },
    options::{OptionMap, Options, View, is_on},
};

/// The starts of the options for which Gateway API has fields of its own, each with that field.
const INGRESS_OPTIONS: [(&str, &str); 7] = [
    ("path-type", "the type of a match"),
    ("use-regex", "a match of the type RegularExpression"),
    ("host-aliases", "spec.hostnames"),
    ("www-redirect", "a route with a RequestRedirect"),
    ("redirect-from", "a route with a RequestRedirect"),
    ("canary", "weights or header matches"),
    ("tls-passthrough", "a TLSRoute"),
];

/// The options of a rule, and the guards around them.
struct Layers {
    /// The access control of the setting `default_annotations`.
    default: Policy,
    /// The guard and the checks of that setting and of each parent, the outermost first.
    outer: Vec<(Option<Guard>, Vec<Check>)>,
    outer_checks: Vec<Declared>,
    own: Reading,
    effect: Effect,
}

pub(crate) fn apply(translation: &mut Translation, mut request: Request) -> Result<Effect> {
    let hsts = translation.get(Query::setting("hsts"))?;
    let levels = request.outer.iter().chain([&request.own]).map(|level| Merged::of(translation, level));
    let levels: Vec<Merged> = levels.collect::<Result<_>>()?;
    let default_checks = if request.has_default_checks { checks::of_defaults(translation)? } else { Ok(Vec::new()) };
    translation.wait()?;
    let is_restricted = levels.last().is_some_and(|own| own.reading.restricts() || own.invalid.is_some());
    let closed = levels.iter().find_map(|level| problem_of(level, &request)).or(default_checks.clone().err());
    if closed.is_some() {
        return Ok(Effect { closed, is_restricted, ..Effect::default() });
    }
    if !request.is_http {
        // The other options of a parent are defaults for its HTTP routes.
        let is_limit = |name: &&String| name.ends_with("-limit") || *name == "backend-snippet";
        let all = levels.iter().rev().map(|level| level.reading.options.keys()).enumerate();
        let skipped = all.flat_map(|(depth, names)| names.filter(move |name| depth == 0 || is_limit(name)));
        let limited = skipped.map(|name| format!("{} of a RoutePolicy, which needs HTTP", path_of(name))).collect();
        return Ok(Effect { limited, ..Effect::default() });
    }
    let readings = levels.into_iter().map(|level| level.reading).collect();
    let mut layers = Layers::new(readings, &default_checks.unwrap_or_default(), &mut request)?;
    layers.effect.is_restricted = is_restricted;
    layers.add_backend(translation, &request)?;
    layers.add_targets(&request, &Settings { https_redirect: false, public_https_port: 443, hsts })?;
    Ok(layers.effect)
}

/// Returns why a restriction of one object's policies cannot be enforced.
fn problem_of(Merged { reading, invalid, unresolved }: &Merged, request: &Request) -> Option<String> {
    let (options, resolved) = (&reading.options, &reading.resolved);
    let has_variable_host = resolved.auth.iter().chain(&resolved.mirror).any(|it| it.name.as_deref() == Some("$host"));
    let problem = if !request.is_http && reading.restricts() {
        "a RoutePolicy restricts access, which needs HTTP; attach it only to HTTP listeners and routes"
    } else if !request.is_http {
        ""
    } else if options.contains_key("client-ca-secret") && options.get("client-certificate") != Some(&json!("off")) {
        "spec.clientCaSecret of a RoutePolicy works only for Ingresses; use spec.tls.frontend of the Gateway"
    } else if has_variable_host && request.has_unsafe_hosts {
        "a URL of a RoutePolicy has $host, so the route needs host names outside the cluster; set spec.hostnames"
    } else if options.get("default-auth") == Some(&json!(true))
        && !options.contains_key("auth-url")
        && request.defaults[0].auth.is_none()
    {
        "a RoutePolicy sets spec.defaultAuth, but the setting default_annotations has no auth-url; add one"
    } else {
        ""
    };
    invalid.clone().or(unresolved.clone()).or((!problem.is_empty()).then(|| problem.to_owned()))
}

/// Makes the options for client certificates rely on the listener's validation.
fn use_listener_ca(options: &mut OptionMap) {
    let has = |option| options.contains_key(option);
    let requires = has("client-certificate") || has("client-subject-pattern") || has("client-error-page");
    if requires || options.get("client-pass-certificate") == Some(&json!(true)) {
        options.insert("client-ca-secret".to_owned(), "".into());
        options.entry("client-certificate").or_insert(if requires { "required" } else { "optional" }.into());
    }
}

/// Returns the default access control. It keeps its authentication if any object wants that.
fn take_default(readings: &[Reading], request: &mut Request) -> Policy {
    let choices = readings.iter().filter_map(|reading| reading.options.get("default-auth")?.as_bool());
    std::mem::take(&mut request.defaults[usize::from(choices.max() == Some(false))])
}

/// Returns the guard for the default access control. The access rules of its blocks belong to the first guard.
fn guard_of_default(default: &Policy) -> Option<Guard> {
    let has_blocks = [&default.server, &default.location] != [&Block::default(); 2];
    Some(Guard::from(default.clone())).filter(|guard| has_blocks || *guard != Guard::default())
}

/// Removes and returns the options for an authentication that an object does not have. As on an Ingress, the default
/// authentication copies their headers. Otherwise a client's own are removed.
fn take_unused_auth(options: &mut OptionMap, default: &mut Policy) -> Result<Vec<String>> {
    let mut unused: Vec<_> = options.keys().filter(|name| name.starts_with("auth-")).cloned().collect();
    let mut headers = Options::read(options)?.auth_response_headers.unwrap_or_default();
    options.retain(|name, _| !unused.contains(name));
    if let Some(auth) = default.auth.as_mut().filter(|_| !headers.is_empty()) {
        auth.copy.get_or_insert_default().append(&mut headers);
        unused.retain(|name| name != "auth-response-headers");
    }
    headers.retain(|name| !name.ends_with('*'));
    if !headers.is_empty() {
        let removed = options.entry("remove-request-headers").or_insert(json!([]));
        removed.as_array_mut().into_iter().for_each(|names| names.extend(headers.iter().map(|name| json!(name))));
    }
    Ok(unused)
}

/// Returns the match in the form that an Ingress has, in which a pattern is the path.
fn as_path(matching: &Match) -> Match {
    let pattern = matching.tests.iter().find(|test| matches!(test, Test(Subject::Path, _, Operator::Matches, _)));
    match pattern {
        Some(Test(.., pattern)) => Match { kind: PathType::Regex, path: format!("(?:{pattern})$"), ..Match::default() },
        None => Match { tests: Vec::new(), ..matching.clone() },
    }
}

impl Layers {
    /// `readings` has the policies of each object, with those of the route last.
    fn new(mut readings: Vec<Reading>, default_checks: &[Declared], request: &mut Request) -> Result<Self> {
        let (mut effect, mut levels, mut reserved, mut edits) =
            (Effect::default(), Vec::new(), ReservedHeaders::default(), Vec::new());
        let mut identity = Vec::new();
        let mut default = take_default(&readings, request);
        let mut has_outer_auth = default.auth.is_some();
        reserved.add_checks(default_checks);
        let mut seen = checks::without_details(default_checks);
        for reading in &mut readings {
            // A policy can be attached at several levels, and its limit must count a request once.
            reading.resolved.checks.retain(|declared| !seen.contains(&declared.check));
            seen.extend(checks::without_details(&reading.resolved.checks));
            effect.closed = effect.closed.or(reserved.find_overwritten(&reading.resolved.checks, &reading.options));
            use_listener_ca(&mut reading.options);
            edits.extend(reserved.remove_from_options(&mut reading.options));
            reserved.add(&reading.options);
            reserved.add_checks(&reading.resolved.checks);
            if reading.options.contains_key("auth-url") {
                has_outer_auth = true;
                continue;
            }
            let unused = take_unused_auth(&mut reading.options, &mut default)?.into_iter().filter(|_| has_outer_auth);
            effect.limited.extend(unused.map(|it| format!("{} of a RoutePolicy, which has no authUrl", path_of(&it))));
        }
        edits.extend(reserved.remove_from_filters(&mut request.filters));
        let mut own = readings.pop().unwrap_or_default();
        own.options.extend(request.options.clone());
        for outer in readings.iter().rev() {
            let options = Options::read(&outer.options)?;
            let policy =
                Policy { limits: target::limits(&options), ..access::of(&options, outer.resolved.auth.as_ref())? };
            let guard = Some(Guard::from(policy)).filter(|guard| *guard != Guard::default());
            levels.insert(0, (guard, checks::without_details(&outer.resolved.checks)));
            identity.extend(access::certificate_headers(&options).into_iter().map(|header| json!(header)));
            for name in merge::inherit(&mut own, outer) {
                effect.limited.push(format!("{} of its RoutePolicy, because its parent's wins", path_of(&name)));
            }
        }
        if !identity.is_empty() && !own.options.contains_key("client-ca-secret") {
            let headers = own.options.entry("request-headers").or_insert(json!([]));
            headers.as_array_mut().into_iter().for_each(|headers| headers.append(&mut identity));
        }
        for name in distinct(edits) {
            effect.limited.push(format!("its edit of the header {name}, which a RoutePolicy decides on"));
        }
        own.options.retain(|name, _| {
            let field = INGRESS_OPTIONS.iter().find(|(start, _)| name.starts_with(start)).map(|(_, field)| field);
            let path = path_of(name);
            effect.limited.extend(field.map(|it| format!("{path} of a RoutePolicy, which is for Ingresses; use {it}")));
            field.is_none()
        });
        filters::remove_overridden(&mut own.options, &request.filters);
        own.resolved.mirror.take_if(|_| request.filters.mirror.is_some());
        effect.callbacks = own.resolved.checks.iter().filter_map(|check| check.callback.clone()).collect();
        levels.insert(0, (guard_of_default(&default), checks::without_details(default_checks)));
        let of_parents = readings.into_iter().flat_map(|reading| reading.resolved.checks);
        let outer_checks = default_checks.iter().cloned().chain(of_parents).collect();
        Ok(Self { default, outer: levels, outer_checks, own, effect })
    }

    fn add_backend(&mut self, translation: &mut Translation, request: &Request) -> Result<()> {
        let Some(service) = &request.service else { return Ok(()) };
        let (given, resolved) = (&self.own.options, &self.own.resolved);
        let mut options = Options::read(given)?;
        if resolved.fallback.is_some()
            && !is_on(options.service_upstream)
            && !has_endpoints(translation, &service.namespace, &service.name)
        {
            self.effect.fallback.clone_from(&resolved.fallback);
        }
        if options.error_statuses.is_some() && options.fallback_service.is_none() {
            self.effect.limited.push("spec.errorStatuses of a RoutePolicy, which needs a fallbackService".to_owned());
        }
        let annotations = given.iter().map(|(name, value)| (format!("{PREFIX}{name}"), value.clone())).collect();
        let timeouts = basic::of(&annotations).timeouts.into_iter();
        let mut rules: OptionMap = timeouts.map(|(kind, time)| (format!("timeout-{kind}"), time.into())).collect();
        rules.extend(given.get("request-header").map(|text| ("request-header".to_owned(), text.clone())));
        if !rules.is_empty() || resolved.directives.is_some() {
            options.backend_directives = Some(String::new());
        }
        let balance = Balance::Default(basic::DEFAULT_BALANCE);
        let Some(variant) = backend::variant(&options, given, resolved.directives.as_deref(), balance) else {
            return Ok(());
        };
        let mut variant = json!(variant);
        variant["rules"].as_object_mut().into_iter().for_each(|own| own.append(&mut rules));
        if translation.get::<Vec<String>>(Query::templates("_gateway-variant"))?.contains(&"gateway-backend".into()) {
            self.effect.variant = Some(variant);
        } else {
            let problem = "the backend settings of a RoutePolicy, which the override of gateway-backend does not read";
            let protects = options.backend_ca_secret.is_some() || resolved.directives.is_some();
            let closed = protects.then(|| format!("it needs {problem}; update the override"));
            self.effect.closed = self.effect.closed.take().or(closed);
            self.effect.limited.push(problem.to_owned());
        }
        Ok(())
    }

    fn add_targets(&mut self, request: &Request, settings: &Settings) -> Result<()> {
        let (options, references) = (&Options::read(&self.own.options)?, &self.own.resolved);
        let default = &self.default;
        let service = request.service.as_ref();
        let service = service.map(|it| ServiceRef { name: it.name.clone(), port: json!({ "number": it.port }) });
        let denies = |text: &String| regex!(r"\b(?:deny|reject|tarpit|silent-drop|auth)\b").is_match(text);
        for matching in request.matches.iter().map(as_path) {
            let is_prefix = matching.kind == PathType::Prefix;
            let (mut target, findings): (Target, _) = target::of_path(&target::Input {
                options,
                references,
                path: target::Path { text: &matching.path, matching: &matching, is_prefix },
                service: service.as_ref(),
                canary: None,
                is_protected: references.directives.as_ref().is_some_and(denies),
                uses_fallback: false,
                host: Host { has_tls: true, has_client_ca: false },
                settings,
            })?;
            self.effect.limited.extend(findings.into_iter().map(|finding| format!("an edit: {}", finding.message)));
            target.filters = filters::combine(&request.filters, &target.filters)?;
            let policy = &mut target.policy;
            (policy.server, policy.location) = (default.server.clone(), default.location.clone());
            // The pattern is matched again on the decoded path, which may differ, so only groups are worth that.
            let has_groups = regex!(r"\$\{?[0-9]").is_match(&json!(policy).to_string());
            policy.pattern.take_if(|_| !has_groups);
            target.enclose(&self.outer);
            self.effect.limited.extend(checks::limitations::list(&target, &self.outer_checks, &references.checks));
            self.effect.targets.push(target);
        }
        let targets = &mut self.effect.targets;
        if targets.iter().all(|target| Some(target) == targets.first()) {
            targets.truncate(1);
        }
        Ok(())
    }
}
