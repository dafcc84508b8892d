//! Splits configuration lines into words as HAProxy does.
//!
//! It handles quotes, escapes, comments and all whitespace that HAProxy recognizes. It does not expand `${VARIABLES}`,
//! because plugins have no environment.

use super::{
    Unknown, UnknownPart,
    lexer::{Token, TokenKind, tokens},
};
use crate::{File, Position};

/// HAProxy rejects a line with more than 64 words, so the rest of a far longer one needs no memory.
const MAX_WORDS: usize = 4096;

/// The words of one line, with quotes and escapes resolved and the comment removed. Reuse it across lines to avoid
/// allocations.
#[derive(Debug, Default)]
pub struct Words {
    line: u32,
    bytes: Vec<u8>,
    words: Vec<Word>,
}

#[derive(Clone, Copy, Debug)]
struct Word {
    /// The 1-based column in the line.
    column: u32,
    /// Range in `bytes`.
    start: usize,
    end: usize,
    expansion: Expansion,
}

/// What HAProxy makes of a word's variables.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Expansion {
    #[default]
    Literal,
    OneWord,
    /// From `${NAME[*]}`.
    AnyWords,
}

/// The first word of a line, if it can be determined without resolving quotes or escapes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstWord<'a> {
    /// The line is blank or contains only a comment.
    Nothing,
    /// A word without quotes or escapes.
    Plain(&'a [u8]),
    /// The word has quotes or escapes, so it requires [`Words::split`].
    Quoted,
}

/// Returns the first word of a line, without scanning past it.
pub fn first_word(text: &[u8]) -> FirstWord<'_> {
    let mut word = tokens(text).skip_while(|token| token.kind == TokenKind::Blank);
    let Some(Token { kind, span }) = word.next() else {
        return FirstWord::Nothing;
    };
    let is_plain = kind == TokenKind::Text && word.next().is_none_or(|next| next.kind == TokenKind::Blank);
    if is_plain {
        FirstWord::Plain(&text[span])
    } else {
        FirstWord::Quoted
    }
}

// === impl Words ===

impl Words {
    /// Splits line `number`, given without its line ending. As in HAProxy, an empty word ends the line, and so does a
    /// CR directly after a word.
    pub fn split(&mut self, number: u32, text: &[u8]) {
        self.line = number;
        self.bytes.clear();
        self.words.clear();
        self.bytes.reserve(text.len());
        let mut tokens = tokens(text).skip_while(|token| token.kind == TokenKind::Blank);
        while let Some(first) = tokens.next() {
            let column = u32::try_from(first.span.start + 1).unwrap_or(u32::MAX);
            let start = self.bytes.len();
            let mut end_in_line = first.span.end;
            let mut nul = None;
            let mut expansion = Expansion::Literal;
            for token in std::iter::once(first).chain(tokens.by_ref().take_while(|next| next.kind != TokenKind::Blank))
            {
                if token.kind == TokenKind::Escape(0) {
                    nul.get_or_insert(self.bytes.len());
                }
                expansion = expansion.max(Expansion::from_token(&token, text));
                end_in_line = token.span.end;
                self.push_decoded(token, text);
            }
            // HAProxy stores words as C strings, so a NUL ends the word.
            let end = nul.unwrap_or(self.bytes.len());
            if start == end {
                return;
            }
            self.words.push(Word {
                column,
                start,
                end,
                expansion,
            });
            if text.get(end_in_line) == Some(&b'\r') || self.words.len() == MAX_WORDS {
                return;
            }
        }
    }

    fn push_decoded(&mut self, Token { kind, span }: Token, line: &[u8]) {
        match kind {
            TokenKind::Blank | TokenKind::Quote => {}
            TokenKind::Escape(byte) => self.bytes.push(byte),
            TokenKind::Backslash | TokenKind::Text | TokenKind::Variable => self.bytes.extend_from_slice(&line[span]),
        }
    }

    /// Returns the word at the 0-based `index`.
    pub fn get(&self, index: usize) -> Option<&[u8]> {
        self.words.get(index).map(|word| &self.bytes[word.start..word.end])
    }

    /// Returns the word at `index` as lossy UTF-8, or an empty string if there is none.
    pub fn text(&self, index: usize) -> String {
        String::from_utf8_lossy(self.get(index).unwrap_or_default()).into_owned()
    }

    /// Returns whether the word at `index` has a variable, or may be moved by an earlier one that expands to several words.
    pub fn is_unknown(&self, index: usize) -> bool {
        let earlier = &self.words[..index.min(self.words.len())];
        self.expansion(index) != Expansion::Literal || earlier.iter().any(|word| word.expansion == Expansion::AnyWords)
    }

    pub(super) fn expansion(&self, index: usize) -> Expansion {
        self.words.get(index).map_or_default(|word| word.expansion)
    }

    /// Returns what the variables of the line make unknown.
    pub fn unknown(&self) -> Option<Unknown> {
        let first = self
            .words
            .iter()
            .position(|word| word.expansion != Expansion::Literal)?;
        let part = match first {
            0 => UnknownPart::Everything,
            _ => UnknownPart::Setting(self.text(0)),
        };
        Some(Unknown::variable(part, self.line))
    }

    /// Returns the number of words.
    pub fn len(&self) -> usize {
        self.words.len()
    }

    /// Returns whether the line has no words.
    pub fn is_empty(&self) -> bool {
        self.words.is_empty()
    }

