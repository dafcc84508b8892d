//! The properties of a declaration. Only `inheritance` is optional.
//!
//! The property `access` decides which options each level of policies enforces on its own, which defaults protect
//! Gateway routes, and which keys close a route on which nothing enforces them. Every option of a request check is a
//! restriction. A restriction does not compile unless an invalid value of its key closes the routes.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::OptionName;

/// The role of an option in access control. Each object enforces such options on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// It can deny a client merely by being set.
    Restriction,
    /// It can deny a client unless it is `false` or `off`.
    Switch,
    /// It changes how a restriction works.
    Parameter,
    /// It limits how often a client is served.
    Limit,
}

/// The [`Role`] of an option, as its declaration states it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessProperty {
    None,
    Restriction,
    Switch,
    Parameter,
    /// A parameter that can be dropped without admitting more clients, so an Ingress can be converted without it.
    HarmlessParameter,
    Limit,
}

/// How an option reaches a route of Gateway API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionScope {
    /// Through a RoutePolicy, if the option has a native key.
    Policy,
    /// Also through `haptic.rs/ingress-defaults`. The option must take effect on its own, and refer to no other object.
    Inherited,
    /// It needs no conversion. It is already reflected in the hosts, matches, backends or targets that the converter
    /// reads, or it applies to every route.
    Applied,
    /// Not at all. The text names what Gateway API has instead.
    Ingress(&'static str),
}

/// How the values of an option from several sources are combined.
///
/// An option with a [`Role`] never passes from an outer object to an inner one, because each enforces its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inheritance {
    /// The value of the narrower policy or the inner object wins. This is the default.
    Replaceable,
    /// The lists of strings from all annotations and policies of one object add up.
    Cumulative,
    /// Among the policies of one object, the value comes from the one that provides this other option.
    Accompanies(OptionName),
    /// The list of the outer object follows that of the inner one, so that its edits win.
    Appended,
    /// The smaller limit of the outer and the inner object wins. 0 is unlimited.
    Smallest,
    /// The value of the outer object wins, unless it is the [`NeutralValue`].
    OuterUnlessNeutral,
    /// The value of the outer object wins if that object sets this option to true.
    OuterIfTrue(OptionName),
}

/// What an option acts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionEffect {
    /// Any request or its response.
    Request,
    /// Only requests that reach a backend, so not those that get 404.
    Backend,
    /// Sessions, counters or state that belong to its policy, which converted Ingresses therefore do not share.
    Stateful,
}

/// Whether an option depends on the step at which the path or the host is rewritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UrlUse {
    Ignored,
    /// The filter `URLRewrite` would change what the option reads, so the converter does not use that filter beside it.
    Read,
}

/// The value that has the same effect as an unset option. The converter omits it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NeutralValue {
    /// Every value has an effect.
    None,
    /// `false`, 0, or an empty text, list or object.
    Empty,
    True,
    Text(&'static str),
    Number(u64),
}

// === impl AccessProperty ===

impl AccessProperty {
    pub const fn role(self) -> Option<Role> {
        match self {
            Self::None => None,
            Self::Restriction => Some(Role::Restriction),
            Self::Switch => Some(Role::Switch),
            Self::Parameter | Self::HarmlessParameter => Some(Role::Parameter),
            Self::Limit => Some(Role::Limit),
        }
    }
}

// === impl NeutralValue ===

impl NeutralValue {
    pub fn matches(self, value: &Value) -> bool {
        match self {
            Self::None => false,
            Self::Empty => is_empty(value),
            Self::True => *value != false,
            Self::Text(text) => *value == text,
            Self::Number(number) => *value == number,
        }
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}
