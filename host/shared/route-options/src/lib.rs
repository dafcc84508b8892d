//! The declaration of each option that annotations and RoutePolicies set.
//!
//! The translator, the CRD of RoutePolicy, the table of the `haptic.rs/` annotations and the converter derive from
//! it. `docs/development/adding-an-option.md` has an example.

mod declarations;
mod form;
mod group;
mod key;
mod listed;
mod name;
mod native_key;
mod properties;

pub use self::{
    form::{Form, FormName},
    group::OptionGroup,
    key::{Class, Key, field_name, key_name},
    listed::ListedType,
    name::OptionName,
    native_key::{NativeKey, Syntax},
    properties::{AccessProperty, Inheritance, NeutralValue, OptionEffect, OptionScope, Role, UrlUse},
};
