//! Explains a render: which object and template line produced a configuration line, what happens to a request, and
//! which routes exist.
//!
//! The queries use the render's source map and plan records. Of HAProxy configuration text, they read only keywords
//! and the names of sections. Results contain no secrets: credentials are redacted *before* searching, so they cannot be
//! guessed character by character, and certificates and general files are not searched at all. The status page,
//! `/debug/explain` and `haptic explain` return the same results.

mod direct;
mod effects;
mod lines;
mod list;
mod notes;
mod origin;
mod own_rules;
mod query;
mod route;
mod text;
mod trace;

use haptic_config::TemplateSources;
use haptic_model::Rendered;
use haptic_render::Renderer;
use haptic_store::Snapshot;

pub use effects::EffectCache;
pub use lines::{LineMatch, LineResult, MAX_MATCHES};
pub use list::{
    BackendFaults, Cause, CauseCode, CertificateState, ClosedRoutes, CurrentFacts, FaultsByBackend, ListedRoute,
    ListedTarget, RouteCertificate, RouteList, RouteMatches, RouteState, RouteStatus, TracedRequest, TracedRoute,
    describe_fault,
};
pub use origin::{LineOrigin, TemplateLine};
pub use query::{InvalidRequest, RouteQuery};
pub use route::{Action, Decision, RouteResult};
pub use trace::effects::{Effects, EffectsRequest};

/// A render together with its inputs.
#[derive(Clone, Copy)]
pub struct Explainer<'a> {
    pub rendered: &'a Rendered,
    pub snapshot: &'a Snapshot,
    pub renderer: &'a Renderer,
    pub sources: &'a TemplateSources,
}

#[cfg(test)]
mod tests;
