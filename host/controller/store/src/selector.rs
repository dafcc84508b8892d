//! Label and field selectors. Unsupported syntax is an error, so that a selector never matches more than intended.
//!
//! `kube::core::Selector` is not used, because it cannot parse a selector string.

use std::{fmt, str::FromStr};

use serde_json::Value;
use thiserror::Error;

use crate::JsonPath;

/// A Kubernetes label selector with equality-based and set-based requirements, all of which must match.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LabelSelector(Vec<LabelRequirement>);

/// A field selector, all of whose requirements must match.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldSelector(Vec<FieldRequirement>);

#[derive(Debug, Error)]
#[error("`{selector}` is not a selector: {reason}")]
pub struct InvalidSelector {
    selector: String,
    reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct LabelRequirement {
    key: String,
    test: Test,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Test {
    In(Vec<String>),
    NotIn(Vec<String>),
    Exists,
    Missing,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct FieldRequirement {
    path: JsonPath,
    value: String,
    negated: bool,
}

// === impl LabelSelector ===

impl LabelSelector {
    pub fn matches(&self, object: &Value) -> bool {
        let labels = object.pointer("/metadata/labels");
        self.0.iter().all(|requirement| {
            let label = labels
                .and_then(|labels| labels.get(&requirement.key))
                .and_then(Value::as_str);
            match (&requirement.test, label) {
                (Test::In(values), Some(label)) => values.iter().any(|value| value == label),
                (Test::NotIn(values), Some(label)) => values.iter().all(|value| value != label),
                (Test::Exists, label) => label.is_some(),
                (Test::Missing, label) => label.is_none(),
                (Test::In(_), None) => false,
                (Test::NotIn(_), None) => true,
            }
        })
    }
}

/// Formats the selector in the API server's syntax. An empty selector gives an empty string.
impl fmt::Display for LabelSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, LabelRequirement { key, test }) in self.0.iter().enumerate() {
            f.write_str(if index == 0 { "" } else { "," })?;
            match test {
                Test::In(values) => write!(f, "{key} in ({})", values.join(","))?,
                Test::NotIn(values) => write!(f, "{key} notin ({})", values.join(","))?,
                Test::Exists => f.write_str(key)?,
                Test::Missing => write!(f, "!{key}")?,
            }
        }
        Ok(())
    }
}

impl FromStr for LabelSelector {
    type Err = InvalidSelector;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = |reason: String| InvalidSelector {
            selector: text.to_owned(),
            reason,
        };
        let requirements = split(text).map(|part| requirement(part.trim()).map_err(invalid));
        requirements.collect::<Result<_, _>>().map(Self)
    }
}

// === impl FieldSelector ===

impl FieldSelector {
    pub(crate) fn paths(&self) -> impl Iterator<Item = &JsonPath> + '_ {
        self.0.iter().map(|requirement| &requirement.path)
    }

    pub fn matches(&self, object: &Value) -> bool {
        self.0.iter().all(|requirement| {
            let equal = requirement.path.find(object).into_iter().any(|value| match value {
                Value::String(text) => *text == requirement.value,
                Value::Null => requirement.value.is_empty(),
                other => *requirement.value == *other.to_string(),
            });
            equal != requirement.negated
        })
    }
}

impl FieldSelector {
    /// Returns the path and the escaped text of each requirement that an API server may be able to evaluate. The server
    /// never selects fewer objects than [`Self::matches`] does.
    pub fn server_requirements(&self) -> impl Iterator<Item = (String, String)> + '_ {
        self.0.iter().filter_map(|FieldRequirement { path, value, negated }| {
            let path = path.dotted()?;
            let operator = if *negated { "!=" } else { "=" };
            let value = value.replace('\\', "\\\\").replace(',', "\\,").replace('=', "\\=");
            let text = format!("{path}{operator}{value}");
            Some((path, text))
        })
    }
}

