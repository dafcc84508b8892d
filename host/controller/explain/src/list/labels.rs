//! Names the policies and filters of a target in a word or two. A label never has a value, which may be a credential.

use haptic_route_reader::{display::printable, has_rules};
use route_model::{AccessControl, Target};

pub(super) fn describe(target: &Target) -> Vec<String> {
    let own = AccessControl::from(target.policy.clone());
    let mut labels: Vec<_> = target
        .policy
        .guards
        .iter()
        .chain([&own])
        .flat_map(access_control_labels)
        .map(str::to_owned)
        .collect();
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

/// Names what a target does besides access control.
fn traffic_labels(target: &Target) -> impl Iterator<Item = &'static str> + use<> {
    let Target { policy, filters, .. } = target;
    let sets_path = policy.path.is_some() || filters.path.is_some() || filters.cut.is_some();
    let rewrites = sets_path || filters.host.is_some() || !policy.replace_path.is_empty();
    let edits_request = filters.request_add.is_some() || filters.request_remove.is_some() || !policy.request.is_empty();
    let edits_response =
        filters.response_add.is_some() || filters.response_remove.is_some() || !policy.response.is_empty();
    let timeouts = [
        &filters.timeout,
        &filters.tunnel,
        &filters.connect,
        &filters.queue,
        &filters.deadline,
        &filters.attempt,
    ];

    select_labels([
        (target.guard && !target.backend.starts_with("haptic-"), "access rule"),
        (filters.https.is_some_and(|status| status > 0), "HTTPS redirect"),
        (
            filters.hsts.as_ref().is_some_and(|value| value.contains("max-age")),
            "HSTS",
        ),
        (filters.redirect.is_some(), "redirect"),
        (rewrites && filters.redirect.is_none(), "rewrite"),
        (has_rules(target), "rules"),
        (edits_request || edits_response || policy.replace.is_some(), "headers"),
        (filters.cors.is_some() || filters.cors_pattern.is_some(), "CORS"),
        (policy.canary.is_some(), "canary"),
        (policy.affinity.is_some() || policy.hash.is_some(), "affinity"),
        (policy.mirror.is_some() || filters.mirror.is_some(), "mirror"),
        (policy.errors.is_some(), "error pages"),
        (filters.body.is_some_and(|bytes| bytes > 0), "body limit"),
        (policy.bandwidth > 0, "bandwidth limit"),
        (filters.retries.is_some(), "retries"),
        (timeouts.iter().any(|timeout| timeout.is_some()), "timeouts"),
    ])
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
    labels
        .into_iter()
        .filter_map(|(applies, label)| applies.then_some(label))
}
