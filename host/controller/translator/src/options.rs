//! The options that annotations set. Each feature exists once, and the tables map the keys of every controller onto it.

mod choices;
mod fields;

use crate::checks::{CheckStage, DeclaredCheck};
use crate::translation::{distinct, to_text};
use route_model::{Block, Header, Match, PathType, Replacement};
pub(crate) use route_options::Role;
use route_options::{Inheritance, OptionName};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use serde_json::{Map, Value};

pub(crate) use self::{
    choices::{BackendProtocol, CertificateMode, IgnoreCase, ProxyProtocol, Satisfy, UserFormat},
    fields::{Field, Fields, fields},
};
use crate::checks::{CheckFamily, PluginUse};

/// Values by name, as annotations, tables and templates have them.
pub(crate) type OptionMap = Map<String, Value>;

/// The name of a claim, and the value that it must have.
pub(crate) type RequiredClaim = (String, Option<ClaimValues>);

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum ClaimValues {
    One(String),
    OneOf(Vec<String>),
}

/// Defines [`Options`] from the declarations, and the operations that visit every field.
macro_rules! options {
    ($($variant:ident $(($field:ident: $type:ty))? = $name:literal $properties:tt)*) => {
        options!(@fields $($($field: $type,)?)*);
    };
    (@fields $($field:ident: $type:ty,)*) => {
        fields!(Options("", others) { $($field: $type,)* });

        impl Clone for Options {
            fn clone(&self) -> Self {
                Self { $($field: self.$field.clone(),)* others: self.others.clone() }
            }
        }

        impl PartialEq for Options {
            fn eq(&self, other: &Self) -> bool {
                $(self.$field == other.$field &&)* self.others == other.others
            }
        }

        impl Options {
            pub(crate) fn is_empty(&self) -> bool {
                $(self.$field.is_none() &&)* self.others.is_empty()
            }

            /// Replaces each option that `winner` sets.
            pub(crate) fn overlay(&mut self, mut winner: Self) {
                $(take_if_set(&mut self.$field, &mut winner.$field);)*
                self.others.append(&mut winner.others);
            }

            /// Returns the name and the value of each field that is set, and that `other` lacks or sets differently.
            fn fields_unlike(&self, other: Option<&Self>) -> Vec<(String, &dyn Field)> {
                let mut found = Vec::new();
                $(add_if_unlike(&mut found, stringify!($field), &self.$field, other.map(|other| &other.$field));)*
                found
            }
        }
    };
}

route_options::with_options!(options);

/// A number of requests, their period in milliseconds, and how many more than one may come at once.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Rate(pub(crate) u64, pub(crate) u64, pub(crate) u64);

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(from = "Value", into = "Value")]
pub(crate) enum HttpsRedirect {
    Never,
    Always,
    /// Only for hosts that have a certificate.
    WithTls,
}

/// Returns the role of an option. Any other name of an nginx snippet or of a check's option counts as a restriction.
pub(crate) fn option_role(option: &str) -> Option<Role> {
    if let Some(declared) = OptionName::find(option) {
        return declared.access().role();
    }
    let is_snippet = option.starts_with("nginx-") && option.ends_with("-snippet");
    (is_snippet || CheckFamily::for_option(option).is_some()).then_some(Role::Restriction)
}

/// Returns whether the lists of an option from all annotations and policies of one object add up.
pub(crate) fn is_cumulative(option: &str) -> bool {
    OptionName::find(option).is_some_and(|declared| declared.inheritance() == Inheritance::Cumulative)
}

/// Returns whether an option can deny a client merely by being set.
pub(crate) fn restricts_access(option: &str) -> bool {
    option_role(option) == Some(Role::Restriction)
}

/// Returns whether an option with this value, or with this annotation text, can deny a client.
pub(crate) fn restricts(option: &str, value: &Value) -> bool {
    match option_role(option) {
        Some(Role::Restriction) => true,
        Some(Role::Switch) => !["false", "off"].contains(&&*to_text(value).trim().to_lowercase()),
        _ => false,
    }
}

