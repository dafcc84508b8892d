//! The precedence among policies. docs/route-policies.md states it.

use serde_json::Value;
use translation::{
    Result, Translation, distinct, parse,
    policies::{Attached, Level, MAX_POLICIES},
};

use super::Reading;
use crate::{
    annotations::fields::{PREFIX, path_of},
    checks::Family,
    options::{OptionMap, Role},
};

/// The option that every policy of an object adds to.
pub(super) const CUMULATIVE: &str = "deny-list";

/// The policies of one object, as one.
#[derive(Default)]
pub(super) struct Merged {
    pub(super) reading: Reading,
    /// Why the routes are closed, if a policy has an invalid restriction.
    pub(super) invalid: Option<String>,
    /// The same for a restriction whose reference has no result.
    pub(super) unresolved: Option<String>,
}

// === impl Reading ===

impl Reading {
    /// Returns whether the policy's routes must not be served without it.
    pub(super) fn protects(&self) -> bool {
        self.is_closed || self.restricts()
    }
}

// === impl Merged ===

impl Merged {
    pub(super) fn of(translation: &mut Translation, level: &Level) -> Result<Self> {
        let (Level { namespace, scopes, misplaced }, mut merged) = (level, Self::default());
        if scopes.iter().any(|names| names.len() > MAX_POLICIES) || misplaced.len() > MAX_POLICIES {
            merged.invalid = Some(format!("more than {MAX_POLICIES} RoutePolicies have one target; combine them"));
            return Ok(merged);
        }
        for Attached { name, section } in misplaced {
            if Reading::find(translation, namespace, name)?.protects() {
                let cause = format!("restricts access to the section {section}, which does not exist");
                merged.invalid = Some(format!("RoutePolicy {namespace}/{name} {cause}; fix its spec.targetRefs"));
            }
        }
        for name in scopes.iter().flat_map(|names| names.iter().rev()) {
            let reading = Reading::find(translation, namespace, name)?;
            let problem = |cause: &str| format!("RoutePolicy {namespace}/{name} {cause}; see its status");
            merged.invalid = reading.is_closed.then(|| problem("is invalid")).or(merged.invalid);
            merged.unresolved =
                reading.resolved.is_closed.then(|| problem("has an unusable reference")).or(merged.unresolved);
            merged.lay_over(reading)?;
        }
        Ok(merged)
    }

    /// Adds a policy that wins over the earlier ones.
    fn lay_over(&mut self, mut later: Reading) -> Result<()> {
        let own = &mut self.reading;
        if let (Some(first), Some(second)) = (own.options.get(CUMULATIVE), later.options.get_mut(CUMULATIVE)) {
            let networks = distinct([parse::<Vec<String>>(first)?, parse(second)?].concat());
            later.annotations.insert(format!("{PREFIX}{CUMULATIVE}"), networks.join(",").into());
            *second = networks.into();
        }
        // A Secret's users are declared in the format of the policy that names it.
        let format = format!("{PREFIX}basic-auth-format");
        if later.options.contains_key("basic-auth-secret") {
            own.options.remove("basic-auth-format");
            own.annotations.remove(&format);
        } else if own.options.contains_key("basic-auth-secret") {
            later.options.remove("basic-auth-format");
            later.annotations.remove(&format);
        }
        let replaced = Family::all_of(&later.options);
        for given in [&mut own.options, &mut own.annotations] {
            given.retain(|name, _| !Family::includes(&replaced, name));
        }
        own.resolved.checks.retain(|check| !replaced.contains(&check.stage.family()));
        own.resolved.checks.append(&mut later.resolved.checks);
        own.resolved.checks.sort_by_key(|check| check.stage);
        take_references(own, &mut later);
        own.annotations.extend(later.annotations);
        own.options.extend(later.options);
        Ok(())
    }
}

/// Returns the fields of a policy that have no effect beside a policy that wins over it.
pub(super) fn lost_fields(options: &OptionMap, winner: &OptionMap) -> Vec<String> {
    let families = Family::all_of(winner);
    let lost = options.iter().filter(|(option, value)| match winner.get(*option) {
        Some(other) => *option != CUMULATIVE && other != *value,
        None => Family::includes(&families, option),
    });
    lost.map(|(option, _)| path_of(option)).collect()
}

/// Applies the options of a parent's policies, apart from its guard. Returns the options that `inner` has lost.
pub(super) fn inherit(inner: &mut Reading, outer: &Reading) -> Vec<String> {
    let (mut defaults, mut lost) = (outer.clone(), Vec::new());
    defaults.options.retain(|name, _| Role::of(name).is_none());
    let directives = [&outer.resolved.directives, &inner.resolved.directives].map(Option::as_deref);
    let directives = directives.into_iter().flatten().collect::<Vec<_>>().join("\n");
    let redirects = outer.options.get("https-redirect") == Some(&Value::Bool(true));
    for (name, value) in &defaults.options {
        let Some(own) = inner.options.get_mut(name).filter(|own| *own != value) else { continue };
        let wins = match name.as_str() {
            "max-body-size" | "bandwidth-limit" => limit_of(value) < limit_of(own),
            "https-redirect" | "access-log" => value == true,
            "hsts" => value != "false",
            "https-redirect-code" | "https-redirect-port" => redirects,
            _ => false,
        };
        if wins {
            own.clone_from(value);
            lost.push(name.clone());
        } else if let (Some(own), Some(added), true) = (own.as_array_mut(), value.as_array(), is_header_edit(name)) {
            own.extend(added.iter().cloned());
        }
    }
    defaults.resolved.auth = None;
    defaults.resolved.checks = std::mem::take(&mut inner.resolved.checks);
    take_references(&mut defaults, inner);
    defaults.resolved.directives = Some(directives).filter(|text| !text.is_empty());
    inner.resolved = defaults.resolved;
    inner.options = defaults.options.into_iter().chain(std::mem::take(&mut inner.options)).collect();
    lost
}

fn is_header_edit(option: &str) -> bool {
    ["request-headers", "response-headers"].contains(&option.trim_start_matches("remove-"))
}

/// Returns a size, of which 0 is unlimited.
fn limit_of(size: &Value) -> u64 {
    size.as_u64().filter(|bytes| *bytes > 0).unwrap_or(u64::MAX)
}

/// Moves the results of the references that `later` sets.
fn take_references(earlier: &mut Reading, later: &mut Reading) {
    let (to, from, has) = (&mut earlier.resolved, &mut later.resolved, |option| later.options.contains_key(option));
    if has("auth-url") {
        to.auth = from.auth.take();
    }
    if has("mirror-url") {
        to.mirror = from.mirror.take();
    }
    if has("fallback-service") {
        to.fallback = from.fallback.take();
    }
    if has("backend-snippet") {
        to.directives = from.directives.take();
    }
}
