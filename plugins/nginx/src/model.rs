//! The filter's result. The README describes its JSON form.

use serde::{Serialize, Serializer};

/// A translated snippet.
#[derive(Default, Serialize)]
pub(crate) struct Snippet {
    pub(crate) block: Block,
    pub(crate) variables: Vec<String>,
    pub(crate) ignored: Vec<Ignored>,
    pub(crate) problems: Vec<Problem>,
}

/// A directive that has no effect in HAProxy and needs none.
#[derive(Serialize)]
pub(crate) struct Ignored {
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

/// The contents of a snippet, a `location` or an `if`.
#[derive(Default, Serialize)]
pub(crate) struct Block {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) access: Vec<[String; 2]>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) request: Vec<[String; 2]>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) response: Vec<[String; 3]>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) auth_set: Vec<[String; 2]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) content_type: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) proxy: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) locations: Vec<Location>,
}

#[derive(Serialize)]
pub(crate) struct Location {
    #[serde(rename = "match")]
    pub(crate) matching: Match,
    pub(crate) path: String,
    pub(crate) block: Block,
}

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Match {
    Exact,
    Prefix,
    Priority,
    Regex,
    Iregex,
}

/// A directive of nginx's rewrite module. These run in order.
pub(crate) enum Rule {
    Return { status: u16, text: String },
    Rewrite { regex: String, replacement: String, flag: String },
    Set { variable: String, text: String },
    Break,
    If { condition: [String; 3], block: Box<Block> },
}

impl Serialize for Rule {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Return { status, text } => ("return", status, text).serialize(serializer),
            Self::Rewrite { regex, replacement, flag } => ("rewrite", regex, replacement, flag).serialize(serializer),
            Self::Set { variable, text } => ("set", variable, text).serialize(serializer),
            Self::Break => ["break"].serialize(serializer),
            Self::If { condition, block } => ("if", condition, block).serialize(serializer),
        }
    }
}

/// Shortens a word of the snippet and puts it on one line, for use in a message.
pub(crate) fn printable(word: &str) -> String {
    common::cut(word).replace(char::is_control, " ")
}
