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

/// The parts that `counter.wat` leaves open.
#[derive(Clone, Copy, Default)]
pub(crate) struct Counter<'a> {
    pub(crate) imports: &'a str,
    pub(crate) with: &'a str,
    pub(crate) fields: &'a str,
    pub(crate) configure: &'a str,
}

impl Counter<'_> {
    pub(crate) fn assemble(self) -> Vec<u8> {
        let whole = text("counter");
        let (_, component) = whole.split_once("\n(component").unwrap();
        let component = component
            .replace("@imports@", self.imports)
            .replace("@with@", self.with)
            .replace("@fields@", self.fields)
            .replace("@configure@", self.configure);
        parse(&format!("(component{component}"))
    }
}
