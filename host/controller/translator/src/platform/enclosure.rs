//! The enforced policies around an Ingress or a route of `declare_route`, which have no other outer objects.

use route_model::{Filters, ListedFacts, Match, OuterPolicy, PathType};

use super::Selection;
use crate::{
    checks::{CheckFamily, DeclaredCheck},
    ingress::target::{TargetSettings, is_challenge},
    listed::{self, OptionSource},
    options::{Options, option_role},
    policies::{ParsedPolicy, filters::ReservedHeaders, merge::MergedPolicies, outer},
    translation::{Result, Translation, pair},
};

/// The outermost policy is first.
#[derive(Default)]
pub(crate) struct Enclosure {
    pub(crate) policies: Vec<ParsedPolicy>,
    levels: Vec<OuterPolicy>,
    /// One for each policy, if the origins are requested.
    sources: Vec<OptionSource>,
}

/// Fits the level of an enforced policy to one route, whose filters have inherited that policy's.
///
/// The platform cannot know each team's hosts and origins, so its login follows the route's HTTPS redirect and CORS.
pub(crate) fn fit_level(level: &mut OuterPolicy, route: &mut Filters, matching: &Match) {
    if matching.kind == PathType::Exact && is_challenge(&matching.path) && !rewrites_path(route) {
        skip_logins(level, route);
    }
    if level.has_access_control() {
        outer::share_transport(&mut level.filters, route);
        outer::set_cors(level, route);
    }
}

fn rewrites_path(route: &Filters) -> bool {
    route.path.is_some() || route.prefix.is_some() || route.cut.is_some()
}

/// Admits a CA, which cannot log in. The client's own identity headers are still removed.
fn skip_logins(level: &mut OuterPolicy, route: &mut Filters) {
    let access = &mut level.access;
    access.basic = None;
    access.satisfy_any = false;

    let copied = access.auth.take().and_then(|auth| auth.copy).unwrap_or_default();
    let consumer = access.api_key.take().and_then(|key| key.consumer);
    let logins = level
        .checks
        .extract_if(.., |check| CheckFamily::for_check(check) == CheckFamily::Login);
    let identity = logins.flat_map(|login| login.headers).chain(copied).chain(consumer);
    for name in identity.filter(|name| !name.ends_with('*')) {
        level.request.push(pair(&name, ""));
        route.request_remove.get_or_insert_default().0.push(name);
    }
}

// === impl Enclosure ===

impl Enclosure {
    /// Returns why the routes must be closed if a policy cannot be enforced.
    pub(crate) fn read(
        translation: &mut Translation,
        selection: &Selection,
    ) -> Result<std::result::Result<Self, String>> {
        if let Some(problem) = &selection.problem {
            return Ok(Err(problem.clone()));
        }

        let mut enclosure = Self::default();
        for level in selection.outer_levels() {
            let merged = MergedPolicies::from_level(translation, &level)?;
            if let Some(problem) = merged.invalid.or(merged.unresolved) {
                return Ok(Err(problem));
            }

            enclosure.sources.extend(merged.sources);
            enclosure.policies.push(merged.parsed);
            let level = outer::build_level(&enclosure.policies, true, &TargetSettings::neutral())?;
            enclosure.levels.push(level);
        }
        Ok(Ok(enclosure))
    }

    pub(crate) fn options(&self) -> impl Iterator<Item = &Options> {
        self.policies.iter().map(|policy| &policy.options)
    }

    pub(crate) fn checks(&self) -> impl Iterator<Item = &DeclaredCheck> {
        self.policies.iter().flat_map(|policy| &policy.resolved.checks)
    }

    /// Returns whether a policy asks for a credential, and none has decided on the HTTPS redirect.
    pub(crate) fn needs_https(&self) -> bool {
        self.options().all(|options| options.https_redirect.is_none())
            && self.options().any(|options| options.asks_for_credential(self.checks()))
    }

    pub(crate) fn reserved_headers(&self) -> ReservedHeaders {
        let mut reserved = ReservedHeaders::from_outer(self.options());
        for policy in &self.policies {
            reserved.add_checks(&policy.resolved.checks);
        }
        reserved
    }

    /// Adds the origins of the options that apply at the policies' own levels.
    pub(crate) fn add_origins(&self, facts: &mut ListedFacts) {
        for (options, source) in self.options().zip(self.sources.chunks(1)) {
            listed::add_origins(facts, &options.only(|name| option_role(name).is_some()), source);
        }
    }

    /// Adds the origins of the options that a route has inherited.
    pub(crate) fn add_inherited_origins(&self, facts: &mut ListedFacts, inherited: &Options) {
        let outermost_last: Vec<_> = self.sources.iter().rev().cloned().collect();
        listed::add_origins(facts, inherited, &outermost_last);
    }

    pub(crate) fn levels_for(&self, route: &mut Filters, matching: &Match) -> Vec<OuterPolicy> {
        let mut levels = self.levels.clone();
        for level in &mut levels {
            fit_level(level, route, matching);
        }
        levels
    }
}
