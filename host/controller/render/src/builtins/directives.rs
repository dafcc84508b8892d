//! The filter `directives`, with which a template finds out what a hook contains.

use haptic_model::syntax;
use minijinja::{
    Error, State, Value,
    value::{Rest, ValueKind},
};

use super::charge_bytes;
use crate::sink::{BACKEND_MARK, MARK, POD_MARK, RENAMED_POD_MARK, SERVER_MARK};

/// Returns the words of each line of HAProxy text that starts with `start`. Each item of that is a word, or a list of words.
pub(super) fn directives(state: &State, text: &str, start: Rest<Value>) -> Result<Vec<Value>, Error> {
    charge_bytes(state, text.len())?;
    let start = start.iter().map(alternatives).collect::<Result<Vec<_>, _>>()?;
    // The text of a unit follows its index, between markers.
    let text: String = text
        .split(MARK)
        .filter(|part| !part.bytes().all(|byte| byte.is_ascii_digit()))
        .collect();
    let has_keyword = |line: &&str| {
        let keyword = syntax::keyword(line);
        !keyword.is_empty()
            && start
                .first()
                .is_none_or(|allowed| allowed.iter().any(|word| word == keyword))
    };
    let lines = text
        .split(['\n', SERVER_MARK, POD_MARK, RENAMED_POD_MARK, BACKEND_MARK])
        .filter(has_keyword)
        .map(syntax::words);
    let has_start = |words: &Vec<syntax::Word>| {
        words.len() >= start.len()
            && words
                .iter()
                .zip(&start)
                .all(|(word, allowed)| allowed.contains(&word.text))
    };
    Ok(lines
        .filter(has_start)
        .map(|words| words.into_iter().map(|word| word.text).collect())
        .collect())
}

fn alternatives(argument: &Value) -> Result<Vec<String>, Error> {
    if argument.kind() == ValueKind::String {
        return Ok(vec![argument.to_string()]);
    }
    Ok(argument.try_iter()?.map(|word| word.to_string()).collect())
}
