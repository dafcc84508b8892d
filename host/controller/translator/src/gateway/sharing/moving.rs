//! Lets a route serve paths of a host that the Ingresses still own, so that a host can be migrated path by path.
//!
//! Each match of the route gets an entry in the maps of the Ingresses, which passes the request to the Gateway. An
//! Ingress with the same path overrides that entry. When the Ingress is deleted, its path therefore goes to the route
//! instead of to a wider Ingress. Because the entries share the maps, one lookup checks all spellings of a path.

use std::collections::{BTreeMap, BTreeSet};

use crate::translation::{Collection, Metadata, Result, Translation};
use route_model::{CLOSED_BACKEND, MOVED_BACKEND, Match, PathType, Subject, Target, pattern, regex};
use serde::{Deserialize, Serialize};

use super::{
    certificates::replace_certificate,
    claims::{INGRESS_CLAIMS, TENANT_CLAIMS},
    holders::parent_wildcard,
};
use crate::gateway::{
    route::{RouteInput, objects::readable},
    rule::{RouteKind, parse_matches},
};

/// The rules of each route on a shared Gateway, by kind, namespace and name.
const RULES: Collection<(String, String, String), SharedRule> = Collection::new("_gateway-shared-rules");

/// The hosts of each route that the Ingresses still own, by kind, namespace and name.
pub(crate) const MOVING_ROUTES: Collection<(String, String, String), Vec<GatewayHost>> =
    Collection::new("_gateway-moving-routes");

/// The set of the matches with access control, by name, Gateway and [`match_key`].
const GUARDED_MATCHES: Collection<(String, String, String), bool> = Collection::new("_gateway-guarded-matches");

/// The unconditional matches with access control of their own, by name, Gateway and literal start.
const PROTECTED_ROUTE_PATHS: Collection<(String, String, String), Match> =
    Collection::new("_gateway-protected-route-paths");

/// The paths of each Ingress with access control, by name.
const PROTECTED_INGRESS_PATHS: Collection<(String,), Vec<Match>> = Collection::new("_gateway-protected-ingress-paths");

/// The set of the names and Gateways for which one namespace has both an Ingress and a route.
const MIGRATIONS: Collection<(String, String), bool> = Collection::new("_gateway-migrations");

