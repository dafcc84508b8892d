//! Applies policies to one backend of a rule of Gateway API.

use crate::translation::{
    Result, Translation, distinct, pair,
    policies::{Effect, PolicyRequest},
    settings::HSTS,
};
use route_model::{AccessControl, Block, Match, Operator, OuterPolicy, PathType, Policy, Subject, Target, Test, regex};
use route_options::{Inheritance, OptionGroup, OptionName, OptionScope};
use serde_json::json;

use super::{
    ParsedPolicy, enforced,
    filters::{self, ReservedHeaders},
    ingress_defaults,
    merge::{self, MergedPolicies},
    outer, streams,
};
use crate::{
    alternatives::satisfy,
    annotations::{defaults::DEFAULT_ACCESS, fields::option_path, spellings},
    backends::DEFAULT_BALANCE,
    checks::{self, DeclaredCheck},
    ingress::{
        ServiceRef, access, backend,
        references::has_endpoints,
        target::{self, Host, TargetSettings},
        url::mark_auth_endpoint,
        variables::PolicyTexts,
    },
    listed,
    options::{CertificateMode, Options, is_on},
    platform::{self, enclosure},
};

/// The options of a rule, and the access control around them.
struct PolicyLayers {
    /// The access control of the setting `default_annotations`.
    default: Policy,
    /// The policies of that setting and of each parent, the outermost first.
    outer: Vec<OuterPolicy>,
    outer_checks: Vec<DeclaredCheck>,
    own: ParsedPolicy,
    effect: Effect,
}

/// The setting `default_annotations`.
struct DefaultSettings<'a> {
    options: &'a Options,
    checks: &'a [DeclaredCheck],
    /// The defaults of an Ingress, if the route selects them. Every policy wins over them.
    ingress_options: Option<&'a Options>,
}

pub(crate) fn apply(translation: &mut Translation, mut request: PolicyRequest) -> Result<Effect> {
    let hsts = HSTS.value(translation)?;
    let settings = TargetSettings {
        https_redirect: false,
        public_https_port: 443,
        hsts,
    };
    let has_defaults = request.has_default_checks || !request.defaults[0].is_empty();
    let default_options = if has_defaults {
        platform::default_annotations(translation)?
    } else {
        Options::default()
    };
    let levels = read_levels(translation, &request)?;
    let default_checks = if request.has_default_checks {
        checks::read_default_checks(translation)?
    } else {
        Ok(Vec::new())
    };
    let table = request.ingress_defaults.as_ref().map(|defaults| defaults.table.clone());
    let ingress_options = table
        .as_ref()
        .map(|table| ingress_defaults::find(translation, table))
        .transpose()?
        .flatten();
    let is_restricted = levels.last().is_some_and(|own| {
        let options = &own.parsed.options;
        let is_blocked = |matching| options.blocks(&as_path(matching));
        options.restricts_access()
            || own.invalid.is_some()
            || (options.has_fixed_denial() && request.matches.iter().any(is_blocked))
    });
    let closed = levels.iter().find_map(|level| find_problem(level, &request));
    let closed = request
        .platform
        .problem
        .clone()
        .or(closed)
        .or(default_checks.clone().err());
    let closed = closed.or_else(|| find_snippet_problem(&levels, &request));
    if closed.is_some() {
        return Ok(Effect {
            closed,
            is_restricted,
            ..Effect::default()
        });
    }
    if !request.is_http {
        let effect = streams::apply(translation, &request, &levels)?;
        return Ok(Effect {
            is_restricted,
            ..effect
        });
    }
    for level in &levels {
        satisfy::report_merge(translation, &level.contributions);
    }
    let mut parent_options = Vec::new();
    if listed::is_requested(translation)? {
        parent_options.push(default_options.only(restricts_or_limits));
        parent_options.extend(
            levels
                .iter()
                .map(|level| level.parsed.options.only(restricts_or_limits)),
        );
    }
    let (parsed_policies, mut sources): (Vec<_>, Vec<_>) =
        levels.into_iter().map(|level| (level.parsed, level.sources)).unzip();
    let default_source = listed::source(translation, &platform::label(platform::UNSELECTIVE), &default_options)?;
    sources.insert(0, default_source.into_iter().collect());
    let defaults = DefaultSettings {
        options: &default_options,
        checks: &default_checks.unwrap_or_default(),
        ingress_options: ingress_options.as_ref(),
    };
    let mut layers = PolicyLayers::new(parsed_policies, &defaults, &mut request, &settings)?;
    layers.effect.is_restricted = is_restricted;
    if let Some(table) = table.filter(|_| ingress_options.is_none()) {
        let cause = "because no loaded library has those annotations; correct haptic.rs/ingress-defaults";
        layers.effect.limited.push(format!("the defaults of {table}, {cause}"));
    }
    let logins = layers.outer_checks.iter().chain(&layers.own.resolved.checks);
    layers.effect.callbacks = logins
        .filter_map(|login| Some([login.check.id.clone(), login.callback.clone()?]))
        .collect();
    layers.effect.own_login = layers
        .own
        .resolved
        .checks
        .iter()
        .find_map(|declared| declared.callback.as_ref().map(|_| declared.check.id.clone()));
    layers.effect.cookie_domain = layers
        .own
        .resolved
        .checks
        .iter()
        .find_map(|check| check.cookie_domain.clone());
    layers.add_dependencies(translation)?;
    layers.mark_auth_endpoints(translation, &request);
    layers.add_backend(translation, &request)?;
    translation.spend_copies(request.matches.len(), &(&layers.own.options, &layers.default))?;
    layers.add_targets(&request, &settings)?;
    if !parent_options.is_empty() {
        let own = &layers.own;
        let mut facts = listed::from_options(
            translation,
            parent_options.iter().chain([&own.options]),
            own.resolved.fallback.clone(),
        )?;
        parent_options.pop();
        for (options, sources) in parent_options.iter().zip(&sources) {
            listed::add_origins(&mut facts, options, sources);
        }
        // The enforced policies win, so they come last.
        sources[1..].rotate_left(request.platform.enforced.len());
        listed::add_origins(&mut facts, &own.options, &sources.concat());
        translation.spend_copies(layers.effect.targets.len(), &facts)?;
        for target in &mut layers.effect.targets {
            target.listed = Some(facts.clone());
        }
    }
    Ok(layers.effect)
}