impl FromStr for FieldSelector {
    type Err = InvalidSelector;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = |reason: String| InvalidSelector {
            selector: text.to_owned(),
            reason,
        };
        let mut requirements = Vec::new();
        let mut rest = Some(text).filter(|text| !text.trim().is_empty());
        while let Some(part) = rest {
            // Split at the first operator, because the value may contain others.
            let missing = || invalid(format!("`{part}` is not `path=value` or `path!=value`"));
            let (path, after) = part
                .split_once('=')
                .filter(|(path, _)| split(path).count() <= 1)
                .ok_or_else(missing)?;
            let (path, after, negated) = match path.strip_suffix('!') {
                Some(path) => (path, after, true),
                None => (path, after.strip_prefix('=').unwrap_or(after), false),
            };
            let value = split(after).next().unwrap_or(after);
            // An unbalanced bracket would make the following requirements part of this value.
            if value.contains(',') && value.matches(['(', '[']).count() != value.matches([')', ']']).count() {
                return Err(invalid(format!("the brackets in `{value}` are not balanced")));
            }
            let path: JsonPath = path.trim().parse().map_err(|error| invalid(format!("{error}")))?;
            requirements.push(FieldRequirement {
                path,
                value: value.trim().to_owned(),
                negated,
            });
            rest = after[value.len()..].strip_prefix(',');
        }
        Ok(Self(requirements))
    }
}

/// Splits at commas outside of parentheses and brackets. An empty selector has no parts.
fn split(text: &str) -> impl Iterator<Item = &str> {
    let mut depth = 0_i32;
    let parts = text.split(move |c| {
        match c {
            '(' | '[' => depth += 1,
            ')' | ']' => depth -= 1,
            _ => {}
        }
        c == ',' && depth == 0
    });
    parts.filter(move |_| !text.trim().is_empty())
}

fn requirement(part: &str) -> Result<LabelRequirement, String> {
    if let Some(key) = part.strip_prefix('!') {
        return Ok(LabelRequirement {
            key: label_key(key)?,
            test: Test::Missing,
        });
    }
    if let Some((key, value)) = part.split_once("!=") {
        return Ok(LabelRequirement {
            key: label_key(key)?,
            test: Test::NotIn(vec![label_value(value)?]),
        });
    }
    if let Some((key, value)) = part.split_once('=') {
        let value = value.strip_prefix('=').unwrap_or(value);
        return Ok(LabelRequirement {
            key: label_key(key)?,
            test: Test::In(vec![label_value(value)?]),
        });
    }
    let Some((key, rest)) = part.split_once(char::is_whitespace) else {
        return Ok(LabelRequirement {
            key: label_key(part)?,
            test: Test::Exists,
        });
    };
    let rest = rest.trim();
    let unknown = || format!("`{part}` has an unknown operator; use =, ==, !=, in, notin or !");
    let (negated, set) = match (rest.strip_prefix("notin"), rest.strip_prefix("in")) {
        (Some(set), _) => (true, set),
        (None, Some(set)) => (false, set),
        (None, None) => return Err(unknown()),
    };
    let set = set
        .trim()
        .strip_prefix('(')
        .and_then(|set| set.strip_suffix(')'))
        .ok_or_else(unknown)?;
    let values = set.split(',').map(label_value).collect::<Result<Vec<_>, _>>()?;
    let test = if negated { Test::NotIn(values) } else { Test::In(values) };
    Ok(LabelRequirement {
        key: label_key(key)?,
        test,
    })
}

fn label_key(text: &str) -> Result<String, String> {
    let key = text.trim();
    let name = key.rsplit('/').next().unwrap_or_default();
    if name.is_empty() || name.len() > 63 || key.matches('/').count() > 1 || !key.chars().all(label_character) {
        return Err(format!("`{key}` is not a valid label key"));
    }
    Ok(key.to_owned())
}

fn label_value(text: &str) -> Result<String, String> {
    let value = text.trim();
    if value.len() > 63 || value.contains('/') || !value.chars().all(label_character) {
        return Err(format!("`{value}` is not a valid label value"));
    }
    Ok(value.to_owned())
}

fn label_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '/')
}

#[cfg(test)]
mod tests;
