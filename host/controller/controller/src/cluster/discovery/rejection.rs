//! Decides whether a pod may get a configuration.

use haptic_agent_api::{API_VERSION, AgentState};
use haptic_haproxy::version::OLDEST;
use haptic_model::MinorVersion;
use thiserror::Error;

/// The reason a pod receives no configuration.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(in crate::cluster) enum Rejection {
    #[error("it runs HAProxy {0}, but haptic requires {OLDEST} or later; use a newer HAProxy image")]
    OldHaproxy(MinorVersion),
    #[error("it runs HAProxy {found}, but the loaded libraries need {needed} or later; use a newer HAProxy image")]
    OldHaproxyForLibraries { found: MinorVersion, needed: MinorVersion },
    #[error(
        "its agent uses API version {0}, but this controller uses {API_VERSION}; run the same release of agent and \
         controller"
    )]
    OtherApi(u32),
}

impl Rejection {
    /// Returns why a pod is rejected. `min_haproxy` is the version that the libraries need.
    pub(in crate::cluster) fn from_state(state: &AgentState, min_haproxy: Option<MinorVersion>) -> Option<Self> {
        if state.api_version != API_VERSION {
            return Some(Self::OtherApi(state.api_version));
        }

        let found = state.haproxy_minor()?;
        if let Some(needed) = min_haproxy
            && found < needed
        {
            return Some(Self::OldHaproxyForLibraries { found, needed });
        }
        (found < OLDEST).then_some(Self::OldHaproxy(found))
    }
}
