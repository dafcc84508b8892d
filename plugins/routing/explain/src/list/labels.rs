//! Names the policies and filters of a target in a word or two. A label never has a value, which may be a credential.

use route_model::{AccessControl, Block, Filters, Policy, Target};

use crate::words::printable;

pub(super) fn describe(target: &Target) -> Vec<String> {
    let own = AccessControl::from(target.policy.clone());
    let mut labels: Vec<_> =
        target.policy.guards.iter().chain([&own]).flat_map(access_control_labels).map(str::to_owned).collect();
    labels.extend(target.checks.iter().map(|check| match check.name.as_str() {
        "jwt" => "JWT".to_owned(),
        "oidc" => "OIDC".to_owned(),
        "jwt-or-oidc" => "JWT or OIDC".to_owned(),
        "rate-limit" => "shared rate limit".to_owned(),
        name => printable(&name.replacen(':', " ", 1)),
    }));
    labels.extend(traffic_labels(target).map(str::to_owned));
    labels
}

/// Names what a target does besides access control. The patterns list every field, so that none is forgotten.
fn traffic_labels(target: &Target) -> impl Iterator<Item = &'static str> + use<> {
    let Policy {
        guards: _,
        addresses: _,
        address_header: _,
        trusted_proxies: _,
        basic: _,
        api_key: _,
        auth: _,
        certificate: _,
        satisfy_any: _,
        limits: _,
        bandwidth,
        server: _,
        location: _,
        rules: _,
        pattern: _,
        path,
        replace_path,
        replace_once: _,
        preserve_path: _,
        fixed_response: _,
        request,
        response,
        replace,
        canary,
        affinity,
        hash,
        mirror,
        errors,
        silent: _,
        variables: _,
    } = &target.policy;
    let Filters {
        plain: _,
        body,
        hsts,
        https,
        https_port: _,
        timeout,
        tunnel,
        connect,
        queue,
        deadline,
        attempt,
        retries,
        backoff: _,
        codes: _,
        host,
        path: new_path,
        prefix: _,
        cut,
        redirect,
        scheme: _,
        port: _,
        request_remove,
        request_add,
        response_remove,
        response_add,
        cors,
        cors_pattern,
        cors_mode: _,
        cors_methods: _,
        cors_headers: _,
        cors_expose: _,
        cors_credentials: _,
        cors_max_age: _,
        mirror: mirrors,
        nginx: _,
    } = &target.filters;
    let rewrites = path.is_some() || new_path.is_some() || host.is_some() || cut.is_some() || !replace_path.is_empty();
    let edits_request = request_add.is_some() || request_remove.is_some() || !request.is_empty();
    let edits_response =
        response_add.is_some() || response_remove.is_some() || !response.is_empty() || replace.is_some();
    let timeouts = [timeout, tunnel, connect, queue, deadline, attempt];
    select_labels([
        (target.guard && !target.backend.starts_with("haptic-"), "access rule"),
        (https.is_some_and(|status| status > 0), "HTTPS redirect"),
        (hsts.as_ref().is_some_and(|value| value.contains("max-age")), "HSTS"),
        (redirect.is_some(), "redirect"),
        (rewrites && redirect.is_none(), "rewrite"),
        (responds(target), "rules"),
        (edits_request || edits_response, "headers"),
        (cors.is_some() || cors_pattern.is_some(), "CORS"),
        (canary.is_some(), "canary"),
        (affinity.is_some() || hash.is_some(), "affinity"),
        (mirror.is_some() || mirrors.is_some(), "mirror"),
        (errors.is_some(), "error pages"),
        (body.is_some_and(|bytes| bytes > 0), "body limit"),
        (*bandwidth > 0, "bandwidth limit"),
        (retries.is_some(), "retries"),
        (timeouts.iter().any(|timeout| timeout.is_some()), "timeouts"),
    ])
}

/// Returns whether the target has rules that may respond to a request.
pub(super) fn responds(target: &Target) -> bool {
    let policy = &target.policy;
    !policy.rules.is_empty() || [&policy.server, &policy.location].iter().any(|block| **block != Block::default())
}

fn access_control_labels(access: &AccessControl) -> impl Iterator<Item = &'static str> + use<> {
    let AccessControl {
        addresses,
        certificate,
        basic,
        api_key,
        auth,
        limits,
        address_header: _,
        trusted_proxies: _,
        satisfy_any: _,
    } = access;
    select_labels([
        (!addresses.is_empty(), "address list"),
        (certificate.is_some(), "client certificate"),
        (basic.is_some(), "password"),
        (api_key.is_some(), "API key"),
        (auth.is_some(), "external auth"),
        (limits.is_some(), "rate limit"),
    ])
}

fn select_labels<const N: usize>(labels: [(bool, &'static str); N]) -> impl Iterator<Item = &'static str> {
    labels.into_iter().filter_map(|(applies, label)| applies.then_some(label))
}