/// A host name of a route, and the Gateway on which the route has it. The empty name stands for all hosts.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct GatewayHost {
    pub(super) name: String,
    pub(super) gateway: String,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct SharedRule {
    matches: Vec<Match>,
    access: RuleAccess,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum RuleAccess {
    Open,
    /// Only the Gateway or `default_annotations` restrict access, so the rule replaces no Ingress's own access control.
    Inherited,
    Own,
}

/// A match of a route, converted to the format of the Ingresses' maps.
struct MovedPath {
    matching: Match,
    /// Whether any rule with this path restricts access.
    is_guarded: bool,
    /// The weakest access control among the rules that match the path without testing the method, headers or query.
    /// `None` if every rule for the path has such a test.
    unconditional: Option<RuleAccess>,
}

/// Emits the paths that an Ingress with access control has under a name.
pub(super) fn protect_paths(translation: &mut Translation, name: &str, matches: &[Match]) {
    PROTECTED_INGRESS_PATHS.emit(translation, (name,), matches);
}

/// Emits the Gateways to which a namespace with an Ingress for a name is moving that name.
pub(super) fn publish_migrations(translation: &mut Translation, name: &str) -> Result<()> {
    for (_, tenant) in TENANT_CLAIMS.keys(translation, (name,))? {
        if INGRESS_CLAIMS.contains(translation, (name, format!("any/{tenant}")))
            && let Some(claim) = TENANT_CLAIMS.first_shared(translation, (name, &tenant))?
            && let Some(gateway) = &claim.gateway
        {
            MIGRATIONS.insert(translation, (name, gateway));
        }
    }
    Ok(())
}

/// Emits the hosts on which a route may serve paths although the Ingresses own them, and the route's protected matches
/// on those hosts. `ingress_owned` has the candidates, which [`GatewayHost::allows_namespace`] filters.
pub(super) fn publish_moving_hosts(
    translation: &mut Translation,
    input: &RouteInput,
    ingress_owned: Vec<GatewayHost>,
) -> Result<()> {
    let metadata = input.item.metadata()?;
    let mut hosts = ingress_owned;
    hosts.retain(|host| host.allows_namespace(translation, &metadata.namespace));
    if hosts.is_empty() {
        return Ok(());
    }
    let paths = paths(translation, input, metadata)?;
    for host in &hosts {
        let GatewayHost { name, gateway } = host;
        let has_ingress = host.has_ingress(translation, &metadata.namespace);
        for MovedPath {
            matching,
            unconditional,
            ..
        } in paths.iter().filter(|path| path.is_guarded)
        {
            GUARDED_MATCHES.insert(translation, (name, gateway, match_key(matching)));
            if has_ingress && *unconditional == Some(RuleAccess::Own) {
                PROTECTED_ROUTE_PATHS.emit(translation, (name, gateway, literal_start(&matching.path)), matching);
            }
        }
    }
    MOVING_ROUTES.emit(translation, route_key(input, metadata), &hosts);
    Ok(())
}

/// Gives a route the paths that no Ingress has, on a host that the Ingresses hold.
pub(crate) fn declare(translation: &mut Translation, input: RouteInput) -> Result<()> {
    let encoder = crate::entries::Encoder::read(translation)?;
    for route in moved_routes(translation, &input)? {
        encoder.declare(translation, route)?;
    }
    Ok(())
}

/// Returns the routes that lead from the Ingresses to a route's Gateway.
pub(super) fn moved_routes(translation: &mut Translation, input: &RouteInput) -> Result<Vec<route_model::Route>> {
    let metadata = input.item.metadata()?;
    let kind = &input.item.kind;
    let hosts = MOVING_ROUTES
        .first(translation, route_key(input, metadata))?
        .unwrap_or_default();
    let paths = paths(translation, input, metadata)?;
    let mut routes = Vec::new();
    for host in &hosts {
        // The frontend's rules extract the Gateway from this name. `_` is a safe separator, because no object name has
        // one.
        let name = format!(
            "{}/{}_{kind}_{}",
            metadata.namespace,
            host.gateway.replace('/', "_"),
            metadata.name
        );
        let mut claims = BTreeSet::new();
        // A route's access control replaces that of an Ingress only if the route's namespace has an Ingress on this
        // host.
        let has_ingress = host.has_ingress(translation, &metadata.namespace);
        for MovedPath {
            matching,
            unconditional,
            ..
        } in paths.iter().filter(|path| path.unconditional.is_some())
        {
            let is_protected = has_ingress && *unconditional == Some(RuleAccess::Own);
            if !is_protected && (host.name.is_empty() || host.bypasses_access_control(translation, matching)?) {
                continue;
            }
            // Only the oldest route with this match gets the entry, so `guard` is set if any of the routes protects it.
            let key = (&host.name, &host.gateway, match_key(matching));
            let guard = GUARDED_MATCHES.contains(translation, key);
            let target = route_model::Target {
                guard,
                ..route_model::Target::new(MOVED_BACKEND)
            };
            let mut claimed = matching.lookup().claims();
            claimed.retain(|claim| !claims.insert(claim.clone()));
            routes.push(route_model::Route {
                name: name.clone(),
                hosts: vec![host.name.clone()],
                listener: None,
                matching: matching.clone(),
                targets: vec![target],
                checks: Vec::new(),
                shared: false,
                claimed,
                yields: true,
            });
        }
        if !host.name.is_empty() {
            replace_certificate(translation, &host.gateway, &host.name)?;
        }
    }
    Ok(routes)
}

/// Returns the distinct paths of a route. If its rules have not been translated, all paths count as protected.
fn paths(translation: &mut Translation, input: &RouteInput, metadata: &Metadata) -> Result<Vec<MovedPath>> {
    let mut rules = RULES.all(translation, route_key(input, metadata))?;
    if rules.is_empty() {
        let kind = RouteKind::from_name(&input.item.kind);
        let matches = readable(&input.item.spec.rules)
            .iter()
            .flat_map(|rule| parse_matches(rule, kind));
        rules.push(SharedRule {
            matches: matches.flatten().collect(),
            access: RuleAccess::Own,
        });
    }
    let mut paths = BTreeMap::new();
    for SharedRule { matches, access } in rules {
        for given in matches {
            let matching = to_ingress_match(&given);
            let path = paths.entry(match_key(&matching));
            let path = path.or_insert(MovedPath {
                matching,
                is_guarded: false,
                unconditional: None,
            });
            path.is_guarded |= access != RuleAccess::Open;
            if given.tests.iter().all(|test| test.0 == Subject::Path) {
                path.unconditional = Some(path.unconditional.map_or(access, |other| other.min(access)));
            }
        }
    }
    Ok(paths.into_values().collect())
}

/// Returns the match for the same paths in the maps of the Ingresses, whose patterns are anchored only at the start.
fn to_ingress_match(matching: &Match) -> Match {
    let Some(whole) = matching.path_pattern() else {
        return Match {
            tests: Vec::new(),
            ..matching.clone()
        };
    };
    let without_flag = whole.strip_prefix("(?i)");
    let ignore_case = without_flag.is_some();
    let text = without_flag.unwrap_or(whole);
    let text = text.strip_prefix('^').unwrap_or(text);
    let path = if !text.starts_with('/') || pattern::has_alternatives(text) {
        // A pattern of an Ingress must start with a slash.
        format!("/{{0}}(?:{text})$")
    } else if regex!(r"[^\\](?:\$|\.[*+]|\(\.[*+]\))$").is_match(text) {
        text.to_owned()
    } else {
        format!("{text}$")
    };
    let converted = Match {
        kind: PathType::Regex,
        path,
        ignore_case,
        tests: Vec::new(),
    };
    // The Gateway gets all requests that an overlong pattern may match.
    let wider = |_| Match {
        kind: PathType::Begin,
        path: converted.lookup().path,
        ..Match::default()
    };
    converted.validate().map_or_else(wider, |()| converted.clone())
}

/// Returns the text with which all requests for a path start, in lower case, even if the path is a pattern.
fn literal_start(path: &str) -> String {
    let as_pattern = Match {
        kind: PathType::Regex,
        path: path.to_ascii_lowercase(),
        ..Match::default()
    };
    as_pattern.lookup().path.trim_end_matches('/').to_owned()
}

/// Returns whether a route's match takes all requests of an Ingress's match with the same literal start.
fn covers(route: &Match, ingress: &Match) -> bool {
    if ingress.kind == PathType::Exact {
        return route.may_take(&ingress.path);
    }
    let lookup = ingress.lookup();
    let stem = if lookup.kind == PathType::Regex {
        &ingress.path
    } else {
        &lookup.path
    };
    // `Begin` itself is the widened form of an overlong pattern.
    let is_prefix = route.kind != PathType::Begin && matches!(route.lookup().kind, PathType::Prefix | PathType::Begin);
    if is_prefix && route.may_take(stem) {
        return true;
    }
    let own = route.path.replace('\\', "");
    let text = ingress.path.replace('\\', "");
    let rest = own.strip_prefix(&text).filter(|_| route.kind == PathType::Regex);
    rest.is_some_and(|rest| ["", ".*"].contains(&rest) || rest == "(/.*)?$" && ingress.kind == PathType::Prefix)
}

fn match_key(matching: &Match) -> String {
    let path = if matching.kind == PathType::Prefix {
        matching.path.trim_end_matches('/')
    } else {
        &matching.path
    };
    format!("{:?}:{}:{path}", matching.kind, matching.ignore_case)
}

fn route_key<'a>(input: &'a RouteInput, metadata: &'a Metadata) -> (&'a str, &'a str, &'a str) {
    (&input.item.kind, &metadata.namespace, &metadata.name)
}

