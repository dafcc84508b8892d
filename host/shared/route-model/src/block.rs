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
    Return {
        status: u16,
        text: String,
    },
    Rewrite {
        regex: String,
        replacement: String,
        flag: String,
    },
    Set {
        variable: String,
        text: String,
    },
    Break,
    If {
        condition: [String; 3],
        block: Box<Block>,
    },
}

// === impl Block ===

impl Block {
    /// Adds the directives of a snippet that follows in the same context.
    pub fn append(&mut self, later: Self) {
        fn extend<T: PartialEq>(items: &mut Vec<T>, mut later: Vec<T>) {
            later.retain(|item| !items.contains(item));
            items.append(&mut later);
        }
        // A rule depends on those around it, so only a repetition of all of them is skipped.
        fn extend_in_order<T: PartialEq>(items: &mut Vec<T>, later: Vec<T>) {
            if !items.ends_with(&later) {
                items.extend(later);
            }
        }
        let Self {
            rules,
            access,
            request,
            response,
            auth_set,
            content_type,
            proxy,
            locations,
        } = later;
        extend_in_order(&mut self.rules, rules);
        extend_in_order(&mut self.access, access);
        extend(&mut self.request, request);
        extend(&mut self.response, response);
        extend(&mut self.auth_set, auth_set);
        extend(&mut self.locations, locations);
        self.content_type = content_type.or(self.content_type.take());
        self.proxy |= proxy;
    }

    /// Returns whether this block's directives could keep a restriction of `later` from taking effect after
    /// [`Self::append`].
    pub fn would_shadow(&self, later: &Self) -> bool {
        let has_new_locations = later
            .locations
            .iter()
            .any(|location| !self.locations.contains(location));
        let proxies = |block: &Self| block.locations.iter().any(|location| location.block.proxy);
        (!self.access.is_empty() && !self.access.ends_with(&later.access))
            || (self.diverts() && !self.rules.ends_with(&later.rules))
            || (has_new_locations && proxies(self))
    }

    /// Returns whether the rules may skip later ones, or change the path that they see.
    fn diverts(&self) -> bool {
        self.rules.iter().any(|rule| match rule {
            Rule::If { block, .. } => block.diverts(),
            Rule::Rewrite { flag, .. } => flag != "permanent" && flag != "redirect",
            Rule::Break => true,
            Rule::Return { .. } | Rule::Set { .. } => false,
        })
    }

    /// Returns whether the block may keep a request from the backend.
    pub fn may_deny(&self) -> bool {
        let denies = |rule: &Rule| match rule {
            Rule::If { block, .. } => block.may_deny(),
            Rule::Return { .. } | Rule::Rewrite { .. } => true,
            Rule::Set { .. } | Rule::Break => false,
        };
        !self.access.is_empty() || !self.locations.is_empty() || self.rules.iter().any(denies)
    }
}

// === impl Rule ===

impl Serialize for Rule {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Return { status, text } => ("return", status, text).serialize(serializer),
            Self::Rewrite {
                regex,
                replacement,
                flag,
            } => ("rewrite", regex, replacement, flag).serialize(serializer),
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
            [name, status, body] if name == "return" => Self::Return {
                status: u16::deserialize(status)?,
                text: text(body)?,
            },
            [name, variable, value] if name == "set" => Self::Set {
                variable: text(variable)?,
                text: text(value)?,
            },
            [name, regex, replacement, flag] if name == "rewrite" => Self::Rewrite {
                regex: text(regex)?,
                replacement: text(replacement)?,
                flag: text(flag)?,
            },
            [name, condition, block] if name == "if" => Self::If {
                condition: Deserialize::deserialize(condition)?,
                block: Box::deserialize(block)?,
            },
            _ => {
                return Err(serde_json::Error::custom(
                    "a rule must be break, return, set, rewrite or if, with its arguments",
                ));
            }
        })
    }
}
