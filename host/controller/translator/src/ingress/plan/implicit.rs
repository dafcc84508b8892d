//! The routes that ingress-nginx creates implicitly. An explicit path always wins over them.

use route_model::{PathType, Policy, Rule, Target, text};
use serde_json::{Value, json};

use crate::ingress::paths::IngressPath;

/// The backend that responds with 404.
pub(super) const NO_BACKEND: &str = "haptic-default";

/// Returns the catch-all route for some hosts, which keeps their unmatched requests from reaching a wildcard host.
pub(super) fn root(name: &str, hosts: &[String], target: &Target) -> Value {
    json!({ "name": name, "hosts": hosts, "match": { "type": "default" }, "targets": [target], "yields": true })
}

/// Makes a prefix such as `/app/` match only with its trailing slash. Returns the path without the slash, which nginx
/// redirects.
pub(super) fn take_stem(path: &mut IngressPath<'_>) -> Option<String> {
    let matching = &mut path.matching;
    let is_plain =
        matches!(matching.kind, PathType::Prefix | PathType::Begin | PathType::Exact) && !matching.ignore_case;
    let stem = matching
        .path
        .strip_suffix('/')
        .filter(|stem| is_plain && !stem.is_empty() && !stem.ends_with('/'));
    let stem = text::encode_path(stem.filter(|_| path.problem.is_none())?);
    if matching.kind == PathType::Prefix {
        matching.kind = PathType::Begin;
    }
    Some(stem)
}

/// Returns the route that redirects `stem` to `stem/`. `path_target` is the target of the path with the slash.
pub(super) fn slash_redirect(name: &str, hosts: &[String], stem: &str, path_target: &Target) -> Value {
    let text = format!("{}/$is_args$args", stem.replace('$', "$$"));
    let policy = Policy {
        rules: vec![Rule::Return { status: 301, text }],
        ..Policy::default()
    };
    let mut target = Target {
        policy,
        guard: path_target.restricts_access(),
        ..Target::new(NO_BACKEND)
    };
    target.filters.hsts.clone_from(&path_target.filters.hsts);
    target.filters.nginx.clone_from(&path_target.filters.nginx);
    // An exact path would win over the prefixes of other Ingresses. This is a prefix without the paths below it.
    let below = [text::normalize_path(stem), stem.to_owned()].map(|stem| format!("path-prefix.map{stem}/"));
    json!({ "name": name, "hosts": hosts, "match": { "path": stem }, "claimed": below, "targets": [target], "yields": true })
}
