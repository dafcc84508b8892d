//! Checks that the request host runs beside HAProxy.

mod agent;
mod api_keys;
mod authoring;
mod changes;
mod confinement;
mod faults;
mod firewall;
mod grants;
mod jwt;
mod oidc;
mod plugins;
mod policies;
mod providers;
mod rate_limits;
mod rules;
