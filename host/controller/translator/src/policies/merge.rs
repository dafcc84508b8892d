//! The precedence among policies. docs/routing/route-policies.md states it.

use crate::translation::{
    Result, Translation,
    policies::{Attached, Level, MAX_POLICIES},
};
use route_options::{Inheritance, OptionGroup, OptionName};

use super::ParsedPolicy;
use crate::{
    alternatives::satisfy::AccessContribution,
    annotations::fields::{annotation_key, concatenate, option_path},
    checks::CheckFamily,
    listed::{self, OptionSource},
    options::{Options, Role, is_cumulative, option_role, positive, restricts},
    platform,
};

/// The result of merging all policies of one object.
#[derive(Default)]
pub(crate) struct MergedPolicies {
    pub(crate) parsed: ParsedPolicy,
    /// Why the routes are closed, if a policy has an invalid restriction.
    pub(crate) invalid: Option<String>,
    /// The same for a restriction whose reference has no result.
    pub(crate) unresolved: Option<String>,
    /// The access control of each policy. Later ones win.
    pub(super) contributions: Vec<AccessContribution>,
    /// The options of each policy in the same order, if their origins are requested.
    pub(crate) sources: Vec<OptionSource>,
}

/// An enforced policy that sets one option with such a start decides on all of them.
const ENFORCED_TOGETHER: [&str; 3] = ["cors", "fixed-response-", "mirror-"];

// === impl ParsedPolicy ===

impl ParsedPolicy {
    /// Returns whether the policy's routes must not be served without it.
    pub(super) fn protects(&self) -> bool {
        self.is_closed || self.restricts()
    }

    fn has(&self, option: OptionName) -> bool {
        !self.options.get(option.as_str()).is_null()
    }

    fn remove(&mut self, option: OptionName) {
        self.options.retain(|name| name != option.as_str());
        self.annotations.remove(&annotation_key(option));
    }
}

// === impl MergedPolicies ===

impl MergedPolicies {
    pub(crate) fn from_level(translation: &mut Translation, level: &Level) -> Result<Self> {
        let Level {
            namespace,
            scopes,
            misplaced,
            ..
        } = level;
        let mut merged = Self::default();
        if scopes.iter().any(|names| names.len() > MAX_POLICIES) || misplaced.len() > MAX_POLICIES {
            merged.invalid = Some(format!(
                "more than {MAX_POLICIES} RoutePolicies have one target; combine them"
            ));
            return Ok(merged);
        }
        for Attached { name, section } in misplaced {
            if ParsedPolicy::find(translation, namespace, name)?.protects() {
                let cause = format!("restricts access to the section {section}, which does not exist");
                merged.invalid = Some(format!(
                    "RoutePolicy {namespace}/{name} {cause}; fix its spec.targetRefs"
                ));
            }
        }
        for names in scopes.iter().filter(|names| names.len() > 1) {
            merged.invalid = find_conflict(translation, namespace, names)?.or(merged.invalid);
        }
        for name in scopes.iter().flat_map(|names| names.iter().rev()) {
            let parsed = ParsedPolicy::find(translation, namespace, name)?;
            let (label, details) = if namespace == platform::NAMESPACE {
                (platform::label(name), "the configuration's findings")
            } else {
                (format!("RoutePolicy {namespace}/{name}"), "its status")
            };
            let problem = |cause: &str| format!("{label} {cause}; see {details}");
            merged.invalid = parsed.is_closed.then(|| problem("is invalid")).or(merged.invalid);
            merged.unresolved = parsed
                .resolved
                .is_closed
                .then(|| problem("has an unusable reference"))
                .or(merged.unresolved);
            merged
                .sources
                .extend(listed::source(translation, &label, &parsed.options)?);
            merged
                .contributions
                .push(AccessContribution::new(label, &parsed.options));
            merged.overlay_policy(parsed);
        }
        Ok(merged)
    }

    /// Returns the defaults that a route keeps beside its `own` options. One that it replaces cannot close it.
    pub(crate) fn from_defaults(translation: &mut Translation, level: &Level, own: &Options) -> Result<Self> {
        let mut merged = Self::from_level(translation, level)?;
        let mut kept = std::mem::take(&mut merged.parsed);
        remove_replaced(&mut kept.options, own);

        let families = CheckFamily::from_options(&kept.options);
        kept.resolved
            .checks
            .retain(|check| families.contains(&check.stage.family()));
        merged.unresolved.take_if(|_| !kept.restricts());
        merged.overlay_policy(kept);
        Ok(merged)
    }

