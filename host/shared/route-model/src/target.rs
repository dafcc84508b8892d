//! A backend with its filters and policy, and its text `BACKEND|ROUTE|name=value&…`.
//!
//! The parameters are the filters, the checks, `policy` with its JSON, `levels`, and `guard=1`. The last marks a target
//! with access control, which also applies to the other spellings of its path. The frontend applies the filters, so
//! routes with different filters share a backend. For `timeout`, it must include the snippet `routing-backend`.

use serde::{Deserialize, Serialize};

use crate::{Check, Filters, Fragments, Level, Limits, ListedFacts, Policy, TargetText, policy::is_default, text};

/// The backend that responds with 403.
pub const CLOSED_BACKEND: &str = "haptic-closed";
/// The name that no backend has, so that HAProxy closes a TCP or TLS connection.
pub const REJECTING_BACKEND: &str = "none";
/// The backend that responds with 404.
pub const DEFAULT_BACKEND: &str = "haptic-default";
/// The backend of an entry that passes its requests from the Ingresses to a shared Gateway. The name of its route is
/// `NAMESPACE/GATEWAY-NAMESPACE_GATEWAY-NAME_KIND_NAME`.
pub const MOVED_BACKEND: &str = "haptic-moved";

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
    /// The checks of the request host, the outermost first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub checks: Vec<Check>,
    /// The number of the item of `guards` that the first check belongs to. `None` if it belongs to the route itself.
    #[serde(default, skip_serializing_if = "is_default")]
    pub checks_after: Option<usize>,
    /// The filters, checks and header edits of the enclosing objects. Each belongs to the item of `guards` at the same
    /// position.
    #[serde(default, skip_serializing_if = "is_default")]
    pub levels: Vec<Level>,
    /// Whether access is restricted by something other than the policy, such as a rule in the backend.
    #[serde(default, skip_serializing_if = "is_default")]
    pub guard: bool,
    /// Further filters and the policy, after [`Self::store_large`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored: Option<StoredSettings>,
    /// Set if a validator reads the route list. It is no part of the target's text.
    #[serde(skip)]
    pub listed: Option<Box<ListedFacts>>,
}

/// Valid filters and a policy whose long values are fragments.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredSettings {
    parameters: Vec<String>,
    backends: Vec<String>,
    needs_policy_rules: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    has_limits: bool,
}

impl Target {
    pub const MAX_WEIGHT: u64 = 1_000_000;
    /// The size limit for the targets of a route without a listener. A runtime command must fit into a buffer.
    pub const MAX_BYTES: usize = 15_000;
    /// The size of a rule's targets above which [`Self::store_large`] stores them.
    const MAX_PASSED_BYTES: usize = 12_000;
    /// The size limit for one target on a listener. A variable must fit into a buffer with the least `max_header_bytes`.
    const MAX_STORED_BYTES: usize = 30_000;
    /// The part of a buffer that the library `base` reserves for edits.
    const MAX_ADDED_BYTES: usize = 16_384;

    pub fn new(backend: &str) -> Self {
        Self {
            backend: backend.to_owned(),
            ..Self::default()
        }
    }

    /// Returns an error unless HAProxy's buffers can hold each target of the route `name`, which has a listener.
    pub fn check_sizes(targets: &[Self], name: &str) -> Result<(), String> {
        targets.iter().try_for_each(|target| target.check_size(name))
    }

    /// Moves the settings of large targets into fragments, which the caller must add to `routes.map`. This saves
    /// passing them to `declare_route` for each match. Invalid targets stay as they are, so that it rejects them.
    pub fn store_large(targets: &mut [Self]) -> Fragments {
        let mut fragments = Fragments::default();
        let remaining = |room: usize, target: &Self| room.checked_sub(target.encode("").len());
        if targets.iter().try_fold(Self::MAX_PASSED_BYTES, remaining).is_some() {
            return fragments;
        }
        for target in targets
            .iter_mut()
            .filter(|target| target.validate().and_then(|()| target.check_size("")).is_ok())
        {
            // These depend on the match.
            let prefix = target.filters.prefix.take();
            let cut = target.filters.cut.take();
            let stored = StoredSettings {
                parameters: target.parameters(&mut |value| fragments.shorten(value)),
                backends: target.backends().skip(1).map(str::to_owned).collect(),
                needs_policy_rules: target.needs_policy_rules(),
                has_limits: target.has_limits(),
            };
            target.guard = target.restricts_access();
            target.stored = Some(stored);
            target.filters = Filters {
                prefix,
                cut,
                ..Filters::default()
            };
            target.policy = Policy::default();
            target.checks = Vec::new();
            target.checks_after = None;
            target.levels = Vec::new();
        }
        fragments
    }

    pub fn restricts_access(&self) -> bool {
        self.guard || !self.checks.is_empty() || self.policy.restricts_access()
    }

    /// Returns whether it limits a client's requests or the size of their bodies.
    pub fn has_limits(&self) -> bool {
        self.stored.as_ref().is_some_and(|stored| stored.has_limits)
            || self.body_limit().is_some()
            || self.client_limits().next().is_some()
    }

    /// Returns whether a request that passes this target's limits would pass those of `other` too.
    pub fn has_limits_of(&self, other: &Self) -> bool {
        let max_bytes = |target: &Self| target.body_limit().unwrap_or(u64::MAX);
        let is_own = |limits| self.client_limits().any(|own| own == limits);
        max_bytes(self) <= max_bytes(other) && other.client_limits().all(is_own)
    }

