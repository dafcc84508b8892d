//! Canonical JSON for filter arguments, so that a result cannot depend on their formatting or on the order of keys.

use std::borrow::Cow;

use haptic_model::traits::FilterCall;
use serde_json::Value;

/// The canonicalized arguments of a call that was not canonical.
pub(crate) struct Arguments {
    value: String,
    positional: Vec<String>,
    named: Vec<(String, String)>,
}

// === impl Arguments ===

impl Arguments {
    /// Canonicalizes a call. Returns `None` if it is already canonical, as almost all template calls are.
    pub(crate) fn from_call(call: FilterCall<'_>) -> Option<Self> {
        let serialized = std::iter::once(call.value).chain(call.positional.iter().map(String::as_str));
        let sorted = call.named.is_sorted_by(|(one, _), (other, _)| one <= other);
        let mut serialized = serialized.chain(call.named.iter().map(|(_, value)| value.as_str()));
        if sorted && serialized.all(|text| matches!(canonical(text), Cow::Borrowed(_))) {
            return None;
        }
        let owned = |text: &String| canonical(text).into_owned();
        let mut named: Vec<_> = call
            .named
            .iter()
            .map(|(name, value)| (name.clone(), owned(value)))
            .collect();
        named.sort_by(|(one, _), (other, _)| one.cmp(other));
        Some(Self {
            value: canonical(call.value).into_owned(),
            positional: call.positional.iter().map(owned).collect(),
            named,
        })
    }

    pub(crate) fn for_filter<'a>(&'a self, filter: &'a str) -> FilterCall<'a> {
        FilterCall {
            filter,
            value: &self.value,
            positional: &self.positional,
            named: &self.named,
        }
    }
}

/// Removes whitespace, sorts object keys and minimizes string escapes.
///
/// Text with a number that is not a 64-bit integer is unchanged, because a round trip could alter it. Invalid JSON is
/// also unchanged, for the guest to reject.
fn canonical(text: &str) -> Cow<'_, str> {
    if is_compact_and_sorted(text.as_bytes()) {
        return text.into();
    }
    let Ok(mut value) = serde_json::from_str::<Value>(text) else {
        return text.into();
    };
    if has_fraction(&value) {
        return text.into();
    }
    value.sort_all_objects();
    let serialized = value.to_string();
    if serialized == text {
        text.into()
    } else {
        serialized.into()
    }
}

/// Detects text that needs no change, without parsing it. May return false negatives.
fn is_compact_and_sorted(text: &[u8]) -> bool {
    let mut last_keys: Vec<Option<&[u8]>> = Vec::new();
    let mut position = 0;
    while let Some(&byte) = text.get(position) {
        position += 1;
        match byte {
            b'{' => last_keys.push(None),
            b'}' => _ = last_keys.pop(),
            b'"' => {
                let start = position;
                loop {
                    match text.get(position..) {
                        Some([b'"', ..]) => break,
                        None | Some([] | [b'\\', b'u' | b'/', ..]) => return false,
                        Some([b'\\', ..]) => position += 2,
                        Some(_) => position += 1,
                    }
                }
                let string = &text[start..position];
                position += 1;
                if let (Some(b':'), Some(last)) = (text.get(position), last_keys.last_mut())
                    && (string.contains(&b'\\') || last.replace(string).is_some_and(|last| last >= string))
                {
                    return false;
                }
            }
            ..=b' ' => return false,
            _ => {}
        }
    }
    true
}

/// Returns whether `text` is a single JSON value.
pub(crate) fn is_json(text: &str) -> bool {
    is_plain_scalar(text.as_bytes()) || serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
}

/// Detects canonical scalars without parsing. May return false negatives.
fn is_plain_scalar(text: &[u8]) -> bool {
    match text {
        b"true" | b"false" | b"null" | b"0" => true,
        [b'"', inner @ .., b'"'] => !inner.iter().any(|&byte| matches!(byte, b'"' | b'\\' | ..b' ')),
        [b'1'..=b'9', digits @ ..] => digits.len() < 18 && digits.iter().all(u8::is_ascii_digit),
        _ => false,
    }
}

fn has_fraction(value: &Value) -> bool {
    match value {
        Value::Number(number) => number.is_f64(),
        Value::Array(values) => values.iter().any(has_fraction),
        Value::Object(members) => members.values().any(has_fraction),
        Value::Null | Value::Bool(_) | Value::String(_) => false,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn equal_values_have_one_canonical_form() {
        for (text, serialized) in [
            (
                r#"{"b":1,"a":[{"d":null,"c":""}]}"#,
                r#"{"a":[{"c":"","d":null}],"b":1}"#,
            ),
            (" [ 1 , 2 ]\n", "[1,2]"),
            (r#""\u0061\/""#, r#""a/""#),
            (r#""\u000A""#, r#""\n""#),
            ("-7", "-7"),
            (r#"{"a":{"z":1},"c":"}","b":2}"#, r#"{"a":{"z":1},"b":2,"c":"}"}"#),
            (r#"{"a":1,"a":2}"#, r#"{"a":2}"#),
            (r#"{"A":1,"\n":2}"#, r#"{"\n":2,"A":1}"#),
            (r#"["\\", 1]"#, r#"["\\",1]"#),
            (" true", "true"),
        ] {
            assert_eq!(canonical(text), serialized, "{text}");
        }
    }

    #[test]
    fn leaves_text_unchanged_if_round_trip_is_lossy() {
        for text in [
            "1.0",
            "-0",
            "[0.1, 1e400]",
            "123456789012345678901234567890",
            "[ 1e2 ]",
            "not json",
            "",
            "\"\u{7f}é\"",
        ] {
            assert_eq!(canonical(text), text);
        }
    }

    #[test]
    fn recognizes_plain_scalars_without_parsing() {
        for text in ["\"10.0.0.1\"", "\"\"", "true", "null", "5", "123456789012345678"] {
            assert!(is_plain_scalar(text.as_bytes()), "{text}");
            assert!(matches!(canonical(text), Cow::Borrowed(_)), "{text}");
        }
        for text in ["\"a\"b\"", "\"\\u0061\"", "\"a\nb\"", "\"", "01", "1.5", "[]"] {
            assert!(!is_plain_scalar(text.as_bytes()), "{text}");
        }
    }

    #[test]
    fn sorts_named_arguments() {
        let named = [("b".to_owned(), "1".to_owned()), ("a".to_owned(), "2".to_owned())];
        let call = FilterCall {
            filter: "f",
            value: "1",
            positional: &[],
            named: &named,
        };
        let arguments = Arguments::from_call(call).unwrap();
        assert_eq!(arguments.for_filter("f").named[0].0, "a");
        assert!(Arguments::from_call(arguments.for_filter("f")).is_none());
    }
}
