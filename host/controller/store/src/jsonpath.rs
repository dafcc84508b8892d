//! The subset of Kubernetes JSONPath that addresses fields.
//!
//! Supports `metadata.labels['kubernetes.io/service-name']`, `metadata.labels.kubernetes\.io/service-name`,
//! `spec.ports[0]` and `spec.rules[*].host`, with optional braces and an optional leading dot or `$`. Filters, ranges
//! and `..` are rejected, because the path alone must determine an index key or an ignored field.
//!
//! `serde_json_path` is not used, because the Kubernetes dialect is not RFC 9535, and haptic also removes fields by
//! path.

use std::{fmt, str::FromStr};

use serde_json::Value;
use thiserror::Error;

/// A parsed path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JsonPath {
    text: String,
    steps: Vec<Step>,
}

#[derive(Debug, Error)]
#[error("`{path}` is not a JSONPath: {reason}")]
pub struct InvalidJsonPath {
    path: String,
    reason: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Field(String),
    /// A list index. Negative values count from the end.
    Item(i64),
    Wildcard,
}

// === impl JsonPath ===

impl JsonPath {
    /// Returns all matching values in document order.
    pub fn find<'v>(&self, value: &'v Value) -> Vec<&'v Value> {
        let mut found = vec![value];
        for step in &self.steps {
            found = found.into_iter().flat_map(|value| step.apply(value)).collect();
        }
        found
    }

    /// Removes all matching values, if there are any.
    pub fn remove(&self, value: &mut Value) {
        remove(&self.steps, value);
    }

    /// Returns true if the path matches at most one value.
    pub fn is_single(&self) -> bool {
        !self.steps.contains(&Step::Wildcard)
    }

    /// Returns true if the path is within `metadata`, `apiVersion` or `kind`.
    pub(crate) fn is_metadata(&self) -> bool {
        matches!(self.steps.first(), Some(Step::Field(first)) if matches!(&**first, "metadata" | "apiVersion" | "kind"))
    }

    /// Returns true if the path names a field of the object itself, such as `type`.
    pub(crate) fn is_top_level(&self) -> bool {
        matches!(&self.steps[..], [Step::Field(_)])
    }

    /// Returns the path in dotted notation, if it consists only of field names without dots.
    pub fn dotted(&self) -> Option<String> {
        let names = self.steps.iter().map(|step| match step {
            Step::Field(name) if !name.contains('.') => Some(name.as_str()),
            _ => None,
        });
        names.collect::<Option<Vec<_>>>().map(|names| names.join("."))
    }
}

impl FromStr for JsonPath {
    type Err = InvalidJsonPath;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = |reason| InvalidJsonPath {
            path: text.to_owned(),
            reason,
        };
        let inner = match text.trim().strip_prefix('{') {
            Some(rest) => rest
                .strip_suffix('}')
                .ok_or_else(|| invalid("the closing brace is missing"))?
                .trim(),
            None => text.trim(),
        };
        let mut rest = inner.strip_prefix('$').unwrap_or(inner);
        let mut steps = Vec::new();
        while !rest.is_empty() {
            let (step, after) = if let Some(bracket) = rest.strip_prefix('[') {
                bracketed(bracket)
            } else {
                let name = match rest.strip_prefix('.') {
                    Some(name) if name.starts_with('[') => {
                        rest = name;
                        continue;
                    }
                    Some(name) => name,
                    None if steps.is_empty() => rest,
                    None => return Err(invalid("a dot is missing")),
                };
                dotted(name)
            }
            .map_err(invalid)?;
            steps.push(step);
            rest = after;
        }
        if steps.is_empty() {
            return Err(invalid("the path names no field"));
        }
        Ok(Self {
            text: text.to_owned(),
            steps,
        })
    }
}

impl fmt::Display for JsonPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

// === impl Step ===

