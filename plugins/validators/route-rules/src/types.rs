//! The types of the values in an expression.

use std::{borrow::Cow, fmt, rc::Rc};

/// Starts the key under which an object has a field only if that field is set. The checker makes `has` and `.?` read
/// that key, so that plain access can give an empty value.
pub(crate) const IF_SET_PREFIX: char = '@';

#[derive(Clone, Debug)]
pub(crate) enum Type {
    /// A value whose type is known only at run time.
    Dynamic,
    Boolean,
    Integer,
    Double,
    Text,
    /// A text that the checker can compare with a literal.
    Word(Vocabulary),
    /// One of these texts of the expression.
    Literals(Vec<String>),
    List(Rc<Self>),
    Map {
        key: Rc<Self>,
        value: Rc<Self>,
    },
    Optional(Rc<Self>),
    Object(Rc<[Field]>),
    /// A type of the interpreter, such as `net.IP`.
    Opaque(String),
}

/// The values that a text can have.
#[derive(Clone, Debug)]
pub(crate) enum Vocabulary {
    Closed(Rc<[Cow<'static, str>]>),
    /// The kinds of objects, which include the operator's own.
    Kinds,
    /// The options of `bind` and `server` lines.
    LineOptions,
}

#[derive(Clone, Debug)]
pub(crate) struct Field {
    pub(crate) name: Cow<'static, str>,
    pub(crate) value: Type,
    pub(crate) if_omitted: Omission,
}

/// The result of plain access to a field that is not set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Omission {
    Empty,
    /// An error. No limit is not 0, which would satisfy every maximum.
    Absent,
}

// === impl Type ===

impl Type {
    pub(crate) fn object(fields: impl IntoIterator<Item = (&'static str, Self)>) -> Self {
        let fields = fields.into_iter();
        Self::Object(fields.map(|(name, value)| Field::new(name, value)).collect())
    }

    pub(crate) fn choice(words: impl IntoIterator<Item = &'static str>) -> Self {
        Self::Word(Vocabulary::Closed(words.into_iter().map(Cow::Borrowed).collect()))
    }

    pub(crate) fn map(key: Self, value: Self) -> Self {
        Self::Map {
            key: Rc::new(key),
            value: Rc::new(value),
        }
    }

    pub(crate) fn list(self) -> Self {
        Self::List(Rc::new(self))
    }

    pub(crate) fn optional(self) -> Self {
        Self::Optional(Rc::new(self))
    }

    /// Returns the type of an optional's value, or else the type itself.
    pub(crate) fn unwrapped(&self) -> &Self {
        match self {
            Self::Optional(value) => value,
            plain => plain,
        }
    }

    pub(crate) fn is_text(&self) -> bool {
        matches!(self, Self::Text | Self::Word(_) | Self::Literals(_))
    }

    pub(crate) fn is_number(&self) -> bool {
        matches!(self, Self::Integer | Self::Double)
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Dynamic => "a value",
            Self::Boolean => "a Boolean",
            Self::Integer | Self::Double => "a number",
            Self::Text | Self::Word(_) | Self::Literals(_) => "a string",
            Self::Map { .. } => "a map",
            Self::List(_) => "a list",
            Self::Optional(_) => "an optional value",
            Self::Object(_) => "an object",
            Self::Opaque(name) => return write!(f, "a value of type {name}"),
        })
    }
}

// === impl Field ===

impl Field {
    pub(crate) fn new(name: impl Into<Cow<'static, str>>, value: Type) -> Self {
        Self {
            name: name.into(),
            value,
            if_omitted: Omission::Empty,
        }
    }

    pub(crate) fn without_default(name: impl Into<Cow<'static, str>>, value: Type) -> Self {
        Self {
            if_omitted: Omission::Absent,
            ..Self::new(name, value)
        }
    }
}
