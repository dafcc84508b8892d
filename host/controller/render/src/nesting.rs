//! Bounds the depth of a template's syntax tree. MiniJinja limits nested blocks and brackets, but it also recurses on
//! chains of `elif` and of operators.

use haptic_model::{Finding, FindingCode};

use crate::{
    Template,
    tags::{Tag, TokenKind, tags},
};

const MAX_DEPTH: usize = 10_000;
/// A depth for which the stack of any thread suffices.
const SHALLOW: usize = 500;
const STACK_PER_LEVEL: usize = 16 << 10;

/// Runs `compile` with a stack that suffices for the templates, or rejects the first one that is too deep.
pub(crate) fn with_stack<'a, T: Send>(
    templates: impl Iterator<Item = &'a Template>,
    compile: impl FnOnce() -> T + Send,
) -> Result<T, Vec<Finding>> {
    let mut deepest = 0;
    for template in templates {
        deepest = deepest.max(depth(template)?);
    }
    if deepest <= SHALLOW {
        return Ok(compile());
    }
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new()
            .stack_size(deepest * STACK_PER_LEVEL)
            .spawn_scoped(scope, compile);
        let thread = thread.map_err(|error| {
            let message = format!("cannot start a thread to compile the templates: {error}");
            vec![Finding::error(FindingCode::TemplateFailed, message).hint("raise the limits of the process")]
        })?;
        Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// Returns an upper bound of the depth that chains add.
fn depth(Template { name, source }: &Template) -> Result<usize, Vec<Finding>> {
    let mut deepest = 0;
    let mut branches = 0;
    // The value of `branches` at each open `if`.
    let mut outer = Vec::new();
    for tag in tags(source) {
        match tag.keyword {
            "if" => outer.push(branches),
            "elif" => branches += 1,
            "endif" => branches = outer.pop().unwrap_or_default(),
            _ => {}
        }
        deepest = deepest.max(branches + longest_chain(&tag));
        if deepest > MAX_DEPTH {
            let line = u32::try_from(source[..tag.start].lines().count()).unwrap_or(0);
            let message = format!("a chain of `elif` branches or operators has more than {MAX_DEPTH} parts");
            let finding = Finding::error(FindingCode::TemplateFailed, message).at(name.clone(), line, 0);
            return Err(vec![finding.hint("look the value up in a map, or join a list")]);
        }
    }
    Ok(deepest)
}

/// Returns the most tokens that follow each other without a comma. A string adds no depth, so it does not count.
fn longest_chain(tag: &Tag<'_>) -> usize {
    let mut chain = 0;
    let mut longest = 0;
    // For each open bracket, the values of `chain` and `longest` before it.
    let mut brackets = Vec::new();
    for token in tag.tokens.iter().filter(|token| token.kind != TokenKind::String) {
        match token.text {
            "(" | "[" | "{" => {
                chain += 1;
                brackets.push((chain, std::mem::take(&mut longest)));
            }
            ")" | "]" | "}" => {
                // The engine's parser stops at a bracket that was never opened.
                let Some((_, before)) = brackets.pop() else { break };
                // The operators that follow are above the deepest item in the tree.
                chain = longest;
                longest = before;
            }
            "," => chain = brackets.last().map_or(0, |(start, _)| *start),
            _ => chain += 1,
        }
        longest = longest.max(chain);
    }
    brackets
        .iter()
        .fold(longest, |longest, (_, before)| longest.max(*before))
}
