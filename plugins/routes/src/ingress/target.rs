//! The filters and the policy of one path. A route without a policy calls no Lua, so filters are preferred.

use route_model::{
    Affinity, Block, Canary, Destination, ErrorPages, Filters, Header, Limits, Lookup, Match, Policy, Replacements,
    Rule, Target, pattern, text,
};
use serde::Deserialize;
use translation::{Finding, non_empty, pair};

use super::{ServiceRef, access, headers, redirects, references::Resolved};
use crate::options::{HttpsRedirect, Options, Rate, is_on, positive};

const CHALLENGE_PATH: &str = "/.well-known/acme-challenge";

pub(super) struct Input<'a> {
    pub(super) options: &'a Options,
    pub(super) references: &'a Resolved,
    /// The path as it is written.
    pub(super) text: &'a str,
    pub(super) matching: &'a Match,
    /// The Service that error pages are requested for.
    pub(super) service: Option<&'a ServiceRef>,
    /// The options of the path's canary.
    pub(super) canary: Option<&'a Options>,
    /// Whether anything restricts access to the Ingress.
    pub(super) is_protected: bool,
    pub(super) host_has_tls: bool,
    pub(super) host_has_client_ca: bool,
    pub(super) settings: &'a Settings,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    https_redirect: bool,
    public_https_port: u64,
    hsts: String,
}

/// Returns a target without the names of its backends, which the templates choose, and its findings.
pub(super) fn of_path(input: &Input<'_>) -> Result<(Target, Vec<Finding>), String> {
    let (options, lookup) = (input.options, input.matching.lookup());
    let mut target = Target { filters: input.filters(), policy: input.policy(&lookup)?, ..Target::default() };
    let mut request = access::certificate_headers(options);
    let copied = options.auth_response_headers.iter().flatten().map(|name| pair(name, ""));
    let policy = &mut target.policy;
    if input.text.strip_prefix(CHALLENGE_PATH).is_some_and(|rest| text::is_word(rest, 0..=usize::MAX, "/_-")) {
        // An issuer adds this path to the Ingress, and the CA can neither log in nor follow a rewrite.
        (policy.basic, policy.auth, policy.certificate, policy.satisfy_any) = (None, None, None, false);
        policy.replace_path.clear();
        request.extend(copied.clone());
    } else {
        request.extend(input.rewrite(&lookup, policy));
    }
    if input.host_has_client_ca && policy.certificate.is_none() {
        request.splice(..0, access::CERTIFICATE_HEADERS.map(|(name, _)| pair(name, "")));
    }
    request.extend(copied.filter(|[name, _]| options.auth_url.is_none() && !name.ends_with('*')));
    let findings = headers::add_edits(&mut target, options, request);
    let policy = &mut target.policy;
    if policy.is_empty() {
        target.filters.plain = target.filters.shortcut().map(str::to_owned);
    } else {
        policy.pattern = lookup.pattern.as_ref().map(|pattern| pattern.regex.clone());
        let has_blocks = [&policy.server, &policy.location] != [&Block::default(); 2];
        policy.path = has_blocks.then(|| lookup.pattern.as_ref().map_or(input.text, |it| &it.prefix).to_owned());
    }
    target.guard = input.is_protected && !lookup.normalized().path.starts_with(CHALLENGE_PATH);
    Ok((target, findings))
}