    fn body_limit(&self) -> Option<u64> {
        self.filters.body.filter(|bytes| *bytes > 0)
    }

    fn client_limits(&self) -> impl Iterator<Item = &Limits> {
        let outer = self.policy.guards.iter().flat_map(|access| &access.limits);
        outer.chain(&self.policy.limits)
    }

    /// Returns the target's text. `route` is the name of its route in logs.
    pub fn encode(&self, route: &str) -> String {
        self.encode_with(route, &mut |value| value)
    }

    /// Returns the target's text, with each value of a parameter replaced by the result of `shorten`.
    pub(crate) fn encode_with(&self, route: &str, shorten: &mut dyn FnMut(String) -> String) -> String {
        let mut parameters = self.parameters(shorten);
        if self.restricts_access() {
            parameters.push("guard=1".to_owned());
        }
        let mut encoded = format!("{}|{}", text::encode(&self.backend, ":"), text::encode(route, "/"));
        for (index, parameter) in parameters.iter().enumerate() {
            encoded.extend([if index == 0 { "|" } else { "&" }, parameter]);
        }
        encoded
    }

    fn parameters(&self, shorten: &mut dyn FnMut(String) -> String) -> Vec<String> {
        let mut parameters = self.filters.parameters();
        parameters.extend(self.check_parameters());
        let encode = |json: serde_json::Value| text::encode(&json.to_string(), "{}[]:,\"/$()=?");
        if self.needs_levels() {
            parameters.push(("levels", encode(serde_json::json!(self.levels))));
        }
        if self.has_policy() {
            parameters.push(("policy", encode(serde_json::json!(self.policy))));
        }
        let own = parameters
            .into_iter()
            .map(|(name, value)| [name, "=", &shorten(value)].concat());
        own.chain(self.stored.iter().flat_map(|stored| stored.parameters.clone()))
            .collect()
    }

    /// Returns the target and the name of its route, or `None` if the text has an unknown or invalid field.
    pub fn decode(encoded: &str) -> Option<(Self, String)> {
        let TargetText {
            backend,
            route,
            parameters,
        } = TargetText::split(encoded);
        Some((
            Self {
                backend: text::decode(backend)?,
                ..Self::decode_parameters(parameters)?
            },
            text::decode(route)?,
        ))
    }

    /// Returns a target without a backend from the third part of its text.
    pub fn decode_parameters(parameters: &str) -> Option<Self> {
        let mut target = Self::default();
        for parameter in parameters.split_terminator('&') {
            match parameter.split_once('=')? {
                ("policy", json) => target.policy = serde_json::from_str(&text::decode(json)?).ok()?,
                ("levels", json) => target.levels = serde_json::from_str(&text::decode(json)?).ok()?,
                ("guard", "1") => target.guard = true,
                (name, value) if name.starts_with("check") || name == Check::FIREWALL => {
                    target.set_check_parameter(name, value)?;
                }
                (name, value) => target.filters.set_parameter(name, value)?,
            }
        }
        target.guard &= target.checks.is_empty() && !target.policy.restricts_access();
        Some(target)
    }

    pub(crate) fn backends(&self) -> impl Iterator<Item = &str> {
        let mirrors = self
            .filters
            .mirror
            .iter()
            .flatten()
            .filter_map(|mirror| Some(mirror.split_once(':')?.1));
        let stored = self
            .stored
            .iter()
            .flat_map(|stored| &stored.backends)
            .map(String::as_str);
        [self.backend.as_str()]
            .into_iter()
            .chain(mirrors)
            .chain(self.policy.backends())
            .chain(stored)
    }

    pub(crate) fn needs_policy_rules(&self) -> bool {
        self.has_policy()
            || !self.checks.is_empty()
            || self.filters.needs_policy_rules()
            || self.stored.as_ref().is_some_and(|stored| stored.needs_policy_rules)
    }

    fn check_size(&self, route: &str) -> Result<(), String> {
        for (side, headers) in [
            ("request", &self.filters.request_add),
            ("response", &self.filters.response_add),
        ] {
            let bytes: usize = headers
                .iter()
                .flat_map(|headers| &headers.0)
                .flatten()
                .map(String::len)
                .sum();
            if bytes > Self::MAX_ADDED_BYTES {
                return Err(format!(
                    "its filters add {bytes} bytes of {side} headers, and HAProxy has room for {}; shorten them",
                    Self::MAX_ADDED_BYTES
                ));
            }
        }
        match self.encode(route).len() {
            ..=Self::MAX_STORED_BYTES => Ok(()),
            bytes => Err(format!(
                "the filters and policies of one backend need {bytes} bytes, and HAProxy has room for {}; shorten them",
                Self::MAX_STORED_BYTES
            )),
        }
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        if let Some(name) = self
            .backends()
            .find(|name| !text::is_word(name, 1..=usize::MAX, "._:-"))
        {
            return Err(format!("`{name}` is not the name of a backend"));
        }
        if self
            .weight
            .is_some_and(|weight| !(1..=Self::MAX_WEIGHT).contains(&weight))
        {
            return Err(format!("a weight must be a number from 1 to {}", Self::MAX_WEIGHT));
        }
        if self.filters.plain.is_some() && self.has_policy() {
            return Err("the filter `plain` would skip the policy".to_owned());
        }
        if self.levels.len() > self.policy.guards.len() {
            return Err("each of the `levels` needs a guard".to_owned());
        }
        self.validate_checks()?;
        self.filters.validate().and_then(|()| self.policy.validate())
    }
}
