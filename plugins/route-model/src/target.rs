//! A backend with its filters and policy, and its text `BACKEND|ROUTE|name=value&…`.

use serde::{Deserialize, Serialize};

use crate::{Filters, Policy, policy::is_default, text};

/// The backend that responds with 403.
pub const CLOSED_BACKEND: &str = "haptic-closed";

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Target {
    pub backend: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<u64>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub filters: Filters,
    #[serde(default, skip_serializing_if = "is_default")]
    pub policy: Policy,
    /// Whether access is restricted by something other than the policy, such as a rule in the backend.
    #[serde(default, skip_serializing_if = "is_default")]
    pub guard: bool,
}

impl Target {
    pub const MAX_WEIGHT: u64 = 1_000_000;
    /// The size limit for the targets of a route. A runtime command must fit into one of HAProxy's buffers.
    pub const MAX_BYTES: usize = 15_000;
    /// The size limit for targets whose map line also holds tests and other routes.
    pub const MAX_SHARED_BYTES: usize = 12_000;

    pub fn new(backend: &str) -> Self {
        Self { backend: backend.to_owned(), ..Self::default() }
    }

    /// Returns an error unless the maps can hold the targets of the route `name`.
    pub fn check_sizes(targets: &[Self], name: &str) -> Result<(), String> {
        if targets.iter().map(|it| it.encode(name).len()).sum::<usize>() > Self::MAX_SHARED_BYTES {
            return Err("its backends and filters exceed 12,000 bytes; shorten the filters".to_owned());
        }
        Ok(())
    }

    pub fn restricts_access(&self) -> bool {
        self.guard || self.policy.restricts_access()
    }

    /// Returns the target's text. `route` is the name of its route in logs.
    pub fn encode(&self, route: &str) -> String {
        let mut parameters = self.filters.parameters();
        if !self.policy.is_empty() {
            let json = serde_json::json!(self.policy).to_string();
            parameters.push(("policy", text::encode(&json, "{}[]:,\"/$()=?")));
        }
        if self.restricts_access() {
            parameters.push(("guard", "1".to_owned()));
        }
        let mut encoded = format!("{}|{}", text::encode(&self.backend, ":"), text::encode(route, "/"));
        for (index, (name, value)) in parameters.iter().enumerate() {
            encoded.extend([if index == 0 { "|" } else { "&" }, name, "=", value]);
        }
        encoded
    }

    /// Returns the target and the name of its route, or `None` if the text has an unknown or invalid field.
    pub fn decode(encoded: &str) -> Option<(Self, String)> {
        let mut parts = encoded.splitn(3, '|');
        let mut target = Self::new(&text::decode(parts.next()?)?);
        let route = text::decode(parts.next().unwrap_or_default())?;
        for parameter in parts.flat_map(|parameters| parameters.split('&')) {
            match parameter.split_once('=')? {
                ("policy", json) => target.policy = serde_json::from_str(&text::decode(json)?).ok()?,
                ("guard", "1") => target.guard = true,
                (name, value) => target.filters.set_parameter(name, value)?,
            }
        }
        target.guard &= !target.policy.restricts_access();
        Some((target, route))
    }

    pub(crate) fn backends(&self) -> impl Iterator<Item = &str> {
        let mirrors = self.filters.mirror.iter().flatten().filter_map(|mirror| Some(mirror.split_once(':')?.1));
        [self.backend.as_str()].into_iter().chain(mirrors).chain(self.policy.backends())
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        if let Some(name) = self.backends().find(|name| !text::is_word(name, 1..=usize::MAX, "._:-")) {
            return Err(format!("`{name}` is not the name of a backend"));
        }
        if self.weight.is_some_and(|weight| !(1..=Self::MAX_WEIGHT).contains(&weight)) {
            return Err(format!("a weight must be a number from 1 to {}", Self::MAX_WEIGHT));
        }
        if self.filters.plain.is_some() && !self.policy.is_empty() {
            return Err("the filter `plain` would skip the policy".to_owned());
        }
        self.filters.validate().and_then(|()| self.policy.validate())
    }
}
