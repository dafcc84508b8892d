//! The filters and header edits that an enclosing object, such as a Gateway, applies at its own level.

use crate::translation::{Result, pair};
use route_model::{AccessControl, Filters, Header, Match, OuterPolicy, Policy};

use super::{ParsedPolicy, merge};
use crate::{
    checks,
    ingress::{
        access,
        references::ResolvedReferences,
        target::{self, Host, TargetSettings},
    },
    options::{HttpsRedirect, Options},
};

/// Returns the level of the last of these parents.
pub(crate) fn build_level(
    parents: &[ParsedPolicy],
    reaches_backend: bool,
    settings: &TargetSettings,
) -> Result<OuterPolicy> {
    let Some((parent, further)) = parents.split_last() else {
        return Ok(OuterPolicy::default());
    };
    let options = &parent.options;
    let policy = Policy {
        limits: target::limits(options),
        ..access::build_policy(options, parent.resolved.auth.as_ref())?
    };
    let mut level = OuterPolicy {
        access: AccessControl::from(policy),
        checks: checks::to_model_checks(&parent.resolved.checks),
        request: request_edits(options, reaches_backend),
        response: response_edits(options),
        ..OuterPolicy::default()
    };

    let mut merged = parent.clone();
    for outer in further.iter().rev() {
        merge::inherit(&mut merged, outer);
    }
    level.filters = filters(&merged.options, is_early, settings)?;
    if level.has_access_control() {
        let cors = filters(&merged.options, |name| name.starts_with("cors"), settings)?;
        set_cors(&mut level, &cors);
    }
    Ok(level)
}

/// Returns whether an option other than CORS applies before the access control of its object.
fn is_early(option: &str) -> bool {
    option.starts_with("https-redirect") || ["hsts", "max-body-size"].contains(&option)
}

/// Returns the filters for the options that apply.
pub(crate) fn filters(given: &Options, applies: impl Fn(&str) -> bool, settings: &TargetSettings) -> Result<Filters> {
    let (target, _) = target::build_for_path(&target::TargetInput {
        options: &given.only(applies),
        references: &ResolvedReferences::default(),
        path: target::Path {
            text: "/",
            matching: &Match::default(),
            is_prefix: true,
        },
        service: None,
        canary: None,
        is_protected: false,
        uses_fallback: false,
        host: Host {
            has_tls: true,
            has_client_ca: false,
        },
        settings,
    })?;
    Ok(target.filters)
}

/// Gives `default_annotations` the HTTPS redirect of a Gateway or Ingress, so that its login never uses plain HTTP there.
pub(crate) fn share_transport(default: &mut Filters, inner: &Filters) {
    default.https = inner.https;
    default.https_port.clone_from(&inner.https_port);
    default.hsts.clone_from(&inner.hsts);
}

/// Gives an HTTPS redirect to the outermost object that asks for a credential, unless it or an outer one has chosen.
pub(super) fn redirect_before_credentials<'a>(port: u64, objects: impl Iterator<Item = &'a mut ParsedPolicy>) {
    for ParsedPolicy { options, resolved, .. } in objects {
        if options.https_redirect.is_none() && options.asks_for_credential(&resolved.checks) {
            options.https_redirect = Some(HttpsRedirect::Always);
            options.https_redirect_port.get_or_insert(port);
        }
        if options.https_redirect.is_some() {
            return;
        }
    }
}

/// Copies the CORS filters of `source` to a level. The level responds to preflights only if it requires a login, and
/// otherwise passes them to the route.
pub(crate) fn set_cors(level: &mut OuterPolicy, source: &Filters) {
    let Filters {
        body,
        hsts,
        https,
        https_port,
        response_add,
        response_remove,
        ..
    } = level.filters.clone();
    level.filters = Filters {
        body,
        hsts,
        https,
        https_port,
        response_add,
        response_remove,
        ..only_cors(source)
    };
    if !level.has_login() && level.filters.cors.is_some() {
        level.filters.cors_mode = Some("pass".to_owned());
    }
}

fn only_cors(filters: &Filters) -> Filters {
    Filters {
        cors: filters.cors.clone(),
        cors_pattern: filters.cors_pattern.clone(),
        cors_mode: filters.cors_mode.clone(),
        cors_methods: filters.cors_methods.clone(),
        cors_headers: filters.cors_headers.clone(),
        cors_expose: filters.cors_expose.clone(),
        cors_credentials: filters.cors_credentials.clone(),
        cors_max_age: filters.cors_max_age,
        ..Filters::default()
    }
}

/// Describes the route's filters that have no effect because an outer login runs first. Each phrase follows "served
/// without" in a finding.
pub(super) fn late_filters(levels: &[OuterPolicy], route: &Filters) -> Vec<String> {
    let Some(login) = levels.iter().find(|level| level.has_login()) else {
        return Vec::new();
    };
    let redirects = |filters: &Filters| filters.https.is_some_and(|status| status > 0);
    let late = [
        (
            route.cors.is_some() && only_cors(route) != only_cors(&login.filters),
            "its CORS for preflight requests, because an outer login comes first; set cors beside that login",
        ),
        (
            redirects(route) && !redirects(&login.filters),
            "its HTTPS redirect before the outer login; set httpsRedirect in the Gateway's RoutePolicy",
        ),
    ];
    late.into_iter()
        .filter(|(applies, _)| *applies)
        .map(|(_, phrase)| phrase.to_owned())
        .collect()
}

/// Returns an object's edits of request headers. A constant `Host` is excluded, because it becomes a filter, which runs
/// after all inner options.
fn request_edits(options: &Options, reaches_backend: bool) -> Vec<Header> {
    let mut all = access::certificate_headers(options);
    // An inner object may pass the certificate itself.
    all.retain(|[_, value]| !value.is_empty());
    all.extend(options.upstream_host.iter().map(|host| pair("Host", host)));
    all.extend(edits(
        options.remove_request_headers.as_deref(),
        options.request_headers.as_deref(),
    ));
    all.retain(|[name, value]| !name.eq_ignore_ascii_case("host") || (reaches_backend && value.contains('$')));
    all
}

fn response_edits(options: &Options) -> Vec<Header> {
    edits(
        options.remove_response_headers.as_deref(),
        options.response_headers.as_deref(),
    )
}

fn edits(removed: Option<&[String]>, set: Option<&[Header]>) -> Vec<Header> {
    let all = removed
        .unwrap_or_default()
        .iter()
        .map(|name| pair(name, ""))
        .chain(set.unwrap_or_default().to_vec());
    let is_framing = |name: &str| {
        ["content-length", "transfer-encoding"]
            .iter()
            .any(|header| name.eq_ignore_ascii_case(header))
    };
    all.filter(|[name, _]| !is_framing(name)).collect()
}