/// Returns the options that can deny a client, apart from those of the checks.
pub(crate) fn restricting_options() -> impl Iterator<Item = String> {
    let is_check =
        |option: OptionName| option == OptionName::DefaultChecks || CheckFamily::for_option(option.as_str()).is_some();
    // The native table adds the snippets where they have an effect.
    let is_snippet = |option: OptionName| option.as_str().ends_with("-snippet");
    let restricts = |option: OptionName| matches!(option.access().role(), Some(Role::Restriction | Role::Switch));
    let options = OptionName::ALL
        .iter()
        .filter(move |&&option| restricts(option) && !is_check(option) && !is_snippet(option));
    options.map(|option| option.as_str().to_owned())
}

pub(crate) fn is_on(flag: Option<bool>) -> bool {
    flag == Some(true)
}

/// Returns a number unless it is 0, which disables its feature.
pub(crate) fn positive(number: Option<u64>) -> Option<u64> {
    number.filter(|number| *number > 0)
}

/// Makes `list` start with the items of `earlier`, if both are set.
pub(crate) fn extend_list(earlier: Option<&Vec<String>>, list: &mut Option<Vec<String>>) {
    if let (Some(earlier), Some(list)) = (earlier, list) {
        *list = distinct([&earlier[..], list].concat());
    }
}

// The macro calls these for each field, so inlining them would enlarge the binary.
#[inline(never)]
fn take_if_set<T>(field: &mut Option<T>, winner: &mut Option<T>) {
    if winner.is_some() {
        *field = winner.take();
    }
}

#[inline(never)]
fn add_if_unlike<'a, F: Field + Default + PartialEq>(
    found: &mut Vec<(String, &'a dyn Field)>,
    name: &str,
    field: &'a F,
    other: Option<&F>,
) {
    if *field != F::default() && Some(field) != other {
        found.push((name.replace('_', "-"), field));
    }
}

// === impl Options ===

impl Options {
    /// Returns the Secret that verifies clients, unless their certificates are off.
    pub(crate) fn client_ca(&self) -> Option<&str> {
        self.client_ca_secret
            .as_deref()
            .filter(|_| self.client_certificate != Some(CertificateMode::Off))
    }

    /// Returns whether any option can deny a client.
    pub(crate) fn restricts_access(&self) -> bool {
        let is_restricting = |(name, field): &(String, &dyn Field)| match option_role(name) {
            Some(Role::Switch) => restricts(name, &field.get()),
            role => role == Some(Role::Restriction),
        };
        self.fields_unlike(None).iter().any(is_restricting) || self.others.keys().any(|name| restricts_access(name))
    }