/// Returns the merged policies of each object, with those of the route last. The platform's defaults are part of that.
fn read_levels(translation: &mut Translation, request: &PolicyRequest) -> Result<Vec<MergedPolicies>> {
    let mut levels = Vec::new();
    for level in &request.outer {
        levels.push(MergedPolicies::from_level(translation, level)?);
    }
    let own = MergedPolicies::from_level(translation, &request.own)?;
    if request.platform.defaults.is_empty() {
        levels.push(own);
        return Ok(levels);
    }

    // A value that the route inherits from a parent replaces a default too.
    let is_inherited = |name: &str| {
        !restricts_or_limits(name)
            && OptionName::find(name).is_some_and(|option| option.inheritance() == Inheritance::Replaceable)
    };
    let mut replacing = Options::default();
    for parent in &levels {
        replacing.overlay(parent.parsed.options.only(is_inherited));
    }
    replacing.default_auth = request.skips_default_auth.then_some(false);
    replacing.overlay(own.parsed.options.clone());

    let mut merged = MergedPolicies::from_defaults(translation, &request.platform.default_level(), &replacing)?;
    merged.overlay(own);
    levels.push(merged);
    Ok(levels)
}

/// Returns whether an option applies at the level of its own object, so that inner objects do not inherit it.
fn restricts_or_limits(option: &str) -> bool {
    crate::options::option_role(option).is_some()
}

/// Returns why a restriction of one object's policies cannot be enforced.
fn find_problem(level: &MergedPolicies, request: &PolicyRequest) -> Option<String> {
    let MergedPolicies {
        parsed,
        invalid,
        unresolved,
        ..
    } = level;
    if !request.is_http {
        return invalid.clone().or(unresolved.clone()).or(streams::find_problem(level));
    }

    let options = &parsed.options;
    let resolved = &parsed.resolved;
    let has_variable_host = resolved
        .auth
        .iter()
        .chain(&resolved.mirror)
        .any(|destination| destination.name.as_deref() == Some("$host"));
    let problem = if options.client_ca().is_some() {
        "spec.clientCaSecret of a RoutePolicy works only for Ingresses; use spec.tls.frontend of the Gateway"
    } else if has_variable_host && request.has_unsafe_hosts {
        "a URL of a RoutePolicy has $host, so the route needs host names outside the cluster; set spec.hostnames"
    } else if is_on(options.default_auth) && options.auth_url.is_none() && request.defaults[0].auth.is_none() {
        "a RoutePolicy sets spec.defaultAuth, but the setting default_annotations has no auth-url; add one"
    } else {
        ""
    };
    invalid
        .clone()
        .or(unresolved.clone())
        .or((!problem.is_empty()).then(|| problem.to_owned()))
}

