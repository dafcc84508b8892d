//! The protocol between the templates of the bundled libraries and the filters that translate objects for them.
//!
//! A filter is pure, so it cannot read an object or declare anything. Instead, it returns the lookups that it still
//! needs. The template function `translate` performs them and calls the filter again. The final call returns a value,
//! and a list of template functions to call.
#![forbid(unsafe_code)]

pub mod callbacks;
mod calls;
mod finding;
mod lookups;
mod objects;
pub mod policies;
pub mod testing;

use std::collections::{BTreeMap, BTreeSet};

pub use calls::Phase;
pub use finding::{Detail, FIX_ANNOTATION, Finding, FindingReference, Reason, Severity, annotation_field};
use haptic_plugin_sdk::FilterError;
pub use lookups::{Authority, Certificate, KeyPair, Query, Revocations};
pub use objects::{Metadata, controller_key_name, to_text, without_nulls};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

/// One attempt to translate an object.
#[derive(Default)]
pub struct Translation {
    /// The results of earlier lookups, by the JSON of their query.
    results: BTreeMap<String, Value>,
    missing: BTreeMap<String, Query>,
    calls: Vec<calls::Call>,
    /// The findings so far.
    findings: Vec<Finding>,
    /// The paths of the fields that set the object's options, by option.
    pub option_fields: BTreeMap<String, String>,
}

/// The argument of a translating filter: its input, and the results of the lookups so far.
#[derive(Deserialize)]
struct TranslationRequest<I> {
    input: I,
    found: Vec<(Value, Value)>,
}

/// The reason why an attempt has no value.
#[derive(Debug)]
pub enum Stop {
    /// The template must perform the missing lookups first.
    Waiting,
    /// The unit or part fails, after the calls so far.
    Failed(Finding),
}

pub type Result<T> = std::result::Result<T, Stop>;

#[derive(Serialize)]
#[serde(untagged)]
enum Response<T> {
    Incomplete { lookups: Vec<Query> },
    Complete { calls: Vec<calls::Call>, value: Option<T> },
}

/// Lists the filters of a plugin. Each is wrapped in [`translating`] or [`direct`].
#[macro_export]
macro_rules! filters {
    ($($name:literal => $wrapper:ident($function:path): $doc:literal,)*) => {
        &[$(haptic_plugin_sdk::Filter::with_json_text($name, $doc, |_, text, arguments| {
            arguments.bind([]).and_then(|[]| $crate::$wrapper($function, text))
        })),*]
    };
}

/// Runs a filter for the function `translate`.
pub fn translating<I: DeserializeOwned, O: Serialize>(
    function: fn(&mut Translation, I) -> Result<O>,
    text: &str,
) -> std::result::Result<String, FilterError> {
    let TranslationRequest { input, found } = decode(text)?;
    let mut translation = Translation::with_results(found);
    let result = function(&mut translation, input);
    if !translation.missing.is_empty() {
        return encode(&Response::<O>::Incomplete { lookups: translation.missing.into_values().collect() });
    }
    if let Err(Stop::Failed(finding)) = &result {
        translation.fail(finding);
    }
    encode(&Response::Complete { calls: translation.calls, value: result.ok() })
}

/// Runs a filter that needs no lookups and declares nothing.
pub fn direct<I: DeserializeOwned, O: Serialize>(
    function: fn(I) -> O,
    text: &str,
) -> std::result::Result<String, FilterError> {
    encode(&function(decode(text)?))
}

pub fn parse<T: DeserializeOwned>(value: &Value) -> std::result::Result<T, String> {
    T::deserialize(value).map_err(|error| error.to_string())
}

/// Removes duplicates, ignoring case. The first occurrence stays.
pub fn distinct(mut texts: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    texts.retain(|text| seen.insert(text.to_ascii_lowercase()));
    texts
}

pub fn non_empty<T>(items: Vec<T>) -> Option<Vec<T>> {
    Some(items).filter(|items| !items.is_empty())
}

pub fn pair(first: &str, second: &str) -> [String; 2] {
    [first.to_owned(), second.to_owned()]
}

pub fn decode<T: DeserializeOwned>(text: &str) -> std::result::Result<T, FilterError> {
    serde_json::from_str(text).map_err(|error| to_filter_error(&error))
}

/// Drops the position, because it refers to JSON that no user has written.
fn to_filter_error(error: &serde_json::Error) -> FilterError {
    let message = error.to_string();
    FilterError::refused(message.rsplit_once(" at line ").map_or(&*message, |(start, _)| start))
}

fn encode<T: Serialize>(value: &T) -> std::result::Result<String, FilterError> {
    serde_json::to_string(value).map_err(|error| FilterError::failed(format!("cannot encode the result: {error}")))
}

impl Translation {
    fn with_results(found: Vec<(Value, Value)>) -> Self {
        Self {
            results: found.into_iter().map(|(query, result)| (query.to_string(), result)).collect(),
            ..Self::default()
        }
    }
}

impl Stop {
    pub fn invalid(message: String, hint: &str) -> Self {
        Self::Failed(Finding::invalid(message, hint))
    }
}

impl From<String> for Stop {
    fn from(message: String) -> Self {
        Self::invalid(message, "fix the object; `kubectl explain` lists the types of its fields")
    }
}
