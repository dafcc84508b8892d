//! Access to typed fields by the names that annotation tables and templates use.

use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::OptionMap;

/// Defines a struct of optional fields, and their names: a prefix and the field's name, with `-` for `_`.
macro_rules! fields {
    ($name:ident($prefix:literal $(, $others:ident)?) { $($field:ident: $type:ty,)* }) => {
        #[derive(Default)]
        pub(crate) struct $name {
            $(pub(crate) $field: Option<$type>,)*
            $(
                /// The options without a field: a controller's parameters, and those that only a user's templates read.
                pub(crate) $others: $crate::options::OptionMap,
            )?
        }

        impl $crate::options::Fields for $name {
            const PREFIX: &str = $prefix;
            const NAMES: &[&str] = &[$(stringify!($field)),*];

            fn field(&mut self, position: usize) -> &mut dyn $crate::options::Field {
                let all: [&mut dyn $crate::options::Field; _] = [$(&mut self.$field),*];
                all.into_iter().nth(position).expect("each name has a field")
            }
        }
    };
}
pub(crate) use fields;

pub(crate) trait Fields: Default {
    const PREFIX: &str;
    const NAMES: &[&str];

    /// Returns the field for a position in [`Self::NAMES`].
    fn field(&mut self, position: usize) -> &mut dyn Field;

    fn position(option: &str) -> Option<usize> {
        let name = option.strip_prefix(Self::PREFIX)?;
        Self::NAMES.iter().position(|field| is_named(field, name))
    }

    fn is_known(option: &str) -> bool {
        Self::position(option).is_some()
    }

    /// Reads the options that have a field. Of two with the same name, the later one wins.
    fn read<'a>(maps: impl IntoIterator<Item = &'a OptionMap>) -> Result<Self, String> {
        let mut read = Self::default();
        for (option, value) in maps.into_iter().flatten() {
            if let Some(position) = Self::position(option) {
                read.field(position).set(option, value)?;
            }
        }
        Ok(read)
    }
}

pub(crate) trait Field {
    fn get(&self) -> Value;
    fn set(&mut self, option: &str, value: &Value) -> Result<(), String>;
}

fn is_named(field: &str, option: &str) -> bool {
    field.len() == option.len()
        && field
            .bytes()
            .map(|byte| if byte == b'_' { b'-' } else { byte })
            .eq(option.bytes())
}

impl<T: Serialize + DeserializeOwned> Field for Option<T> {
    fn get(&self) -> Value {
        json!(self)
    }

    fn set(&mut self, option: &str, value: &Value) -> Result<(), String> {
        // An operator's table may give a number or a Boolean as text, or the reverse.
        let other_spelling = || match value {
            Value::String(text) => text
                .parse::<u64>()
                .map(Value::from)
                .ok()
                .or(text.parse::<bool>().map(Value::from).ok()),
            Value::Bool(_) | Value::Number(_) => Some(value.to_string().into()),
            _ => None,
        };
        let parsed = crate::translation::parse(value)
            .or_else(|error| crate::translation::parse(&other_spelling().ok_or(error)?));
        *self = parsed.map_err(|error| format!("option {option}: {error}"))?;
        Ok(())
    }
}
