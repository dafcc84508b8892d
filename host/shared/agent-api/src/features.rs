//! The features that an agent reports.

use crate::RequestEngine;

// A controller of 0.6.0 rejects an agent that lacks one of these nine names. An upgrade can replace the agents first, so
// they must report the names for as long as 0.6.0 is the previous release. This controller does not read them.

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

/// Returns the [`crate::AgentState::features`] of an agent whose probe of the request engine has this result.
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
    fn agent_whose_engine_does_not_load_reports_the_other_features() {
        let failed = RequestEngine::Error("no Lua".to_owned());
        assert_eq!(features(Some(&failed)), BASE_FEATURES);
    }
}
