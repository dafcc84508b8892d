//! The facts about a target that only the route list needs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{policy::is_default, text};

/// The facts of one target. A route's are a JSON list in [`ListedFacts::MAP`], which HAProxy does not load.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ListedFacts {
    /// The merged options, under the names of RoutePolicy's fields.
    #[serde(skip_serializing_if = "is_default")]
    pub options: Map<String, Value>,
    /// The numbers of the ports that backends refer to by name, by the backend's name.
    #[serde(skip_serializing_if = "is_default")]
    pub ports: BTreeMap<String, u16>,
    /// The backend that responds if the target's own has no endpoints.
    #[serde(skip_serializing_if = "is_default")]
    pub fallback: Option<String>,
    /// Whether HAProxy uses TLS to the backend, and verifies its certificate.
    #[serde(skip_serializing_if = "is_default")]
    pub is_verified: bool,
    /// The options of each level, the outermost first. Only `haptic explain` requests them.
    #[serde(skip_serializing_if = "is_default")]
    pub origins: Vec<OptionOrigin>,
}

/// An effective option, and what has set it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OptionOrigin {
    /// The name of RoutePolicy's field.
    pub field: String,
    pub value: Value,
    pub origin: String,
}

impl ListedFacts {
    pub const MAP: &str = "haptic-route-facts.map";

    /// Returns the start of the keys for the route with this value. The encoded list is split over their values.
    pub fn key_prefix(route_value: &str) -> String {
        format!("{}:", text::digest(route_value, 32))
    }
}
