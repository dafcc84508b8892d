//! Tests of individual cluster-mode components against a real API server.

mod discovery;
mod hosts;
#[path = "../standalone/agent_service/pod.rs"]
#[allow(dead_code, reason = "shared with the agent tests, which use more of it")]
mod pod;
mod rbac;
mod route_policies;
mod teams;
