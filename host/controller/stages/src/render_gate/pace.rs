//! Paces the full checks of a large output by their cost.
//!
//! During the pause after a full check, the gate runs a scoped check at most once a second.
//!
//! | Event | What the gate does |
//! |---|---|
//! | A scoped check passes | It checks the newest render in full when the pause ends. |
//! | A scoped check finds an error in the changed output of an object | It rejects the render. |
//! | A scoped check finds another error, or cannot cover the change | It checks the render in full at once. |
//! | A full check does not finish | It continues with scoped checks, and tries again after another pause. |
//!
//! A leader's first render, a held render, and the first render for a new HAProxy version need a full check.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::events::Render;

/// The pause after a full check, as a multiple of its duration.
const PAUSE_FACTOR: u32 = 20;
/// The longest pause. It limits how far the pods' last known good sets fall behind.
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// The pause between two full checks, in which renders get scoped checks.
pub(super) struct FullCheckPause {
    pub(super) end: Instant,
    /// The last render that passed a full check.
    verified: Arc<Render>,
    /// The newest render that has passed a scoped check since then.
    pub(super) unverified: Option<Arc<Render>>,
}

// === impl FullCheckPause ===

impl FullCheckPause {
    /// Starts the pause after `render` has passed a full check. A small output has none.
    pub(super) fn after(render: &Arc<Render>, duration: Duration) -> Option<Self> {
        render.is_large().then(|| Self {
            end: end_after(duration),
            verified: render.clone(),
            unverified: None,
        })
    }

    /// Continues the scoped checks after a full check has not finished.
    pub(super) fn extended(self, duration: Duration) -> Self {
        Self {
            end: end_after(duration),
            ..self
        }
    }

    /// Returns the render with which the next scoped check compares, or `None` if the pause is over.
    pub(super) fn baseline(&self) -> Option<&Arc<Render>> {
        (Instant::now() < self.end).then(|| self.unverified.as_ref().unwrap_or(&self.verified))
    }
}

fn end_after(duration: Duration) -> Instant {
    Instant::now() + (duration * PAUSE_FACTOR).min(MAX_PAUSE)
}
