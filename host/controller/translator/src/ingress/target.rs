//! The filters and the policy of one path.

use crate::translation::{Finding, non_empty, pair};
use route_model::{
    Affinity, Block, Canary, Destination, ErrorPages, Filters, Limits, Lookup, Match, Policy, Replacements, Target,
    text,
};

use super::{ServiceRef, access, headers, references::ResolvedReferences, variables::PolicyTexts};
use crate::{
    checks::{self, CheckStage},
    fixed_responses,
    options::{BackendProtocol, HttpsRedirect, Options, Rate, is_on, positive},
};

const CHALLENGE_PATH: &str = "/.well-known/acme-challenge";
/// The headers with which ingress-nginx's `default-backend` selects its page for a Service without endpoints.
const FALLBACK_HEADERS: [(&str, &str); 6] = [
    ("X-Code", "503"),
    ("X-Format", "$http_accept"),
    ("X-Namespace", "$namespace"),
    ("X-Ingress-Name", "$ingress_name"),
    ("X-Service-Name", "$service_name"),
    ("X-Service-Port", "$service_port"),
];

pub(crate) struct TargetInput<'a> {
    pub(crate) options: &'a Options,
    pub(crate) references: &'a ResolvedReferences,
    pub(crate) path: Path<'a>,
    /// The Service that error pages are requested for.
    pub(crate) service: Option<&'a ServiceRef>,
    /// The options of the path's canary.
    pub(crate) canary: Option<&'a Options>,
    /// Whether anything restricts access to the Ingress.
    pub(crate) is_protected: bool,
    /// Whether the Service has no ready endpoint, and another one gets its requests.
    pub(crate) uses_fallback: bool,
    pub(crate) host: Host,
    pub(crate) settings: &'a TargetSettings,
}

#[derive(Clone, Copy)]
pub(crate) struct Path<'a> {
    /// The path as it is written.
    pub(crate) text: &'a str,
    pub(crate) matching: &'a Match,
    /// Whether it is written as a prefix.
    pub(crate) is_prefix: bool,
}

pub(crate) struct Host {
    pub(crate) has_tls: bool,
    pub(crate) has_client_ca: bool,
}

pub(crate) struct TargetSettings {
    pub(crate) https_redirect: bool,
    pub(crate) public_https_port: u64,
    pub(crate) hsts: String,
}

/// Returns whether a path is that of one ACME challenge, whose token has at least 128 bits.
pub(crate) fn is_challenge(path: &str) -> bool {
    let token = path
        .strip_prefix(CHALLENGE_PATH)
        .and_then(|rest| rest.strip_prefix('/'));
    token.is_some_and(|token| text::is_word(token, 22..=128, "_-"))
}

/// Returns a target without the names of its backends, which the templates choose, and its findings.
pub(crate) fn build_for_path(input: &TargetInput<'_>) -> Result<(Target, Vec<Finding>), String> {
    let options = input.options;
    let lookup = input.path.matching.lookup();
    let mut target = Target {
        filters: input.filters(),
        policy: input.policy(&lookup)?,
        ..Target::default()
    };
    let mut request = access::certificate_headers(options);
    let copied = options
        .auth_response_headers
        .iter()
        .flatten()
        .map(|name| pair(name, ""));
    let policy = &mut target.policy;
    let mut own_checks = input.references.checks.clone();
    if input
        .path
        .text
        .strip_prefix(CHALLENGE_PATH)
        .is_some_and(|rest| text::is_word(rest, 0..=usize::MAX, "/_-"))
    {
        // An ACME issuer adds this path to the Ingress, and the CA can neither log in nor follow a rewrite.
        policy.basic = None;
        policy.auth = None;
        policy.certificate = None;
        policy.satisfy_any = false;
        policy.replace_path = Vec::new();
        policy.fixed_response = None;
        if is_challenge(input.path.text) {
            // These may change the path, so that a rule could not tell the route from any other.
            policy.mirror = None;
            for block in [&mut policy.server, &mut policy.location] {
                if !block.may_deny() {
                    *block = Block::default();
                }
            }
        }
        let logins = own_checks
            .extract_if(.., |check| check.stage == CheckStage::Login)
            .flat_map(|login| login.check.headers);
        let identity = logins
            .chain(policy.api_key.take().and_then(|key| key.consumer))
            .map(|name| pair(&name, ""));
        request.extend(copied.clone().chain(identity));
    } else {
        request.extend(input.rewrite(&lookup, policy));
    }
    if (input.host.has_client_ca || options.client_ca_secret.is_some()) && policy.certificate.is_none() {
        request.splice(..0, access::CERTIFICATE_HEADERS.map(|(name, _)| pair(name, "")));
    }
    request.extend(copied.filter(|[name, _]| options.auth_url.is_none() && !name.ends_with('*')));
    if input.uses_fallback && is_on(options.like_nginx) {
        request.extend(FALLBACK_HEADERS.map(|(name, value)| pair(name, value)));
    }
    let findings = headers::add_edits(&mut target, options, request);
    target.checks = checks::to_model_checks(&own_checks);
    target.update_shortcut();
    let policy = &mut target.policy;
    if !policy.is_empty() {
        policy.pattern = lookup.pattern.as_ref().map(|pattern| pattern.regex.clone());
        let has_blocks = [&policy.server, &policy.location] != [&Block::default(); 2];
        policy.path = has_blocks.then(|| {
            lookup
                .pattern
                .as_ref()
                .map_or(input.path.text, |pattern| &pattern.prefix)
                .to_owned()
        });
        let texts = PolicyTexts::from_policy(&*policy);
        policy.variables = input.service_variables();
        policy.variables.retain(|[name, _]| texts.may_use_variable(name));
    }
    let is_protected = input.is_protected || options.blocks(input.path.matching);
    target.guard = is_protected && !lookup.normalized().path.starts_with(CHALLENGE_PATH);
    Ok((target, findings))
}

