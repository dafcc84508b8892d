//! Rules and locations with the semantics of nginx. The README of the plugin `nginx` describes their JSON form.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use serde_json::Value;

/// The contents of a snippet, a `location` or an `if`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Block {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub access: Vec<[String; 2]>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub request: Vec<[String; 2]>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub response: Vec<[String; 3]>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub auth_set: Vec<[String; 2]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub proxy: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub locations: Vec<Location>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Location {
    #[serde(rename = "match")]
    pub matching: LocationMatch,
    pub path: String,
    pub block: Block,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LocationMatch {
    Exact,
    Prefix,
    Priority,
    Regex,
    Iregex,
}

/// A directive of nginx's rewrite module. These run in order.
#[derive(Clone, Debug, PartialEq)]
pub enum Rule {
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

impl<'de> Deserialize<'de> for Rule {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_words(&Vec::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

impl Rule {
    fn from_words(words: &[Value]) -> serde_json::Result<Self> {
        let text = String::deserialize;
        Ok(match words {
            [name] if name == "break" => Self::Break,
            [name, status, body] if name == "return" => {
                Self::Return { status: u16::deserialize(status)?, text: text(body)? }
            }
            [name, variable, value] if name == "set" => Self::Set { variable: text(variable)?, text: text(value)? },
            [name, regex, replacement, flag] if name == "rewrite" => {
                Self::Rewrite { regex: text(regex)?, replacement: text(replacement)?, flag: text(flag)? }
            }
            [name, condition, block] if name == "if" => {
                Self::If { condition: Deserialize::deserialize(condition)?, block: Box::deserialize(block)? }
            }
            _ => {
                return Err(serde_json::Error::custom(
                    "a rule must be break, return, set, rewrite or if, with its arguments",
                ));
            }
        })
    }
}
