//! The options of `bind` and `server` lines.

use super::{
    Words,
    keywords::{is_flag, takes_argument},
};

/// A `bind` line may have several of these.
const REPEATABLE: [&str; 3] = ["crt", "crt-list", "default-crt"];

/// The options that are in effect. A later option replaces an earlier one of its name, and `no-ssl` removes `ssl`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options(Vec<LineOption>);

/// One option, such as `ssl` or `verify none`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LineOption {
    /// Its keyword.
    pub name: String,
    /// Its argument. Empty if it takes none.
    pub value: String,
    /// The line that sets it.
    pub line: u32,
    /// The column of its argument, or of its keyword if it has none.
    pub column: u32,
}

pub(super) struct Word<'a> {
    pub(super) text: &'a [u8],
    pub(super) column: u32,
}

impl Options {
    /// Reads the words from the 0-based index `start` as options. An unknown word counts as an option without an
    /// argument, so it hides no later option.
    pub fn from_words(words: &Words, start: usize) -> Self {
        let rest = words.iter().enumerate().skip(start);
        Self::parse(
            words.line(),
            rest.map(|(index, text)| Word {
                text,
                column: words.column(index),
            }),
        )
    }

    /// Returns whether `name` is an option of `bind` or `server` lines, up to HAProxy 3.4.
    pub fn is_known(name: &str) -> bool {
        takes_argument(name) || is_flag(name)
    }

    /// Returns whether an option is set.
    pub fn has(&self, name: &str) -> bool {
        self.value(name).is_some()
    }

    /// Returns an option's argument, which is empty if it takes none. Of several `crt`, it returns the last.
    pub fn value(&self, name: &str) -> Option<&str> {
        let option = self.0.iter().rfind(|option| option.name == name)?;
        Some(&option.value)
    }

    /// Iterates over the options, the inherited ones first.
    pub fn iter(&self) -> impl Iterator<Item = &LineOption> {
        self.0.iter()
    }

    pub(super) fn parse<'a>(line: u32, mut words: impl Iterator<Item = Word<'a>>) -> Self {
        let mut options = Self::default();
        while let Some(keyword) = words.next() {
            let mut option = LineOption {
                name: String::from_utf8_lossy(keyword.text).into_owned(),
                value: String::new(),
                line,
                column: keyword.column,
            };
            if takes_argument(&option.name)
                && let Some(argument) = words.next()
            {
                option.value = String::from_utf8_lossy(argument.text).into_owned();
                option.column = argument.column;
            }
            options.set(option);
        }
        options
    }

    /// Returns these options on top of `base`.
    pub(super) fn over(&self, base: &Self) -> Self {
        let mut options = base.clone();
        options.apply(self);
        options
    }

    pub(super) fn apply(&mut self, later: &Self) {
        for option in &later.0 {
            self.set(option.clone());
        }
    }

    pub(super) fn set(&mut self, option: LineOption) {
        if !REPEATABLE.contains(&option.name.as_str()) {
            let subject = subject(&option.name);
            self.0.retain(|earlier| self::subject(&earlier.name) != subject);
        }
        self.0.push(option);
    }
}

/// Returns a name that an option shares with its opposite.
fn subject(name: &str) -> &str {
    match name {
        "disabled" => "enabled",
        _ => name.strip_prefix("no-").unwrap_or(name),
    }
}
