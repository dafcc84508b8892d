//! The items of a list, from the text of an annotation or from a field of a RoutePolicy. The forms validate the items,
//! so both sources have the same rules.

use crate::translation::pair;
use serde_json::Value;

use super::forms::{lines, words};

#[derive(Clone, Copy)]
pub(super) enum ListSource<'a> {
    /// A text with separators between its items.
    Text(&'a str),
    /// A list, whose items are never split.
    Items(&'a [Value]),
}

impl ListSource<'_> {
    /// Returns the items, which `split` finds in a text. Returns `None` if an item of a list is blank or no string.
    pub(super) fn strings(self, split: fn(&str) -> Vec<String>) -> Option<Vec<String>> {
        match self {
            Self::Text(text) => Some(split(text)),
            Self::Items(items) => items.iter().map(item_string).collect(),
        }
    }

    /// Returns the items, which commas or white space separate in a text.
    pub(super) fn words(self) -> Option<Vec<String>> {
        self.strings(words)
    }

    pub(super) fn lower_words(self) -> Option<Vec<String>> {
        Some(self.words()?.iter().map(|word| word.to_ascii_lowercase()).collect())
    }

    /// Returns the two parts of each line of a text, or these two fields of each object of a list.
    pub(super) fn pairs(self, fields: [&str; 2], is_separator: fn(char) -> bool) -> Option<Vec<[String; 2]>> {
        match self {
            Self::Text(text) => lines(text).map(|line| line_pair(line, is_separator)).collect(),
            Self::Items(items) => items.iter().map(|item| item_pair(item, fields)).collect(),
        }
    }
}

fn item_string(item: &Value) -> Option<String> {
    let text = item.as_str()?.trim();
    (!text.is_empty()).then(|| text.to_owned())
}

fn line_pair(line: &str, is_separator: fn(char) -> bool) -> Option<[String; 2]> {
    let (first, second) = line.split_once(is_separator)?;
    Some(pair(first.trim(), second.trim()))
}

/// Trims both texts, because a block scalar of YAML ends with a line break.
fn item_pair(item: &Value, [first, second]: [&str; 2]) -> Option<[String; 2]> {
    if item.as_object()?.len() != 2 {
        return None;
    }

    Some(pair(item[first].as_str()?.trim(), item[second].as_str()?.trim()))
}
