//! Describes the pods that cannot load the request engine.

use std::collections::BTreeMap;

use haptic_agent_api::{AgentState, RequestEngine};
use haptic_haproxy::engine::{self, INTERFACE};
use haptic_model::FileSet;

/// Maximum numbers of reasons, and of pods for each, that a description names.
const MAX_REASONS: usize = 3;
const MAX_PODS: usize = 10;

/// Returns why a pod cannot run the files that need the engine, or `None` if it can.
pub fn failure(state: &AgentState) -> Option<String> {
    match &state.request_engine {
        Some(RequestEngine::Interface(INTERFACE)) => None,
        Some(RequestEngine::Interface(other)) => {
            Some(format!("the agent has interface {other} instead of {INTERFACE}"))
        }
        Some(RequestEngine::Error(reason)) => Some(format!("HAProxy cannot load it: {reason}")),
        None => Some("the agent is from a release without it".to_owned()),
    }
}

/// Returns the error for a pod with this `failure` that must not get `files`.
pub fn rejection(files: &FileSet, failure: Option<&str>) -> Option<String> {
    let failure = failure.filter(|_| engine::is_needed_by(files))?;
    Some(format!("the configuration needs the request engine, but {failure}"))
}

/// Describes pods, each given by its name and its [`failure`]. Returns `None` if there are none.
pub fn describe<'a>(pods: impl IntoIterator<Item = (&'a str, &'a str)>) -> Option<String> {
    let mut by_failure = BTreeMap::<_, Vec<_>>::new();
    for (pod, failure) in pods {
        by_failure.entry(failure).or_default().push(pod.to_owned());
    }
    let sentences: Vec<_> = by_failure
        .iter()
        .map(|(failure, pods)| {
            let noun = if pods.len() == 1 { "pod" } else { "pods" };
            format!("in {noun} {}, {failure}", abridged(pods, MAX_PODS, ", "))
        })
        .collect();
    (!sentences.is_empty()).then(|| abridged(&sentences, MAX_REASONS, "; "))
}

fn abridged(items: &[String], limit: usize, separator: &str) -> String {
    let more = (items.len() > limit).then(|| format!("and {} more", items.len() - limit));
    haptic_util::join(items.iter().take(limit).chain(&more), separator)
}
