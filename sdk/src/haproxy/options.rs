//! The options of `bind` and `server` lines.

use super::{
    Unknown, UnknownPart, Words,
    keywords::{is_flag, takes_argument},
    words::Expansion,
};

/// A `bind` line may have several of these.
const REPEATABLE: [&str; 3] = ["crt", "crt-list", "default-crt"];

/// haptic's agent defines this variable, which expands to one of these options.
const FALLBACK_VARIABLE: &[u8] = b"${HAPTIC_FALLBACK_TLS[*]}";
const FALLBACK_OPTIONS: [&str; 2] = ["crt", "strict-sni"];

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
    /// What its variables make unknown.
    pub(super) unknown: Vec<UnknownPart>,
}

pub(super) struct Word<'a> {
    pub(super) text: &'a [u8],
    pub(super) column: u32,
    pub(super) expansion: Expansion,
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
                expansion: words.expansion(index),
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

    /// Iterates over the names with their arguments.
    pub fn values(&self) -> impl Iterator<Item = (&str, &str)> {
        self.iter().map(|option| (option.name.as_str(), option.value.as_str()))
    }

    /// Returns what the variables in the options make unknown.
    pub fn unknown(&self) -> impl Iterator<Item = Unknown> {
        self.0.iter().flat_map(|option| {
            let parts = option.unknown.iter().cloned();
            parts.map(|part| Unknown::variable(part, option.line))
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn parse<'a>(line: u32, mut words: impl Iterator<Item = Word<'a>>) -> Self {
        let mut options = Self::default();
        while let Some(keyword) = words.next() {
            let mut option = LineOption {
                name: String::from_utf8_lossy(keyword.text).into_owned(),
                value: String::new(),
                line,
                column: keyword.column,
                unknown: unknown_of_keyword(&keyword),
            };
            if takes_argument(&option.name)
                && let Some(argument) = words.next()
            {
                option.set_argument(&argument);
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

impl LineOption {
    /// Creates the option that a line in `global` sets with its argument.
    pub(super) fn from_global(name: &str, words: &Words) -> Self {
        let mut option = Self {
            name: name.to_owned(),
            value: String::new(),
            line: words.line(),
            column: 0,
            unknown: Vec::new(),
        };
        option.set_argument(&Word {
            text: words.get(1).unwrap_or_default(),
            column: words.column(1),
            expansion: words.expansion(1),
        });
        option
    }

    fn set_argument(&mut self, argument: &Word<'_>) {
        self.value = String::from_utf8_lossy(argument.text).into_owned();
        self.column = argument.column;
        match argument.expansion {
            Expansion::Literal => {}
            Expansion::OneWord => self.unknown.push(UnknownPart::Setting(self.name.clone())),
            Expansion::AnyWords => self.unknown.push(UnknownPart::Everything),
        }
    }
}

fn unknown_of_keyword(keyword: &Word<'_>) -> Vec<UnknownPart> {
    match (keyword.expansion, keyword.text) {
        (Expansion::Literal, _) => Vec::new(),
        (_, FALLBACK_VARIABLE) => FALLBACK_OPTIONS
            .map(|name| UnknownPart::Setting(name.to_owned()))
            .into(),
        _ => vec![UnknownPart::Everything],
    }
}

/// Returns a name that an option shares with its opposite.
fn subject(name: &str) -> &str {
    match name {
        "disabled" => "enabled",
        _ => name.strip_prefix("no-").unwrap_or(name),
    }
}