    /// Adds the policies of a narrower scope.
    pub(super) fn overlay(&mut self, later: Self) {
        self.invalid = later.invalid.or(self.invalid.take());
        self.unresolved = later.unresolved.or(self.unresolved.take());
        self.contributions.extend(later.contributions);
        self.sources.extend(later.sources);
        self.overlay_policy(later.parsed);
    }

    /// Adds a policy that wins over the earlier ones.
    fn overlay_policy(&mut self, mut later: ParsedPolicy) {
        let own = &mut self.parsed;
        for &option in OptionName::ALL {
            match option.inheritance() {
                Inheritance::Cumulative if own.has(option) && later.has(option) => {
                    later.options.accumulate(option.as_str(), &own.options);
                    let key = annotation_key(option);
                    if let Some((earlier, value)) = own.annotations.get(&key).zip(later.annotations.get_mut(&key)) {
                        *value = concatenate(earlier, value);
                    }
                }
                Inheritance::Accompanies(main) if later.has(main) => own.remove(option),
                Inheritance::Accompanies(main) if own.has(main) => later.remove(option),
                _ => {}
            }
        }

        let replaced = CheckFamily::from_options(&later.options);
        own.options.retain(|name| !CheckFamily::includes(&replaced, name));
        own.annotations
            .retain(|name, _| !CheckFamily::includes(&replaced, name));
        own.resolved
            .checks
            .retain(|check| !replaced.contains(&check.stage.family()));
        own.resolved.checks.append(&mut later.resolved.checks);
        own.resolved.checks.sort_by_key(|check| check.stage);

        take_references(own, &mut later);
        own.annotations.extend(later.annotations);
        own.options.overlay(later.options);
        // An enforced policy is alone at its level.
        own.enforced = later.enforced;
    }
}

/// Merges the options of policies without their references. Later ones win.
pub(crate) fn merge_options(all: Vec<Options>) -> Options {
    let mut merged = MergedPolicies::default();
    for options in all {
        merged.overlay_policy(ParsedPolicy {
            options,
            ..ParsedPolicy::default()
        });
    }
    merged.parsed.options
}

/// Removes the platform's defaults that a route replaces with its own options.
pub(crate) fn remove_replaced(defaults: &mut Options, own: &Options) {
    let own_names = own.names();
    let own_checks = CheckFamily::from_options(own);
    let is_login = |name: &str| {
        OptionGroup::ExternalAuth.contains(name)
            || CheckFamily::includes(&[CheckFamily::Login], name)
            || name.starts_with("basic-auth-")
            || name.starts_with("api-key-")
    };

    defaults.retain(|name| {
        let is_replaced = own_names.iter().any(|own| own == name)
            || CheckFamily::includes(&own_checks, name)
            || (own.auth_url.is_some() && OptionGroup::ExternalAuth.contains(name))
            || (own.default_auth == Some(false) && is_login(name));
        !is_replaced
    });
}

/// Returns why the routes are closed, if one of these policies would replace the protection of another. They have the
/// same rank, so nothing shows that this is intended.
fn find_conflict(translation: &mut Translation, namespace: &str, names: &[String]) -> Result<Option<String>> {
    let mut winner = Options::default();
    for name in names {
        let mut options = ParsedPolicy::find_options(translation, namespace, name)?;
        let lost = lost_protections(&options, &winner).join(", ");
        if !lost.is_empty() {
            let cause =
                format!("another policy of the same rank would replace {lost} of RoutePolicy {namespace}/{name}");
            return Ok(Some(format!("{cause}; set each field in one policy")));
        }
        options.overlay(winner);
        winner = options;
    }
    Ok(None)
}

/// Returns the fields of a policy that have no effect beside a policy that wins over it.
pub(super) fn lost_fields(options: &Options, winner: &Options) -> Vec<String> {
    lost_options(options, winner)
        .iter()
        .map(|option| option_path(option))
        .collect()
}

/// Returns the lost fields that take part in access control, or that replace a client's headers.
pub(super) fn lost_protections(options: &Options, winner: &Options) -> Vec<String> {
    let protects = |option: &&String| match option_role(option) {
        Some(Role::Restriction | Role::Parameter) => true,
        Some(Role::Switch) => restricts(option, &options.get(option)),
        Some(Role::Limit) => false,
        None => ["request-headers", "remove-request-headers"].contains(&option.as_str()),
    };
    lost_options(options, winner)
        .iter()
        .filter(protects)
        .map(|option| option_path(option))
        .collect()
}

