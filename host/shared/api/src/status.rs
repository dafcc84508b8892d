//! Status types shared by all kinds.

use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use schemars::{Schema, SchemaGenerator, json_schema};

pub use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

/// The status of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConditionStatus {
    /// The condition holds.
    True,
    /// The condition does not hold.
    False,
    /// The state of the condition is unknown.
    Unknown,
}

/// Builds a condition. `since` is the last transition time, in seconds since the Unix epoch.
pub fn condition(
    kind: &str,
    status: ConditionStatus,
    reason: &str,
    message: String,
    since: u64,
    observed_generation: Option<i64>,
) -> Condition {
    let since = i64::try_from(since)
        .ok()
        .and_then(|since| Timestamp::from_second(since).ok());
    Condition {
        last_transition_time: Time(since.unwrap_or(Timestamp::MAX)),
        message,
        observed_generation,
        reason: reason.to_owned(),
        status: format!("{status:?}"),
        type_: kind.to_owned(),
    }
}

/// Returns the schema of a standard condition list, which is keyed and merged by `type`.
pub(crate) fn conditions(generator: &mut SchemaGenerator) -> Schema {
    let items = generator.subschema_for::<Condition>();
    json_schema!({
        "type": "array",
        "description": "The current conditions of the object, one per type.",
        "items": items,
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
    })
}