impl Input<'_> {
    fn filters(&self) -> Filters {
        let Self { options, settings, .. } = *self;
        let https = match options.https_redirect {
            None => None,
            Some(HttpsRedirect::WithTls) if !self.host_has_tls => None,
            Some(HttpsRedirect::Never) => settings.https_redirect.then_some(0),
            Some(_) => options.https_redirect_code.or(Some(308)),
        };
        let port = options.https_redirect_port.unwrap_or(settings.public_https_port);
        Filters {
            body: positive(options.max_body_size),
            hsts: options.hsts.clone().filter(|hsts| hsts != "false" || !settings.hsts.is_empty()),
            https,
            https_port: positive(https).filter(|_| port != 443).map(|_| format!(":{port}")),
            timeout: options.response_timeout,
            tunnel: options.tunnel_timeout,
            connect: options.connect_timeout,
            queue: options.queue_timeout,
            mirror: self.references.mirror.as_ref().map(|mirror| vec![format!("1000000:{}", mirror.backend)]),
            ..if is_on(options.cors) { cors(options) } else { Filters::default() }
        }
    }

    fn policy(&self, lookup: &Lookup) -> Result<Policy, String> {
        let options = self.options;
        let canary_hash = self.canary.and_then(|options| options.hash_by.clone());
        let is_cookie_path = lookup.pattern.is_none() && text::is_word(self.text, 1..=usize::MAX, "/._~-");
        let cookie_path = if is_on(options.affinity_cookie_rule_path) && is_cookie_path { self.text } else { "/" };
        Ok(Policy {
            silent: options.access_log == Some(false),
            bandwidth: options.bandwidth_limit.unwrap_or(0),
            limits: limits(options),
            replace_path: options.replace_path.clone().unwrap_or_default(),
            replace: replacements(options),
            mirror: self.references.mirror.clone().map(|destination| mirror(options, destination)),
            errors: self.error_pages(),
            canary: self.canary.map(canary),
            hash: options.hash_by.clone().or(canary_hash),
            affinity: affinity(options, cookie_path),
            ..access::of(options, self.references.auth.as_ref())?
        })
    }

    fn error_pages(&self) -> Option<ErrorPages> {
        let statuses = non_empty(self.options.error_statuses.iter().flatten().map(u64::to_string).collect())?;
        let (backend, service) = (self.references.fallback.clone()?, self.service?);
        let destination = Destination { backend, path: "/".to_owned(), ..Destination::default() };
        Some(ErrorPages {
            statuses: statuses.join(" "),
            service: service.name.clone(),
            port: service.port(),
            destination,
        })
    }

    /// Adds the redirect or the rewrite to the policy, and returns the header that goes with it.
    fn rewrite(&self, lookup: &Lookup, policy: &mut Policy) -> Option<Header> {
        let Self { options, text, .. } = *self;
        let regex = lookup.pattern.as_ref().map(|pattern| pattern.regex.as_str());
        let rule = |regex, replacement| Rule::Rewrite { regex, replacement, flag: "break".to_owned() };
        let may_match_root = text.strip_prefix('/').is_some_and(|it| it.is_empty() || it.starts_with(['(', '.', '?']));
        policy.rules.extend(options.app_root.as_deref().filter(|_| may_match_root).map(redirects::from_root));
        let whole =
            options.rewrite_target.as_ref().filter(|it| !is_on(options.rewrite_other_paths_only) || *it != text);
        if let Some(location) = &options.redirect {
            policy.rules.push(Rule::Return { status: options.redirect_code.unwrap_or(302), text: location.clone() });
        } else if let Some(whole) = whole {
            policy.rules.push(rule(regex.unwrap_or("^").to_owned(), whole.clone()));
            return options.forwarded_prefix.as_ref().map(|prefix| pair("X-Forwarded-Prefix", prefix));
        } else if let Some(prefix) = &options.replace_prefix {
            let new_stem = prefix.strip_suffix('/').unwrap_or(prefix);
            if let Some(regex) = regex {
                let group = (pattern::count_groups(regex) + 1).min(9);
                policy.rules.push(rule(format!("{regex}/?(.*)"), format!("{new_stem}/${group}")));
            } else {
                let stem = text::encode_path(text.trim_end_matches('/'));
                let below = [format!("^(?i:{})/?(.*)$", pattern::escape(&stem, "")), format!("{new_stem}/$1")];
                policy.replace_path = vec![[format!("^.{{{}}}$", stem.len()), prefix.clone()], below];
                policy.replace_once = true;
            }
        }
        None
    }
}