fn lost_options(options: &Options, winner: &Options) -> Vec<String> {
    let families = CheckFamily::from_options(winner);
    let conflicts = options.conflicts(winner);
    let mut lost = options.differences(winner);
    lost.retain(|option| {
        (conflicts.contains(option) && !is_cumulative(option)) || CheckFamily::includes(&families, option)
    });
    lost
}

/// Applies the options of a parent's policies, except its access control. Returns the names of the options of `inner`
/// that the parent has overridden.
pub(crate) fn inherit(inner: &mut ParsedPolicy, outer: &ParsedPolicy) -> Vec<String> {
    let mut defaults = outer.clone();
    defaults.options.retain(|name| option_role(name).is_none());
    let directives = [&outer.resolved.directives, &inner.resolved.directives].map(Option::as_deref);
    let directives = directives.into_iter().flatten().collect::<Vec<_>>().join("\n");

    let is_enforced = outer.enforced.is_some();
    let mut lost = Vec::new();
    if is_enforced {
        lost = remove_companions(&mut inner.options, &defaults.options);
    }
    for option in inner
        .options
        .conflicts(&defaults.options)
        .iter()
        .filter_map(|name| OptionName::find(name))
    {
        if option.inheritance() == Inheritance::Appended {
            inner.options.append(option.as_str(), &defaults.options);
        } else if outer_wins(option, &inner.options, &defaults.options)
            || (is_enforced && option.inheritance() == Inheritance::Replaceable)
        {
            inner.options.retain(|name| name != option.as_str());
            lost.push(option.as_str().to_owned());
        }
    }

    defaults.resolved.auth = None;
    defaults.resolved.services.auth = None;
    defaults.resolved.checks = std::mem::take(&mut inner.resolved.checks);
    take_references(&mut defaults, inner);
    defaults.resolved.directives = Some(directives).filter(|text| !text.is_empty());
    inner.resolved = defaults.resolved;
    let own = std::mem::replace(&mut inner.options, defaults.options);
    inner.options.overlay(own);
    lost
}

/// Removes the options that would change the meaning of enforced ones, and returns their names.
fn remove_companions(inner: &mut Options, enforced: &Options) -> Vec<String> {
    let decided = enforced.names();
    let mut lost = inner.differences(enforced);
    lost.retain(|name| {
        let group = ENFORCED_TOGETHER.iter().find(|start| name.starts_with(*start));
        group.is_some_and(|start| decided.iter().any(|name| name.starts_with(start)))
    });

    inner.retain(|name| !lost.iter().any(|lost| lost == name));
    lost
}

/// Returns whether the outer value applies for an option that both objects set.
fn outer_wins(option: OptionName, inner: &Options, outer: &Options) -> bool {
    let name = option.as_str();
    match option.inheritance() {
        Inheritance::Smallest => size_limit(outer.get(name).as_u64()) < size_limit(inner.get(name).as_u64()),
        Inheritance::OuterUnlessNeutral => !option.neutral().matches(&outer.get(name)),
        Inheritance::OuterIfTrue(switch) => outer.get(switch.as_str()) == true,
        Inheritance::Replaceable | Inheritance::Cumulative | Inheritance::Accompanies(_) | Inheritance::Appended => {
            false
        }
    }
}

/// Returns a size limit for comparison, with 0 and `None` as the largest value.
fn size_limit(size: Option<u64>) -> u64 {
    positive(size).unwrap_or(u64::MAX)
}

/// Moves the resolved references of the options that `later` sets into `earlier`.
fn take_references(earlier: &mut ParsedPolicy, later: &mut ParsedPolicy) {
    let to = &mut earlier.resolved;
    let from = &mut later.resolved;
    let options = &later.options;
    if options.auth_url.is_some() {
        to.auth = from.auth.take();
        to.services.auth = from.services.auth.take();
    }
    if options.mirror_url.is_some() {
        to.mirror = from.mirror.take();
        to.services.mirror = from.services.mirror.take();
    }
    if options.fallback_service.is_some() {
        to.fallback = from.fallback.take();
        to.services.fallback = from.services.fallback.take();
    }
    if options.backend_snippet.is_some() {
        to.directives = from.directives.take();
    }
}
