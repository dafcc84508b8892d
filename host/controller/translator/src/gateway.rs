//! Translates Gateway API for the library `gateway`.
//!
//! Routes never read a Gateway object, and backends never read a route. A change of a route therefore renders only the
//! route, any new backend, and the status of its Gateway.
//!
//! A yielding entry is a map entry that an Ingress with the same path overrides. Its backend is `haptic-moved`. When a
//! request matches it, the request engine continues in the Gateway's route tables. If the route rewrites the path, the
//! engine checks the new path against the protected paths of both the Ingresses and the Gateway.
//!
//! In standalone mode, no API server has checked the types of the fields. Some fields therefore have a result of their
//! own, or stay JSON, so that a wrong type invalidates only their rule, listener or port instead of the whole object.

mod certificates;
pub(crate) mod claims;
pub(crate) mod class;
mod conditions;
pub(crate) mod listeners;
pub(crate) mod objects;
pub(crate) mod permissions;
pub(crate) mod policies;
pub(crate) mod ports;
pub(crate) mod route;
mod rule;
pub(crate) mod services;
pub(crate) mod sharing;
pub(crate) mod statuses;
pub(crate) mod tenants;
#[cfg(test)]
mod tests;
mod tls;
