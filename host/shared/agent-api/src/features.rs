//! The features that an agent reports, by which a controller recognizes a release that it cannot deploy to.
//!
//! A controller of 0.5.0 needs exactly these values. Without one of them, it renders other rules for all pods, or drops
//! the barriers that protect access control.

use thiserror::Error;

use crate::{AgentState, RequestEngine};

/// The features that every agent reports.
const BASE_FEATURES: [&str; 7] = [
    "file_patch",
    "crt_list_del_entry",
    "file_delta",
    "guards",
    "request_host",
    "chunks",
    "map_retain",
];
/// The further features of an agent whose HAProxy loads the request engine.
const ENGINE_FEATURES: [&str; 2] = ["engine_interface_2", "engine_interface_3"];
/// The 5 in 0.5.0.
const OLDEST_MINOR_VERSION: u32 = 5;

/// The error for an agent that lacks a feature on which the controller relies.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "its agent has version {version}, but this controller needs 0.5.0 or later; update the haptic image of the \
     HAProxy pods, and upgrade an older installation to 0.5.0 first"
)]
pub struct OutdatedAgent {
    /// The version of the agent's binary.
    pub version: String,
}

/// Returns the [`AgentState::features`] of an agent whose probe of the request engine has this result.
pub fn features(engine: Option<&RequestEngine>) -> Vec<String> {
    let mut features = BASE_FEATURES.to_vec();
    if matches!(engine, Some(RequestEngine::Interface(_))) {
        features.extend(ENGINE_FEATURES);
    }
    features.into_iter().map(str::to_owned).collect()
}

// === impl RequestEngine ===

impl RequestEngine {
    /// The result for a module that loads. Its number is fixed, and is not the interface that the module serves.
    pub const LOADED: Self = Self::Interface(1);
}

// === impl AgentState ===

impl AgentState {
    /// Returns an error if the agent must not get any files, because it would ignore or reject a part of an apply.
    pub fn outdated_agent(&self) -> Option<OutdatedAgent> {
        // If its engine does not load, an older agent may report the same features as a current one.
        if has_all_features(&self.features, self.request_engine.as_ref()) && !is_too_old(&self.agent_version) {
            return None;
        }
        Some(OutdatedAgent {
            version: self.agent_version.clone(),
        })
    }
}

fn has_all_features(reported: &[String], engine: Option<&RequestEngine>) -> bool {
    features(engine).iter().all(|feature| reported.contains(feature))
}

fn is_too_old(version: &str) -> bool {
    let Some((minor, _)) = version.strip_prefix("0.").and_then(|rest| rest.split_once('.')) else {
        return false;
    };
    minor.parse::<u32>().is_ok_and(|minor| minor < OLDEST_MINOR_VERSION)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn report_is_the_one_that_the_previous_controller_needs() {
        assert_eq!(json!(RequestEngine::LOADED), json!({ "interface": 1 }));
        let expected = json!([
            "file_patch",
            "crt_list_del_entry",
            "file_delta",
            "guards",
            "request_host",
            "chunks",
            "map_retain",
            "engine_interface_2",
            "engine_interface_3",
        ]);
        assert_eq!(json!(features(Some(&RequestEngine::LOADED))), expected);
    }

    #[test]
    fn agent_without_any_one_feature_is_outdated() {
        let engine = Some(&RequestEngine::LOADED);
        let all = features(engine);
        assert!(has_all_features(&all, engine));

        for index in 0..all.len() {
            let mut reported = all.clone();
            let missing = reported.remove(index);
            assert!(!has_all_features(&reported, engine), "{missing}");
        }
    }

    #[test]
    fn agent_whose_engine_does_not_load_needs_no_features_of_the_engine() {
        let failed = RequestEngine::Error("no Lua".to_owned());
        assert!(has_all_features(&BASE_FEATURES.map(str::to_owned), Some(&failed)));
    }
}
