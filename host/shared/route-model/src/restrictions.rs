//! Compares the access control of a path pattern with that of a prefix which it names.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    AccessControl, Target,
    policy::{Condition, is_default},
    text,
};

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
    pub fn from_target(target: &Target) -> Self {
        let policy = &target.policy;
        let levels = policy.guards.iter().cloned().chain([policy.clone().into()]);
        let mut all: Vec<_> = levels.flat_map(|level| level_restrictions(&level)).collect();
        all.extend(
            [&policy.server, &policy.location]
                .into_iter()
                .filter(|block| !is_default(*block))
                .map(|block| json!(block)),
        );
        if all.is_empty() && target.checks.is_empty() && target.guard {
            all.push(json!(target.backend));
        }
        all.extend(
            target
                .checks
                .iter()
                .filter(|check| check.name != "rate-limit")
                .map(|check| json!(check.id)),
        );
        Self(
            all.iter()
                .map(|restriction| text::digest(&restriction.to_string(), 16))
                .collect(),
        )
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

impl AccessControl {
    /// Returns whether each field with which `other` can deny a client has the same value here.
    pub fn has_conditions_of(&self, other: &Self) -> bool {
        other
            .conditions()
            .all(|wanted| self.conditions().any(|own| own == wanted))
    }
}

fn level_restrictions(access: &AccessControl) -> Vec<Value> {
    let mut alternatives = Vec::new();
    let mut required = Vec::new();
    for (condition, field, value) in access.conditions() {
        let value = if field == "addresses" {
            json!([value, access.address_header, access.trusted_proxies])
        } else {
            value
        };
        if condition == Condition::Alternative {
            &mut alternatives
        } else {
            &mut required
        }
        .push(value);
    }
    if access.satisfy_any && alternatives.len() > 1 {
        alternatives = vec![alternatives.into()];
    }
    [alternatives, required].concat()
}