// === impl SharedRule ===

impl SharedRule {
    /// Creates a rule whose access control, if it has any, is that of its Gateway or of the defaults.
    pub(crate) fn inheriting(matches: &[Match], targets: &[Vec<Target>]) -> Self {
        let target_access = |target: &Target| match target.restricts_access() {
            _ if target.backend == CLOSED_BACKEND => RuleAccess::Own,
            true => RuleAccess::Inherited,
            false => RuleAccess::Open,
        };
        let access = targets
            .iter()
            .flatten()
            .map(target_access)
            .max()
            .unwrap_or(RuleAccess::Open);
        Self {
            matches: matches.to_vec(),
            access,
        }
    }

    /// Records that the rule's access control comes from the route itself, and not only from its Gateway or the
    /// defaults.
    pub(crate) fn mark_access_as_own(&mut self) {
        if self.access == RuleAccess::Inherited {
            self.access = RuleAccess::Own;
        }
    }

    pub(crate) fn publish(&self, translation: &mut Translation, kind: &str, route: &Metadata) {
        RULES.emit(translation, (kind, &route.namespace, &route.name), self);
    }
}

// === impl GatewayHost ===

impl GatewayHost {
    /// Returns whether the routes of a namespace may serve paths of this host, which they may if it has an Ingress for
    /// it.
    ///
    /// A namespace that has deleted its last Ingress cannot be told from an unrelated one. It is allowed only if
    /// another namespace still has an Ingress for the host, and also has a route for it on the same Gateway.
    fn allows_namespace(&self, translation: &mut Translation, namespace: &str) -> bool {
        if self.has_ingress(translation, namespace) {
            return true;
        }

        let owned_name = self.ingress_owned_name(translation);
        MIGRATIONS.contains(translation, (owned_name, &self.gateway))
    }

