//! A render for a validator that is not part of its configuration, such as one that its author tries.

use std::sync::Arc;

use haptic_model::{FileSet, ObjectRef, Rendered, traits::Diagnostic};
use haptic_render::Renderer;

use crate::{attribution::validators::ValidatedOutput, routes::RouteFile};

/// The files that a validator gets, and the objects that they come from.
pub struct ValidatorInput {
    pub rendered: Rendered,
    pub renderer: Arc<Renderer>,
    /// The route list, if the validator reads it.
    pub routes: Option<Arc<RouteFile>>,
}

impl ValidatorInput {
    pub fn files(&self) -> FileSet {
        self.output().files().into_owned()
    }

    /// Returns the object to which a controller attributes a diagnostic.
    pub fn owner(&self, diagnostic: &Diagnostic) -> Option<ObjectRef> {
        let output = self.output();
        let path = diagnostic.path.as_str();
        let line = diagnostic.line;
        if let Some(route) = output.route_at(path, line) {
            return route.object().cloned();
        }
        match output.part_at(path, diagnostic) {
            Some((_, part)) => part.origin.object.clone(),
            None => self
                .rendered
                .sources
                .origin(path, line)
                .filter(|_| line > 0)?
                .object
                .clone(),
        }
    }

    fn output(&self) -> ValidatedOutput<'_> {
        ValidatedOutput {
            rendered: &self.rendered,
            renderer: &self.renderer,
            routes: self.routes.as_deref(),
        }
    }
}