/// Returns why the nginx snippets cannot be enforced. A target can carry the snippets of only one object.
fn find_snippet_problem(levels: &[MergedPolicies], request: &PolicyRequest) -> Option<String> {
    let has_snippet = |level: &MergedPolicies| {
        let options = &level.parsed.options;
        options.server_block.is_some() || options.location_block.is_some()
    };
    let (own, parents) = levels.split_last()?;
    let problem = if parents.iter().any(has_snippet) {
        "the RoutePolicy of a parent has an nginx snippet, which works only for routes; attach it to those"
    } else if has_snippet(own) && has_blocks(&request.defaults[0]) {
        "both a RoutePolicy and the setting default_annotations have nginx snippets; remove one of them"
    } else {
        return None;
    };
    Some(problem.to_owned())
}

fn has_blocks(policy: &Policy) -> bool {
    [&policy.server, &policy.location] != [&Block::default(); 2]
}

/// Makes the options for client certificates rely on the listener's validation.
fn use_listener_ca(options: &mut Options) {
    let requires = options.client_certificate.is_some()
        || options.client_subject_pattern.is_some()
        || options.client_error_page.is_some();
    if requires || is_on(options.client_pass_certificate) {
        options.client_ca_secret = Some(String::new());
        let mode = if requires {
            CertificateMode::Required
        } else {
            CertificateMode::Optional
        };
        options.client_certificate.get_or_insert(mode);
    }
}

/// Returns the default access control. Its authentication is dropped only if an object sets `default-auth` to false and
/// none sets it to true.
fn take_default(parsed_policies: &[ParsedPolicy], request: &mut PolicyRequest) -> Policy {
    let choices = parsed_policies.iter().filter_map(|parsed| parsed.options.default_auth);
    std::mem::take(&mut request.defaults[usize::from(choices.max() == Some(false))])
}

fn copied_by(default: &Policy) -> Vec<String> {
    default
        .auth
        .as_ref()
        .and_then(|auth| auth.copy.clone())
        .unwrap_or_default()
}

/// Removes the header edits of inner objects that conflict with an outer object, and the checks that an outer object
/// already runs.
///
/// Also returns the headers that the default authentication copies: first its own list, and then the accumulated list
/// after each object.
fn remove_conflicts(
    parsed_policies: &mut [ParsedPolicy],
    default: &mut Policy,
    default_checks: &[DeclaredCheck],
    request: &mut PolicyRequest,
) -> (Effect, Vec<Vec<String>>) {
    let mut copies = vec![copied_by(default)];
    let mut effect = Effect::default();
    let mut reserved = ReservedHeaders::default();
    let mut edits = Vec::new();
    let mut has_outer_auth = default.auth.is_some();
    let mut address_header = default.address_header.clone();
    let mut proxies = default.trusted_proxies.clone();
    let mut seen = checks::to_model_checks(default_checks);
    let mut reserved_by_default = ReservedHeaders::default();
    reserved_by_default.add_default(default);
    reserved_by_default.add_checks(default_checks);
    let parents = parsed_policies.len().saturating_sub(1);
    for (index, parsed) in parsed_policies.iter_mut().enumerate() {
        let options = &mut parsed.options;
        let own_checks = &mut parsed.resolved.checks;
        // A policy can be attached at several levels, and its limit must count a request once.
        own_checks.retain(|declared| !seen.contains(&declared.check));
        seen.extend(checks::to_model_checks(own_checks));
        use_listener_ca(options);
        edits.extend(reserved.remove_from_options(options));
        if options.auth_url.is_some() {
            has_outer_auth = true;
        } else {
            let unused = take_unused_auth(options, default)
                .into_iter()
                .filter(|_| has_outer_auth);
            effect.limited.extend(
                unused.map(|option| format!("{} of a RoutePolicy, which has no authUrl", option_path(&option))),
            );
        }
        copies.push(copied_by(default));
        edits.extend(reserved_by_default.remove_from_options(options));
        let overwritten = [&reserved_by_default, &reserved]
            .into_iter()
            .find_map(|reservation| reservation.find_overwritten(own_checks, options));
        effect.closed = effect.closed.or(overwritten);
        let own_proxies = options.trusted_proxies.as_ref().map(|networks| networks.join(","));
        if address_header.is_some() || proxies.is_some() {
            let is_outer = |own: &String| {
                address_header
                    .as_ref()
                    .is_some_and(|outer| own.eq_ignore_ascii_case(outer))
            };
            let header = options
                .client_address_header
                .take()
                .filter(|own| !is_outer(own))
                .map(|_| "clientAddressHeader");
            let trust = options
                .trusted_proxies
                .take()
                .filter(|_| own_proxies != proxies)
                .map(|_| "trustedProxies");
            let cause = "because an outer policy has determined the client's address";
            effect.limited.extend(
                header
                    .into_iter()
                    .chain(trust)
                    .map(|field| format!("spec.{field} of a RoutePolicy, {cause}")),
            );
        } else {
            address_header.clone_from(&options.client_address_header);
            proxies = own_proxies;
        }
        if index < parents {
            reserved.add_for_inner(options);
        } else {
            edits.extend(reserved.remove_host(&mut request.filters));
        }
        reserved.add(options);
        reserved.add_checks(own_checks);
    }
    let all = || parsed_policies.iter().map(|parsed| &parsed.options);
    let has_origins = all().any(|options| options.cors_origins.is_some() || options.cors_origin_pattern.is_some());
    if has_origins && all().all(|options| options.cors.is_none()) {
        effect
            .limited
            .push("the CORS origins of a RoutePolicy, because none sets spec.cors".to_owned());
    }
    edits.extend(
        [reserved_by_default, reserved]
            .iter()
            .flat_map(|outer| outer.remove_from_filters(&mut request.filters)),
    );
    for name in distinct(edits) {
        effect
            .limited
            .push(format!("its edit of the header {name}, which a RoutePolicy decides on"));
    }
    (effect, copies)
}

