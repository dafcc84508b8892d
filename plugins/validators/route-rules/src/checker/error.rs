//! An error in an expression, and its position.

use cel::{
    IdedExpr,
    common::ast::{Expr, LiteralValue},
};

use crate::{expression::VARIABLE_PREFIX, types::IF_SET_PREFIX};

pub(crate) struct CheckError {
    /// The word of the expression at which it is reported.
    word: String,
    message: String,
}

impl CheckError {
    pub(super) fn new(word: &str, message: impl Into<String>) -> Self {
        Self {
            word: word.to_owned(),
            message: message.into(),
        }
    }

    pub(super) fn at(expression: &IdedExpr, message: impl Into<String>) -> Self {
        Self::new(&source_word(expression), message)
    }

    /// Returns the message after its position. The parser keeps no positions, so this is the word's first occurrence.
    pub(crate) fn located_in(self, source: &str) -> String {
        let is_word_character = |character: char| character.is_alphanumeric() || character == '_';
        let is_whole_word = |start: &usize| {
            !source[..*start].ends_with(is_word_character)
                && !source[start + self.word.len()..].starts_with(is_word_character)
        };
        let start = source
            .match_indices(&self.word)
            .map(|(start, _)| start)
            .find(is_whole_word)
            .unwrap_or(0);
        let line = source[..start].matches('\n').count() + 1;
        let column = source[..start]
            .chars()
            .rev()
            .take_while(|character| *character != '\n')
            .count()
            + 1;
        format!("line {line}, column {column}: {}", self.message)
    }
}

/// Returns a word in the source of an expression.
fn source_word(expression: &IdedExpr) -> String {
    match &expression.expr {
        Expr::Ident(name) => name.trim_start_matches(VARIABLE_PREFIX).to_owned(),
        Expr::Select(select) => select.field.trim_start_matches(IF_SET_PREFIX).to_owned(),
        Expr::Literal(LiteralValue::String(text)) => text.inner().to_owned(),
        Expr::Literal(LiteralValue::Int(number)) => number.inner().to_string(),
        Expr::List(list) => list.elements.first().map_or_default(source_word),
        Expr::Call(call) if call.target.is_some() => call.func_name.clone(),
        Expr::Call(call) => call.args.first().map_or_default(source_word),
        Expr::Comprehension(comprehension) => source_word(&comprehension.iter_range),
        _ => String::new(),
    }
}
