//! What every function of the translator works with: the lookups and declarations of its unit.

pub(crate) mod callbacks;
mod calls;
mod collection;
mod decisions;
mod finding;
mod fuel;
mod objects;
pub(crate) mod policies;
mod resources;
pub(crate) mod settings;
mod templates;
#[cfg(any(test, feature = "fuzzing"))]
#[cfg_attr(not(test), expect(dead_code, reason = "a fuzzer checks no result"))]
pub(crate) mod testing;

use std::collections::{BTreeMap, BTreeSet};

use haptic_model::translation::{Aborted, TranslationError, TranslationHost};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

pub(crate) use calls::{PartLabel, Phase};
pub(crate) use collection::{Collection, KeyPart};
pub(crate) use finding::{Detail, FIX_ANNOTATION, Finding, Reason, annotation_field};
pub(crate) use fuel::copy_steps;
pub(crate) use objects::{Metadata, Parsed, controller_key_name, to_text, without_nulls};
pub(crate) use resources::Resource;
pub(crate) use settings::Setting;

use crate::secrets::DeclaredCertificates;

/// One run of a function in a unit.
///
/// Once the unit has failed, declarations have no effect and lookups fail. The function's result is then discarded, so
/// only the methods that return a [`Result`] stop it early.
pub(crate) struct Translation<'a> {
    pub(crate) host: &'a mut dyn TranslationHost,
    pub(crate) certificates: DeclaredCertificates,
    /// The findings so far.
    findings: Vec<Finding>,
    /// The paths of the fields that set the object's options, by option.
    pub(crate) option_fields: BTreeMap<String, String>,
}

/// The reason why a function has no result.
#[derive(Debug)]
pub(crate) enum Stop {
    /// A lookup or a declaration has failed, or the unit has no fuel left.
    Aborted,
    /// The unit or part fails, after the declarations so far.
    Failed(Finding),
}

pub(crate) type Result<T> = std::result::Result<T, Stop>;

/// Runs a function on JSON, and returns its result as JSON.
pub(crate) fn run<I: DeserializeOwned, O: Serialize>(
    function: fn(&mut Translation, I) -> Result<O>,
    input: &str,
    host: &mut dyn TranslationHost,
) -> std::result::Result<String, TranslationError> {
    let input = decode(input).map_err(TranslationError::InvalidInput)?;
    run_with(host, |translation| function(translation, input))
}

/// Runs a translation, and returns its result as JSON.
pub(crate) fn run_with<O: Serialize>(
    host: &mut dyn TranslationHost,
    function: impl FnOnce(&mut Translation) -> Result<O>,
) -> std::result::Result<String, TranslationError> {
    let mut translation = Translation::new(host);
    match function(&mut translation) {
        Ok(value) => Ok(serde_json::to_string(&value).expect("the keys of all maps are strings")),
        Err(stop) => Err(translation.stop(stop).into()),
    }
}

pub(crate) fn parse<T: DeserializeOwned>(value: &Value) -> std::result::Result<T, String> {
    T::deserialize(value).map_err(|error| error.to_string())
}

/// Parses JSON. The error has no position, because no user has written that text.
pub(crate) fn decode<T: DeserializeOwned>(text: &str) -> std::result::Result<T, String> {
    serde_json::from_str(text).map_err(|error| {
        let message = error.to_string();
        message
            .rsplit_once(" at line ")
            .map_or(&*message, |(start, _)| start)
            .to_owned()
    })
}

/// Parses a part of a Kubernetes object or a setting, in which a null field is not set.
pub(crate) fn decode_set_fields<T: DeserializeOwned>(text: &str) -> std::result::Result<T, String> {
    if text.contains(":null") {
        return parse(&without_nulls(decode(text)?));
    }
    decode(text)
}

/// Removes duplicates, ignoring case. The first occurrence stays.
pub(crate) fn distinct(mut texts: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    texts.retain(|text| seen.insert(text.to_ascii_lowercase()));
    texts
}

pub(crate) fn non_empty<T>(items: Vec<T>) -> Option<Vec<T>> {
    Some(items).filter(|items| !items.is_empty())
}

pub(crate) fn pair(first: &str, second: &str) -> [String; 2] {
    [first.to_owned(), second.to_owned()]
}

// === impl Translation ===

impl<'a> Translation<'a> {
    fn new(host: &'a mut dyn TranslationHost) -> Self {
        Self {
            host,
            certificates: DeclaredCertificates::default(),
            findings: Vec::new(),
            option_fields: BTreeMap::new(),
        }
    }

    /// Counts work against the unit's limit of 16 million steps. Call it before work that grows faster than the input,
    /// because only the size of inputs, lookups and declarations is counted otherwise.
    pub(crate) fn spend(&mut self, steps: usize) -> Result<()> {
        Ok(self.host.spend(steps as u64)?)
    }

    /// Fails the unit, or the innermost part.
    fn stop(&mut self, stop: Stop) -> Aborted {
        match stop {
            Stop::Failed(finding) => self.host.fail(&finding.to_notice()),
            Stop::Aborted => Aborted,
        }
    }
}

// === impl Stop ===

impl Stop {
    pub(crate) fn invalid(message: String, hint: &str) -> Self {
        Self::Failed(Finding::invalid(message, hint))
    }

    /// Fails at a setting, or at an item such as `NAME[0]`, so that the finding has the operator's file and line.
    pub(crate) fn invalid_setting(setting: &str, message: String, hint: &str) -> Self {
        Self::Failed(Finding::invalid(message, hint).at(format!("extraContext.{setting}")))
    }
}

impl From<String> for Stop {
    fn from(message: String) -> Self {
        Self::invalid(
            message,
            "fix the object; `kubectl explain` lists the types of its fields",
        )
    }
}

impl From<Aborted> for Stop {
    fn from(Aborted: Aborted) -> Self {
        Self::Aborted
    }
}