    /// Iterates over the words.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.words.iter().map(|word| &self.bytes[word.start..word.end])
    }

    /// Returns whether the line starts with these words.
    pub fn starts_with(&self, words: &[String]) -> bool {
        words.len() <= self.words.len() && self.iter().zip(words).all(|(word, wanted)| word == wanted.as_bytes())
    }

    /// Returns the line number.
    pub fn line(&self) -> u32 {
        self.line
    }

    /// Returns the column of the word at `index`. If there are fewer words, returns the column of the last one, so that
    /// a missing argument is reported at the end of the line.
    pub fn column(&self, index: usize) -> u32 {
        self.words
            .get(index)
            .or(self.words.last())
            .map_or(1, |word| word.column)
    }

    /// Returns the position of the word at `index`, with the same fallback as [`Words::column`].
    pub fn position(&self, index: usize, file: &File) -> Position {
        Position::at(file.path(), self.line, self.column(index))
    }
}

// === impl Expansion ===

impl Expansion {
    fn from_token(token: &Token, line: &[u8]) -> Self {
        if token.kind != TokenKind::Variable {
            return Self::Literal;
        }

        match memchr::memmem::find(&line[token.span.clone()], b"[*]") {
            Some(_) => Self::AnyWords,
            None => Self::OneWord,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(text: &str) -> Vec<(u32, String)> {
        let mut words = Words::default();
        words.split(1, text.as_bytes());
        (0..words.len())
            .map(|index| (words.column(index), words.text(index)))
            .collect()
    }

    fn word(column: u32, text: &str) -> (u32, String) {
        (column, text.to_owned())
    }

    #[test]
    fn words_end_at_blanks_and_comments() {
        assert_eq!(
            split("  bind :80\tssl # x"),
            [word(3, "bind"), word(8, ":80"), word(12, "ssl")]
        );
        assert_eq!(split("a#b"), [word(1, "a")]);
        assert_eq!(split(" \t"), []);
        assert_eq!(split("a b\r"), [word(1, "a"), word(3, "b")]);
    }

    #[test]
    fn quotes_and_escapes_are_resolved() {
        assert_eq!(
            split(r#"a "b c"'d "e'f g\ h"#),
            [word(1, "a"), word(3, "b cd \"ef"), word(16, "g h")]
        );
        assert_eq!(
            split(r#"'a\b' "c\"d" \#e"#),
            [word(1, r"a\b"), word(7, "c\"d"), word(14, "#e")]
        );
        assert_eq!(split(r#""never closed #"#), [word(1, "never closed #")]);
    }

    #[test]
    fn splits_on_all_haproxy_whitespace() {
        assert_eq!(
            split("\x0b\x0cbind\x0b:80\x0c\r ssl"),
            [word(3, "bind"), word(8, ":80"), word(14, "ssl")]
        );
        assert_eq!(split("\rbind \r:80"), [word(2, "bind"), word(8, ":80")]);
        assert_eq!(split("'a\x0bb' \"c\x0cd\""), [word(1, "a\x0bb"), word(7, "c\x0cd")]);
        // A CR directly after a word ends the line.
        assert_eq!(split("bind\r:80"), [word(1, "bind")]);
    }

    #[test]
    fn decodes_escapes_except_in_single_quotes() {
        assert_eq!(
            split(r#"\x6daxconn "max\x63Onn" '\x6d'"#),
            [word(1, "maxconn"), word(12, "maxcOnn"), word(25, r"\x6d")]
        );
        assert_eq!(
            split(r#"a\tb "a\nb\rc" \\"#),
            [word(1, "a\tb"), word(6, "a\nb\rc"), word(16, "\\")]
        );
        assert_eq!(split(r#"\$a "\$a""#), [word(1, r"\$a"), word(5, "$a")]);
    }

    #[test]
    fn keeps_backslash_that_starts_no_escape() {
        assert_eq!(split(r#"b\.d "b\.d""#), [word(1, r"b\.d"), word(6, r"b\.d")]);
        assert_eq!(
            split(r"a\x6 a\x6g a\"),
            [word(1, r"a\x6"), word(6, r"a\x6g"), word(12, r"a\")]
        );
        assert_eq!(split("a\\\tb"), [word(1, "a\\"), word(4, "b")]);
    }

    #[test]
    fn keeps_the_backslash_of_a_character_class() {
        assert_eq!(
            split(r#"v\d+ "v\d+" 'v\d+'"#),
            [word(1, r"v\d+"), word(6, r"v\d+"), word(13, r"v\d+")]
        );
    }

    #[test]
    fn words_end_at_nul_and_lines_at_an_empty_word() {
        assert_eq!(split(r"maxconn\x00x 1"), [word(1, "maxconn"), word(14, "1")]);
        assert_eq!(split(r#"a "" b"#), [word(1, "a")]);
        assert_eq!(split(r"a \x00b c"), [word(1, "a")]);
    }

    #[test]
    fn a_line_that_haproxy_rejects_has_bounded_words() {
        assert_eq!(split(&"a ".repeat(1 << 20)).len(), MAX_WORDS);
    }

    #[test]
    fn first_returns_only_the_first_word() {
        assert_eq!(first_word(b"  # x"), FirstWord::Nothing);
        assert_eq!(first_word(b"  \r"), FirstWord::Nothing);
        assert_eq!(first_word(b" bind :80"), FirstWord::Plain(b"bind"));
        assert_eq!(first_word(b"global#x"), FirstWord::Plain(b"global"));
        assert_eq!(first_word(b"global\r"), FirstWord::Plain(b"global"));
        assert_eq!(first_word(b"\x0b\x0c\rglobal\x0bx"), FirstWord::Plain(b"global"));
        assert_eq!(first_word(b"global\x0cx"), FirstWord::Plain(b"global"));
        assert_eq!(first_word(b"\x0b\x0c# x"), FirstWord::Nothing);
        assert_eq!(first_word(br"b\ind x"), FirstWord::Quoted);
    }
}
