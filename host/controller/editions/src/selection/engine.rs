//! Chooses between the current rules, which need the request engine, and older rules, which replace them while a part
//! of the engine is unavailable.

use std::collections::BTreeMap;

use haptic_api::FieldError;
use haptic_haproxy::engine::{EngineFailure, EnginePart, NEWEST_INTERFACE, SCRIPT_PATH};
use haptic_model::Finding;
use haptic_store::{RawObject, config_warning};

use super::own::path;
use crate::bundled::Library;

/// The rule set chosen for libraries that need the request engine, and the inputs of that choice.
#[derive(Clone, Debug)]
pub struct EngineUse {
    /// The engine failure at the time of the choice, if there was one.
    failure: Option<EngineFailure>,
    options: RuleOptions,
    /// The location and hint for warnings. The message is filled in for each failure.
    warning: Finding,
}

/// A version of the libraries' HAProxy rules, identified by what it needs from the request engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RuleSet {
    /// The current edition's rules for this engine interface.
    Interface(u32),
    SecondEdition,
}

/// The rule sets that a configuration's templates allow.
#[derive(Clone, Debug)]
pub(super) struct RuleOptions {
    /// The interface to use when the whole engine is available.
    pub(super) preferred_interface: u32,
    /// For each older interface that cannot be used, the reason.
    pub(super) interface_conflicts: BTreeMap<u32, String>,
    pub(super) v2_conflict: Option<String>,
}

/// Returns the key, in a library's `files`, of the Lua script that loads the request engine.
pub(super) fn script_name() -> &'static str {
    SCRIPT_PATH.trim_start_matches("general/")
}

pub(super) fn is_loaded_by(libraries: &[&Library]) -> bool {
    libraries.iter().any(|(_, library)| library.spec.files.contains_key(script_name()))
}

impl EngineUse {
    pub(super) fn new(config: &RawObject, options: RuleOptions, failure: Option<EngineFailure>) -> Self {
        let hint = Some("update the HAProxy pods, or see `haptic docs editions`".to_owned());
        let warning = config_warning(config, FieldError { path: path(&["libraryRefs"]), message: String::new(), hint });
        Self { failure, options, warning }
    }

    /// Returns the rules that were chosen.
    pub(super) fn rules(&self) -> RuleSet {
        self.rules_for(self.failure.as_ref())
    }

    /// Returns whether a different rule set would be chosen for the engine's current `failure`.
    pub fn is_outdated(&self, failure: Option<&EngineFailure>) -> bool {
        self.rules_for(failure) != self.rules()
    }

    /// Returns the warning for the engine failure that existed at the time of the choice.
    pub fn initial_warning(&self) -> Option<Finding> {
        self.failure.as_ref().map(|failure| self.warning(failure))
    }

    /// Returns the warning for an unavailable part of the engine.
    pub fn warning(&self, failure: &EngineFailure) -> Finding {
        let summary = if failure.lacks(EnginePart::Module) {
            self.describe_missing_module()
        } else {
            self.describe_missing_interface(failure.newest_interface())
        };
        Finding { message: format!("{summary} is unavailable: {}", failure.reason), ..self.warning.clone() }
    }

    fn rules_for(&self, failure: Option<&EngineFailure>) -> RuleSet {
        let lacks_module = failure.is_some_and(|failure| failure.lacks(EnginePart::Module));
        if lacks_module && self.options.v2_conflict.is_none() {
            return RuleSet::SecondEdition;
        }
        let preferred = self.options.preferred_interface;
        let available = failure.map_or(preferred, EngineFailure::newest_interface);
        let oldest = (available..preferred).find(|older| !self.options.interface_conflicts.contains_key(older));
        RuleSet::Interface(oldest.unwrap_or(preferred))
    }

    fn describe_missing_module(&self) -> String {
        let summary = match (&self.options.v2_conflict, self.rules()) {
            (Some(conflict), _) => format!("{conflict}, so edition v3 is in use although"),
            (None, RuleSet::SecondEdition) => "the bundled libraries of edition v2 are in use, because".to_owned(),
            (None, _) => "edition v3 is still in use although".to_owned(),
        };
        format!("{summary} the request engine")
    }

    fn describe_missing_interface(&self, available: u32) -> String {
        let summary = match (self.options.interface_conflicts.get(&available), self.rules()) {
            (_, RuleSet::Interface(used)) if used <= available => {
                format!("the rules for interface {used} are in use, because")
            }
            (Some(conflict), RuleSet::Interface(used)) if used < NEWEST_INTERFACE => {
                format!("{conflict}, so the rules for interface {used} are in use although")
            }
            (Some(conflict), _) => format!("{conflict}, so the current rules are in use although"),
            (None, _) => format!("the rules for interface {available} are not yet in use although"),
        };
        format!("{summary} interface {} of the request engine", available + 1)
    }
}
