//! Finds access methods that a client can choose, and that are weaker than the user may expect.
//!
//! A client can choose between a bearer token and an OIDC login, and among the methods of `satisfy: any`. It must pass
//! all other access control.

pub(crate) mod satisfy;
#[cfg(test)]
mod tests;
pub(crate) mod tokens;

use crate::translation::{Finding, Reason, Translation};

use crate::annotations::fields;

/// The notation in which the user has written the options. Findings use the same one.
#[derive(Clone, Copy)]
pub(crate) enum Notation {
    Annotations,
    Policy,
}

/// The finding is no error, because `satisfy: any` states that the client may choose.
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