/// Removes the `auth-*` options of an object without `auth-url`, and returns their names. As on an Ingress, its
/// `auth-response-headers` are copied from the default authentication instead. If there is none, those headers are
/// removed from the client's request.
fn take_unused_auth(options: &mut Options, default: &mut Policy) -> Vec<String> {
    let mut unused = options.names();
    let mut headers = options.auth_response_headers.take().unwrap_or_default();
    unused.retain(|name| OptionGroup::ExternalAuth.contains(name));
    options.retain(|name| !OptionGroup::ExternalAuth.contains(name));
    if let Some(auth) = default.auth.as_mut().filter(|_| !headers.is_empty()) {
        auth.copy.get_or_insert_default().append(&mut headers);
        unused.retain(|name| name != "auth-response-headers");
    }
    headers.retain(|name| !name.ends_with('*'));
    if !headers.is_empty() {
        options
            .remove_request_headers
            .get_or_insert_default()
            .append(&mut headers);
    }
    unused
}

/// Returns the match in the form that an Ingress has, in which a pattern is the path.
fn as_path(matching: &Match) -> Match {
    let pattern = matching
        .tests
        .iter()
        .find(|test| matches!(test, Test(Subject::Path, _, Operator::Matches, _)));
    match pattern {
        Some(Test(.., pattern)) => Match {
            kind: PathType::Regex,
            path: format!("(?:{pattern})$"),
            ..Match::default()
        },
        None => Match {
            tests: Vec::new(),
            ..matching.clone()
        },
    }
}

