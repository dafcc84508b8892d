//! Names the policies and filters of a target in a word or two. A label never has a value, which may be a credential.

use route_model::{AccessControl, Block, Target};

use crate::words::printable;

pub(super) fn of(target: &Target) -> Vec<String> {
    let (policy, filters) = (&target.policy, &target.filters);
    let own = AccessControl::from(policy.clone());
    let mut labels: Vec<_> =
        policy.guards.iter().chain([&own]).flat_map(of_access_control).map(str::to_owned).collect();
    labels.extend(target.checks.iter().map(|check| match check.name.as_str() {
        "jwt" => "JWT".to_owned(),
        "oidc" => "OIDC".to_owned(),
        "jwt-or-oidc" => "JWT or OIDC".to_owned(),
        "rate-limit" => "shared rate limit".to_owned(),
        name => printable(&name.replacen(':', " ", 1)),
    }));
    let rewrites = [&policy.path, &filters.path, &filters.host].iter().any(|it| it.is_some())
        || filters.cut.is_some()
        || !policy.replace_path.is_empty();
    let edits_headers = [&filters.request_add, &filters.response_add].iter().any(|it| it.is_some())
        || [&filters.request_remove, &filters.response_remove].iter().any(|it| it.is_some())
        || !(policy.request.is_empty() && policy.response.is_empty() && policy.replace.is_none());
    let timeouts = [filters.timeout, filters.tunnel, filters.connect, filters.queue, filters.deadline, filters.attempt];
    let others = [
        (target.guard && !target.backend.starts_with("haptic-"), "access rule"),
        (filters.https.is_some_and(|status| status > 0), "HTTPS redirect"),
        (filters.hsts.as_ref().is_some_and(|value| value.contains("max-age")), "HSTS"),
        (filters.redirect.is_some(), "redirect"),
        (rewrites && filters.redirect.is_none(), "rewrite"),
        (responds(target), "rules"),
        (edits_headers, "headers"),
        (filters.cors.is_some() || filters.cors_pattern.is_some(), "CORS"),
        (policy.canary.is_some(), "canary"),
        (policy.affinity.is_some() || policy.hash.is_some(), "affinity"),
        (policy.mirror.is_some() || filters.mirror.is_some(), "mirror"),
        (policy.errors.is_some(), "error pages"),
        (filters.body.is_some_and(|bytes| bytes > 0), "body limit"),
        (policy.bandwidth > 0, "bandwidth limit"),
        (filters.retries.is_some(), "retries"),
        (timeouts.iter().any(Option::is_some), "timeouts"),
    ];
    labels.extend(applying(others).map(str::to_owned));
    labels
}

/// Returns whether the target has rules that may respond to a request.
pub(super) fn responds(target: &Target) -> bool {
    let policy = &target.policy;
    !policy.rules.is_empty() || [&policy.server, &policy.location].iter().any(|block| **block != Block::default())
}

fn of_access_control(access: &AccessControl) -> impl Iterator<Item = &'static str> + use<> {
    applying([
        (!access.addresses.is_empty(), "address list"),
        (access.certificate.is_some(), "client certificate"),
        (access.basic.is_some(), "password"),
        (access.api_key.is_some(), "API key"),
        (access.auth.is_some(), "external auth"),
        (access.limits.is_some(), "rate limit"),
    ])
}

fn applying<const N: usize>(labels: [(bool, &'static str); N]) -> impl Iterator<Item = &'static str> {
    labels.into_iter().filter_map(|(applies, label)| applies.then_some(label))
}
