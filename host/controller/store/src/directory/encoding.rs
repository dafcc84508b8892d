//! Decodes the bytes of a manifest, as editors and shells save them, to text with LF line ends.

use thiserror::Error;

#[derive(Debug, Error)]
#[error("the file is not {encoding} text")]
pub(super) struct InvalidEncoding {
    encoding: &'static str,
    /// The line of the first invalid byte.
    pub(super) line: u32,
}

const BOM: &str = "\u{feff}";

/// Detects UTF-8, UTF-16 and UTF-32 as YAML 1.2 specifies: by the byte order mark, or by the zero bytes of an ASCII
/// first character. Single-byte code pages cannot be told apart, so they are an error.
pub(super) fn decode(bytes: Vec<u8>) -> Result<String, InvalidEncoding> {
    let text = match bytes.as_slice() {
        [0, 0, 0xfe, 0xff, ..] | [0, 0, 0, 1..=0x7f, ..] => utf32(&bytes, u32::from_be_bytes),
        [0xff, 0xfe, 0, 0, ..] | [1..=0x7f, 0, 0, 0, ..] => utf32(&bytes, u32::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => utf16(&bytes, u16::from_be_bytes),
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => utf16(&bytes, u16::from_le_bytes),
        _ => String::from_utf8(bytes).map_err(|error| InvalidEncoding {
            encoding: "UTF-8",
            line: last_line_number(&error.as_bytes()[..error.utf8_error().valid_up_to()]),
        }),
    };
    text.map(normalize)
}

/// Returns the line on which the text after `before` starts.
pub(super) fn last_line_number(before: &[u8]) -> u32 {
    #[allow(clippy::naive_bytecount, reason = "counts at most one file of limited size")]
    let breaks = before.iter().filter(|byte| **byte == b'\n').count();
    u32::try_from(breaks).map_or(u32::MAX, |breaks| breaks.saturating_add(1))
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, InvalidEncoding> {
    let (units, rest) = bytes.as_chunks();
    collect("UTF-16", char::decode_utf16(units.iter().copied().map(unit)).map(Result::ok), rest)
}

fn utf32(bytes: &[u8], unit: fn([u8; 4]) -> u32) -> Result<String, InvalidEncoding> {
    let (units, rest) = bytes.as_chunks();
    collect("UTF-32", units.iter().copied().map(unit).map(char::from_u32), rest)
}

/// Collects decoded characters. `None` is an invalid one, and `rest` holds the bytes of an incomplete one.
fn collect(
    encoding: &'static str,
    characters: impl Iterator<Item = Option<char>>,
    rest: &[u8],
) -> Result<String, InvalidEncoding> {
    let mut text = String::new();
    for character in characters.chain(rest.first().map(|_| None)) {
        match character {
            Some(character) => text.push(character),
            None => return Err(InvalidEncoding { encoding, line: last_line_number(text.as_bytes()) }),
        }
    }
    Ok(text)
}

fn normalize(mut text: String) -> String {
    if text.contains('\r') {
        // Converting CRLF to CRLF a second time gives CR CR LF.
        text = text.replace("\r\r\n", "\n").replace("\r\n", "\n").replace('\r', "\n");
    }
    if text.contains(BOM) {
        // Concatenated files have a byte order mark at the start of each part.
        text = text.split_inclusive('\n').map(|line| line.trim_start_matches(BOM)).collect();
    }
    // The end-of-file character that `copy` appends on Windows.
    text.truncate(text.trim_end_matches('\u{1a}').len());
    text
}
