//! Prepares texts from objects for a terminal or a page.

use std::collections::BTreeSet;

use route_model::text;

/// The description of a test that cannot be decoded.
pub const INVALID_TEST: &str = "an invalid test";

/// Replaces control characters, which a terminal would interpret.
pub fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}

/// Decodes a percent-encoded text of a map, and makes it printable.
pub fn decode(encoded: &str) -> String {
    printable(&text::decode(encoded).unwrap_or_default())
}

/// Removes duplicates, ignoring case. The first occurrence stays.
pub fn distinct(mut texts: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    texts.retain(|text| seen.insert(text.to_ascii_lowercase()));
    texts
}
