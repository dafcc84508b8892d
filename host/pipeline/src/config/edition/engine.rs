//! The current edition's need for the request engine. The second edition replaces it while the engine is unavailable.

use haptic_api::FieldError;
use haptic_haproxy::engine::SCRIPT_PATH;
use haptic_model::Finding;
use haptic_store::RawObject;

use super::own::path;
use crate::{bundled::Library, config::unused::warning};

/// The choice of an edition for libraries that need the request engine.
#[derive(Clone, Debug)]
pub struct EngineUse {
    /// Why the engine was unavailable at the time of the choice.
    failure: Option<String>,
    /// Why the configuration cannot use the second edition.
    obstacle: Option<String>,
    /// The warning without its message.
    warning: Finding,
}

pub(super) fn is_loaded_by(libraries: &[&Library]) -> bool {
    let name = SCRIPT_PATH.trim_start_matches("general/");
    libraries.iter().any(|(_, library)| library.spec.files.contains_key(name))
}

impl EngineUse {
    pub(super) fn new(config: &RawObject, obstacle: Option<String>, failure: Option<String>) -> Self {
        let hint = Some("update the HAProxy pods, or see `haptic docs editions`".to_owned());
        let warning = warning(config, FieldError { path: path(&["libraryRefs"]), message: String::new(), hint });
        Self { failure, obstacle, warning }
    }

    /// Returns whether the second edition was chosen.
    pub fn is_replaced(&self) -> bool {
        self.obstacle.is_none() && self.failure.is_some()
    }

    /// Returns whether the other edition would be chosen now.
    pub fn is_outdated(&self, failure: Option<&str>) -> bool {
        self.obstacle.is_none() && self.failure.is_some() != failure.is_some()
    }

    /// Returns the warning that the candidate has.
    pub fn initial_warning(&self) -> Option<Finding> {
        self.failure.as_deref().map(|failure| self.warning(failure))
    }

    /// Returns the warning for a reason why the engine is unavailable.
    pub fn warning(&self, failure: &str) -> Finding {
        let summary = match &self.obstacle {
            Some(obstacle) => format!("{obstacle}, so edition v3 is in use although"),
            None if self.is_replaced() => "the bundled libraries of edition v2 are in use, because".to_owned(),
            None => "edition v3 is still in use although".to_owned(),
        };
        Finding { message: format!("{summary} the request engine is unavailable: {failure}"), ..self.warning.clone() }
    }
}
