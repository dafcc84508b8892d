//! Describes the pods that cannot load the request engine, or lack its newest interface.

use std::collections::{BTreeMap, BTreeSet};

use haptic_agent_api::{AgentState, ENGINE_INTERFACE_FEATURES, RequestEngine};
pub use haptic_haproxy::engine::EngineFailure;
use haptic_haproxy::engine::{self, EnginePart, INTERFACE};
use haptic_model::FileSet;

/// Maximum numbers of reasons, and of pods for each, that a description names.
const MAX_REASONS: usize = 3;
const MAX_PODS: usize = 10;

/// Returns why a pod cannot run all files that need the engine, or `None` if it can.
pub fn failure(state: &AgentState) -> Option<EngineFailure> {
    let (missing, reason) = match &state.request_engine {
        Some(RequestEngine::Interface(INTERFACE)) => {
            let has_feature = |wanted: &str| state.features.iter().any(|feature| feature == wanted);
            let (lacking, _) = ENGINE_INTERFACE_FEATURES.into_iter().find(|(_, feature)| !has_feature(feature))?;
            (EnginePart::Interface(lacking), format!("the agent's newest interface is {}", lacking - 1))
        }
        Some(RequestEngine::Interface(other)) => {
            (EnginePart::Module, format!("the agent has interface {other} instead of {INTERFACE}"))
        }
        Some(RequestEngine::Error(reason)) => (EnginePart::Module, format!("HAProxy cannot load it: {reason}")),
        None => (EnginePart::Module, "the agent is from a release without it".to_owned()),
    };
    Some(EngineFailure::new(missing, reason))
}

/// Returns the error for a pod with this `failure` that must not get `files`.
pub fn rejection(files: &FileSet, failure: Option<&EngineFailure>) -> Option<String> {
    let failure = failure?;
    let reason = &failure.reason;
    if failure.lacks(EnginePart::Module) {
        engine::is_needed_by(files).then(|| format!("the configuration needs the request engine, but {reason}"))
    } else {
        let needed = engine::needed_interface(files).filter(|needed| *needed > failure.newest_interface())?;
        Some(format!("the configuration needs interface {needed} of the request engine, but {reason}"))
    }
}

/// Combines the failures of pods, each given by its name and its [`failure`]. Returns `None` if there are none.
pub fn describe<'a>(pods: impl IntoIterator<Item = (&'a str, &'a EngineFailure)>) -> Option<EngineFailure> {
    let mut missing = BTreeSet::new();
    let mut by_reason = BTreeMap::<_, Vec<_>>::new();
    for (pod, failure) in pods {
        missing.extend(failure.missing.iter().copied());
        by_reason.entry(failure.reason.as_str()).or_default().push(pod.to_owned());
    }
    let sentences: Vec<_> = by_reason
        .iter()
        .map(|(reason, pods)| {
            let noun = if pods.len() == 1 { "pod" } else { "pods" };
            format!("in {noun} {}, {reason}", abridged(pods, MAX_PODS, ", "))
        })
        .collect();
    (!sentences.is_empty()).then(|| EngineFailure { missing, reason: abridged(&sentences, MAX_REASONS, "; ") })
}

fn abridged(items: &[String], limit: usize, separator: &str) -> String {
    let more = (items.len() > limit).then(|| format!("and {} more", items.len() - limit));
    haptic_util::join(items.iter().take(limit).chain(&more), separator)
}
