//! Records the controller's state and writes it to the API server.
//!
//! Both modes keep [`config_state`], [`fleet`], [`manifests`], [`plugins`] and [`pod`], which the status page also shows.
//! In a cluster, the [`applier`] writes conditions, Events and the objects that templates declare, and the [`publisher`]
//! writes the rendered output.

pub mod applier;
pub mod condition;
pub mod config_inputs;
pub mod config_state;
pub mod event;
pub mod fleet;
pub mod manifests;
pub mod own_writes;
pub mod owner;
pub mod plugins;
pub mod pod;
pub mod publisher;
pub mod watch_errors;

mod rollout;
mod update;
