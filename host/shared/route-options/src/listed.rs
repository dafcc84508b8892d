//! The options as the route list has them: under the names of RoutePolicy's fields, and without credentials.

use serde_json::{Value, json};

use crate::{Form, OptionName, Syntax, field_name};

/// Stands for a text that may have a credential.
const HIDDEN: &str = "hidden";
const MILLISECONDS_PER_SECOND: f64 = 1000.0;

/// The type of an option's value in the route list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListedType {
    Boolean,
    /// A count, a size in bytes, or a duration in milliseconds.
    Integer,
    Text,
    /// The second text of one of these pairs.
    Word(&'static [(&'static str, &'static str)]),
    Integers,
    /// A list of texts. Of headers, claims and plugins it has the names, and of replacements the patterns.
    Texts,
    /// A list of objects with `perSecond` and `burst`.
    Rates,
}

impl OptionName {
    /// Returns the option's field in the route list, or `None` if RoutePolicy has none for it.
    pub fn listed_field(self) -> Option<(String, ListedType)> {
        let listed = match self.native_key()?.syntax {
            Syntax::TrueOrFalse | Syntax::Form(Form::Boolean) => ListedType::Boolean,
            Syntax::Numbers(_) | Syntax::Form(Form::Integer | Form::Size | Form::Duration) => ListedType::Integer,
            Syntax::Words(words) => ListedType::Word(words),
            Syntax::Form(Form::Statuses) => ListedType::Integers,
            Syntax::Form(Form::Rates) => ListedType::Rates,
            Syntax::Form(form) if form.is_list() || form == Form::ConfigMaps => ListedType::Texts,
            Syntax::Form(_) | Syntax::Pattern { .. } => ListedType::Text,
        };
        Some((field_name(self.key_name()), listed))
    }

    /// Converts a value as the translator stores it.
    pub fn listed_value(self, value: Value) -> Value {
        let form = match self.native_key().map(|key| key.syntax) {
            Some(Syntax::Form(form)) => Some(form),
            _ => None,
        };
        let is_free_text = matches!(form, Some(Form::Lines | Form::Body))
            || [
                Self::RequestHeader,
                Self::CanaryHeaderValue,
                Self::CanaryHeaderPattern,
                Self::OidcLoginParameters,
            ]
            .contains(&self);

        match value {
            _ if is_free_text => HIDDEN.into(),
            Value::Array(rates) if form == Some(Form::Rates) => rates.iter().map(rate).collect(),
            Value::Array(items) => items.into_iter().map(item_name).collect(),
            Value::String(text) if form != Some(Form::Regex) => without_credentials(&text).into(),
            value => value,
        }
    }
}

/// Converts a count, its period in milliseconds, and the number of further requests that may come at once.
fn rate(rate: &Value) -> Value {
    let number = |index: usize| rate[index].as_f64().unwrap_or_default();
    let burst = rate[2].as_u64().unwrap_or_default().saturating_add(1);
    json!({ "perSecond": number(0) * MILLISECONDS_PER_SECOND / number(1).max(1.0), "burst": burst })
}

fn item_name(mut item: Value) -> Value {
    match &mut item {
        Value::Array(parts) => parts.first_mut().map_or_default(Value::take),
        Value::Object(fields) => fields
            .remove("name")
            .or_else(|| fields.remove("pattern"))
            .unwrap_or_default(),
        _ => item,
    }
}

/// Removes the user and the query of a URL or a path. Other texts stay as they are.
fn without_credentials(text: &str) -> String {
    let is_path = text.starts_with(['/', '$']);
    let text = text.split('?').next().filter(|_| is_path).unwrap_or(text);
    let Some((scheme, rest)) = text.split_once("://") else {
        return text.to_owned();
    };

    let rest = rest.split(['?', '#']).next().unwrap_or_default();
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let host = authority.rsplit('@').next().unwrap_or_default();
    format!("{scheme}://{host}{path}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_lose_their_credentials() {
        for (option, stored, listed) in [
            (
                OptionName::AuthUrl,
                json!("https://me:secret@a.test/check?key=secret"),
                json!("https://a.test/check"),
            ),
            (
                OptionName::RequestHeaders,
                json!([["Authorization", "secret"]]),
                json!(["Authorization"]),
            ),
            (
                OptionName::Plugins,
                json!([{ "name": "ban", "settings": { "key": "secret" } }]),
                json!(["ban"]),
            ),
            (
                OptionName::BackendSnippet,
                json!("http-request set-header a secret"),
                json!("hidden"),
            ),
            (
                OptionName::RateLimit,
                json!([[300, 1000, 4]]),
                json!([{ "perSecond": 300.0, "burst": 5 }]),
            ),
            (OptionName::RewriteTarget, json!("/$1?key=secret"), json!("/$1")),
            (OptionName::AllowList, json!(["10.0.0.0/8"]), json!(["10.0.0.0/8"])),
        ] {
            assert_eq!(option.listed_value(stored), listed, "{option:?}");
        }
    }
}