impl PolicyLayers {
    /// `parsed_policies` has the merged policy of each object, with that of the route last.
    fn new(
        mut parsed_policies: Vec<ParsedPolicy>,
        defaults: &DefaultSettings<'_>,
        request: &mut PolicyRequest,
        settings: &TargetSettings,
    ) -> Result<Self> {
        let mut default = take_default(&parsed_policies, request);
        let (mut effect, copies) = remove_conflicts(&mut parsed_policies, &mut default, defaults.checks, request);
        let mut own = parsed_policies.pop().unwrap_or_default();
        own.options.set_all(&request.options)?;
        if let Some(port) = request.https_port {
            let objects = parsed_policies.iter_mut().chain([&mut own]);
            outer::redirect_before_credentials(port, objects);
        }

        for parent in &parsed_policies {
            effect
                .limited
                .extend(enforced::remove_filters(&mut request.filters, parent)?);
        }

        let reaches_backend = request.filters.redirect.is_none();
        let parents = (1..=parsed_policies.len())
            .map(|count| outer::build_level(&parsed_policies[..count], reaches_backend, settings));
        let mut levels: Vec<_> = parents.collect::<Result<_>>()?;
        for (level, (before, after)) in levels.iter_mut().zip(copies.iter().zip(&copies[1..])) {
            level.copy = (before != after).then(|| after.clone());
        }
        let mut identity = Vec::new();
        for outer in parsed_policies.iter().rev() {
            identity.extend(access::certificate_headers(&outer.options));
            for name in merge::inherit(&mut own, outer) {
                let winner = match &outer.enforced {
                    Some(policy) => format!("that of {}", platform::label(policy)),
                    None => "its parent's".to_owned(),
                };
                effect.limited.push(format!(
                    "{} of its RoutePolicy, because {winner} wins",
                    option_path(&name)
                ));
            }
        }
        if let Some(ingress_options) = defaults.ingress_options {
            let policy_options = std::mem::replace(&mut own.options, ingress_options.clone());
            own.options.overlay(policy_options);
        }
        if !identity.is_empty() && own.options.client_ca_secret.is_none() {
            own.options
                .request_headers
                .get_or_insert_default()
                .append(&mut identity);
        }
        own.options.retain(|name| {
            let Some(OptionScope::Ingress(field)) = OptionName::find(name).map(OptionName::scope) else {
                return true;
            };
            effect.limited.push(format!(
                "{} of a RoutePolicy, which is for Ingresses; use {field}",
                option_path(name)
            ));
            false
        });
        filters::remove_overridden(&mut own.options, &request.filters);
        if request.filters.mirror.is_some() {
            own.resolved.mirror = None;
            own.resolved.services.mirror = None;
        }
        let mut first = OuterPolicy {
            access: AccessControl::from(default.clone()),
            checks: checks::to_model_checks(defaults.checks),
            has_blocks: has_blocks(&default),
            copy: copies.first().filter(|own| **own != copied_by(&default)).cloned(),
            ..OuterPolicy::default()
        };
        let enforced_count = request.platform.enforced.len();
        if first.has_access_control() {
            let gateway = parsed_policies
                .get(enforced_count)
                .filter(|_| defaults.options.cors.is_none());
            let options = gateway.map_or(defaults.options, |gateway| &gateway.options);
            outer::set_cors(
                &mut first,
                &outer::filters(options, |name| name.starts_with("cors"), settings)?,
            );
            if let Some(parent) = levels.get(enforced_count) {
                outer::share_transport(&mut first.filters, &parent.filters);
            }
            let options = parsed_policies
                .get(enforced_count)
                .map_or(defaults.options, |parent| &parent.options);
            if let Some(port) = request
                .https_port
                .filter(|_| first.has_login() && options.https_redirect.is_none())
            {
                first.filters.https = Some(308);
                first.filters.https_port = (port != 443).then(|| format!(":{port}"));
            }
        }
        levels.insert(0, first);
        let parent_services = parsed_policies.iter().map(|parsed| &parsed.resolved.services);
        effect.dependencies = parent_services.filter_map(|services| services.auth.clone()).collect();
        let parent_checks = parsed_policies.into_iter().flat_map(|parsed| parsed.resolved.checks);
        let outer_checks = defaults.checks.iter().cloned().chain(parent_checks).collect();
        Ok(Self {
            default,
            outer: levels,
            outer_checks,
            own,
            effect,
        })
    }

    /// Adds the Services that the rule needs besides the authentication servers of its parents.
    fn add_dependencies(&mut self, translation: &mut Translation) -> Result<()> {
        let dependencies = &mut self.effect.dependencies;
        dependencies.extend(self.own.resolved.dependencies());
        dependencies.extend(checks::dependencies(&self.outer_checks));
        if self.default.auth.is_some() {
            let access = DEFAULT_ACCESS.first_shared(translation, ("true",))?;
            dependencies.extend(access.and_then(|access| access.auth_service.clone()));
        }
        Ok(())
    }

    /// Lets the authentication requests keep their forwarding headers, as those of an Ingress of ingress-nginx do.
    fn mark_auth_endpoints(&self, translation: &mut Translation, request: &PolicyRequest) {
        if !is_on(self.own.options.like_nginx) {
            return;
        }
        let hosts = request
            .ingress_defaults
            .as_ref()
            .map_or(&[][..], |defaults| &defaults.hostnames);
        if let Some(own) = &self.own.resolved.auth {
            mark_auth_endpoint(translation, &request.own.namespace, own, hosts);
        }
        if let Some(default) = &self.default.auth {
            mark_auth_endpoint(translation, "", &default.destination, hosts);
        }
    }

