//! The objects that enclose a route, such as its Gateway. Their policies run before the route's.
//! docs/routing/route-policies.md states the order.
//!
//! Each such object is a *level*, and has one of the policy's first `guards`. The parameter `levels` is omitted if the
//! order cannot affect the result, as for a Gateway's address list or JWT around a plain route. The target's other
//! parameters include what all levels contribute, so a script that does not know levels still enforces all access
//! control and every check.

use serde::{Deserialize, Serialize};

use crate::{AccessControl, Check, Filters, Header, Policy, Target, checks, policy::is_default};

/// What the policy of one object around a route does to a request.
#[derive(Clone, Debug, Default)]
pub struct OuterPolicy {
    pub access: AccessControl,
    pub checks: Vec<Check>,
    /// The filters for its own responses.
    pub filters: Filters,
    /// Its header edits. An empty value removes a header.
    pub request: Vec<Header>,
    pub response: Vec<Header>,
    /// Whether the nginx snippets in the target's policy belong to this object instead of the route.
    pub has_blocks: bool,
    /// The headers that are copied from the default authentication service up to this level. It is set only if objects
    /// add names to that list.
    pub copy: Option<Vec<String>>,
}

/// An item of the parameter `levels`: the rest of the [`OuterPolicy`] at the same position in `guards`.
///
/// The target's own filters, policy and checks include those of all levels.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Level {
    #[serde(skip_serializing_if = "is_default")]
    filters: String,
    #[serde(skip_serializing_if = "is_default")]
    checks: String,
    #[serde(skip_serializing_if = "is_default")]
    pub request: Vec<Header>,
    #[serde(skip_serializing_if = "is_default")]
    pub response: Vec<Header>,
    #[serde(skip_serializing_if = "is_default")]
    pub has_blocks: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub copy: Option<Vec<String>>,
}

fn join(parameters: impl IntoIterator<Item = (&'static str, String)>) -> String {
    parameters
        .into_iter()
        .map(|(name, value)| [name, "=", &value].concat())
        .collect::<Vec<_>>()
        .join("&")
}

/// Returns the filters that respond to a request before a policy, or that edit the responses of one.
fn early_filters(filters: &Filters) -> String {
    let starts = ["body", "hsts", "https", "cors", "response_"];
    join(
        filters
            .parameters()
            .into_iter()
            .filter(|(name, _)| starts.iter().any(|start| name.starts_with(start))),
    )
}

// === impl OuterPolicy ===

impl OuterPolicy {
    /// Returns whether it can deny a client.
    pub fn has_access_control(&self) -> bool {
        self.access != AccessControl::default() || !self.checks.is_empty() || self.has_blocks
    }

    /// Returns whether it may ask for credentials, which a CORS preflight lacks.
    pub fn has_login(&self) -> bool {
        let AccessControl {
            basic, api_key, auth, ..
        } = &self.access;
        basic.is_some()
            || api_key.is_some()
            || auth.is_some()
            || self
                .checks
                .iter()
                .any(|check| !check.is_firewall() && check.name != "rate-limit")
    }

    /// Returns whether it needs its own level, because the options of inner objects could otherwise run before it, or
    /// read what it removes.
    fn needs_level(&self) -> bool {
        self.has_access_control()
            || self.copy.is_some()
            || self.filters.body.is_some()
            || self.filters.https.is_some_and(|status| status > 0)
            || !(self.request.is_empty() && self.response.is_empty())
    }
}

// === impl Level ===

impl Level {
    /// Returns a target with the level's own filters and checks, or `None` if one of them is unknown or invalid.
    pub fn decode(&self) -> Option<Target> {
        Target::decode_parameters([&*self.filters, &self.checks].join("&").trim_matches('&'))
    }

    /// Returns the number of its checks that the request host runs.
    pub fn check_count(&self) -> usize {
        self.checks
            .strip_prefix("checks=")
            .and_then(|rest| rest.split('&').next())
            .map_or(0, |checks| checks.split(',').count())
    }

    /// Returns whether every header in `edited` is also in `own`, a level's list of edits.
    fn covers(own: &[Header], edited: impl IntoIterator<Item = impl AsRef<str>>) -> bool {
        let folded = |name: &str| name.to_ascii_lowercase().replace('_', "-");
        let own: Vec<_> = own.iter().map(|[name, _]| folded(name)).collect();
        edited.into_iter().all(|name| own.contains(&folded(name.as_ref())))
    }
}

// === impl Target ===

impl Target {
    /// Adds the policies of the objects around the route, the outermost first. Each gets an item in `guards`, even an
    /// empty one.
    pub fn enclose(&mut self, policies: &[OuterPolicy]) {
        let mut checks = Vec::new();
        for outer in policies.iter().filter(|outer| outer.needs_level()) {
            self.policy.guards.push(outer.access.clone());
            if !outer.checks.iter().all(Check::is_firewall) {
                self.checks_after.get_or_insert(self.policy.guards.len());
            }
            checks.extend(outer.checks.iter().cloned());
            self.levels.push(Level {
                filters: early_filters(&outer.filters),
                checks: join(checks::parameters(&outer.checks)),
                request: outer.request.clone(),
                response: outer.response.clone(),
                has_blocks: outer.has_blocks,
                copy: outer.copy.clone(),
            });
        }
        self.checks.splice(..0, checks);
        self.update_shortcut();
    }

    /// Returns whether the target has the parameter `policy`.
    pub(crate) fn has_policy(&self) -> bool {
        !self.policy.is_empty() || self.needs_levels()
    }

    /// Returns whether the result could differ if the levels did not run one by one. If not, they are omitted.
    pub(crate) fn needs_levels(&self) -> bool {
        let ([level], [access]) = (&self.levels[..], &self.policy.guards[..]) else {
            return !self.levels.is_empty();
        };
        let Filters {
            request_add,
            request_remove,
            response_add,
            response_remove,
            ..
        } = &self.filters;
        let [request, response] =
            [(request_add, request_remove), (response_add, response_remove)].map(|(add, remove)| {
                let added = add.iter().flat_map(|headers| &headers.0).map(|[name, _]| name);
                added.chain(remove.iter().flat_map(|names| &names.0))
            });
        let mut filters = self.filters.clone();
        if Level::covers(&level.response, response) {
            filters.response_add = None;
            filters.response_remove = None;
        }
        let has_checks = !self.checks.is_empty();
        let may_respond = *access != AccessControl::default() || has_checks || !level.filters.is_empty();
        if level.checks != join(checks::parameters(&self.checks))
            || (may_respond && level.filters != early_filters(&filters))
            || (has_checks && !Level::covers(&level.request, request))
            || level.has_blocks
            || access.auth.is_some()
        {
            return true;
        }
        let only_lists_addresses = *access
            == AccessControl {
                addresses: access.addresses.clone(),
                ..AccessControl::default()
            };
        let edits = has_checks || !level.request.is_empty() || !level.response.is_empty();
        let route_has_policy = !Policy {
            guards: Vec::new(),
            ..self.policy.clone()
        }
        .is_empty();
        route_has_policy && (edits || !only_lists_addresses)
    }
}
