//! Reads one YAML document into a type, with the scalars of YAML 1.2, as manifests are read.

use serde::de::DeserializeOwned;

/// Invalid YAML, or a document that does not fit the type. Its message has the line.
pub type DecodeError = serde_saphyr::Error;

/// Reads a file that is no manifest, such as a plugin's `plugin.yaml`.
pub fn decode<T: DeserializeOwned>(text: &[u8]) -> Result<T, DecodeError> {
    let options = serde_saphyr::options! {
        strict_booleans: true,
        leading_zero_numbers_as_strings: true,
        underscored_numbers_as_strings: true,
        with_snippet: false,
    };
    serde_saphyr::from_slice_with_options(text, options)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn words_and_padded_numbers_stay_text() {
        let decoded: Value =
            decode(b"[yes, on, N, 010, 1_000, 2027-01-09, 1:30, true, 0x1f, 1.5, ~]").expect("decode the text");
        assert_eq!(
            decoded,
            json!([
                "yes",
                "on",
                "N",
                "010",
                "1_000",
                "2027-01-09",
                "1:30",
                true,
                31,
                1.5,
                null
            ])
        );
    }

    #[test]
    fn a_duplicate_field_is_an_error_with_its_line() {
        let error = decode::<Value>(b"a: 1\na: 2\n").expect_err("reject the text");
        assert_eq!(error.location().map(|location| location.line()), Some(2));
    }
}