    fn add_backend(&mut self, translation: &mut Translation, request: &PolicyRequest) -> Result<()> {
        let Some(service) = &request.service else { return Ok(()) };
        let mut options = self.own.options.clone();
        let resolved = &self.own.resolved;
        if resolved.fallback.is_some()
            && !is_on(options.service_upstream)
            && !has_endpoints(translation, &service.namespace, &service.name)?
        {
            self.effect.fallback.clone_from(&resolved.fallback);
        }
        if options.error_statuses.is_some() && options.fallback_service.is_none() {
            self.effect
                .limited
                .push("spec.errorStatuses of a RoutePolicy, which needs a fallbackService".to_owned());
        }
        let mut rules = Options {
            request_header: options.request_header.clone(),
            ..Options::default()
        };
        for (name, time) in [
            ("timeout-server", &options.timeout_server),
            ("timeout-connect", &options.timeout_connect),
        ] {
            rules.set(name, &json!(time.as_ref().map(|time| spellings::with_unit(name, time))))?;
        }
        if !rules.is_empty() || resolved.directives.is_some() {
            options.backend_directives = Some(String::new());
        }
        let Some(mut variant) = backend::variant(&options, resolved.directives.as_deref(), DEFAULT_BALANCE) else {
            return Ok(());
        };
        variant.rules.overlay(rules);
        self.effect.variant = Some(json!(variant));
        Ok(())
    }

    fn add_targets(&mut self, request: &PolicyRequest, settings: &TargetSettings) -> Result<()> {
        let options = &self.own.options;
        let references = &self.own.resolved;
        let default = &self.default;
        let service = request.service.as_ref();
        let service = service.map(|service| ServiceRef {
            name: service.name.clone(),
            port: service.port.clone(),
        });
        let denies = |text: &String| regex!(r"\b(?:deny|reject|tarpit|silent-drop|auth)\b").is_match(text);
        let has_tls = request
            .ingress_defaults
            .as_ref()
            .is_none_or(|defaults| defaults.has_certificate);
        for matching in request.matches.iter().map(as_path) {
            let is_prefix = matching.kind == PathType::Prefix;
            let (mut target, findings): (Target, _) = target::build_for_path(&target::TargetInput {
                options,
                references,
                path: target::Path {
                    text: &matching.path,
                    matching: &matching,
                    is_prefix,
                },
                service: service.as_ref(),
                canary: None,
                is_protected: references.directives.as_ref().is_some_and(denies),
                uses_fallback: self.effect.fallback.is_some(),
                host: Host {
                    has_tls,
                    has_client_ca: false,
                },
                settings,
            })?;
            self.effect.limited.extend(
                findings
                    .into_iter()
                    .map(|finding| format!("an edit: {}", finding.message)),
            );
            target.filters = filters::combine(&request.filters, &target.filters)?;
            let policy = &mut target.policy;
            if has_blocks(default) {
                policy.server = default.server.clone();
                policy.location = default.location.clone();
            }
            // The engine would match the pattern again on the decoded path, and reject a request if that fails. So the
            // pattern is kept only if a text uses its groups.
            if policy.pattern.is_some() && !PolicyTexts::from_policy(&*policy).may_use_group() {
                policy.pattern = None;
            }
            let mut outer = self.outer.clone();
            for level in &mut outer[1..=request.platform.enforced.len()] {
                enclosure::fit_level(level, &mut target.filters, &matching);
            }
            self.effect.limited.extend(outer::late_filters(&outer, &target.filters));
            for level in outer
                .iter_mut()
                .filter(|level| level.filters.hsts.is_none() && target.filters.hsts.is_some())
            {
                // The route's own header must not replace the setting's in the responses of this level.
                level.filters.hsts = Some(
                    if settings.hsts.is_empty() {
                        "false"
                    } else {
                        &settings.hsts
                    }
                    .to_owned(),
                );
            }
            target.enclose(&outer);
            if let Some(service) = &service {
                let texts = PolicyTexts::from_policy(&(&target.policy, &target.levels));
                let variables = [
                    pair("service_name", &service.name),
                    pair("service_port", &service.port.to_string()),
                ];
                target.policy.variables = variables
                    .into_iter()
                    .filter(|[name, _]| texts.may_use_variable(name))
                    .collect();
                target.update_shortcut();
            }
            self.effect.limited.extend(checks::limitations::list(
                &target,
                &self.outer_checks,
                &references.checks,
            ));
            self.effect.targets.push(target);
        }
        let targets = &mut self.effect.targets;
        if targets.iter().all(|target| Some(target) == targets.first()) {
            targets.truncate(1);
        }
        Ok(())
    }
}
