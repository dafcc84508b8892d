//! Prints values correctly between single quotes, where HAProxy reads no escapes.
//!
//! The engine does not tell a printed value what precedes it, so each such expression is wrapped when the template is
//! compiled. A value with escapes then leaves the quotes for its own length, and HAProxy joins the parts to one word.

use std::{borrow::Cow, fmt::Write as _, sync::LazyLock};

use minijinja::{Environment, Error, State, Value, value::ValueKind};
use regex::Regex;

use crate::{
    compile::prints_configuration,
    filters::escape_with,
    session::safe,
    sink,
    tags::{Piece, Tag, pieces},
};

/// Where the text of a configuration line stands.
#[derive(Clone, Copy, PartialEq)]
enum Context {
    Bare,
    SingleQuotes,
    DoubleQuotes,
    Comment,
}

pub(crate) fn register(env: &mut Environment<'static>) {
    env.add_filter("_in_single_quotes", in_single_quotes);
}

/// Wraps the expressions that a template prints between single quotes. The lines keep their numbers.
pub(crate) fn mark(source: &str) -> Cow<'_, str> {
    let mut marked = String::new();
    let mut copied = 0;
    for tag in quoted_expressions(source) {
        let Some((first, last)) = tag.tokens.first().zip(tag.tokens.last()) else {
            continue;
        };
        if last.code() != "raw" {
            let before = &source[copied..first.start];
            let expression = &source[first.start..last.end];
            let _ = write!(marked, "{before}({expression})|_in_single_quotes");
            copied = last.end;
        }
    }

    if marked.is_empty() {
        source.into()
    } else {
        (marked + &source[copied..]).into()
    }
}

fn quoted_expressions(source: &str) -> Vec<Tag<'_>> {
    let mut quoted = Vec::new();
    let mut context = Context::Bare;
    let mut open_blocks = Vec::new();
    for piece in pieces(source) {
        let tag = match piece {
            Piece::Tag(tag) => tag,
            Piece::Text(range) => {
                context = context.after(&source[range]);
                continue;
            }
            Piece::Comment => continue,
        };

        // Only one branch is printed, so each starts in the context of its block.
        match tag.keyword {
            "if" | "for" => open_blocks.push(context),
            "elif" | "else" => context = open_blocks.last().copied().unwrap_or(context),
            "endif" | "endfor" => drop(open_blocks.pop()),
            "" if context == Context::SingleQuotes => quoted.push(tag),
            _ => {}
        }
    }
    quoted
}

fn in_single_quotes(state: &State, value: &Value) -> Result<Value, Error> {
    // What a sink makes of a value with special characters. Other safe text, such as a macro's, is the author's own.
    static ESCAPED: LazyLock<Regex> = LazyLock::new(|| {
        let plain = r#"[^ #\\"'$]*"#;
        Regex::new(&format!(r#"^(?:""|(?:{plain}\\(?:[ #\\"']|x24))+{plain})$"#)).expect("the pattern is valid")
    });
    if !prints_configuration(state) || value.kind() != ValueKind::String {
        return Ok(value.clone());
    }

    let word = escape_with(value, sink::token)?;
    Ok(match word.as_str().filter(|text| ESCAPED.is_match(text)) {
        Some(text) => safe(format!("'{text}'")),
        None => word,
    })
}

impl Context {
    fn after(mut self, text: &str) -> Self {
        let mut characters = text.chars().peekable();
        while let Some(character) = characters.next() {
            self = match (self, character) {
                (_, '\n') | (Self::SingleQuotes, '\'') | (Self::DoubleQuotes, '"') => Self::Bare,
                (Self::Bare, '\'') => Self::SingleQuotes,
                (Self::Bare, '"') => Self::DoubleQuotes,
                (Self::Bare, '#') => Self::Comment,
                (Self::Bare | Self::DoubleQuotes, '\\') => {
                    characters.next_if(|escaped| *escaped != '\n');
                    self
                }
                _ => self,
            };
        }
        self
    }
}
