//! Splits a template into its tags and their tokens. The engine reports syntax errors, so any text is accepted.

use std::{ops::Range, sync::LazyLock};

use regex::Regex;

static OPENING: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\{[{%#]").expect("the pattern is a constant"));
static END_OF_RAW: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\{%[-+]?\s*endraw\s*[-+]?%\}").expect("the pattern is a constant"));

/// The content of a `{{ … }}` or a `{% … %}`.
pub(crate) struct Tag<'a> {
    /// The offset in the template after the opening delimiter.
    pub(crate) start: usize,
    /// The offset in the template after the closing delimiter.
    pub(crate) end: usize,
    /// The first word of a statement, such as `for`. Empty for an expression.
    pub(crate) keyword: &'a str,
    /// The tokens after the keyword.
    pub(crate) tokens: Vec<Token<'a>>,
}

#[derive(Clone, Copy)]
pub(crate) struct Token<'a> {
    pub(crate) kind: TokenKind,
    /// The token's text. A string has no quotes, and its escapes are not resolved.
    pub(crate) text: &'a str,
    /// The offset in the template of the token's first byte, or of a string's opening quote.
    pub(crate) start: usize,
    /// The offset in the template after the token's last byte.
    pub(crate) end: usize,
    /// The number of brackets that are open before the token.
    pub(crate) depth: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenKind {
    Name,
    String,
    /// An operator, a bracket or a number.
    Other,
}

/// A part of a template.
pub(crate) enum Piece<'a> {
    /// Text that is printed as it is, which includes the body of a `raw` block.
    Text(Range<usize>),
    Comment,
    Tag(Tag<'a>),
}

/// Returns the tags of a template, without those in comments and `raw` blocks.
pub(crate) fn tags(source: &str) -> Vec<Tag<'_>> {
    let tags = pieces(source).into_iter().filter_map(|piece| match piece {
        Piece::Tag(tag) if tag.keyword != "endraw" => Some(tag),
        _ => None,
    });
    tags.collect()
}

/// Returns all parts of a template, in order.
pub(crate) fn pieces(source: &str) -> Vec<Piece<'_>> {
    let mut pieces = Vec::new();
    let mut offset = 0;
    let mut delimiter = &*OPENING;
    while let Some(found) = delimiter.find_at(source, offset) {
        pieces.push(Piece::Text(offset..found.start()));
        let start = found.start() + "{%".len();
        if found.as_str() == "{#" {
            let length = source[start..].find("#}");
            offset = length.map_or(source.len(), |length| start + length + "#}".len());
            pieces.push(Piece::Comment);
            continue;
        }

        let tag = Tag::read(source, start);
        offset = tag.end;
        delimiter = if tag.keyword == "raw" { &END_OF_RAW } else { &OPENING };
        pieces.push(Piece::Tag(tag));
    }
    pieces.push(Piece::Text(offset..source.len()));
    pieces
}

/// Returns the tokens from `start` to the delimiter `close`, and the offset after the delimiter.
fn tokens<'a>(source: &'a str, start: usize, close: &[u8]) -> (Vec<Token<'a>>, usize) {
    let bytes = source.as_bytes();
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_' || !byte.is_ascii();
    let is_trim_marker = |offset: usize| matches!(bytes.get(offset), Some(b'-' | b'+'));
    let mut tokens = Vec::new();
    let mut depth = 0_usize;
    let mut offset = start + usize::from(is_trim_marker(start));
    while let Some(&byte) = bytes.get(offset) {
        let delimiter = offset + usize::from(is_trim_marker(offset));
        if depth == 0 && bytes[delimiter..].starts_with(close) {
            return (tokens, delimiter + close.len());
        }
        let (kind, range) = match byte {
            b'"' | b'\'' => (TokenKind::String, offset + 1..closing_quote(bytes, offset)),
            _ if is_word(&byte) => {
                let kind = if byte.is_ascii_digit() {
                    TokenKind::Other
                } else {
                    TokenKind::Name
                };
                (
                    kind,
                    offset..offset + bytes[offset..].iter().take_while(|byte| is_word(byte)).count(),
                )
            }
            b'=' | b'!' | b'<' | b'>' if bytes.get(offset + 1) == Some(&b'=') => (TokenKind::Other, offset..offset + 2),
            _ => (TokenKind::Other, offset..offset + 1),
        };
        let token_start = offset;
        offset = (range.end + usize::from(kind == TokenKind::String)).min(source.len());
        if !byte.is_ascii_whitespace() {
            tokens.push(Token {
                kind,
                text: &source[range],
                start: token_start,
                end: offset,
                depth,
            });
        }
        match byte {
            b'(' | b'[' | b'{' => depth += 1,
            b')' | b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    (tokens, source.len())
}

fn closing_quote(bytes: &[u8], opening: usize) -> usize {
    let mut offset = opening + 1;
    while bytes.get(offset).is_some_and(|byte| *byte != bytes[opening]) {
        offset += if bytes[offset] == b'\\' { 2 } else { 1 };
    }
    offset.min(bytes.len())
}

// === impl Token ===

impl<'a> Token<'a> {
    /// Returns the token's text, or an empty text if it is a string.
    pub(crate) fn code(&self) -> &'a str {
        if self.kind == TokenKind::String { "" } else { self.text }
    }
}

// === impl Tag ===

impl<'a> Tag<'a> {
    /// Reads the tag whose opening delimiter ends at `start`.
    fn read(source: &'a str, start: usize) -> Self {
        let is_statement = source[..start].ends_with('%');
        let (mut tokens, end) = tokens(source, start, if is_statement { b"%}" } else { b"}}" });
        let keyword = if is_statement && !tokens.is_empty() {
            tokens.remove(0).text
        } else {
            ""
        };
        Self {
            start,
            end,
            keyword,
            tokens,
        }
    }

    /// Returns the code of the token at `index`, which is empty if there is none.
    pub(crate) fn code(&self, index: usize) -> &'a str {
        self.tokens.get(index).map_or("", Token::code)
    }

    /// Returns the token at `index` if it is a string.
    pub(crate) fn string(&self, index: usize) -> Option<&'a str> {
        self.tokens
            .get(index)
            .filter(|token| token.kind == TokenKind::String)
            .map(|token| token.text)
    }

    /// Returns the index of the first token with this code outside of brackets, or else the number of tokens.
    pub(crate) fn position(&self, code: &str) -> usize {
        let is_match = |index: &usize| self.tokens[*index].depth == 0 && self.code(*index) == code;
        (0..self.tokens.len()).find(is_match).unwrap_or(self.tokens.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_endraw_tag_ends_a_raw_block() {
        let source = "{% raw %} endraw {{ a }} {# {%- endraw +%} {% set b = 1 %} #}";
        assert_eq!(
            tags(source).iter().map(|tag| tag.keyword).collect::<Vec<_>>(),
            ["raw", "set"]
        );
    }

    #[test]
    fn offsets_stay_within_an_unfinished_template() {
        let source = "{% raw 'é\\";
        let string = tags(source)[0].tokens[0];
        assert_eq!(&source[string.start..string.end], "'é\\");
    }
}
