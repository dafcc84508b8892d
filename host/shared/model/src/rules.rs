//! The modes and exceptions of a validator's rules.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    sync::Arc,
};

use serde::Serialize;

use crate::traits::{Diagnostic, Enforcement, Now};

/// The setting with which the bundled libraries add the options of each route to the route list.
pub const LISTS_ROUTES_SETTING: &str = "_lists_routes";

/// The name of the map with the owner of each host that has guests. Only the route list reads it.
pub const HOST_OWNERS_MAP: &str = "haptic-host-owners.map";

/// The rules of a validator.
#[derive(Clone, Debug)]
pub struct ValidatorRules {
    pub plugin: Arc<str>,
    pub modes: RuleModes,
    pub exceptions: Arc<RuleExceptions>,
}

/// What the errors of one validator do.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RuleModes {
    /// The mode of every rule that `by_rule` lacks.
    pub default: Enforcement,
    pub by_rule: BTreeMap<String, Enforcement>,
    /// Whether the default is stored as `DenyNew`, under which release 0.6 tolerated the errors that name no rule.
    pub is_stored_as_deny_new: bool,
}

/// The exceptions of one validator, indexed so that the cost of a lookup does not grow with their number.
#[derive(Debug, Default)]
pub struct RuleExceptions {
    list: Vec<RuleException>,
    /// The positions in `list`, by the first of [`ViolationScope::subjects`].
    by_subject: HashMap<String, Vec<usize>>,
}

#[derive(Clone, Debug)]
pub struct RuleException {
    /// The name by which findings locate it in the configuration.
    pub name: Arc<str>,
    pub scope: ViolationScope,
    pub end: Option<Now>,
}

/// What a violation is about. An exception covers the violations that have all of its fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct ViolationScope {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// `KIND/NAMESPACE/NAME`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The match of a route, such as `prefix /admin`.
    #[serde(rename = "match", skip_serializing_if = "Option::is_none")]
    pub matching: Option<String>,
    /// A section of haproxy.cfg, such as `backend legacy`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub section: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

// === impl RuleModes ===

impl RuleModes {
    pub fn mode(&self, rule: Option<&str>) -> Enforcement {
        let own = rule.and_then(|rule| self.by_rule.get(rule));
        own.copied().unwrap_or(self.default)
    }

    pub fn strongest(&self) -> Enforcement {
        self.by_rule.values().copied().fold(self.default, Enforcement::max)
    }
}

// === impl RuleExceptions ===

impl RuleExceptions {
    pub fn new(list: Vec<RuleException>) -> Self {
        let mut by_subject = HashMap::<_, Vec<_>>::new();
        for (position, exception) in list.iter().enumerate() {
            if let Some(subject) = exception.scope.subjects().next() {
                by_subject.entry(subject.to_owned()).or_default().push(position);
            }
        }
        Self { list, by_subject }
    }

    pub fn all(&self) -> &[RuleException] {
        &self.list
    }

    /// Returns the exceptions that cover a violation, whether or not they have ended.
    pub fn covering<'a>(&'a self, violation: &'a ViolationScope) -> impl Iterator<Item = &'a RuleException> {
        let positions = violation.subjects().filter_map(|subject| self.by_subject.get(subject));
        positions
            .flatten()
            .map(|position| &self.list[*position])
            .filter(|exception| exception.scope.covers(violation))
    }
}

// === impl RuleException ===

impl RuleException {
    pub fn has_ended(&self, now: Now) -> bool {
        self.end.is_some_and(|end| end <= now)
    }
}

// === impl ViolationScope ===

impl ViolationScope {
    /// Returns the fields of which an exception needs at least one, the most selective first.
    pub fn subjects(&self) -> impl Iterator<Item = &str> {
        [&self.object, &self.host, &self.section, &self.message]
            .into_iter()
            .filter_map(Option::as_deref)
    }

    fn covers(&self, violation: &Self) -> bool {
        let mut pairs = self.fields().into_iter().zip(violation.fields());
        pairs.all(|((_, own), (_, other))| own.is_none() || own == other)
    }

    fn fields(&self) -> [(&'static str, Option<&str>); 6] {
        [
            ("rule", self.rule.as_deref()),
            ("object", self.object.as_deref()),
            ("host", self.host.as_deref()),
            ("match", self.matching.as_deref()),
            ("section", self.section.as_deref()),
            ("message", self.message.as_deref()),
        ]
    }
}

impl fmt::Display for ViolationScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for (name, value) in self.fields() {
            if let Some(value) = value {
                write!(f, "{separator}{name} `{}`", value.escape_debug())?;
                separator = ", ";
            }
        }
        Ok(())
    }
}

// === impl Diagnostic ===

impl Diagnostic {
    /// Returns the name of the violated rule. The contract has no field for it, so it ends the message.
    pub fn rule(&self) -> Option<&str> {
        let (_, name) = self.message.strip_suffix(')')?.rsplit_once("(rule ")?;
        Some(name)
    }
}
