//! The precedence among policies. docs/routing/route-policies.md states it.

use translation::{
    Result, Translation,
    policies::{Attached, Level, MAX_POLICIES},
};

use super::ParsedPolicy;
use crate::{
    alternatives::satisfy::AccessContribution,
    annotations::fields::{PREFIX, option_path},
    checks::CheckFamily,
    options::{HttpsRedirect, Options, extend_list, is_on, option_role, positive},
};

/// The option whose values from all policies of an object are concatenated.
pub(super) const CUMULATIVE: &str = "deny-list";

/// The result of merging all policies of one object.
#[derive(Default)]
pub(super) struct MergedPolicies {
    pub(super) parsed: ParsedPolicy,
    /// Why the routes are closed, if a policy has an invalid restriction.
    pub(super) invalid: Option<String>,
    /// The same for a restriction whose reference has no result.
    pub(super) unresolved: Option<String>,
    /// The access control of each policy. Later ones win.
    pub(super) contributions: Vec<AccessContribution>,
}

// === impl ParsedPolicy ===

impl ParsedPolicy {
    /// Returns whether the policy's routes must not be served without it.
    pub(super) fn protects(&self) -> bool {
        self.is_closed || self.restricts()
    }
}

// === impl MergedPolicies ===

impl MergedPolicies {
    pub(super) fn from_level(translation: &mut Translation, level: &Level) -> Result<Self> {
        let Level { namespace, scopes, misplaced } = level;
        let mut merged = Self::default();
        if scopes.iter().any(|names| names.len() > MAX_POLICIES) || misplaced.len() > MAX_POLICIES {
            merged.invalid = Some(format!("more than {MAX_POLICIES} RoutePolicies have one target; combine them"));
            return Ok(merged);
        }
        for Attached { name, section } in misplaced {
            if ParsedPolicy::find(translation, namespace, name)?.protects() {
                let cause = format!("restricts access to the section {section}, which does not exist");
                merged.invalid = Some(format!("RoutePolicy {namespace}/{name} {cause}; fix its spec.targetRefs"));
            }
        }
        for name in scopes.iter().flat_map(|names| names.iter().rev()) {
            let parsed = ParsedPolicy::find(translation, namespace, name)?;
            let problem = |cause: &str| format!("RoutePolicy {namespace}/{name} {cause}; see its status");
            merged.invalid = parsed.is_closed.then(|| problem("is invalid")).or(merged.invalid);
            merged.unresolved =
                parsed.resolved.is_closed.then(|| problem("has an unusable reference")).or(merged.unresolved);
            merged
                .contributions
                .push(AccessContribution::new(format!("RoutePolicy {namespace}/{name}"), &parsed.options));
            merged.overlay_policy(parsed);
        }
        Ok(merged)
    }

    /// Adds a policy that wins over the earlier ones.
    fn overlay_policy(&mut self, mut later: ParsedPolicy) {
        let own = &mut self.parsed;
        extend_list(own.options.deny_list.as_ref(), &mut later.options.deny_list);
        // A Secret's users are declared in the format of the policy that names it.
        let format = format!("{PREFIX}basic-auth-format");
        if later.options.basic_auth_secret.is_some() {
            own.options.basic_auth_format = None;
            own.annotations.remove(&format);
        } else if own.options.basic_auth_secret.is_some() {
            later.options.basic_auth_format = None;
            later.annotations.remove(&format);
        }
        let replaced = CheckFamily::from_options(&later.options);
        own.options.retain(|name| !CheckFamily::includes(&replaced, name));
        own.annotations.retain(|name, _| !CheckFamily::includes(&replaced, name));
        own.resolved.checks.retain(|check| !replaced.contains(&check.stage.family()));
        own.resolved.checks.append(&mut later.resolved.checks);
        own.resolved.checks.sort_by_key(|check| check.stage);
        take_references(own, &mut later);
        own.annotations.extend(later.annotations);
        own.options.overlay(later.options);
    }
}

/// Returns the fields of a policy that have no effect beside a policy that wins over it.
pub(super) fn lost_fields(options: &Options, winner: &Options) -> Vec<String> {
    let families = CheckFamily::from_options(winner);
    let conflicts = options.conflicts(winner);
    let is_lost = |option: &&String| {
        (conflicts.contains(option) && *option != CUMULATIVE) || CheckFamily::includes(&families, option)
    };
    options.differences(winner).iter().filter(is_lost).map(|option| option_path(option)).collect()
}

/// Applies the options of a parent's policies, except its access control. Returns the names of the options of `inner`
/// that the parent has overridden.
pub(super) fn inherit(inner: &mut ParsedPolicy, outer: &ParsedPolicy) -> Vec<String> {
    let mut defaults = outer.clone();
    defaults.options.retain(|name| option_role(name).is_none());
    let directives = [&outer.resolved.directives, &inner.resolved.directives].map(Option::as_deref);
    let directives = directives.into_iter().flatten().collect::<Vec<_>>().join("\n");
    let own = &mut inner.options;
    let parent = &defaults.options;
    let mut lost = own.conflicts(parent);
    lost.retain(|name| match name.as_str() {
        "max-body-size" => size_limit(parent.max_body_size) < size_limit(own.max_body_size),
        "bandwidth-limit" => size_limit(parent.bandwidth_limit) < size_limit(own.bandwidth_limit),
        "access-log" => is_on(parent.access_log),
        "hsts" => parent.hsts.as_deref() != Some("false"),
        "https-redirect" | "https-redirect-code" | "https-redirect-port" => {
            parent.https_redirect == Some(HttpsRedirect::Always)
        }
        _ => false,
    });
    own.retain(|name| !lost.iter().any(|lost_name| lost_name == name));
    add_edits(own.request_headers.as_mut(), parent.request_headers.as_ref());
    add_edits(own.response_headers.as_mut(), parent.response_headers.as_ref());
    add_edits(own.remove_request_headers.as_mut(), parent.remove_request_headers.as_ref());
    add_edits(own.remove_response_headers.as_mut(), parent.remove_response_headers.as_ref());
    defaults.resolved.auth = None;
    defaults.resolved.checks = std::mem::take(&mut inner.resolved.checks);
    take_references(&mut defaults, inner);
    defaults.resolved.directives = Some(directives).filter(|text| !text.is_empty());
    inner.resolved = defaults.resolved;
    let own = std::mem::replace(&mut inner.options, defaults.options);
    inner.options.overlay(own);
    lost
}

/// Appends a parent's header edits, so that they win.
fn add_edits<T: Clone + PartialEq>(own: Option<&mut Vec<T>>, parent: Option<&Vec<T>>) {
    if let Some((own, parent)) = own.zip(parent).filter(|(own, parent)| **own != **parent) {
        own.extend_from_slice(parent);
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
    }
    if options.mirror_url.is_some() {
        to.mirror = from.mirror.take();
    }
    if options.fallback_service.is_some() {
        to.fallback = from.fallback.take();
    }
    if options.backend_snippet.is_some() {
        to.directives = from.directives.take();
    }
}
