//! End-to-end tests that need only the `haptic` binary and HAProxy: standalone mode, the agent and the commands.

mod agent_service;
mod changes;
mod commands;
mod compatibility;
mod compiler;
mod example;
mod first_use;
mod harness;
mod header_block;
mod hostile;
mod kill;
mod last_good;
mod latency;
mod manifests;
mod model;
mod observability;
mod order;
mod passwords;
mod plugin_commands;
mod product;
mod protocol_v1;
mod recovery;
mod reference;
mod serve;
mod tenants;
mod traffic;
