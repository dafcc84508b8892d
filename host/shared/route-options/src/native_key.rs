//! The `haptic.rs/` annotation of an option, which is also a field of RoutePolicy.

use serde_json::Value;

use crate::Form;

/// A native key, as its option declares it.
#[derive(Clone, Copy)]
pub struct NativeKey {
    /// The name, if it is not that of the option.
    pub name: Option<&'static str>,
    pub syntax: Syntax,
    /// The description in the reference and in the CRD.
    pub text: &'static str,
    /// The limits of a number. Durations are in milliseconds.
    pub min: u64,
    pub max: Option<u64>,
    /// Whether an invalid value closes the routes.
    pub access: bool,
    /// Whether a new value may need a reload.
    pub reload: bool,
}

/// The texts that a key accepts.
#[derive(Clone, Copy)]
pub enum Syntax {
    Form(Form),
    /// A regular expression for the whole text, and its description in errors.
    Pattern {
        pattern: &'static str,
        expected: &'static str,
    },
    /// Words in lower case, each with the value that it sets.
    Words(&'static [(&'static str, &'static str)]),
    Numbers(&'static [u16]),
    /// Like [`Form::Boolean`], but as a list of values.
    TrueOrFalse,
}

// === impl NativeKey ===

impl NativeKey {
    pub(crate) const fn new(syntax: Syntax, text: &'static str) -> Self {
        Self {
            name: None,
            syntax,
            text,
            min: 0,
            max: None,
            access: false,
            reload: false,
        }
    }

    pub(crate) const fn form(form: Form, text: &'static str) -> Self {
        Self::new(Syntax::Form(form), text)
    }

    pub(crate) const fn pattern(pattern: &'static str, expected: &'static str, text: &'static str) -> Self {
        Self::new(Syntax::Pattern { pattern, expected }, text)
    }

    pub(crate) const fn words(words: &'static [(&'static str, &'static str)], text: &'static str) -> Self {
        Self::new(Syntax::Words(words), text)
    }

    pub(crate) const fn named(self, name: &'static str) -> Self {
        Self {
            name: Some(name),
            ..self
        }
    }

    pub(crate) const fn min(self, min: u64) -> Self {
        Self { min, ..self }
    }

    pub(crate) const fn max(self, max: u64) -> Self {
        Self { max: Some(max), ..self }
    }

    pub(crate) const fn closes_if_invalid(self) -> Self {
        Self { access: true, ..self }
    }

    pub(crate) const fn may_reload(self) -> Self {
        Self { reload: true, ..self }
    }
}

// === impl Syntax ===

impl Syntax {
    /// Returns each accepted text with its value. A form or a pattern has no such list, and returns nothing.
    pub fn values(self) -> Vec<(String, Value)> {
        match self {
            Self::Form(_) | Self::Pattern { .. } => Vec::new(),
            Self::Words(words) => words
                .iter()
                .map(|&(word, value)| (word.to_owned(), value.into()))
                .collect(),
            Self::Numbers(numbers) => numbers
                .iter()
                .map(|&number| (number.to_string(), number.into()))
                .collect(),
            Self::TrueOrFalse => [true, false].map(|flag| (flag.to_string(), flag.into())).into(),
        }
    }
}
