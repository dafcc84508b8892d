//! Decides whether a request that had to pass some access control no longer has to.

use std::{collections::BTreeSet, net::IpAddr};

use ipnet::IpNet;
use route_list::Action;

use crate::routes::listed::ListedRoute;

const CHALLENGE_DIRECTORY: &str = "/.well-known/acme-challenge/";

/// Returns the names of what any line of `after` lacks, compared with the weakest line of `before`.
pub(super) fn lost(before: &[&ListedRoute], after: &[&ListedRoute]) -> Vec<String> {
    let mut all = BTreeSet::new();
    for new in after {
        let compared = before.iter().map(|old| lost_between(old, new));
        all.extend(compared.min_by_key(Vec::len).unwrap_or_default());
    }
    all.into_iter().collect()
}

fn lost_between(old: &ListedRoute, new: &ListedRoute) -> Vec<String> {
    let before = &old.route.access;
    let after = &new.route.access;
    // A route with an error forwards as soon as its backend exists.
    if !matches!(new.route.action, Action::Forward | Action::Error) || is_challenge(new) {
        return Vec::new();
    }

    let mut lost = Vec::new();
    if is_denial(old) && !after.login && after.networks.is_empty() {
        lost.push("denial".to_owned());
    }
    if before.login && !after.login {
        lost.push("login".to_owned());
    } else if before.login && after.methods.len() < before.methods.len() {
        lost.push("one of its logins".to_owned());
    }

    let is_wider = !before.networks.is_empty() && !after.login && !is_within(&after.networks, &before.networks);
    if is_wider || (old.has_option("allowList") && !new.has_option("allowList") && before.login) {
        lost.push("allow list".to_owned());
    }
    if old.has_option("denyList") && !new.has_option("denyList") {
        lost.push("deny list".to_owned());
    }
    if old.tls.required && !new.tls.required {
        lost.push("required TLS".to_owned());
    }

    let checks = [
        ("plugin", &before.plugins, &after.plugins),
        ("firewall", &before.firewalls, &after.firewalls),
    ];
    for (kind, earlier, later) in checks {
        let missing = earlier.iter().filter(|name| !later.contains(name));
        lost.extend(missing.map(|name| format!("{kind} {name}")));
    }
    lost
}

fn is_challenge(route: &ListedRoute) -> bool {
    let matching = &route.route.matching;
    matching.kind == route_list::MatchType::Exact
        && matching.path.starts_with(CHALLENGE_DIRECTORY)
        && route.route.rewrites.is_empty()
}

/// Returns whether a route is closed, or responds with 401 or 403 itself.
fn is_denial(route: &ListedRoute) -> bool {
    let status = route.route.options.get("fixedResponseStatus");
    route.route.action == Action::Closed || status.is_some_and(|status| *status == 401 || *status == 403)
}

/// A long list appears as its digest, so it is within only itself.
fn is_within(networks: &[String], allowed: &[String]) -> bool {
    let parse = |text: &String| text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)).ok();
    let parsed = IpNet::aggregate(&allowed.iter().filter_map(parse).collect());

    let is_allowed = |text: &String| {
        let is_contained = |network: IpNet| parsed.iter().any(|wider| wider.contains(&network));
        allowed.contains(text) || parse(text).is_some_and(is_contained)
    };
    !networks.is_empty() && networks.iter().all(is_allowed)
}
