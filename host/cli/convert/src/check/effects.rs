//! Compares what two states of the cluster do with one request.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

/// The result of tracing one request through a render.
pub struct RequestEffects {
    /// The name that the library gives the route.
    pub route: String,
    /// The status of the proxy's own response. `None` if a backend gets the request.
    pub status: Option<u16>,
    /// Whether the route generates the response. `false` for the 503 of a backend without servers.
    pub is_reply: bool,
    /// The value of each compared aspect, such as `decision` or `response timeout`.
    pub details: BTreeMap<String, String>,
}

/// A request whose decision differs.
#[derive(Clone, Serialize)]
pub struct RequestDifference {
    pub request: String,
    /// Each aspect with its two values.
    pub changes: Vec<String>,
}

/// The aspects that show that access control has run.
const ACCESS_CONTROL: [&str; 4] = ["authentication", "checks", "credentials", "firewall"];
const REQUEST_HEADER: &str = "request header ";
const TIMEOUT: &str = "response timeout";

impl RequestEffects {
    pub(super) fn changes(&self, after: &Self) -> Vec<String> {
        let aspects: BTreeSet<_> = self.details.keys().chain(after.details.keys()).collect();
        let change = |aspect: &String| {
            let [old, new] = [self, after].map(|effects| effects.details.get(aspect).map_or("none", String::as_str));
            (old != new).then(|| format!("{aspect}: {old} -> {new}"))
        };
        // If the decision differs, the other differences are its consequences.
        let decision = change(&"decision".to_owned());
        decision.map_or_else(
            || aspects.into_iter().filter_map(change).collect(),
            |decision| vec![decision],
        )
    }

    /// Returns whether the request is denied, or passes only after a check.
    pub(super) fn is_restricted(&self) -> bool {
        self.is_denied() || self.has_access_control()
    }

    pub(super) fn admits_more_than(&self, before: &Self) -> bool {
        if self.status.is_some() {
            return false;
        } else if before.status.is_some() {
            return before.is_restricted();
        }
        let loses_check = ACCESS_CONTROL.iter().any(|aspect| {
            let old = before.steps(aspect);
            let new = self.steps(aspect);
            new.len() < old.len() || old.iter().any(|step| !new.contains(step))
        });
        // A backend behind authentication trusts the headers that the proxy has so far replaced or removed.
        let passes_header = |aspect: &String| aspect.starts_with(REQUEST_HEADER) && !self.details.contains_key(aspect);
        loses_check || (before.has_access_control() && before.details.keys().any(passes_header))
    }

    pub(super) fn rejects_more_than(&self, before: &Self) -> bool {
        before.status.is_none() && matches!(self.status, Some(401..=404 | 444 | 500..))
    }

    /// Removes the timeout that a GRPCRoute has by default. Returns whether it had one.
    pub(super) fn remove_stream_timeout(&mut self, before: &Self) -> bool {
        self.route.starts_with("GRPCRoute/")
            && !before.details.contains_key(TIMEOUT)
            && self.details.remove(TIMEOUT).is_some()
    }

    /// Returns whether the request is denied. A route can also deny it with 404, or by closing the connection.
    fn is_denied(&self) -> bool {
        match self.status {
            Some(400..=403 | 444) => true,
            Some(404 | 405 | 410) => self.is_reply && !self.route.is_empty(),
            _ => false,
        }
    }

    pub(super) fn has_access_control(&self) -> bool {
        ACCESS_CONTROL.iter().any(|aspect| self.details.contains_key(*aspect))
    }

    fn steps(&self, aspect: &str) -> Vec<&str> {
        self.details
            .get(aspect)
            .map_or_else(Vec::new, |all| all.split("; ").collect())
    }
}