impl TargetSettings {
    /// Returns the settings that add nothing to the options.
    pub(crate) fn neutral() -> Self {
        Self {
            https_redirect: false,
            public_https_port: 443,
            hsts: String::new(),
        }
    }
}

impl TargetInput<'_> {
    fn filters(&self) -> Filters {
        let Self { options, settings, .. } = *self;
        let https = match options.https_redirect {
            None => None,
            Some(HttpsRedirect::WithTls) if !self.host.has_tls => None,
            Some(HttpsRedirect::Never) => settings.https_redirect.then_some(0),
            Some(_) => options.https_redirect_code.or(Some(308)),
        };
        let port = options.https_redirect_port.unwrap_or(settings.public_https_port);
        Filters {
            body: positive(options.max_body_size),
            hsts: options
                .hsts
                .clone()
                .filter(|hsts| hsts != "false" || !settings.hsts.is_empty()),
            https,
            https_port: positive(https).filter(|_| port != 443).map(|_| format!(":{port}")),
            timeout: options.response_timeout,
            tunnel: options.tunnel_timeout,
            connect: options.connect_timeout,
            queue: options.queue_timeout,
            mirror: self
                .references
                .mirror
                .as_ref()
                .map(|mirror| vec![format!("1000000:{}", mirror.backend)]),
            nginx: is_on(options.like_nginx).then(|| nginx_exceptions(options)),
            ..if is_on(options.cors) {
                cors(options)
            } else {
                Filters::default()
            }
        }
    }

    fn policy(&self, lookup: &Lookup) -> Result<Policy, String> {
        let options = self.options;
        let text = self.path.text;
        let canary_hash = self.canary.and_then(|options| options.hash_by.clone());
        let is_cookie_path = (lookup.pattern.is_none() || is_on(options.like_nginx) && !is_on(options.use_regex))
            && text::is_word(text, 1..=usize::MAX, "/._~-");
        let cookie_path = if is_on(options.affinity_cookie_rule_path) && is_cookie_path {
            text
        } else {
            "/"
        };
        Ok(Policy {
            silent: options.access_log == Some(false),
            bandwidth: options.bandwidth_limit.unwrap_or(0),
            limits: limits(options),
            replace_path: options.replace_path.clone().unwrap_or_default(),
            preserve_path: is_on(options.preserve_path),
            fixed_response: fixed_responses::from_options(options),
            replace: replacements(options),
            mirror: self
                .references
                .mirror
                .clone()
                .map(|destination| mirror(options, destination)),
            errors: self.error_pages(),
            canary: self.canary.map(canary),
            hash: options.hash_by.clone().or(canary_hash),
            affinity: affinity(options, cookie_path),
            ..access::build_policy(options, self.references.auth.as_ref())?
        })
    }

    fn service_variables(&self) -> Vec<[String; 2]> {
        let variables_for = |service: &ServiceRef| {
            [
                pair("service_name", &service.name),
                pair("service_port", &service.port.to_string()),
            ]
        };
        self.service.into_iter().flat_map(variables_for).collect()
    }

    fn error_pages(&self) -> Option<ErrorPages> {
        let statuses = non_empty(
            self.options
                .error_statuses
                .iter()
                .flatten()
                .map(u64::to_string)
                .collect(),
        )?;
        let backend = self.references.fallback.clone().or(self.references.errors.clone())?;
        let service = self.service?;
        let destination = Destination {
            backend,
            path: "/".to_owned(),
            ..Destination::default()
        };
        Some(ErrorPages {
            statuses: statuses.join(" "),
            service: service.name.clone(),
            port: service.port.to_string(),
            destination,
        })
    }
}

