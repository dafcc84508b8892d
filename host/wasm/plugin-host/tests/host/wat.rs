//! Assembles the guests in `tests/guests/wat`. Each file defines one guest with a single fault.

use std::fs;

use haptic_test_support::repository_path;

/// The functions that a guest may override.
const FUNCTIONS: [&str; 5] = ["configure", "validate", "declarations", "call", "post"];

/// Builds the guest `name` by inserting its modules into the shared component frame.
pub(crate) fn component(name: &str) -> Vec<u8> {
    let guest = text(name);
    let mut whole = text("frame");
    let own = if guest.contains("$guest-libc") {
        "$guest-libc"
    } else {
        "$honest-libc"
    };
    whole = whole
        .replace("  @guest@", &guest)
        .replace("instantiate @libc@", &format!("instantiate {own}"));
    for function in FUNCTIONS {
        let instance = if guest.contains(&format!("(export \"{function}\")")) {
            "$the-guest"
        } else {
            "$the-honest"
        };
        whole = whole.replace(&format!("@{function}@ "), &format!("{instance} "));
    }
    parse(&whole)
}

/// Parses a complete component from WAT.
pub(crate) fn parse(text: &str) -> Vec<u8> {
    wat::parse_str(text).unwrap_or_else(|error| panic!("{error}"))
}

/// Reads a file from `tests/guests/wat`.
pub(crate) fn text(name: &str) -> String {
    let file = repository_path(format!("tests/guests/wat/{name}.wat"));
    fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}
