//! The rows of the setting `annotation_vocabularies`, which a configuration can change and extend.
//!
//! The templates, `haptic migrate` and the generated reference read the same tables. The native table is generated from
//! the declarations in this crate, and those of other controllers are written in `charts/library-sources`.
//!
//! | Field of a row | Meaning |
//! |---|---|
//! | `option` | The option that the key sets. The default is its own name. |
//! | `form`, `values`, `pattern` | How the text is parsed: by a form, a list of texts, or a regular expression |
//! | `min`, `max` | The limits for a number. Durations are in milliseconds. |
//! | `class`, `text`, `difference`, `reload` | The key's documentation |
//! | `access` | An invalid or unsupported value closes the routes. |
//! | `harmless` | The values of an `access` key that request nothing |
//! | `service` | The key is also read from the Service. `only` means that it is never read from the Ingress. |
//!
//! An approximated key also needs a row in `host/cli/migrate/src/difference/table.yaml`.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::FormName;

/// The definition of one annotation key, in the native table or in that of another controller.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Key {
    pub text: String,
    pub class: Class,
    pub difference: Option<String>,
    pub option: Option<String>,
    pub form: FormName,
    pub values: Option<Map<String, Value>>,
    pub pattern: Option<String>,
    pub expected: Option<String>,
    pub min: u64,
    pub max: Option<u64>,
    pub harmless: Vec<String>,
    pub access: bool,
    pub service: Value,
}

/// The degree to which haptic supports a key.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Class {
    #[default]
    Supported,
    Approximated,
    NoEffect,
    Unsupported,
}

/// Returns the field of a RoutePolicy for a native key, such as `allowList` for `allow-list`.
pub fn field_name(key: &str) -> String {
    let mut words = key.split('-');
    let first = words.next().unwrap_or_default().to_owned();
    let parts = words.filter_map(|word| word.split_at_checked(1));
    parts.fold(first, |name, (start, rest)| name + &start.to_ascii_uppercase() + rest)
}

/// Returns the native key for a field of a RoutePolicy.
pub fn key_name(field: &str) -> String {
    let dashed = |c: char| {
        c.is_ascii_uppercase()
            .then_some('-')
            .into_iter()
            .chain([c.to_ascii_lowercase()])
    };
    field.chars().flat_map(dashed).collect()
}
