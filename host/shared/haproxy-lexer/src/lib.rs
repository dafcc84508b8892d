//! Splits a line of HAProxy's configuration into its lexical parts, as HAProxy's `parse_line` does.
//!
//! The controller and the plugins join the parts into words. They differ only in what they do with a part: a plugin has no
//! environment for variables, and the controller writes words back, so it must not decode a line break.

use std::ops::Range;

/// A part of a line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    pub kind: TokenKind,
    pub span: Range<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenKind {
    /// Whitespace outside of quotes, which ends a word.
    Blank,
    /// Bytes that stand for themselves.
    Text,
    /// An opening or a closing quote.
    Quote,
    /// An escape sequence, with the byte that it stands for.
    Escape(u8),
    /// A backslash that starts no escape sequence.
    Backslash,
    /// `$NAME`, `${NAME}`, `${NAME-default}` or `${NAME[*]}` in double quotes.
    Variable,
}

/// Returns the tokens of a line, up to its comment. In UTF-8 text, each span starts and ends at a character boundary.
pub fn tokens(line: &[u8]) -> impl Iterator<Item = Token> {
    let mut offset = 0;
    let mut quote = None;
    std::iter::from_fn(move || {
        let rest = &line[offset..];
        let (kind, length) = match (*rest.first()?, quote) {
            (b'#', None) => return None,
            (byte, None) if is_blank(byte) => (TokenKind::Blank, run_length(rest, is_blank)),
            (byte @ (b'\'' | b'"'), None) => {
                quote = Some(byte);
                (TokenKind::Quote, 1)
            }
            (byte, Some(open)) if byte == open => {
                quote = None;
                (TokenKind::Quote, 1)
            }
            (b'\\', None | Some(b'"')) => escape(rest, quote.is_some()),
            (b'$', Some(b'"')) => (TokenKind::Variable, variable_length(rest)),
            _ => (TokenKind::Text, run_length(rest, |byte| !ends_text(byte, quote))),
        };
        let span = offset..offset + length;
        offset = span.end;
        Some(Token { kind, span })
    })
}

/// Returns whether HAProxy treats `byte` as whitespace, which is C's `isspace`.
pub fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | 0x0b | 0x0c | b'\r')
}

fn run_length(text: &[u8], continues: impl Fn(u8) -> bool) -> usize {
    text.iter().position(|byte| !continues(*byte)).unwrap_or(text.len())
}

fn ends_text(byte: u8, quote: Option<u8>) -> bool {
    match quote {
        None => matches!(byte, b'\'' | b'"' | b'\\' | b'#') || is_blank(byte),
        Some(b'"') => matches!(byte, b'"' | b'\\' | b'$'),
        Some(open) => byte == open,
    }
}

/// Reads the backslash at the start of `text`, and returns the token's kind and length.
fn escape(text: &[u8], is_quoted: bool) -> (TokenKind, usize) {
    match text.get(1) {
        Some(byte @ (b' ' | b'\\' | b'#' | b'\'' | b'"')) => (TokenKind::Escape(*byte), 2),
        Some(b'$') if is_quoted => (TokenKind::Escape(b'$'), 2),
        Some(b't') => (TokenKind::Escape(b'\t'), 2),
        Some(b'n') => (TokenKind::Escape(b'\n'), 2),
        Some(b'r') => (TokenKind::Escape(b'\r'), 2),
        Some(b'x') => hexadecimal(text).map_or((TokenKind::Backslash, 1), |byte| (TokenKind::Escape(byte), 4)),
        _ => (TokenKind::Backslash, 1),
    }
}

fn hexadecimal(escape: &[u8]) -> Option<u8> {
    let digits = escape
        .get(2..4)
        .filter(|digits| digits.iter().all(u8::is_ascii_hexdigit))?;
    u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
}

fn variable_length(text: &[u8]) -> usize {
    if text.starts_with(b"${") {
        text.iter()
            .position(|byte| *byte == b'}')
            .map_or(text.len(), |brace| brace + 1)
    } else {
        1 + run_length(&text[1..], |byte| byte.is_ascii_alphanumeric() || byte == b'_')
    }
}

#[cfg(test)]
mod tests {
    use super::{
        TokenKind::{Backslash, Blank, Escape, Quote, Text, Variable},
        *,
    };

    fn split(line: &str) -> Vec<(TokenKind, &str)> {
        tokens(line.as_bytes())
            .map(|token| (token.kind, &line[token.span]))
            .collect()
    }

    #[test]
    fn a_comment_starts_only_outside_of_quotes() {
        let expected = [(Text, "é"), (Blank, " \t"), (Quote, "'"), (Text, "# b"), (Quote, "'")];
        assert_eq!(split("é \t'# b'# c"), expected);
    }

    #[test]
    fn single_quotes_have_no_escapes_or_variables() {
        assert_eq!(split(r"'\n$A'"), [(Quote, "'"), (Text, r"\n$A"), (Quote, "'")]);
    }

    #[test]
    fn variables_need_double_quotes() {
        let expected = [
            (Text, "$A"),
            (Quote, "\""),
            (Variable, "$B_1"),
            (Text, "-"),
            (Variable, "${C-d e}"),
        ];
        assert_eq!(split("$A\"$B_1-${C-d e}"), expected);
    }

    #[test]
    fn a_backslash_without_an_escape_is_a_token_of_its_own() {
        let expected = [
            (Escape(b'm'), r"\x6d"),
            (Backslash, r"\"),
            (Text, "é"),
            (Backslash, r"\"),
            (Text, "x6"),
        ];
        assert_eq!(split(r"\x6d\é\x6"), expected);
    }
}
