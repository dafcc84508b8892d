//! Writes YAML that means the same in YAML 1.1, which Kubernetes and Helm read, and in YAML 1.2.

use std::sync::LazyLock;

use regex::Regex;
use saphyr_parser::{Event, Parser, ScalarStyle, ScanError};
use serde::Serialize;
use thiserror::Error;

/// An error from writing YAML.
#[derive(Debug, Error)]
pub enum WriteError {
    /// The value has no YAML representation.
    #[error("failed to serialize the value as YAML")]
    Serialize(#[from] serde_norway::Error),
    /// The serializer's output cannot be parsed.
    #[error("the serializer produced invalid YAML")]
    Invalid(#[from] ScanError),
}

/// Plain scalars that are not strings in YAML 1.1, after removing the underscores that its numbers may contain.
static NOT_A_STRING: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?x)^(
        [yYnN] | yes | Yes | YES | no | No | NO | on | On | ON | off | Off | OFF | << | =
        | [-+]? ( 0[xX][0-9a-fA-F]+ | 0[oO][0-7]+ | 0[bB][01]+ )
        | [-+]? ( \.[0-9]+ | [0-9]+(\.[0-9]*)? ) ( [eE][-+]?[0-9]+ )?
        | [-+]? [0-9]+ (:[0-5]?[0-9])+ (\.[0-9]*)?
        | [0-9]{4}-[0-9]{1,2}-[0-9]{1,2} ( [Tt\ ][0-9:.Z+\ -]+ )?
    )$";
    Regex::new(pattern).expect("the pattern is valid")
});

/// Serializes `value` as one document, without a leading `---`.
pub fn write(value: &impl Serialize) -> Result<String, WriteError> {
    // The serializer quotes only what is ambiguous in YAML 1.2, and has no setting for more.
    let text = serde_norway::to_string(value)?;
    let mut ambiguous = Vec::new();
    for event in Parser::new_from_str(&text) {
        if let (Event::Scalar(scalar, ScalarStyle::Plain, ..), span) = event?
            && NOT_A_STRING.is_match(&scalar.replace('_', ""))
            && scalar.parse::<serde_json::Number>().is_err()
        {
            ambiguous.push((span.start, scalar.len()));
        }
    }
    let mut lines: Vec<String> = text.split_inclusive('\n').map(str::to_owned).collect();
    for (start, length) in ambiguous.into_iter().rev() {
        let line = &mut lines[start.line() - 1];
        let offset: usize = line.chars().take(start.col()).map(char::len_utf8).sum();
        line.insert(offset + length, '\'');
        line.insert(offset, '\'');
    }
    Ok(lines.concat())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn quotes_strings_that_yaml_1_1_reads_as_another_type() -> Result<(), WriteError> {
        for text in [
            "no",
            "y",
            "On",
            "OFF",
            "true",
            "null",
            "1_000",
            "0X1F",
            "010",
            "1e3",
            "1:30",
            "2026-01-02",
            "<<",
        ] {
            let written = write(&json!({ "größe": text, text: [text] }))?;
            assert_eq!(written, format!("größe: '{text}'\n'{text}':\n- '{text}'\n"));
        }
        assert_eq!(write(&json!({ "on": "off" }))?, "'on': 'off'\n");
        Ok(())
    }

    #[test]
    fn leaves_other_values_unchanged() -> Result<(), WriteError> {
        let value = json!([
            "north",
            "192.0.2.1",
            "10s",
            1000,
            -1.5,
            1e30,
            u64::MAX,
            false,
            null,
            "a: no\nno\n",
            "",
            {}
        ]);
        assert_eq!(write(&value)?, serde_norway::to_string(&value)?);
        Ok(())
    }
}
