//! Argument validation. Error messages never contain the password.

use std::ops::RangeInclusive;

use haptic_plugin_sdk::FilterError;
use serde_json::Value;

use crate::encoding::ALPHABET;

/// Limits the cost of one hash. Longer passwords add no security.
const MAX_PASSWORD_BYTES: usize = 256;

/// Validates a password for crypt(3): a non-empty string without NUL bytes.
pub(crate) fn password(value: &Value) -> Result<&[u8], FilterError> {
    let Some(text) = value.as_str() else {
        return Err(FilterError::refused("the password must be a string"));
    };
    if text.is_empty() {
        return Err(FilterError::refused(
            "the password is empty; check that its source exists",
        ));
    }
    if text.len() > MAX_PASSWORD_BYTES {
        let length = text.len();
        let message = format!("the password has {length} bytes, which exceeds the limit of {MAX_PASSWORD_BYTES}");
        return Err(FilterError::refused(message));
    }
    if text.contains('\0') {
        return Err(FilterError::refused(
            "the password contains a NUL byte, where crypt(3) would truncate it",
        ));
    }
    if text.ends_with('\n') {
        let message = "the password ends with a newline, which users cannot type; remove it with `| trim`";
        return Err(FilterError::refused(message));
    }
    Ok(text.as_bytes())
}

/// Validates a salt against the crypt(3) alphabet and the allowed length.
pub(crate) fn salt(value: Option<Value>, length: RangeInclusive<usize>) -> Result<String, FilterError> {
    let min = *length.start();
    let max = *length.end();
    let count = if min == max {
        format!("exactly {max}")
    } else {
        format!("{min} to {max}")
    };
    match value {
        None => Err(FilterError::refused(format!(
            "missing argument `salt`: use {count} characters, unique per user, e.g. a prefix of a hash of the user \
             name"
        ))),
        Some(Value::String(salt))
            if length.contains(&salt.len()) && salt.bytes().all(|byte| ALPHABET.contains(&byte)) =>
        {
            Ok(salt)
        }
        Some(_) => Err(FilterError::refused(format!(
            "`salt` must be {count} characters from `./0-9A-Za-z`"
        ))),
    }
}

/// Validates an optional integer argument against `bounds`. Returns `default` if it is absent.
pub(crate) fn number(
    name: &str,
    value: Option<Value>,
    default: u32,
    bounds: RangeInclusive<u32>,
) -> Result<u32, FilterError> {
    let Some(value) = value else { return Ok(default) };
    let number = value.as_u64().and_then(|number| u32::try_from(number).ok());
    number.filter(|number| bounds.contains(number)).ok_or_else(|| {
        let min = bounds.start();
        let max = bounds.end();
        FilterError::refused(format!("`{name}` must be an integer from {min} to {max}"))
    })
}