    pub(crate) fn asks_for_credential<'a>(&self, checks: impl IntoIterator<Item = &'a DeclaredCheck>) -> bool {
        self.basic_auth_secret.is_some()
            || self.api_key_secret.is_some()
            || self.auth_url.is_some()
            || checks.into_iter().any(|check| check.stage == CheckStage::Login)
    }

    /// Returns whether a fixed response denies every client.
    pub(crate) fn has_fixed_denial(&self) -> bool {
        self.fixed_response_status
            .is_some_and(|status| (400..500).contains(&status))
    }

    /// Returns whether a fixed response blocks a path. A 404 for the prefix `/` only stands for a missing route.
    pub(crate) fn blocks(&self, matching: &Match) -> bool {
        let is_catch_all = matching.kind == PathType::Prefix && matching.path == "/";
        self.has_fixed_denial() && !(is_catch_all && self.fixed_response_status == Some(404))
    }

    /// Returns the names of the options that are set, in order.
    pub(crate) fn names(&self) -> Vec<String> {
        self.names_unlike(None)
    }

    /// Returns the names of the options that `other` lacks or sets differently, in order.
    pub(crate) fn differences(&self, other: &Self) -> Vec<String> {
        self.names_unlike(Some(other))
    }

    /// Returns the names of the options that both set, but differently.
    pub(crate) fn conflicts(&self, other: &Self) -> Vec<String> {
        let mut names = self.differences(other);
        let theirs = other.names();
        names.retain(|name| theirs.contains(name));
        names
    }

    /// Returns the value of an option that has a field, or null if it is not set.
    pub(crate) fn get(&self, option: &str) -> Value {
        let found = self.fields_unlike(None).into_iter().find(|(name, _)| name == option);
        found.map_or(Value::Null, |(_, field)| field.get())
    }

    /// Returns whether an option has this value, or a list with it.
    pub(crate) fn has_value(&self, option: &str, value: &str) -> bool {
        match self.others.get(option).cloned().unwrap_or_else(|| self.get(option)) {
            Value::Array(items) => items.iter().any(|item| item == value),
            own => own == value,
        }
    }

    /// Makes the list of a cumulative option start with the items of `earlier`.
    pub(crate) fn accumulate(&mut self, option: &str, earlier: &Self) {
        let items = earlier.items(option).into_iter().chain(self.items(option));
        let texts = distinct(items.map(|item| to_text(&item)).collect());
        self.set(option, &Value::from(texts))
            .expect("a cumulative option is a list of strings");
    }

    /// Makes the list of an option end with the items of `later`.
    pub(crate) fn append(&mut self, option: &str, later: &Self) {
        let items = [self.items(option), later.items(option)].concat();
        self.set(option, &Value::Array(items))
            .expect("an appended option is a list");
    }

    /// Sets an option to the value of a table's row. Null unsets it.
    pub(crate) fn set(&mut self, option: &str, value: &Value) -> Result<(), String> {
        match Self::position(option) {
            Some(position) => return self.field(position).set(option, value),
            None if value.is_null() => self.others.remove(option),
            None => self.others.insert(option.to_owned(), value.clone()),
        };
        Ok(())
    }

    pub(crate) fn set_all(&mut self, values: &OptionMap) -> Result<(), String> {
        values.iter().try_for_each(|(option, value)| self.set(option, value))
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&str) -> bool) {
        for name in self.names().iter().filter(|name| !keep(name)) {
            self.set(name, &Value::Null).expect("every option can be unset");
        }
    }

    /// Returns a copy with only the options whose names `keep` accepts.
    pub(crate) fn only(&self, keep: impl FnMut(&str) -> bool) -> Self {
        let mut selected = self.clone();
        selected.retain(keep);
        selected
    }

    /// Returns the options as templates see them.
    pub(crate) fn to_map(&self) -> OptionMap {
        let fields = self
            .fields_unlike(None)
            .into_iter()
            .map(|(name, field)| (name, field.get()));
        fields.chain(self.others.clone()).collect()
    }

    fn items(&self, option: &str) -> Vec<Value> {
        match self.get(option) {
            Value::Array(items) => items,
            _ => Vec::new(),
        }
    }

    fn names_unlike(&self, other: Option<&Self>) -> Vec<String> {
        let others = self
            .others
            .iter()
            .filter(|(name, value)| other.and_then(|options| options.others.get(*name)) != Some(value));
        let fields = self.fields_unlike(other).into_iter().map(|(name, _)| name);
        let mut names: Vec<_> = fields.chain(others.map(|(name, _)| name.clone())).collect();
        names.sort_unstable();
        names
    }
}

impl Serialize for Options {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_map().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Options {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut options = Self::default();
        options
            .set_all(&OptionMap::deserialize(deserializer)?)
            .map_err(D::Error::custom)?;
        Ok(options)
    }
}

// === impl HttpsRedirect ===

impl HttpsRedirect {
    pub(crate) fn with_tls_if(is_enabled: bool) -> Self {
        if is_enabled { Self::WithTls } else { Self::Never }
    }
}

impl From<Value> for HttpsRedirect {
    fn from(value: Value) -> Self {
        match value {
            Value::Bool(false) => Self::Never,
            Value::String(text) if text == "tls" => Self::WithTls,
            _ => Self::Always,
        }
    }
}

impl From<HttpsRedirect> for Value {
    fn from(redirect: HttpsRedirect) -> Self {
        if redirect == HttpsRedirect::WithTls {
            "tls".into()
        } else {
            (redirect == HttpsRedirect::Always).into()
        }
    }
}
