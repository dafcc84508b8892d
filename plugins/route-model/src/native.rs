//! The parameter `native`, with which HAProxy's rules apply a common policy without Lua.
//!
//! The policy stays in the target. A worker without these rules, and a request that they do not cover, use the scripts.

mod addresses;
mod cors;
mod patterns;
mod redirects;
mod rewrites;
#[cfg(test)]
mod tests;

pub(crate) use patterns::SimplePattern;

use crate::{Canary, Filters, Guard, Lookup, Match, Policy, Rule, Target, text};

/// The parameters that only repeat other parts of a target.
pub const DERIVED_PARAMETERS: [&str; 2] = ["native", "claims"];
/// The range of the random number that selects a canary.
const DRAWS: u128 = 1_000_000_000;

type Fields = Vec<(&'static str, String)>;

/// Returns the value of the parameter, or `None` if the target needs a script or has nothing to gain.
pub(crate) fn encode(target: &Target, matching: &Match, lookup: &Lookup) -> Option<String> {
    let Target { filters, policy, .. } = target;
    // A mirror reads the loop guards that the policy's script sets.
    if target.stored.is_some() || !target.checks.is_empty() || filters.mirror.is_some() || target.needs_levels() {
        return None;
    }
    let (addresses, mut fields) =
        if policy.is_empty() { (None, Fields::new()) } else { of_policy(target, matching, lookup)? };
    let mut rest = filters.clone();
    if policy.canary.is_none()
        && fields.is_empty()
        && let Some(rewrite) = rewrites::take_filters(&mut rest, lookup)
    {
        fields.extend([("rewrite", rewrite), ("filter", "1".to_owned())]);
    }
    fields.extend(cors::take_filters(&mut rest));
    if policy.is_empty() && fields.is_empty() {
        return None;
    }
    let has = |name| fields.iter().any(|(field, _)| *field == name);
    let schemes = if rest == Filters::default() { Some("any") } else { rest.shortcut() };
    let direct = schemes.filter(|_| !has("status") || has("root"));
    if direct.is_none() && policy.is_empty() && !has("origins") {
        return None;
    }
    let fields = direct.map(|schemes| ("direct", schemes.to_owned())).into_iter().chain(fields);
    Some(fields.fold(addresses.unwrap_or("-".to_owned()), |all, (name, value)| format!("{all}+{name}={value}")))
}

/// Returns the address list and the other fields, if they cover the whole policy.
fn of_policy(target: &Target, matching: &Match, lookup: &Lookup) -> Option<(Option<String>, Fields)> {
    let mut rest = target.policy.clone();
    let Policy { guards, addresses, rules, pattern, replace_path, replace_once, canary, .. } = &mut rest;
    let mut lists = vec![std::mem::take(addresses)];
    lists.extend(guards.iter_mut().map(|guard| std::mem::take(&mut guard.addresses)));
    lists.retain(|list| !list.is_empty());
    guards.retain(|guard| *guard != Guard::default());
    (*rules, *pattern, *replace_path, *replace_once, *canary) = Default::default();
    let policy = &target.policy;
    let has_other_pattern = policy.pattern.as_ref().is_some_and(|it| !patterns::always_matches(it, matching, lookup));
    if rest != Policy::default() || lists.len() > 1 || has_other_pattern {
        return None;
    }

    let (mut fields, mut rules) = (Fields::new(), &policy.rules[..]);
    if let [first @ (Rule::Return { .. } | Rule::If { .. }), others @ ..] = rules {
        // With guards, the script redirects only after them.
        fields.extend(redirects::encode(first, &target.filters).filter(|_| policy.guards.is_empty())?);
        rules = others;
    }
    let rewrite = match (rules, &policy.replace_path[..]) {
        // The rules test that a path needs no decoding only if they rewrite it.
        ([], []) => (policy.pattern.is_some() || !fields.is_empty()).then(rewrites::identity),
        ([rule], []) => Some(rewrites::of_rule(rule, policy, matching)?),
        ([], _) => Some(rewrites::of_replacements(policy, matching, lookup)?),
        _ => return None,
    };
    fields.extend(rewrite.map(|rewrite| ("rewrite", rewrite)));
    if let Some(canary) = &policy.canary {
        fields.extend(of_canary(canary)?);
    }
    Some((lists.first().map_or(Some(None), |list| addresses::encode(list).map(Some))?, fields))
}

fn of_canary(canary: &Canary) -> Option<Fields> {
    let share = (u128::from(canary.weight) * DRAWS).checked_div(canary.total.into())?.min(DRAWS);
    let fields = vec![("share", share.to_string()), ("canary", text::encode(&canary.backend, ":"))];
    (canary.header.is_none() && canary.cookie.is_none()).then_some(fields)
}

/// Returns bytes as HAProxy's converter `hex` does.
fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| &percent_encoding::percent_encode_byte(*byte)[1..]).collect()
}
