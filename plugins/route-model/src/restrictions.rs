//! Compares the access control of a path pattern with that of a prefix which it names. routing.lua has the same rules.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{Guard, Target, policy::is_default, text};

/// A digest for each condition that a request must meet. Limits are not among them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Restrictions(BTreeSet<String>);

/// The route that gets the requests which both a pattern and a prefix match.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Winner {
    Pattern,
    Prefix,
    /// Each has a restriction that the other lacks.
    Neither,
}

impl Restrictions {
    pub fn of(target: &Target) -> Self {
        let policy = &target.policy;
        let levels = policy.guards.iter().cloned().chain([policy.clone().into()]);
        let mut all: Vec<_> = levels.flat_map(of_level).collect();
        all.extend([&policy.server, &policy.location].into_iter().filter(|it| !is_default(*it)).map(|it| json!(it)));
        if all.is_empty() && target.checks.is_empty() && target.guard {
            all.push(json!(target.backend));
        }
        all.extend(target.checks.iter().filter(|check| check.name != "rate-limit").map(|check| json!(check.id)));
        Self(all.iter().map(|restriction| text::digest(&restriction.to_string(), 16)).collect())
    }

    /// Returns the winner if these are the restrictions of the pattern.
    pub fn against_prefix(&self, prefix: &Self) -> Winner {
        if self.0.is_superset(&prefix.0) {
            Winner::Pattern
        } else if self.0.is_subset(&prefix.0) {
            Winner::Prefix
        } else {
            Winner::Neither
        }
    }
}

fn of_level(
    Guard { addresses, address_header, basic, api_key, auth, certificate, satisfy_any, .. }: Guard,
) -> Vec<Value> {
    let addresses = (!addresses.is_empty()).then_some((addresses, address_header));
    let mut all = vec![json!(addresses), json!(basic), json!(api_key), json!(auth)];
    all.retain(|restriction| !restriction.is_null());
    if satisfy_any && all.len() > 1 {
        all = vec![all.into()];
    }
    all.extend(certificate.map(|certificate| json!(certificate)));
    all
}
