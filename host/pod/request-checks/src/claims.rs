//! Reads claims, for requirements, headers and limits alike.

use std::borrow::Cow;

use haptic_request_api::{CheckError, HeaderEdit};
use reqwest::header::HeaderName;
use serde::Deserialize;
use serde_json::{Map, Value};

pub(crate) type Claims = Map<String, Value>;

const RESERVED_HEADERS: [&str; 8] = [
    "host",
    "content-length",
    "transfer-encoding",
    "connection",
    "upgrade",
    "te",
    "cookie",
    "authorization",
];
/// OAuth writes these claims as one string with spaces between the items.
const SCOPE_CLAIMS: [&str; 2] = ["scope", "scp"];
/// A reduced session keeps shorter claims, because a later limit or plugin may read them.
pub(crate) const MAX_UNUSED_BYTES: usize = 128;

pub(crate) struct ClaimRules {
    required: Vec<Requirement>,
    /// Each header, and its claim.
    headers: Vec<(String, String)>,
}

/// A claim, and the values of which it must have or contain one.
#[derive(Deserialize)]
pub(crate) struct Requirement(String, Option<Values>);

#[derive(Deserialize)]
#[serde(untagged)]
enum Values {
    One(String),
    OneOf(Vec<String>),
}

/// Finds a claim that is not null. A dot is part of a name, as in `https://example.com/roles`, or else selects a field.
pub(crate) fn find<'a>(claims: &'a Claims, path: &str) -> Option<&'a Value> {
    let nested = |(dot, _): (usize, &str)| find(claims.get(&path[..dot])?.as_object()?, &path[dot + 1..]);
    claims
        .get(path)
        .or_else(|| path.match_indices('.').find_map(nested))
        .filter(|value| !value.is_null())
}

/// Returns a claim's text, which is the same for `7` and `"7"`.
pub(crate) fn text(value: &Value) -> Cow<'_, str> {
    value.as_str().map_or_else(|| value.to_string().into(), Cow::from)
}

// === impl ClaimRules ===

impl ClaimRules {
    pub(crate) fn new(required: Vec<Requirement>, mut headers: Vec<(String, String)>) -> Result<Self, CheckError> {
        let mut names = required
            .iter()
            .map(|Requirement(claim, _)| claim)
            .chain(headers.iter().map(|(_, claim)| claim));
        if names.any(String::is_empty) {
            return Err(CheckError::Settings("a claim's name is empty".to_owned()));
        }
        let mut seen = Vec::new();
        for (header, _) in &mut headers {
            header.make_ascii_lowercase();
            let name = header.replace('_', "-");
            let is_reserved = RESERVED_HEADERS.contains(&name.as_str()) || name.starts_with("x-haptic-");
            if is_reserved || HeaderName::from_bytes(header.as_bytes()).is_err() {
                return Err(CheckError::Settings(format!(
                    "a claim cannot be passed in the header `{header}`"
                )));
            }
            if seen.contains(&name) {
                return Err(CheckError::Settings(format!(
                    "the header `{header}` has more than one claim"
                )));
            }
            seen.push(name);
        }
        Ok(Self { required, headers })
    }

    /// Describes the first requirement that the claims do not meet. The text has no values, so clients may see it.
    pub(crate) fn unmet_by(&self, claims: &Claims) -> Option<String> {
        self.required
            .iter()
            .find_map(|requirement @ Requirement(name, _)| match find(claims, name) {
                // Entra ID replaces a list of over 200 groups with a reference.
                None if claims
                    .get("_claim_names")
                    .is_some_and(|names| names.get(name).is_some()) =>
                {
                    Some(format!(
                        "the identity provider has omitted the claim `{name}`, because it has too many values"
                    ))
                }
                None => Some(format!("the claim `{name}` is missing")),
                Some(value) if requirement.is_met_by(value) => None,
                Some(_) => Some(format!("the claim `{name}` does not have the required value")),
            })
    }

    /// Returns the claims that the rules read.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.required
            .iter()
            .map(|Requirement(name, _)| name)
            .chain(self.headers.iter().map(|(_, claim)| claim))
            .map(|claim| &**claim)
    }

    pub(crate) fn header_names(&self) -> impl Iterator<Item = &str> {
        self.headers.iter().map(|(header, _)| header.as_str())
    }

    /// Returns whether the rules read a top-level claim, or a field of it.
    fn reads(&self, claim: &str) -> bool {
        self.names().any(|name| is_within(name, claim))
    }

    /// Reduces claims to what the rules read. A list that no header uses keeps one matching item for each of its
    /// requirements.
    pub(crate) fn reduce(&self, claims: &mut Claims) {
        claims.retain(|claim, value| claim == "sub" || self.reads(claim) || text(value).len() <= MAX_UNUSED_BYTES);
        for (claim, value) in claims {
            let requirements: Vec<_> = self
                .required
                .iter()
                .filter(|Requirement(name, _)| name == claim)
                .collect();
            if let Value::Array(items) = value
                && !requirements.is_empty()
                && !self.headers.iter().any(|(_, name)| name == claim)
            {
                let counts =
                    |requirement: &&Requirement| items.iter().find(|item| requirement.is_met_by_item(item)).cloned();
                *items = requirements.iter().filter_map(counts).collect();
            }
        }
    }

    /// Returns an edit for every header, so that the client's value never reaches the backend.
    pub(crate) fn header_edits(&self, claims: &Claims) -> Vec<HeaderEdit> {
        let edit = |(header, claim): &(String, String)| match find(claims, claim) {
            None => HeaderEdit::Remove(header.clone()),
            Some(Value::Array(items)) => {
                let items: Vec<_> = items
                    .iter()
                    .map(|item| escape(&text(item)).replace(',', "%2C"))
                    .collect();
                HeaderEdit::Set(header.clone(), items.join(",").into())
            }
            Some(value) => HeaderEdit::Set(header.clone(), escape(&text(value)).into()),
        };
        self.headers.iter().map(edit).collect()
    }
}

// === impl Requirement ===

impl Requirement {
    fn is_met_by(&self, value: &Value) -> bool {
        match value {
            Value::Array(items) => items.iter().any(|item| self.is_met_by_item(item)),
            Value::String(scopes) if SCOPE_CLAIMS.contains(&self.0.as_str()) => {
                scopes.split(' ').any(|scope| self.is_met_by_item(&scope.into()))
            }
            _ => self.is_met_by_item(value),
        }
    }

    /// Providers also write a Boolean as text, and in any letter case.
    fn is_met_by_item(&self, item: &Value) -> bool {
        let found = text(item);
        let equals = |expected: &String| {
            found == *expected || (matches!(&**expected, "true" | "false") && found.eq_ignore_ascii_case(expected))
        };
        match &self.1 {
            None => !item.is_null() && !found.is_empty() && !found.eq_ignore_ascii_case("false"),
            Some(Values::One(expected)) => equals(expected),
            Some(Values::OneOf(expected)) => expected.iter().any(equals),
        }
    }
}

fn is_within(path: &str, claim: &str) -> bool {
    path.strip_prefix(claim)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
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
