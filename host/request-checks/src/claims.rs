//! Requires claims, and passes them to the backend as headers.

use std::borrow::Cow;

use haptic_request::{CheckError, HeaderEdit};
use reqwest::header::HeaderName;
use serde_json::{Map, Value};

pub(crate) type Claims = Map<String, Value>;

const RESERVED_HEADERS: [&str; 8] =
    ["host", "content-length", "transfer-encoding", "connection", "upgrade", "te", "cookie", "authorization"];
/// OAuth writes these claims as one string with spaces between the items.
const SCOPE_CLAIMS: [&str; 2] = ["scope", "scp"];

pub(crate) struct ClaimRules {
    /// Each claim, and the value that it must have or contain.
    required: Vec<(String, Option<String>)>,
    /// Each header, and its claim.
    headers: Vec<(String, String)>,
}

// === impl ClaimRules ===

impl ClaimRules {
    pub(crate) fn new(
        required: Vec<(String, Option<String>)>,
        mut headers: Vec<(String, String)>,
    ) -> Result<Self, CheckError> {
        let mut names = required.iter().map(|(claim, _)| claim).chain(headers.iter().map(|(_, claim)| claim));
        if names.any(String::is_empty) {
            return Err(CheckError::Settings("a claim's name is empty".to_owned()));
        }
        let mut seen = Vec::new();
        for (header, _) in &mut headers {
            header.make_ascii_lowercase();
            let name = header.replace('_', "-");
            let is_reserved = RESERVED_HEADERS.contains(&name.as_str()) || name.starts_with("x-haptic-");
            if is_reserved || HeaderName::from_bytes(header.as_bytes()).is_err() {
                return Err(CheckError::Settings(format!("a claim cannot be passed in the header `{header}`")));
            }
            if seen.contains(&name) {
                return Err(CheckError::Settings(format!("the header `{header}` has more than one claim")));
            }
            seen.push(name);
        }
        Ok(Self { required, headers })
    }

    /// Describes the first requirement that the claims do not meet. The text has no values, so clients may see it.
    pub(crate) fn unmet_by(&self, claims: &Claims) -> Option<String> {
        self.required.iter().find_map(|(name, expected)| match find(claims, name) {
            None => Some(format!("the claim `{name}` is missing")),
            Some(value) if meets(name, value, expected.as_deref()) => None,
            Some(_) => Some(format!("the claim `{name}` does not have the required value")),
        })
    }

    /// Returns an edit for every header, so that the client's value never reaches the backend.
    pub(crate) fn header_edits(&self, claims: &Claims) -> Vec<HeaderEdit> {
        let edit = |(header, claim): &(String, String)| match find(claims, claim) {
            None => HeaderEdit::Remove(header.clone()),
            Some(Value::Array(items)) => {
                let items: Vec<_> = items.iter().map(|item| escape(&text(item)).replace(',', "%2C")).collect();
                HeaderEdit::Set(header.clone(), items.join(",").into())
            }
            Some(value) => HeaderEdit::Set(header.clone(), escape(&text(value)).into()),
        };
        self.headers.iter().map(edit).collect()
    }
}

fn meets(name: &str, value: &Value, expected: Option<&str>) -> bool {
    match (value, expected) {
        (_, None) => value != false && value != "" && value.as_array().is_none_or(|it| !it.is_empty()),
        (Value::Array(items), Some(expected)) => items.iter().any(|item| text(item) == expected),
        (Value::String(scopes), Some(expected)) if SCOPE_CLAIMS.contains(&name) => {
            scopes.split(' ').any(|scope| scope == expected)
        }
        (_, Some(expected)) => text(value) == expected,
    }
}

/// Finds a claim that is not null. A dot is part of a name, as in `https://example.com/roles`, or else selects a field.
fn find<'a>(claims: &'a Claims, path: &str) -> Option<&'a Value> {
    let nested = |(dot, _): (usize, &str)| find(claims.get(&path[..dot])?.as_object()?, &path[dot + 1..]);
    claims.get(path).or_else(|| path.match_indices('.').find_map(nested)).filter(|value| !value.is_null())
}

fn text(value: &Value) -> Cow<'_, str> {
    value.as_str().map_or_else(|| value.to_string().into(), Cow::from)
}

/// Percent-encodes what a header cannot carry, so that two different names never arrive as the same one.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for (index, c) in text.char_indices() {
        let is_at_edge = index == 0 || index + c.len_utf8() == text.len();
        if c == '%' || c.is_control() || (is_at_edge && c.is_whitespace()) {
            escaped.extend(c.encode_utf8(&mut [0; 4]).bytes().map(|byte| format!("%{byte:02X}")));
        } else {
            escaped.push(c);
        }
    }
    escaped
}