fn cors(options: &Options) -> Filters {
    let or_all = |list: &Option<Vec<String>>| list.clone().or(Some(vec!["*".to_owned()]));
    Filters {
        cors: if options.cors_origin_pattern.is_some() { Some(Vec::new()) } else { or_all(&options.cors_origins) },
        cors_pattern: options.cors_origin_pattern.clone(),
        cors_mode: Some(if options.cors_preflight == Some(false) { "pass" } else { "options" }.to_owned()),
        cors_methods: or_all(&options.cors_methods),
        cors_headers: or_all(&options.cors_headers),
        cors_expose: options.cors_expose.clone(),
        cors_credentials: is_on(options.cors_credentials).then(|| "true".to_owned()),
        cors_max_age: options.cors_max_age.map(|milliseconds| milliseconds / 1000),
        ..Filters::default()
    }
}

fn limits(options: &Options) -> Option<Limits> {
    let rate =
        |Rate(count, period, burst): &Rate| Some(format!("{}:{burst}", (period * 1000).checked_div(*count)?.max(1)));
    let limits = Limits {
        status: options.limit_status.unwrap_or(429),
        rates: non_empty(options.rate_limit.iter().flatten().filter_map(rate).collect()).map(|rates| rates.join(",")),
        connections: options.connection_limit.unwrap_or(0),
        exempt: options.limit_exempt.clone().and_then(non_empty).map(|networks| networks.join(",")),
    };
    (limits.rates.is_some() || limits.connections > 0).then_some(limits)
}

fn replacements(options: &Options) -> Option<Replacements> {
    let lists = [&options.replace_cookie_domain, &options.replace_location, &options.replace_cookie_path];
    let mentions = lists.into_iter().flatten().flatten().flat_map(|[_, replacement]| replacement.split('$').skip(1));
    let names = mentions.map(|rest| text::word_prefix(rest.trim_start_matches('{'), "_").to_ascii_lowercase());
    let variables = names.filter(|name| name.starts_with(|c: char| !c.is_ascii_digit())).collect();
    let [domain, location, path] = lists.map(|list| list.clone().unwrap_or_default());
    Some(Replacements { location, path, domain, variables }).filter(|all| *all != Replacements::default())
}

fn mirror(options: &Options, destination: Destination) -> Destination {
    Destination {
        host: options.mirror_host.clone().unwrap_or(destination.host),
        path: if destination.path.is_empty() { "$request_uri".to_owned() } else { destination.path },
        body: Some(if options.mirror_body == Some(false) { "" } else { "body" }.to_owned()),
        ..destination
    }
}

fn canary(options: &Options) -> Canary {
    Canary {
        backend: String::new(),
        weight: options.canary_weight.unwrap_or(0),
        total: options.canary_weight_total.unwrap_or(0).max(100),
        header: options.canary_header.clone(),
        value: options.canary_header_value.clone(),
        pattern: options.canary_header_pattern.clone(),
        cookie: options.canary_cookie.clone(),
        sticky: options.canary_affinity != Some(false),
    }
}

fn affinity(options: &Options, default_path: &str) -> Option<Affinity> {
    let name = options.affinity_cookie.clone()?;
    let max_age = positive(options.affinity_cookie_max_age.map(|age| age / 1000)).map(|seconds| seconds.to_string());
    let attributes = [
        ("Path", options.affinity_cookie_path.as_deref().or(Some(default_path))),
        ("Domain", options.affinity_cookie_domain.as_deref()),
        ("Max-Age", max_age.as_deref()),
        ("SameSite", options.affinity_cookie_same_site.as_deref()),
    ];
    let attributes = attributes.into_iter().filter_map(|(name, value)| Some(format!("; {name}={}", value?))).collect();
    Some(Affinity { name, attributes, secure: is_on(options.affinity_cookie_secure) })
}
