//! The options by area.
//!
//! Options are serialized in this order, and the names of Gateway backends have a digest of that text. Moving an option
//! can therefore rename backends.

mod access;
mod backends;
mod canaries;
mod checks;
mod controllers;
mod headers;
mod limits;
mod paths;
pub(crate) mod syntaxes;

/// Calls a macro with all declarations, each of the form `Variant(field: Type) = "name" { properties }`.
///
/// The types are resolved where the macro is called. An option without a field is a parameter that the translator
/// replaces by other options. The methods of [`OptionName`](crate::OptionName) describe the properties.
#[macro_export]
macro_rules! with_options {
    ($callback:ident) => {
        $crate::next_area! { [controllers paths headers limits access checks backends canaries] $callback }
    };
}

/// Lets the next area append its declarations. After the last one, passes all of them to the callback.
#[doc(hidden)]
#[macro_export]
macro_rules! next_area {
    ([$area:ident $($rest:ident)*] $callback:ident $($declarations:tt)*) => {
        $crate::$area! { [$($rest)*] $callback $($declarations)* }
    };
    ([] $callback:ident $($declarations:tt)*) => {
        $callback! { $($declarations)* }
    };
}
