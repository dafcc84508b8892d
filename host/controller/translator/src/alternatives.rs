//! Warns if a client can choose between access methods, and one of them is weaker than the user may expect.
//!
//! A client can choose between a bearer token and an OIDC login, and among the methods of `satisfy: any`. It must pass
//! all other access control.

pub(crate) mod satisfy;
#[cfg(test)]
mod tests;
pub(crate) mod tokens;

use crate::translation::{Finding, Reason, Translation};

use crate::{annotations::fields, options::Options};

/// The notation in which the user has written the options. Findings use the same one.
#[derive(Clone, Copy)]
pub(crate) enum Notation {
    Annotations,
    Policy,
}

/// Reports the options of a RoutePolicy, or of the setting `default_annotations`.
pub(crate) fn report(translation: &mut Translation, options: &Options, notation: Notation) {
    tokens::report(translation, options, notation);
    satisfy::report(translation, options, notation);
}

/// The finding is never an error, because the choice may be intended, and admission would deny the object.
fn warn(translation: &mut Translation, message: String, hint: &str) {
    translation.warn(&Finding::warning(Reason::WeakerAlternative, message, hint));
}

impl Notation {
    fn label(self, option: &str) -> String {
        match self {
            Self::Annotations => format!("{}{option}", fields::PREFIX),
            Self::Policy => fields::option_path(option),
        }
    }
}
