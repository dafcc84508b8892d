use std::fmt;

use serde::de::DeserializeOwned;
use serde_json::Value;

/// A set of template filters, called as `{{ value | name(positional, named=…) }}`.
///
/// Filters must be pure, because haptic caches results and does not repeat a call with the same arguments.
///
/// ```
/// use haptic_plugin_sdk::{Arguments, Filter, FilterError, NoConfig, TemplateFilters};
/// use serde_json::Value;
///
/// struct Words;
///
/// impl Words {
///     fn shout(&self, value: Value, arguments: Arguments) -> Result<Value, FilterError> {
///         let [mark] = arguments.bind(["mark"])?;
///         let mark = mark.unwrap_or_else(|| "!".into());
///         match (value.as_str(), mark.as_str()) {
///             (Some(text), Some(mark)) => Ok(format!("{}{mark}", text.to_uppercase()).into()),
///             _ => Err(FilterError::refused("the value and `mark` must be strings")),
///         }
///     }
/// }
///
/// impl TemplateFilters for Words {
///     type Config = NoConfig;
///     const FILTERS: &'static [Filter<Self>] =
///         &[Filter::new("shout", "Converts to upper case and appends `mark` (default `!`).", Self::shout)];
///
///     fn new(_: NoConfig) -> Result<Self, String> {
///         Ok(Self)
///     }
/// }
///
/// haptic_plugin_sdk::export! { template_filters: Words }
///
/// use haptic_plugin_sdk::testing;
/// let answer = testing::call_filter::<Words>(serde_json::json!({}), "shout", "hi".into(), &[], &[]);
/// assert_eq!(answer, Ok("HI!".into()));
/// ```
pub trait TemplateFilters: Sized + 'static {
    /// The type of the plugin's `config`. Use `#[serde(deny_unknown_fields)]`, or [`crate::NoConfig`] if the plugin has
    /// no settings.
    type Config: DeserializeOwned;

    /// The filters that this plugin provides.
    const FILTERS: &'static [Filter<Self>];

    /// Creates the state that the filters share. On error, haptic does not load the plugin. The message should name the
    /// invalid field and the expected value.
    fn new(config: Self::Config) -> Result<Self, String>;
}

/// A template filter: its name, documentation and implementation.
pub struct Filter<T> {
    name: &'static str,
    doc: &'static str,
    pub(crate) apply: Apply<T>,
}

type ApplyToValue<T> = fn(&T, Value, Arguments) -> Result<Value, FilterError>;
type ApplyToText<T> = fn(&T, &str, Arguments) -> Result<String, FilterError>;

/// The implementation of a filter.
pub(crate) enum Apply<T> {
    Value(ApplyToValue<T>),
    Text(ApplyToText<T>),
}

/// The positional and named arguments of a filter call.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Arguments {
    positional: Vec<Value>,
    named: Vec<(String, Value)>,
}

/// An error from a filter call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FilterError {
    /// The value or the arguments are invalid. Only the output being rendered with them is skipped.
    Refused(String),
    /// The plugin failed, regardless of the arguments. The whole render fails.
    Failed(String),
}

// === impl Filter ===

impl<T> Filter<T> {
    /// Creates a filter. `name` must start with a letter and contain only lower-case letters, digits and `_`. `doc`
    /// describes the filter, its arguments and its result.
    pub const fn new(name: &'static str, doc: &'static str, apply: ApplyToValue<T>) -> Self {
        Self {
            name,
            doc,
            apply: Apply::Value(apply),
        }
    }

    /// Creates a filter whose value and result are JSON text. It can decode the text into its own types, which is
    /// faster than building a [`Value`] first.
    pub const fn with_json_text(name: &'static str, doc: &'static str, apply: ApplyToText<T>) -> Self {
        Self {
            name,
            doc,
            apply: Apply::Text(apply),
        }
    }

    /// Returns the name that templates use to call the filter.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the filter's documentation.
    pub fn doc(&self) -> &'static str {
        self.doc
    }
}

impl<T> fmt::Debug for Filter<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Filter")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

// === impl Arguments ===

impl Arguments {
    pub(crate) fn new(positional: Vec<Value>, named: Vec<(String, Value)>) -> Self {
        Self { positional, named }
    }

    /// Matches the arguments to `parameters` by position or name. Omitted arguments are `None`. Fails on too many
    /// arguments, an unknown name or a duplicate argument.
    pub fn bind<const N: usize>(self, parameters: [&str; N]) -> Result<[Option<Value>; N], FilterError> {
        let mut bound = [const { None }; N];
        if self.positional.len() > N {
            let count = self.positional.len();
            return Err(FilterError::refused(format!(
                "expected at most {N} arguments, got {count}"
            )));
        }
        for (place, value) in bound.iter_mut().zip(self.positional) {
            *place = Some(value);
        }
        for (name, value) in self.named {
            let Some(index) = parameters.iter().position(|parameter| *parameter == name) else {
                let known = if N == 0 {
                    "none".to_owned()
                } else {
                    format!("`{}`", parameters.join("`, `"))
                };
                return Err(FilterError::refused(format!(
                    "unknown argument `{name}`; valid arguments: {known}"
                )));
            };
            if bound[index].replace(value).is_some() {
                return Err(FilterError::refused(format!("duplicate argument `{name}`")));
            }
        }
        Ok(bound)
    }
}

// === impl FilterError ===

impl FilterError {
    /// Creates a [`FilterError::Refused`]. The message should say what is invalid and what is expected.
    pub fn refused(message: impl Into<String>) -> Self {
        Self::Refused(message.into())
    }

    /// Creates a [`FilterError::Failed`].
    pub fn failed(message: impl Into<String>) -> Self {
        Self::Failed(message.into())
    }
}

impl fmt::Display for FilterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Refused(message) | Self::Failed(message)) = self;
        f.write_str(message)
    }
}

impl std::error::Error for FilterError {}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(positional: &[i32], named: &[(&str, i32)]) -> Arguments {
        let named = named
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).into()))
            .collect();
        Arguments::new(positional.iter().map(|value| (*value).into()).collect(), named)
    }

    #[test]
    fn binds_by_position_and_by_name() {
        let bound = arguments(&[1], &[("c", 3)]).bind(["a", "b", "c"]);
        assert_eq!(bound, Ok([Some(1.into()), None, Some(3.into())]));
    }

    #[test]
    fn rejects_extra_unknown_and_duplicate_arguments() {
        assert!(arguments(&[1, 2], &[]).bind(["a"]).is_err());
        assert!(arguments(&[], &[("b", 1)]).bind(["a"]).is_err());
        assert!(arguments(&[1], &[("a", 1)]).bind(["a"]).is_err());
        assert!(arguments(&[], &[("a", 1), ("a", 2)]).bind(["a"]).is_err());
    }
}