/// Returns the defaults of nginx that do not apply.
fn nginx_exceptions(options: &Options) -> Vec<String> {
    // Rules that read or edit the path expect it to be normalized.
    let reads_path = options.backend_snippet.is_some()
        || options.backend_directives.is_some()
        || options.replace_path.is_some()
        || options.replace_prefix.is_some();
    let is_grpc = matches!(
        options.backend_protocol,
        Some(BackendProtocol::Grpc | BackendProtocol::Grpcs)
    );
    let exceptions = [
        ("hsts", is_on(options.hsts_behind_proxy)),
        ("path", reads_path),
        ("relative", is_on(options.relative_redirects)),
        ("server", is_on(options.backend_server_header)),
        ("stream", is_grpc || options.request_buffering == Some(false)),
        ("underscores", is_on(options.underscores_in_headers)),
    ];
    exceptions
        .into_iter()
        .filter(|(_, applies)| *applies)
        .map(|(name, _)| name.to_owned())
        .collect()
}

fn cors(options: &Options) -> Filters {
    let or_all = |list: &Option<Vec<String>>| list.clone().or(Some(vec!["*".to_owned()]));
    Filters {
        cors: if options.cors_origin_pattern.is_some() {
            Some(Vec::new())
        } else {
            or_all(&options.cors_origins)
        },
        cors_pattern: options.cors_origin_pattern.clone(),
        cors_mode: Some(
            if options.cors_preflight == Some(false) {
                "pass"
            } else {
                "options"
            }
            .to_owned(),
        ),
        cors_methods: or_all(&options.cors_methods),
        cors_headers: or_all(&options.cors_headers),
        cors_expose: options.cors_expose.clone(),
        cors_credentials: is_on(options.cors_credentials).then(|| "true".to_owned()),
        cors_max_age: options.cors_max_age.map(|milliseconds| milliseconds / 1000),
        ..Filters::default()
    }
}

pub(crate) fn limits(options: &Options) -> Option<Limits> {
    let rate =
        |Rate(count, period, burst): &Rate| Some(format!("{}:{burst}", (period * 1000).checked_div(*count)?.max(1)));
    let limits = Limits {
        status: options.limit_status.unwrap_or(429),
        rates: non_empty(options.rate_limit.iter().flatten().filter_map(rate).collect()).map(|rates| rates.join(",")),
        connections: options.connection_limit.unwrap_or(0),
        exempt: options
            .limit_exempt
            .clone()
            .and_then(non_empty)
            .map(|networks| networks.join(",")),
    };
    (limits.rates.is_some() || limits.connections > 0).then_some(limits)
}

fn replacements(options: &Options) -> Option<Replacements> {
    let lists = [
        &options.replace_cookie_domain,
        &options.replace_location,
        &options.replace_cookie_path,
    ];
    let mentions = lists
        .into_iter()
        .flatten()
        .flatten()
        .flat_map(|[_, replacement]| replacement.split('$').skip(1));
    let names = mentions.map(|rest| text::word_prefix(rest.trim_start_matches('{'), "_").to_ascii_lowercase());
    let variables = names
        .filter(|name| name.starts_with(|c: char| !c.is_ascii_digit()))
        .collect();
    let [domain, location, path] = lists.map(|list| list.clone().unwrap_or_default());
    Some(Replacements {
        location,
        path,
        domain,
        variables,
    })
    .filter(|all| *all != Replacements::default())
}

fn mirror(options: &Options, destination: Destination) -> Destination {
    Destination {
        host: options.mirror_host.clone().unwrap_or(destination.host),
        path: if destination.path.is_empty() {
            "$request_uri".to_owned()
        } else {
            destination.path
        },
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
    let attributes = attributes
        .into_iter()
        .filter_map(|(name, value)| Some(format!("; {name}={}", value?)))
        .collect();
    Some(Affinity {
        name,
        attributes,
        secure: is_on(options.affinity_cookie_secure),
        private: is_on(options.affinity_private),
        backends: Vec::new(),
    })
}