impl Step {
    fn apply<'v>(&self, value: &'v Value) -> Vec<&'v Value> {
        match (self, value) {
            (Self::Field(name), Value::Object(fields)) => fields.get(name).into_iter().collect(),
            (Self::Item(index), Value::Array(items)) => position(*index, items.len())
                .and_then(|index| items.get(index))
                .into_iter()
                .collect(),
            (Self::Wildcard, Value::Array(items)) => items.iter().collect(),
            (Self::Wildcard, Value::Object(fields)) => fields.values().collect(),
            _ => Vec::new(),
        }
    }
}

fn remove(steps: &[Step], value: &mut Value) {
    let Some((step, rest)) = steps.split_first() else {
        return;
    };
    match (step, value) {
        (Step::Field(name), Value::Object(fields)) => {
            if rest.is_empty() {
                // `shift_remove` would keep the order of the others, but objects are shaped with sorted fields anyway.
                fields.remove(name);
            } else if let Some(inner) = fields.get_mut(name) {
                remove(rest, inner);
            }
        }
        (Step::Item(index), Value::Array(items)) => {
            if let Some(index) = position(*index, items.len()) {
                if rest.is_empty() {
                    items.remove(index);
                } else {
                    remove(rest, &mut items[index]);
                }
            }
        }
        (Step::Wildcard, Value::Array(items)) if rest.is_empty() => items.clear(),
        (Step::Wildcard, Value::Array(items)) => items.iter_mut().for_each(|item| remove(rest, item)),
        (Step::Wildcard, Value::Object(fields)) if rest.is_empty() => fields.clear(),
        (Step::Wildcard, Value::Object(fields)) => fields.values_mut().for_each(|field| remove(rest, field)),
        _ => {}
    }
}

fn position(index: i64, len: usize) -> Option<usize> {
    let len = i64::try_from(len).ok()?;
    let index = if index < 0 { index + len } else { index };
    (0..len).contains(&index).then(|| usize::try_from(index).ok())?
}

/// Parses the name after a dot. A backslash escapes the next character.
fn dotted(text: &str) -> Result<(Step, &str), &'static str> {
    let mut name = String::new();
    let mut chars = text.char_indices();
    let mut end = text.len();
    while let Some((at, c)) = chars.next() {
        match c {
            '\\' => name.push(chars.next().ok_or("the path ends with a backslash")?.1),
            '.' | '[' => {
                end = at;
                break;
            }
            ']' | '{' | '}' | '?' | '(' | ')' => return Err("filters and expressions are not supported"),
            c if c.is_whitespace() => return Err("a name contains a space; write it as ['…']"),
            c => name.push(c),
        }
    }
    match name.as_str() {
        "" => Err("a name is empty; `..` is not supported"),
        "*" => Ok((Step::Wildcard, &text[end..])),
        _ => Ok((Step::Field(name), &text[end..])),
    }
}

/// Parses the quoted name, number or `*` after an opening bracket.
fn bracketed(text: &str) -> Result<(Step, &str), &'static str> {
    if let Some(quote) = text.chars().next().filter(|c| matches!(c, '\'' | '"')) {
        let mut name = String::new();
        let mut chars = text.char_indices().skip(1);
        while let Some((at, c)) = chars.next() {
            match c {
                '\\' => name.push(chars.next().ok_or("the path ends with a backslash")?.1),
                c if c == quote => {
                    let after = text[at + 1..].strip_prefix(']').ok_or("a bracket is not closed")?;
                    return Ok((Step::Field(name), after));
                }
                c => name.push(c),
            }
        }
        return Err("a quote is not closed");
    }
    let (inside, after) = text.split_once(']').ok_or("a bracket is not closed")?;
    match inside {
        "*" => Ok((Step::Wildcard, after)),
        _ if inside.starts_with('?') => Err("filters and expressions are not supported"),
        _ => inside
            .parse()
            .map(|index| (Step::Item(index), after))
            .map_err(|_| "brackets must contain a quoted name, a number or `*`"),
    }
}

#[cfg(test)]
mod tests;
