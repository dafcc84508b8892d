//! Keeps files that need the request engine from a pod that cannot load it.

use haptic_agent_api::{AgentState, RequestEngine};
use haptic_haproxy::engine;
use haptic_model::FileSet;

/// Returns why a pod cannot load the engine, or `None` if it can.
pub fn failure(state: &AgentState) -> Option<String> {
    match &state.request_engine {
        Some(probed) if *probed == RequestEngine::LOADED => None,
        Some(RequestEngine::Interface(other)) => Some(format!("the agent reports the unknown interface {other}")),
        Some(RequestEngine::Error(reason)) => Some(format!("HAProxy cannot load it: {reason}")),
        None => Some("the agent does not have it".to_owned()),
    }
}

/// Returns the error for a pod with this [`failure`] if it must not get `files`.
pub fn rejection(files: &FileSet, failure: Option<&str>) -> Option<String> {
    let reason = failure?;
    engine::is_needed_by(files).then(|| format!("the configuration needs the request engine, but {reason}"))
}