    /// Returns the name under which the Ingresses own this host: the host itself if one claims it, or else its
    /// wildcard.
    fn ingress_owned_name(&self, translation: &mut Translation) -> String {
        let is_named = INGRESS_CLAIMS.contains(translation, (&self.name, "any"));
        parent_wildcard(&self.name)
            .filter(|_| !is_named)
            .unwrap_or_else(|| self.name.clone())
    }

    fn has_ingress(&self, translation: &mut Translation, namespace: &str) -> bool {
        let name = self.ingress_owned_name(translation);
        INGRESS_CLAIMS.contains(translation, (name, format!("any/{namespace}")))
    }

    /// Returns whether an unprotected match could take requests from a protected path of an Ingress. Paths that a
    /// protected route already covers do not count.
    fn bypasses_access_control(&self, translation: &mut Translation, matching: &Match) -> Result<bool> {
        let own = literal_start(&matching.path);

        for name in [self.name.clone()].into_iter().chain(parent_wildcard(&self.name)) {
            // A pattern can win over a longer path, and every path of a host wins over those of its wildcard.
            let takes_longer = matching.has_pattern() || name != self.name;
            let paths = PROTECTED_INGRESS_PATHS.all(translation, (&name,))?;
            for ingress in paths.iter().flatten() {
                let start = literal_start(&ingress.path);
                if !(own.starts_with(&start) || takes_longer && start.starts_with(&own)) {
                    continue;
                }
                // As a pattern, `/admin` also protects `/admins`, which a prefix of whole segments does not.
                let is_outside_segment = ingress.lookup().kind == PathType::Begin
                    && own
                        .strip_prefix(&ingress.path.to_ascii_lowercase())
                        .is_some_and(|rest| !(rest.is_empty() || rest.starts_with('/') || ingress.path.ends_with('/')));
                let replaces =
                    |route: &Match| covers(route, ingress) && !(is_outside_segment && route.kind == PathType::Prefix);
                let routes = PROTECTED_ROUTE_PATHS.all(translation, (&name, &self.gateway, start))?;
                translation.spend_patterns(&routes)?;
                if !routes.iter().any(replaces) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}
