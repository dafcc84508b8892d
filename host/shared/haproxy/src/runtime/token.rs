//! Prevents command injection by checking that a value is a single word in a runtime command.

use thiserror::Error;

/// A value that HAProxy would not read as exactly one word of a runtime command.
#[derive(Debug, Error, PartialEq, Eq)]
#[error("`{escaped}` is not safe in a runtime command: {reason}")]
pub struct UnsafeToken {
    escaped: String,
    reason: &'static str,
}

/// Checks that a value is exactly one word. Other values are rejected rather than rewritten, because the runtime API
/// has no quoting and rewriting would change the value.
pub fn check_token(value: &str) -> Result<&str, UnsafeToken> {
    let reject = |reason| {
        let escaped = value.chars().take(80).flat_map(char::escape_default).collect();
        Err(UnsafeToken { escaped, reason })
    };
    if value.is_empty() {
        return reject("it is empty");
    }
    if value.contains(';') {
        return reject("`;` separates commands");
    }
    if value.contains('\\') {
        return reject("a backslash escapes the next character");
    }
    if value.contains("<<") {
        return reject("`<<` starts a payload");
    }
    if value.chars().any(char::is_whitespace) {
        return reject("whitespace separates words");
    }
    if value.chars().any(char::is_control) {
        return reject("it contains a control character");
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_values_that_are_not_one_word() {
        for bad in [
            "", "a;b", "a b", "a\tb", "a\nb", "a\\b", "<<x", "a<<", "a\u{0}b", "a\u{a0}b", "\u{7f}",
        ] {
            assert!(check_token(bad).is_err(), "{bad:?} must be rejected");
        }
    }

    #[test]
    fn accepts_names_paths_and_map_keys_unchanged() {
        for good in [
            "be_default",
            "/shop/cart",
            "a.b|/x?y=%20&z#f",
            "[::1]:80",
            "grüße.example",
            "a<b",
        ] {
            assert_eq!(check_token(good), Ok(good));
        }
    }
}
