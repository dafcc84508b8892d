//! The checks that the request host runs for a target, and their parameters in its text.
//!
//! | Parameter | Value |
//! |---|---|
//! | `checks` | The IDs, in their order |
//! | `checks_body` | 1 if any check reads the body |
//! | `checks_optional` | 1 if all checks may fail |
//! | `checks_after` | The level of the first check. Only a target with a `policy` has it. |
//! | `check_headers` | The claim headers, if the target has a `policy`. The engine removes them first. |
//! | `check_names` | The kind of each check, for `haptic explain` |
//! | `firewall` | The firewall's applications |

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Target, policy::is_default, text};

/// A check that the macro `declare_check` has declared, or the application of a firewall.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Check {
    pub id: String,
    /// `jwt`, `oidc`, `jwt-or-oidc`, `rate-limit`, `plugin:NAME` or `firewall`.
    pub name: String,
    #[serde(default, skip_serializing_if = "is_default")]
    pub reads_body: bool,
    /// The number of body bytes that it reads.
    #[serde(default, skip_serializing_if = "is_default")]
    pub body_bytes: u64,
    /// Whether it accepts a body longer than `body_bytes`, and then reads only its start.
    #[serde(default, skip_serializing_if = "is_default")]
    pub accepts_partial_body: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub sees_responses: bool,
    /// Whether a request continues if the check has no decision.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_optional: bool,
    /// The request headers that carry the identity which it verifies.
    #[serde(default, skip_serializing_if = "is_default")]
    pub headers: Vec<String>,
}

/// Returns the parameters that describe some checks.
pub(crate) fn parameters(checks: &[Check]) -> Vec<(&'static str, String)> {
    let (firewalls, checks): (Vec<_>, Vec<_>) = checks.iter().partition(|check| check.is_firewall());
    let applications: BTreeSet<_> = firewalls.into_iter().map(|check| check.id.as_str()).collect();
    let firewall = (!applications.is_empty()).then(|| (Check::FIREWALL, Vec::from_iter(applications).join(",")));
    if checks.is_empty() {
        return firewall.into_iter().collect();
    }
    let list = |field: fn(&Check) -> &str| {
        checks
            .iter()
            .map(|check| text::encode(field(check), ":"))
            .collect::<Vec<_>>()
            .join(",")
    };
    let names = checks.iter().flat_map(|check| &check.headers);
    let headers: BTreeSet<_> = names.map(|name| text::encode(&name.to_ascii_lowercase(), "")).collect();
    let numbers = |field: fn(&Check) -> u64| {
        let items: Vec<_> = checks.iter().map(|check| field(check).to_string()).collect();
        checks.iter().any(|check| field(check) > 0).then(|| items.join(","))
    };
    let all = [
        ("checks", Some(list(|check| &check.id))),
        (
            "checks_body",
            checks.iter().any(|check| check.reads_body).then(|| "1".to_owned()),
        ),
        (
            "checks_optional",
            checks.iter().all(|check| check.is_optional).then(|| "1".to_owned()),
        ),
        (
            "check_headers",
            (!headers.is_empty()).then(|| Vec::from_iter(headers).join(",")),
        ),
        ("check_names", Some(list(|check| &check.name))),
        ("check_bytes", numbers(|check| check.body_bytes)),
        ("check_partial", numbers(|check| check.accepts_partial_body.into())),
        ("check_responses", numbers(|check| check.sees_responses.into())),
    ];
    all.into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .chain(firewall)
        .collect()
}

// === impl Check ===

impl Check {
    pub const FIREWALL: &str = "firewall";

    /// Returns whether an external firewall agent runs this check instead of the request host.
    pub fn is_firewall(&self) -> bool {
        self.name == Self::FIREWALL
    }

    /// Returns whether it keeps a session in cookies.
    pub fn is_login(&self) -> bool {
        matches!(self.name.as_str(), "oidc" | "jwt-or-oidc")
    }
}

// === impl Target ===

impl Target {
    /// Sets the filter `plain` if nothing but its filters applies to the target, and removes it otherwise.
    pub fn update_shortcut(&mut self) {
        let may_skip = !self.has_policy() && self.checks.is_empty();
        self.filters.plain = self.filters.shortcut().filter(|_| may_skip).map(str::to_owned);
    }

    /// Returns the level of the first check. The items of `guards` count from 1, and the route is the last level.
    pub fn check_level(&self) -> usize {
        self.checks_after.unwrap_or(self.policy.guards.len() + 1)
    }

    pub(crate) fn check_parameters(&self) -> Vec<(&'static str, String)> {
        let mut all = parameters(&self.checks);
        if !self.has_policy() {
            // Without a policy, nothing reads these headers before the checks or copies them afterwards.
            all.retain(|(name, _)| *name != "check_headers");
        } else if let Some(position) = all.iter().position(|(name, _)| name.starts_with("check_")) {
            all.insert(position, ("checks_after", self.check_level().to_string()));
        }
        all
    }

    /// Reads a parameter. A flag that starts with `checks_` does not record which check has it, so all of them get it.
    pub(crate) fn set_check_parameter(&mut self, name: &str, value: &str) -> Option<()> {
        let items = value.split(',').map(text::decode).collect::<Option<Vec<_>>>()?;
        match name {
            "checks" => self.checks = items.into_iter().map(|id| Check { id, ..Check::default() }).collect(),
            "checks_body" => self.checks.iter_mut().for_each(|check| check.reads_body = true),
            "checks_optional" => self.checks.iter_mut().for_each(|check| check.is_optional = true),
            "checks_after" => self.checks_after = Some(value.parse().ok()?),
            "check_headers" => self.checks.first_mut()?.headers = items,
            "check_names" => self
                .checks
                .iter_mut()
                .zip(items)
                .for_each(|(check, name)| check.name = name),
            "check_bytes" | "check_partial" | "check_responses" => {
                for (check, item) in self.checks.iter_mut().zip(items) {
                    match name {
                        "check_bytes" => check.body_bytes = item.parse().ok()?,
                        "check_partial" => check.accepts_partial_body = item == "1",
                        _ => check.sees_responses = item == "1",
                    }
                }
            }
            Check::FIREWALL => {
                self.checks.extend(items.into_iter().map(|id| Check {
                    id,
                    name: name.to_owned(),
                    ..Check::default()
                }));
            }
            _ => return None,
        }
        Some(())
    }

    pub(crate) fn validate_checks(&self) -> Result<(), String> {
        let is_valid =
            |check: &Check| text::is_lower_word(&check.id, if check.is_firewall() { 1..=63 } else { 16..=16 }, "_-");
        if let Some(check) = self.checks.iter().find(|check| !is_valid(check)) {
            return Err(format!("`{}` is not the ID of a check", check.id));
        }
        if !(1..=self.policy.guards.len() + 1).contains(&self.check_level()) {
            return Err("`checks_after` must be the number of a guard".to_owned());
        }
        if self.filters.plain.is_some() && !self.checks.is_empty() {
            return Err("the filter `plain` would skip the checks".to_owned());
        }
        Ok(())
    }
}
