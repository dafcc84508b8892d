//! The filter's result. The README describes its JSON form.

pub(crate) use route_model::{Block, Location, LocationMatch as Match, Rule};
use serde::Serialize;

/// A translated snippet.
#[derive(Default, Serialize)]
pub(crate) struct Snippet {
    pub(crate) block: Block,
    pub(crate) variables: Vec<String>,
    pub(crate) ignored: Vec<IgnoredDirective>,
    pub(crate) problems: Vec<Problem>,
}

/// A directive that has no effect in HAProxy and needs none.
#[derive(Serialize)]
pub(crate) struct IgnoredDirective {
    pub(crate) line: usize,
    pub(crate) directive: String,
}

/// A directive that is not translated.
#[derive(Serialize)]
pub(crate) struct Problem {
    pub(crate) line: usize,
    pub(crate) directive: String,
    pub(crate) message: String,
    /// Whether skipping the directive could let a request through that nginx would stop.
    pub(crate) restricts: bool,
}

/// Shortens a word of the snippet and puts it on one line, for use in a message.
pub(crate) fn printable(word: &str) -> String {
    common::cut(word).replace(char::is_control, " ")
}
