//! The modes and exceptions of a rendered-output validator's rules.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    Digest, ObjectRef,
    traits::{Diagnostic, Enforcement, Now},
};

/// The setting with which the bundled libraries add the options of each route to the route list.
pub const LISTS_ROUTES_SETTING: &str = "_lists_routes";

/// What the errors of one validator do.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RuleModes {
    /// The mode of every rule that `by_rule` lacks.
    pub default: Enforcement,
    pub by_rule: BTreeMap<String, Enforcement>,
    pub exceptions: Vec<RuleException>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct RuleException {
    pub rule: String,
    /// `KIND/NAMESPACE/NAME`
    pub object: String,
    pub end: Now,
}

/// The rules of a rendered-output validator.
#[derive(Clone, Debug)]
pub struct ValidatorRules {
    pub plugin: Arc<str>,
    /// A digest that changes with the module, its configuration and the modes.
    pub version: Digest,
    pub modes: RuleModes,
}

impl RuleModes {
    pub fn mode(&self, rule: Option<&str>) -> Enforcement {
        let own = rule.and_then(|rule| self.by_rule.get(rule));
        own.copied().unwrap_or(self.default)
    }

    pub fn strongest(&self) -> Enforcement {
        self.by_rule.values().copied().fold(self.default, Enforcement::max)
    }

    pub fn has_exception(&self, rule: &str, object: &ObjectRef, now: Now) -> bool {
        let name = [&*object.kind, &object.namespace, &object.name];
        self.exceptions
            .iter()
            .any(|exception| exception.rule == rule && now.0 < exception.end.0 && exception.object.split('/').eq(name))
    }
}

impl Diagnostic {
    /// Returns the name of the violated rule. The contract has no field for it, so it ends the message.
    pub fn rule(&self) -> Option<&str> {
        let (_, name) = self.message.strip_suffix(')')?.rsplit_once("(rule ")?;
        Some(name)
    }
}
