//! The routes that options add besides the paths of an Ingress. An explicit path always wins over them.

use route_model::{Match, PathType, Policy, Route, Rule, Target, text};
use serde::Serialize;

use super::PartialRoute;
use crate::ingress::paths::IngressPath;

/// The backend that responds with 404.
pub(super) const NO_BACKEND: &str = "haptic-default";

#[derive(Serialize)]
pub(in crate::ingress) struct ImplicitRoute {
    #[serde(flatten)]
    pub(in crate::ingress) route: PartialRoute,
    /// Whether other Ingresses of the namespace may declare the same route.
    shared: bool,
    targets: [Target; 1],
}

/// Returns the catch-all route for some hosts, which keeps their unmatched requests from reaching a wildcard host.
pub(super) fn root(name: &str, hosts: Vec<String>, target: Target) -> ImplicitRoute {
    let mut root = ImplicitRoute::new(name, hosts, PathType::Default, target);
    root.route.yields = true;
    root
}

/// Returns a redirect that several Ingresses may declare for a host.
pub(super) fn shared_redirect(name: &str, host: &str, kind: PathType, target: Target) -> ImplicitRoute {
    ImplicitRoute {
        shared: true,
        ..ImplicitRoute::new(name, vec![host.to_owned()], kind, target)
    }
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
pub(super) fn slash_redirect(name: &str, hosts: &[String], stem: &str, path_target: &Target) -> ImplicitRoute {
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
    let mut redirect = ImplicitRoute::new(name, hosts.to_vec(), PathType::Prefix, target);
    stem.clone_into(&mut redirect.route.matching.path);
    redirect.route.claimed = below.into();
    redirect.route.yields = true;
    redirect
}

// === impl ImplicitRoute ===

impl ImplicitRoute {
    fn new(name: &str, hosts: Vec<String>, kind: PathType, target: Target) -> Self {
        let route = PartialRoute {
            name: name.to_owned(),
            hosts,
            matching: Match {
                kind,
                ..Match::default()
            },
            claimed: Vec::new(),
            yields: false,
        };

        // The route list has options only for the paths of an Ingress.
        let target = Target { listed: None, ..target };
        Self {
            route,
            shared: false,
            targets: [target],
        }
    }
}

impl From<ImplicitRoute> for Route {
    fn from(implicit: ImplicitRoute) -> Self {
        let [target] = implicit.targets;
        Self {
            shared: implicit.shared,
            ..implicit.route.with_target(target)
        }
    }
}
