//! Tokens and source positions.

use haptic_plugin_sdk::{File, Position};

/// A position in the source. The line and byte column are 1-based.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SourceLocation {
    pub(crate) line: u32,
    pub(crate) column: u32,
}

/// A syntax error. Only the first is reported, because later ones would be unreliable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SyntaxError {
    pub(crate) location: SourceLocation,
    pub(crate) message: String,
}

/// A lexical token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Token<'a> {
    Name(&'a [u8]),
    /// A string literal without its quotes. Escapes are not decoded.
    Text(&'a [u8]),
    Number,
    /// A reserved word.
    Word(Word),
    /// An operator or bracket.
    Symbol(&'static str),
    End,
}

macro_rules! words {
    ($($variant:ident = $text:literal),+ $(,)?) => {
        /// The reserved words.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Word { $($variant),+ }

        impl Word {
            pub(crate) fn parse(name: &[u8]) -> Option<Self> {
                match std::str::from_utf8(name).ok()? { $($text => Some(Self::$variant),)+ _ => None }
            }

            pub(crate) fn text(self) -> &'static str {
                match self { $(Self::$variant => $text),+ }
            }
        }
    };
}

words! {
    And = "and", Break = "break", Do = "do", Else = "else", Elseif = "elseif", End = "end", False = "false", For = "for",
    Function = "function", Goto = "goto", If = "if", In = "in", Local = "local", Nil = "nil", Not = "not", Or = "or",
    Repeat = "repeat", Return = "return", Then = "then", True = "true", Until = "until", While = "while",
}

/// Operators and punctuation, longest first.
pub(crate) const SYMBOLS: &[&str] = &[
    "...", "<<", ">>", "//", "==", "~=", "<=", ">=", "::", "..", "+", "-", "*", "/", "%", "^", "#", "&", "~", "|", "<",
    ">", "=", "(", ")", "{", "}", "[", "]", ";", ":", ",", ".",
];

// === impl SourceLocation ===

impl SourceLocation {
    pub(crate) fn position(self, file: &File) -> Position {
        Position::at(file.path(), self.line, self.column)
    }
}

// === impl Token ===

impl Token<'_> {
    /// Describes the token for error messages.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Name(name) => format!("`{}`", String::from_utf8_lossy(name)),
            Self::Text(_) => "a string".to_owned(),
            Self::Number => "a number".to_owned(),
            Self::Word(word) => format!("`{}`", word.text()),
            Self::Symbol(sign) => format!("`{sign}`"),
            Self::End => "the end of the file".to_owned(),
        }
    }
}
