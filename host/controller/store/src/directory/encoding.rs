//! Decodes the bytes of a manifest, as editors and shells save them, to text with LF line ends.

use thiserror::Error;

#[derive(Debug, Error)]
#[error("the file {cause}")]
pub(super) struct InvalidEncoding {
    cause: String,
    /// The line of the first invalid byte.
    pub(super) line: u32,
}

const BOM: &str = "\u{feff}";
/// The texts that the parsers would misread or report obscurely, each with its usual cause.
const UNSUPPORTED: [(&str, &str); 3] = [
    (
        "\0",
        "has a zero byte, as in UTF-32, or in UTF-16 without a byte order mark",
    ),
    ("\r\r\n", "has the line end CR CR LF, as after two conversions to CRLF"),
    ("\u{1a}", "has the character Ctrl-Z, which `copy` appends on Windows"),
];

/// Decodes UTF-8, or UTF-16 with a byte order mark.
pub(super) fn decode(bytes: Vec<u8>) -> Result<String, InvalidEncoding> {
    let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(&bytes);
    let error_at = |position: usize, cause: String| InvalidEncoding {
        cause,
        line: last_line_number(&text.as_bytes()[..position]),
    };

    for (unsupported, cause) in UNSUPPORTED {
        if let Some(position) = text.find(unsupported) {
            return Err(error_at(position, cause.to_owned()));
        }
    }
    if is_malformed {
        let position = text.find(char::REPLACEMENT_CHARACTER).unwrap_or_default();
        return Err(error_at(position, format!("is not {} text", encoding.name())));
    }

    Ok(normalize(text.into_owned()))
}

/// Returns the line on which the text after `before` starts.
pub(super) fn last_line_number(before: &[u8]) -> u32 {
    #[allow(clippy::naive_bytecount, reason = "counts at most one file of limited size")]
    let breaks = before.iter().filter(|byte| **byte == b'\n').count();
    u32::try_from(breaks).map_or(u32::MAX, |breaks| breaks.saturating_add(1))
}

fn normalize(mut text: String) -> String {
    if text.contains('\r') {
        text = text.replace("\r\n", "\n").replace('\r', "\n");
    }
    if text.contains(BOM) {
        // Concatenated files have a byte order mark at the start of each part.
        text = text
            .split_inclusive('\n')
            .map(|line| line.trim_start_matches(BOM))
            .collect();
    }
    text
}
